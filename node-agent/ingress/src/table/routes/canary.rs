//! Second versions: Ingresses whose backends get some of the requests of another Ingress' rules.

use std::sync::Arc;

use k8s_openapi::api::networking::v1::HTTPIngressPath;

use super::{Adding, text_of};
use crate::table::route::{Canary, Route};

impl Adding<'_> {
    /// Each path joins the rule that another Ingress has for it. All else that this one asks for is as the other says.
    pub(super) fn canary(&mut self) {
        let ingress = self.ingress;
        for (host, path) in ingress.paths(&self.routes.access) {
            self.second(&host, path);
        }
    }

    fn second(&mut self, host: &str, path: &HTTPIngressPath) {
        let (text, options, ingress) = (text_of(path), self.options.clone(), self.ingress);
        // Rules without a host have no owner who could share them.
        let needs_same_namespace = host.is_empty() && self.routes.access.is_enforced();
        let is_exact = path.path_type == "Exact";
        let why = match self.first(host, text, is_exact) {
            None => "which no other Ingress has",
            Some(first) if first.canary.is_some() => "which has another canary already",
            Some(first) if needs_same_namespace && first.owner.name.namespace != ingress.name.namespace => {
                "which an Ingress of another namespace has"
            }
            // Only the first Ingress' guards are applied.
            Some(first) if options.has_guard_beyond(&first.options) => "whose other Ingress lacks the canary's guard",
            Some(first) => {
                let protocol = first.options.protocol;
                let canary = self.number(&path.backend, protocol).map(|backend| Canary { backend, options });
                if let Some(first) = self.first(host, text, is_exact) {
                    first.canary = canary;
                }
                return;
            }
        };
        self.tell("BadCanary", format!("there are no requests for the canary of {host}{text}, {why}"));
    }

    /// The rule that another Ingress has.
    fn first(&mut self, host: &str, text: &str, is_exact: bool) -> Option<&mut Route> {
        let rules = self.routes.hosts.get_mut(host)?.paths.present(text, is_exact)?;
        // Nobody else has it before all are made.
        rules.first_mut().and_then(Arc::get_mut)
    }
}
