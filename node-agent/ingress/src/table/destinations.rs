//! Restricts where a namespace can direct the proxy through ExternalName Services, `auth-url` and manually managed
//! endpoints (CVE-2021-25740).
//!
//! NetworkPolicies admit the proxy into every namespace that has an Ingress, so it must not be usable as a way into
//! other namespaces. Within the cluster's address ranges it connects only to Services of the same namespace, their
//! pods, and Services that opt in through an annotation. Host names are checked too, but only for reporting: DNS can
//! map any name to any address, so the address decides.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ipnetwork::IpNetwork;
use xebec_gateway::hosts::{NAMESPACE, Namespaces};
use xebec_model::networking::addresses::{canonical, may_be_dialled};
use xebec_model::settings::security_settings::Protection;

use super::backends::{Backend, Service, Slices};
use super::state::Name;

/// Service annotation that lists the namespaces whose Ingresses may route to the Service, separated by commas, or `*`.
pub(super) const ALLOW_FROM: &str = "xebec.dev/allow-ingresses-from";

/// The addresses that each namespace may reach.
#[derive(Debug, Default)]
pub(super) struct Destinations {
    is_enforced: bool,
    /// The pod and Service CIDRs.
    ranges: Vec<IpNetwork>,
    /// For each address, the namespace of each Service that has it, and the namespaces which that Service allows.
    allowed: BTreeMap<IpAddr, Vec<(String, Namespaces)>>,
    /// Ingresses whose `auth-url` is rejected because of its host name.
    pub(super) forbidden_auth_urls: BTreeSet<Name>,
}

impl Destinations {
    /// Computes the allowed addresses for `namespaces`.
    pub(super) fn new(
        namespaces: &BTreeSet<String>,
        (services, slices): (&BTreeMap<Name, Service>, &Slices),
        ranges: &[IpNetwork],
        is_enforced: bool,
    ) -> Destinations {
        let mut allowed: BTreeMap<IpAddr, Vec<(String, Namespaces)>> = BTreeMap::new();
        for (name, service) in services.iter().take_while(|_| !namespaces.is_empty()) {
            if !namespaces.contains(&name.namespace) && service.allowed_namespaces.is_empty() {
                continue;
            }
            for address in service.addresses.iter().copied().chain(slices.pod_addresses(name)) {
                allowed.entry(address).or_default().push((name.namespace.clone(), service.allowed_namespaces.clone()));
            }
        }
        Destinations { is_enforced, ranges: ranges.to_vec(), allowed, forbidden_auth_urls: BTreeSet::new() }
    }

    /// Whether the proxy may connect to an address on behalf of a namespace.
    pub(super) fn permits(&self, address: IpAddr, namespace: &str) -> bool {
        may_be_dialled(address) && !(self.is_enforced && self.is_foreign(address, namespace))
    }

    fn is_foreign(&self, address: IpAddr, namespace: &str) -> bool {
        let address = canonical(address);
        let is_allowed = |(owner, others): &(String, Namespaces)| owner == namespace || others.contains(namespace);
        let is_inside = self.ranges.iter().any(|range| range.contains(address));
        address.is_loopback()
            || (is_inside && !self.allowed.get(&address).is_some_and(|owners| owners.iter().any(is_allowed)))
    }

    /// Checks a host name or address for a namespace. On a violation, returns a description and whether it is blocked
    /// or only reported.
    pub(super) fn check_host(
        &self,
        host: &str,
        namespace: &str,
        services: &BTreeMap<Name, Service>,
    ) -> Option<(String, bool)> {
        if let Ok(address) = host.trim_matches(['[', ']']).parse() {
            return self.check_address(address, namespace);
        }
        let name = service_name(host).filter(|name| name.namespace != namespace)?;
        services.get(&name).filter(|service| !service.allowed_namespaces.contains(namespace))?;
        let remedy = format!("which can opt in with the annotation {ALLOW_FROM}: {namespace}");
        Some(self.verdict(&format!("Service {name} in another namespace, {remedy}")))
    }

    fn check_address(&self, address: IpAddr, namespace: &str) -> Option<(String, bool)> {
        if !may_be_dialled(address) {
            return Some((
                format!("{address}, a link-local or metadata address: the proxy has refused this destination"),
                true,
            ));
        }
        let description = || format!("{address}, which is in the cluster but belongs to no Service of this namespace");
        self.is_foreign(address, namespace).then(|| self.verdict(&description()))
    }

    fn verdict(&self, description: &str) -> (String, bool) {
        if self.is_enforced {
            (format!("{description}: the proxy has refused this destination"), true)
        } else {
            (format!("{description}; {}", Protection::IngressBackends.hint()), false)
        }
    }

    /// Removes forbidden destinations from the backend of an ExternalName Service or one with unmanaged endpoints.
    /// Returns the message to report.
    pub(super) fn restrict(
        &self,
        service: &Name,
        backend: &mut Backend,
        services: &BTreeMap<Name, Service>,
    ) -> Option<String> {
        let namespace = &service.namespace;
        let (description, is_blocked) = match &backend.outside {
            Some((host, _)) => self.check_host(host, namespace, services)?,
            None => backend.endpoints.iter().find_map(|endpoint| self.check_address(endpoint.ip(), namespace))?,
        };
        backend.endpoints.retain(|endpoint| self.permits(endpoint.ip(), namespace));
        backend.outside = backend.outside.take().filter(|_| !is_blocked);
        Some(format!("Service {service} points to {description}"))
    }
}

/// Returns the name of the Service that a host would resolve to in the proxy's pod.
pub(super) fn service_name(host: &str) -> Option<Name> {
    let host = host.trim_end_matches('.').to_ascii_lowercase();
    let labels: Vec<&str> = host.split('.').collect();
    match labels[..] {
        [name] => Some(Name::new(NAMESPACE, name)),
        [name, namespace] | [name, namespace, "svc", ..] | [_, name, namespace, "svc", ..] => {
            Some(Name::new(namespace, name))
        }
        _ => None,
    }
}
