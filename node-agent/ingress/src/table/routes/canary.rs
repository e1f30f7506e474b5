//! Canary Ingresses, whose backends get some of the requests of another Ingress' rules.

use std::sync::Arc;

use k8s_openapi::api::networking::v1::HTTPIngressPath;

use super::{IngressBuilder, path_text};
use crate::table::route::{Canary, Route};

impl IngressBuilder<'_> {
    /// Attaches each path to the primary Ingress' rule for it. All other options come from the primary Ingress.
    pub(super) fn canary(&mut self) {
        let ingress = self.ingress;
        for (host, path) in ingress.paths(&self.routes.access) {
            self.attach_canary(&host, path);
        }
    }

    fn attach_canary(&mut self, host: &str, path: &HTTPIngressPath) {
        let (text, options, ingress) = (path_text(path), self.options.clone(), self.ingress);
        // Rules without a host have no owner that could opt in to sharing.
        let needs_same_namespace = host.is_empty() && self.routes.access.is_enforced();
        let is_exact = path.path_type == "Exact";
        let reason = match self.primary(host, text, is_exact) {
            None => "no other Ingress has this path",
            Some(primary) if primary.canary.is_some() => "the path already has another canary",
            Some(primary) if needs_same_namespace && primary.owner.name.namespace != ingress.name.namespace => {
                "the path belongs to an Ingress in another namespace"
            }
            // Only the primary Ingress' access control is applied.
            Some(primary) if options.is_more_restricted_than(&primary.options) => {
                "the primary Ingress lacks the canary's access control"
            }
            Some(primary) => {
                let protocol = primary.options.protocol;
                let canary = self.backend_index(&path.backend, protocol).map(|backend| Canary { backend, options });
                if let Some(primary) = self.primary(host, text, is_exact) {
                    primary.canary = canary;
                }
                return;
            }
        };
        self.report("BadCanary", format!("the canary for {host}{text} gets no requests: {reason}"));
    }

    /// Returns the primary Ingress' rule for a path.
    fn primary(&mut self, host: &str, text: &str, is_exact: bool) -> Option<&mut Route> {
        let rules = self.routes.hosts.get_mut(host)?.paths.get_mut(text, is_exact)?;
        // The `Arc` is not shared until the table is complete.
        rules.first_mut().and_then(Arc::get_mut)
    }
}
