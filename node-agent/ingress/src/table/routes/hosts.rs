//! Annotations whose scope is a host: they apply to the paths of all its Ingresses, as in ingress-nginx.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::Ingress;
use crate::table::annotations::Options;
use crate::table::ownership::HostAccess;
use crate::table::world::Name;

/// What the Ingresses of one host ask for together.
#[derive(Debug, Default)]
pub(super) struct HostSettings {
    pub(super) uses_regexes: bool,
    /// Those with a guard for the whole host that is not understood.
    closed_by: Vec<Name>,
}

impl HostSettings {
    /// By host, in lower case.
    pub(super) fn all(ingresses: &[(&Ingress, Arc<Options>)], access: &HostAccess) -> BTreeMap<String, HostSettings> {
        let mut all: BTreeMap<String, HostSettings> = BTreeMap::new();
        for (ingress, options) in ingresses {
            for (host, rule) in ingress.rules(access) {
                let settings = all.entry(host).or_default();
                let mut paths = rule.http.iter().flat_map(|http| &http.paths).map(super::text_of);
                settings.uses_regexes |= paths.any(|path| options.uses_regex_for(path));
                settings.closed_by.extend(options.closes_hosts.then(|| ingress.name.clone()));
            }
        }
        all
    }

    /// The Ingress that closes this host for a namespace. Rules without a host are shared by all namespaces, so there each closes only its own.
    pub(super) fn closed_by(&self, host: &str, namespace: &str) -> Option<&Name> {
        self.closed_by.iter().find(|name| !host.is_empty() || name.namespace == namespace)
    }
}
