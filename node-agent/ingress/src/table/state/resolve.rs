//! Resolves the backends of all rules, and applies [`Destinations`] to those that are not just the pods of a Service.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use xebec_model::settings::security_settings::Protection;

use super::{IngressState, Name};
use crate::table::backends::{self, Backend, ServicePortRef};
use crate::table::destinations::{Destinations, service_name};
use crate::table::gateways::Gateways;
use crate::table::problem::Problem;
use crate::table::routes::Routes;

const FOREIGN_BACKEND_REASON: &str = "ForeignBackend";

/// The part of a table that depends on Services and endpoints.
pub(super) struct ResolvedBackends {
    pub(super) ingress_backends: Vec<Arc<Backend>>,
    pub(super) gateway_backends: Vec<Option<Arc<Backend>>>,
    pub(super) destinations: Destinations,
    pub(super) problems: Vec<Problem>,
}

/// A backend, the reason why it has no endpoints, and the violation that [`Destinations`] found.
type CheckedBackend = (Backend, Option<String>, Option<String>);

impl IngressState {
    pub(super) fn resolve_backends(&mut self, routes: &Routes, gateways: &Gateways) -> ResolvedBackends {
        self.watched_namespaces = self.namespaces_to_watch(routes, gateways);
        let is_enforced = Protection::IngressBackends.is_enforced_in(Some(&self.security));
        let known = (&self.services, &self.slices);
        let mut destinations = Destinations::new(&self.watched_namespaces, known, &self.cluster_ranges, is_enforced);
        let ingress_backends = self.check(&routes.backend_refs, true, &destinations);
        let gateway_backends = self.check(&gateways.backend_refs, false, &destinations).into_iter();
        let mut problems = Vec::new();
        for (index, problem_template) in &routes.backend_problems {
            let Some((_, missing, violation)) = ingress_backends.get(*index) else { continue };
            problems.extend(missing.clone().map(|message| problem_template.with_message(message)));
            problems.extend(
                violation.clone().map(|message| Problem {
                    reason: FOREIGN_BACKEND_REASON,
                    ..problem_template.with_message(message)
                }),
            );
        }
        for (host, problem_template) in &routes.auth_hosts {
            let name = &problem_template.owner.name;
            let Some((description, is_refused)) = destinations.check_host(host, &name.namespace, &self.services) else {
                continue;
            };
            problems.push(Problem {
                reason: FOREIGN_BACKEND_REASON,
                ..problem_template.with_message(format!("auth-url points to {description}"))
            });
            destinations.forbidden_auth_urls.extend(is_refused.then(|| name.clone()));
        }
        ResolvedBackends {
            ingress_backends: ingress_backends.into_iter().map(|(backend, ..)| Arc::new(backend)).collect(),
            gateway_backends: gateway_backends
                .map(|(backend, missing, _)| missing.is_none().then(|| Arc::new(backend)))
                .collect(),
            destinations,
            problems,
        }
    }

    fn check(
        &self,
        referenced: &BTreeMap<ServicePortRef, usize>,
        allows_external: bool,
        destinations: &Destinations,
    ) -> Vec<CheckedBackend> {
        let found = backends::find(referenced, &self.services, &self.slices, allows_external).into_iter();
        let mut checked: Vec<CheckedBackend> = found.map(|(backend, missing)| (backend, missing, None)).collect();
        for (port, index) in referenced.iter().filter(|(port, _)| self.needs_check(&port.service)) {
            if let Some((backend, _, violation)) = checked.get_mut(*index) {
                *violation = destinations.restrict(&port.service, backend, &self.services);
            }
        }
        checked
    }

    fn external_name(&self, service: &Name) -> Option<&str> {
        self.services.get(service)?.external.as_deref()
    }

    fn needs_check(&self, service: &Name) -> bool {
        self.external_name(service).is_some() || self.slices.has_unmanaged(service)
    }

    /// Returns the namespaces whose Services affect destination checks: those that name a destination, and those that
    /// are named.
    fn namespaces_to_watch(&self, routes: &Routes, gateways: &Gateways) -> BTreeSet<String> {
        let services = routes.backend_refs.keys().chain(gateways.backend_refs.keys()).map(|port| &port.service);
        let service_hosts = services.filter(|name| self.needs_check(name)).map(|name| (name, self.external_name(name)));
        let auth_hosts = routes
            .auth_hosts
            .iter()
            .map(|(host, problem_template)| (&problem_template.owner.name, Some(host.as_str())));
        let mut namespaces = BTreeSet::new();
        for (name, host) in service_hosts.chain(auth_hosts) {
            namespaces.insert(name.namespace.clone());
            namespaces.extend(host.and_then(service_name).map(|named| named.namespace));
        }
        namespaces
    }

    /// Whether a change of this Service or its endpoints can change what [`Destinations`] permits.
    pub(super) fn affects_destinations(&self, service: &Name) -> bool {
        let is_shared = || self.services.get(service).is_some_and(|service| !service.allowed_namespaces.is_empty());
        let is_checking = !self.cluster_ranges.is_empty() && !self.watched_namespaces.is_empty();
        is_checking && (self.watched_namespaces.contains(&service.namespace) || is_shared())
    }
}
