//! Finds the backends of all rules, and applies [`Destinations`] to those that are not just a Service's pods.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use xebec_api::security_settings::Protection;

use super::{Name, World};
use crate::table::backends::{self, Backend, ServicePortRef};
use crate::table::destinations::{Destinations, service_name};
use crate::table::gateways::Gateways;
use crate::table::problem::Problem;
use crate::table::routes::Routes;

const REFUSED: &str = "ForeignBackend";

/// The part of a table that depends on Services and endpoints.
pub(super) struct ResolvedBackends {
    pub(super) of_ingresses: Vec<Arc<Backend>>,
    pub(super) of_gateways: Vec<Option<Arc<Backend>>>,
    pub(super) destinations: Destinations,
    pub(super) problems: Vec<Problem>,
}

/// A backend, with why it has no endpoints and what [`Destinations`] objects to.
type Checked = (Backend, Option<String>, Option<String>);

impl World {
    pub(super) fn resolve_backends(&mut self, routes: &Routes, gateways: &Gateways) -> ResolvedBackends {
        self.watched_namespaces = self.namespaces_to_watch(routes, gateways);
        let is_enforced = Protection::IngressBackends.is_enforced_in(Some(&self.security));
        let known = (&self.services, &self.slices);
        let mut destinations = Destinations::new(&self.watched_namespaces, known, &self.cluster_ranges, is_enforced);
        let of_ingresses = self.check(&routes.wanted, true, &destinations);
        let of_gateways = self.check(&gateways.wanted, false, &destinations).into_iter();
        let mut problems = Vec::new();
        for (number, unsaid) in &routes.naming {
            let Some((_, missing, objection)) = of_ingresses.get(*number) else { continue };
            problems.extend(missing.clone().map(|message| unsaid.saying(message)));
            problems.extend(objection.clone().map(|message| Problem { reason: REFUSED, ..unsaid.saying(message) }));
        }
        for (host, unsaid) in &routes.auth_hosts {
            let name = &unsaid.owner.name;
            let Some((what, is_refused)) = destinations.check_host(host, &name.namespace, &self.services) else {
                continue;
            };
            problems.push(Problem { reason: REFUSED, ..unsaid.saying(format!("auth-url leads to {what}")) });
            destinations.refused_logins.extend(is_refused.then(|| name.clone()));
        }
        ResolvedBackends {
            of_ingresses: of_ingresses.into_iter().map(|(backend, ..)| Arc::new(backend)).collect(),
            of_gateways: of_gateways
                .map(|(backend, missing, _)| missing.is_none().then(|| Arc::new(backend)))
                .collect(),
            destinations,
            problems,
        }
    }

    fn check(&self, wanted: &BTreeMap<ServicePortRef, usize>, may_lead_out: bool, by: &Destinations) -> Vec<Checked> {
        let found = backends::find(wanted, &self.services, &self.slices, may_lead_out).into_iter();
        let mut checked: Vec<Checked> = found.map(|(backend, missing)| (backend, missing, None)).collect();
        for (port, number) in wanted.iter().filter(|(port, _)| self.needs_check(&port.service)) {
            if let Some((backend, _, objection)) = checked.get_mut(*number) {
                *objection = by.restrict(&port.service, backend, &self.services);
            }
        }
        checked
    }

    fn external_name(&self, service: &Name) -> Option<&str> {
        self.services.get(service)?.outside.as_deref()
    }

    fn needs_check(&self, service: &Name) -> bool {
        self.external_name(service).is_some() || self.slices.has_hand_written(service)
    }

    /// The namespaces whose Services decide about a destination: those that name one, and those that are named.
    fn namespaces_to_watch(&self, routes: &Routes, gateways: &Gateways) -> BTreeSet<String> {
        let services = routes.wanted.keys().chain(gateways.wanted.keys()).map(|port| &port.service);
        let of_services = services.filter(|name| self.needs_check(name)).map(|name| (name, self.external_name(name)));
        let of_logins = routes.auth_hosts.iter().map(|(host, unsaid)| (&unsaid.owner.name, Some(host.as_str())));
        let mut namespaces = BTreeSet::new();
        for (name, host) in of_services.chain(of_logins) {
            namespaces.insert(name.namespace.clone());
            namespaces.extend(host.and_then(service_name).map(|named| named.namespace));
        }
        namespaces
    }

    /// Whether a change of this Service or its endpoints can change what [`Destinations`] permits.
    pub(super) fn affects_destinations(&self, service: &Name) -> bool {
        let is_shared = || self.services.get(service).is_some_and(|service| !service.allows.is_empty());
        let is_checking = !self.cluster_ranges.is_empty() && !self.watched_namespaces.is_empty();
        is_checking && (self.watched_namespaces.contains(&service.namespace) || is_shared())
    }
}
