//! Where a namespace may send the proxy by ExternalName Services, `auth-url` and hand-written endpoints (CVE-2021-25740).
//!
//! NetworkPolicies let the proxy into every namespace with an Ingress, so it must not be usable as a way into other namespaces. Inside the
//! cluster's address ranges it connects only to Services of the same namespace, their pods, and Services that allow it by an annotation.
//! Names are checked too, but only to report the refusal: DNS can give any name any address, so the address decides.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ipnetwork::IpNetwork;
use xebec_api::addresses::{canonical, may_be_dialled};
use xebec_api::hosts::{NAMESPACE, Namespaces};
use xebec_api::security_settings::Protection;

use super::backends::{Backend, Service, Slices};
use super::world::Name;

/// On a Service: the namespaces whose Ingresses may lead to it, separated by commas, or `*`.
pub(super) const ALLOW_FROM: &str = "xebec.dev/allow-ingresses-from";

/// The addresses that each namespace may reach.
#[derive(Debug, Default)]
pub(super) struct Destinations {
    is_enforced: bool,
    /// Of pods and Services.
    ranges: Vec<IpNetwork>,
    /// For each address, the namespaces of its Services, with those that they allow.
    allowed: BTreeMap<IpAddr, Vec<(String, Namespaces)>>,
    /// Ingresses whose `auth-url` is refused by its name.
    pub(super) refused_logins: BTreeSet<Name>,
}

impl Destinations {
    /// For requests of these namespaces.
    pub(super) fn new(
        namespaces: &BTreeSet<String>,
        (services, slices): (&BTreeMap<Name, Service>, &Slices),
        ranges: &[IpNetwork],
        is_enforced: bool,
    ) -> Destinations {
        let mut allowed: BTreeMap<IpAddr, Vec<(String, Namespaces)>> = BTreeMap::new();
        for (name, service) in services.iter().take_while(|_| !namespaces.is_empty()) {
            if !namespaces.contains(&name.namespace) && service.allows.is_empty() {
                continue;
            }
            for address in service.addresses.iter().copied().chain(slices.pod_addresses(name)) {
                allowed.entry(address).or_default().push((name.namespace.clone(), service.allows.clone()));
            }
        }
        Destinations { is_enforced, ranges: ranges.to_vec(), allowed, refused_logins: BTreeSet::new() }
    }

    /// Whether the proxy may connect to an address for a namespace.
    pub(super) fn permits(&self, address: IpAddr, namespace: &str) -> bool {
        may_be_dialled(address) && !(self.is_enforced && self.is_foreign(address, namespace))
    }

    fn is_foreign(&self, address: IpAddr, namespace: &str) -> bool {
        let address = canonical(address);
        let is_allowed = |(own, others): &(String, Namespaces)| own == namespace || others.contains(namespace);
        let is_inside = self.ranges.iter().any(|range| range.contains(address));
        address.is_loopback()
            || (is_inside && !self.allowed.get(&address).is_some_and(|all| all.iter().any(is_allowed)))
    }

    /// Why a host, which may be an address, should not be reached for a namespace, and whether it is refused.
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
        services.get(&name).filter(|service| !service.allows.contains(namespace))?;
        let remedy = format!("which can allow that by the annotation {ALLOW_FROM}: {namespace}");
        Some(self.verdict(&format!("Service {name} of another namespace, {remedy}")))
    }

    fn check_address(&self, address: IpAddr, namespace: &str) -> Option<(String, bool)> {
        if !may_be_dialled(address) {
            return Some((format!("{address}, a link-local or metadata address: that is refused"), true));
        }
        let what = || format!("{address}, which is in the cluster but belongs to no Service of this namespace");
        self.is_foreign(address, namespace).then(|| self.verdict(&what()))
    }

    fn verdict(&self, what: &str) -> (String, bool) {
        if self.is_enforced {
            (format!("{what}: that is refused"), true)
        } else {
            (format!("{what}; {}", Protection::IngressBackends.hint()), false)
        }
    }

    /// Removes what is refused from the backend of a Service that is not only its pods. Returns what to report.
    pub(super) fn restrict(
        &self,
        service: &Name,
        backend: &mut Backend,
        services: &BTreeMap<Name, Service>,
    ) -> Option<String> {
        let namespace = &service.namespace;
        let (what, is_refused) = match &backend.outside {
            Some((host, _)) => self.check_host(host, namespace, services)?,
            None => backend.endpoints.iter().find_map(|endpoint| self.check_address(endpoint.ip(), namespace))?,
        };
        backend.endpoints.retain(|endpoint| self.permits(endpoint.ip(), namespace));
        backend.outside = backend.outside.take().filter(|_| !is_refused);
        Some(format!("Service {service} leads to {what}"))
    }
}

/// The Service that a host stands for in the proxy's pod, if there is one of that name.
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
