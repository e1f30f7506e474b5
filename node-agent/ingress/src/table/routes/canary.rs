//! Canary Ingresses, whose backends get some of the requests of another Ingress' rules.

use std::sync::Arc;

use k8s_openapi::api::networking::v1::{HTTPIngressPath, IngressBackend};

use super::{IngressBuilder, path_text};
use crate::table::route::{Canary, Route};

impl IngressBuilder<'_> {
    /// Attaches each path to the primary Ingress' rule for it. All other options come from the primary Ingress.
    pub(super) fn canary(&mut self) {
        let ingress = self.ingress;
        for (host, path) in ingress.paths(&self.routes.access) {
            self.attach_canary(&host, Some(path), &path.backend);
        }
        if let Some(backend) = &ingress.spec.default_backend
            && ingress.spec.rules.as_ref().is_none_or(Vec::is_empty)
        {
            self.attach_canary("", None, backend);
        }
    }

    /// `path` is `None` for the default backend of an Ingress without rules.
    fn attach_canary(&mut self, host: &str, path: Option<&HTTPIngressPath>, backend: &IngressBackend) {
        let (text, options, ingress) =
            (path.map_or("the default backend", path_text), self.options.clone(), self.ingress);
        // Rules without a host have no owner that could opt in to sharing.
        let needs_same_namespace = host.is_empty() && self.routes.access.is_enforced();
        let reason = match self.primary(host, path) {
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
                let canary = self.backend_index(backend, protocol).map(|backend| Canary { backend, options });
                if let Some(primary) = self.primary(host, path) {
                    primary.canary = canary;
                }
                return;
            }
        };
        self.report("BadCanary", format!("the canary for {host}{text} gets no requests: {reason}"));
    }

    /// Returns the primary Ingress' rule for a path.
    fn primary(&mut self, host: &str, path: Option<&HTTPIngressPath>) -> Option<&mut Route> {
        let Some(path) = path else { return self.routes.fallback.as_mut().and_then(Arc::get_mut) };
        let rules = self.routes.hosts.get_mut(host)?.paths.get_mut(path_text(path), path.path_type == "Exact")?;
        // The `Arc` is not shared until the table is complete.
        rules.first_mut().and_then(Arc::get_mut)
    }
}
