//! Host-scoped annotations, which apply to the paths of all Ingresses of a host, as in ingress-nginx.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{Ingress, IngressBuilder};
use crate::table::annotations::Options;
use crate::table::ownership::HostAccess;
use crate::table::state::Name;

/// The combined settings of all Ingresses of one host.
#[derive(Debug, Default)]
pub(super) struct HostSettings {
    pub(super) uses_regexes: bool,
    /// Ingresses with an unsupported access control annotation for the whole host.
    closed_by: Vec<Name>,
}

impl HostSettings {
    /// Returns the settings by host, in lower case.
    pub(super) fn by_host(
        ingresses: &[(&Ingress, Arc<Options>)],
        access: &HostAccess,
    ) -> BTreeMap<String, HostSettings> {
        let mut by_host: BTreeMap<String, HostSettings> = BTreeMap::new();
        for (ingress, options) in ingresses {
            for (host, rule) in ingress.rules(access) {
                let settings = by_host.entry(host).or_default();
                let mut paths = rule.http.iter().flat_map(|http| &http.paths).map(super::path_text);
                settings.uses_regexes |= paths.any(|path| options.uses_regex_for(path));
                settings.closed_by.extend(options.hosts_fail_closed.then(|| ingress.name.clone()));
            }
        }
        by_host
    }

    /// Returns the Ingress that makes this host fail closed for a namespace. Rules without a host are shared by all
    /// namespaces, so there an Ingress affects only its own namespace.
    pub(super) fn closed_by(&self, host: &str, namespace: &str) -> Option<&Name> {
        self.closed_by.iter().find(|name| !host.is_empty() || name.namespace == namespace)
    }
}

impl IngressBuilder<'_> {
    pub(super) fn app_root(&mut self) {
        if !self.options.redirects.has_app_root() {
            return;
        }
        let route = Arc::new(self.redirect_route(self.options.redirects.clone()));
        // Rules without a host are shared by all namespaces.
        for (host, _) in self.ingress.rules(&self.routes.access).into_iter().filter(|(host, _)| !host.is_empty()) {
            self.routes.hosts.entry(host).or_default().app_root.get_or_insert_with(|| route.clone());
        }
    }
}
