//! Caches the Services received from the control plane, and tracks what may have changed since the rules were last
//! updated.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::{NodeTopology, ReservedPorts};
use crate::network::service::EndpointsChange;
use crate::network::service::{Endpoint, ExternalPort, Hint, Port, PortKey, Service, ServiceName};

/// Namespace and name of the Service of the API servers.
const API_SERVICE: (&str, &str) = ("default", "kubernetes");

/// The parts of a Service that may have changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ServiceDelta {
    /// Anything, including its creation or deletion.
    Whole,
    /// Only these endpoints of these ports were added or removed.
    Endpoints(BTreeMap<PortKey, BTreeSet<Endpoint>>),
}

/// The node's cache of all Services.
#[derive(Debug, Clone, Default)]
pub struct Services {
    all: BTreeMap<ServiceName, Service>,
    changed: BTreeMap<ServiceName, ServiceDelta>,
    /// The Services that claim each external address and port. The API servers always get theirs. Otherwise a Service
    /// that was assigned the address beats one for which it is only implied, and then the first by name wins.
    claims: BTreeMap<ExternalPort, BTreeSet<ServiceName>>,
    reserved: ReservedPorts,
    topology: NodeTopology,
}

impl Services {
    pub fn all(&self) -> &BTreeMap<ServiceName, Service> {
        &self.all
    }

    /// Returns the addresses of the masters.
    pub fn masters(&self) -> impl Iterator<Item = IpAddr> {
        self.master_endpoints().map(|endpoint| endpoint.address)
    }

    /// Returns the API server endpoints, including those of masters that are down and need their ports to come back.
    pub fn master_endpoints(&self) -> impl Iterator<Item = Endpoint> {
        let (namespace, name) = API_SERVICE;
        let name = ServiceName { namespace: namespace.to_owned(), name: name.to_owned() };
        let service = self.all.get(&name).into_iter();
        let ready = service.clone().flat_map(|service| &service.ports).flat_map(|port| &port.endpoints);
        ready.chain(service.flat_map(|service| service.leaving.values().flatten())).copied()
    }

    /// Returns the ports that no Service or `hostPort` may use.
    pub fn reserved(&self) -> &ReservedPorts {
        &self.reserved
    }

    /// Sets the reserved ports. Services lose those that are newly reserved and regain those that are free again.
    pub fn set_reserved(&mut self, reserved: ReservedPorts) {
        let before = std::mem::replace(&mut self.reserved, reserved);
        let differs = |claim: &&ExternalPort| before.contains(claim) != self.reserved.contains(claim);
        let changed: Vec<ExternalPort> = self.claims.keys().filter(differs).copied().collect();
        for claim in changed {
            let claimants = self.claims.remove(&claim).unwrap_or_default();
            self.assign(claim, claimants);
        }
    }

    /// Returns and resets the changes since the last call.
    pub fn take_changed(&mut self) -> BTreeMap<ServiceName, ServiceDelta> {
        let (mut all_changes, none) = (std::mem::take(&mut self.changed), BTreeMap::new());
        for (name, changed) in &mut all_changes {
            let Some(service) = self.all.get_mut(name) else { continue };
            let touched = match &*changed {
                ServiceDelta::Endpoints(touched) => touched,
                ServiceDelta::Whole => &none,
            };
            if service.update_excluded(&self.topology, touched) {
                *changed = ServiceDelta::Whole;
            }
        }
        all_changes
    }

    /// Returns this node's name and zone, as far as they are known.
    pub fn topology(&self) -> &NodeTopology {
        &self.topology
    }

    /// Sets this node's name and zone.
    pub fn set_topology(&mut self, topology: NodeTopology) {
        if self.topology != topology {
            self.topology = topology;
            let hinted = self.all.iter().filter(|(_, service)| !service.hints.is_empty());
            self.changed.extend(hinted.map(|(name, _)| (name.clone(), ServiceDelta::Whole)));
        }
    }

    /// Adds or replaces a Service.
    pub fn set(&mut self, name: ServiceName, mut service: Service) {
        let before = self.all.get(&name);
        (service.lost, service.far) =
            before.map(|before| (before.lost.clone(), before.far.clone())).unwrap_or_default();
        if before != Some(&service) {
            let new = claims(&name, &service);
            let mut old = before.map(|before| claims(&name, before)).unwrap_or_default();
            // Whether an address is assigned or implied affects who wins it, so such a change counts as a new claim.
            let was_implied = |address: &IpAddr| before.is_some_and(|before| before.implied.contains(address));
            old.retain(|claim| !new.contains(claim) || was_implied(&claim.0) == service.implied.contains(&claim.0));
            self.all.insert(name.clone(), service);
            self.changed.insert(name.clone(), ServiceDelta::Whole);
            self.claim(&name, &old, &new);
        }
    }

    /// Removes a deleted Service.
    pub fn remove(&mut self, name: &ServiceName) {
        if let Some(service) = self.all.remove(name) {
            self.changed.insert(name.clone(), ServiceDelta::Whole);
            self.claim(name, &claims(name, &service), &BTreeSet::new());
        }
    }

    /// Updates a Service's claims. Nothing prevents users from giving two Services the same address, but a rule can
    /// have only one target.
    fn claim(&mut self, name: &ServiceName, before: &BTreeSet<ExternalPort>, after: &BTreeSet<ExternalPort>) {
        for claim in before.symmetric_difference(after) {
            let mut claimants = self.claims.remove(claim).unwrap_or_default();
            if after.contains(claim) {
                claimants.insert(name.clone());
            } else {
                claimants.remove(name);
                self.set_lost(name, claim, false);
            }
            self.assign(*claim, claimants);
        }
    }

    /// Assigns an address and port to one of its claimants, or to none if it is reserved.
    fn assign(&mut self, claim: ExternalPort, claimants: BTreeSet<ServiceName>) {
        let is_assigned =
            |name: &&ServiceName| self.all.get(*name).is_some_and(|service| !service.implied.contains(&claim.0));
        let other =
            claimants.iter().find(is_assigned).or(claimants.first()).filter(|_| !self.reserved.contains(&claim));
        let owner = claimants.iter().find(|name| is_api_service(name)).or(other);
        for claimant in &claimants {
            self.set_lost(claimant, &claim, Some(claimant) != owner);
        }
        if !claimants.is_empty() {
            self.claims.insert(claim, claimants);
        }
    }

    fn set_lost(&mut self, name: &ServiceName, claim: &ExternalPort, is_lost: bool) {
        let Some(service) = self.all.get_mut(name).filter(|service| service.lost.contains(claim) != is_lost) else {
            return;
        };
        if is_lost {
            service.lost.insert(*claim);
        } else {
            service.lost.remove(claim);
        }
        self.changed.insert(name.clone(), ServiceDelta::Whole);
    }

    /// Adds and removes topology hints of a Service.
    pub fn change_hints(&mut self, name: &ServiceName, added: BTreeSet<Hint>, removed: &BTreeSet<Hint>) {
        let Some(service) = self.all.get_mut(name).filter(|_| !added.is_empty() || !removed.is_empty()) else { return };
        service.hints.retain(|hint| !removed.contains(hint));
        service.hints.extend(added);
        self.changed.entry(name.clone()).or_insert_with(|| ServiceDelta::Endpoints(BTreeMap::new()));
    }

    /// Applies an incremental endpoint change. Returns `false` and changes nothing if it does not match the cached
    /// state: the Service or port is missing, or an endpoint was already added or removed.
    #[must_use]
    pub fn change_endpoints(&mut self, name: &ServiceName, change: &EndpointsChange) -> bool {
        let EndpointsChange { protocol, added, removed, .. } = change;
        let Some(service) = self.all.get_mut(name) else { return false };
        let Some(port) = service.ports.iter_mut().find(|port| change.applies_to(port)) else { return false };
        if !change.apply(&mut port.endpoints) {
            return false;
        }
        // The change may start or end the fallback to terminating endpoints.
        let terminating = service.leaving.get(&port.key()).into_iter().flatten();
        let (port, touched) = (port.key(), added.union(removed).chain(terminating).copied().collect());
        self.touch(name, port, touched);
        if is_api_service(name) {
            let endpoint_claim = |endpoint: &Endpoint| (endpoint.address, *protocol, endpoint.port);
            let [before, after]: [BTreeSet<ExternalPort>; 2] =
                [removed, added].map(|endpoints| endpoints.iter().map(endpoint_claim).collect());
            self.claim(name, &before, &after);
        }
        true
    }

    /// Like `change_endpoints`, for terminating endpoints.
    #[must_use]
    pub fn change_terminating(&mut self, name: &ServiceName, change: &EndpointsChange) -> bool {
        let Some(service) = self.all.get_mut(name) else { return false };
        let Some(port) = service.ports.iter().find(|port| change.applies_to(port)).map(Port::key) else { return false };
        let mut terminating = service.leaving.remove(&port).unwrap_or_default();
        let is_consistent = change.apply(&mut terminating);
        let touched = terminating.union(&change.removed).copied().collect();
        if !terminating.is_empty() {
            service.leaving.insert(port, terminating);
        }
        if is_consistent {
            self.touch(name, port, touched);
        }
        is_consistent
    }

    /// Marks endpoints whose routing may have changed.
    fn touch(&mut self, name: &ServiceName, port: PortKey, endpoints: BTreeSet<Endpoint>) {
        if endpoints.is_empty() {
            return;
        }
        let changed = self.changed.entry(name.clone()).or_insert_with(|| ServiceDelta::Endpoints(BTreeMap::new()));
        if let ServiceDelta::Endpoints(ports) = changed {
            ports.entry(port).or_default().extend(endpoints);
        }
    }
}

fn is_api_service(name: &ServiceName) -> bool {
    (name.namespace.as_str(), name.name.as_str()) == API_SERVICE
}

/// Returns a Service's claims. The API Service also claims its endpoints: a node that redirected them would lose the
/// control plane, and never learn that the offending Service was deleted.
fn claims(name: &ServiceName, service: &Service) -> BTreeSet<ExternalPort> {
    let mut claims = service.claims();
    for port in service.ports.iter().filter(|_| is_api_service(name)) {
        claims.extend(port.endpoints.iter().map(|endpoint| (endpoint.address, port.protocol, endpoint.port)));
    }
    claims
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::network::service::Protocol;

    fn endpoints(hosts: &[u8]) -> BTreeSet<Endpoint> {
        hosts.iter().map(|host| Endpoint { address: [10, 42, 1, *host].into(), port: 8080 }).collect()
    }

    fn web() -> ServiceName {
        ServiceName { namespace: "default".into(), name: "web".into() }
    }

    fn change(added: &[u8], removed: &[u8]) -> EndpointsChange {
        let (added, removed) = (endpoints(added), endpoints(removed));
        EndpointsChange { port: "http".into(), protocol: Protocol::Tcp, added, removed }
    }

    /// Returns a cache with one Service that has endpoints 1 and 2, and no pending changes.
    fn services() -> Services {
        let (protocol, endpoints) = (Protocol::Tcp, endpoints(&[1, 2]));
        let port = Port { name: "http".into(), protocol, port: 80, node_port: 0, endpoints };
        let mut services = Services::default();
        services.set(web(), Service { ports: vec![port], ..Service::default() });
        assert_eq!(services.take_changed(), BTreeMap::from([(web(), ServiceDelta::Whole)]));
        services
    }

    #[test]
    fn only_touched_endpoints_may_have_changed() {
        let mut services = services();
        assert!(services.change_endpoints(&web(), &change(&[3], &[1])));
        assert!(services.change_endpoints(&web(), &change(&[1], &[])));
        assert_eq!(services.all()[&web()].ports[0].endpoints, endpoints(&[1, 2, 3]));
        let touched = BTreeMap::from([((Protocol::Tcp, 80), endpoints(&[1, 3]))]);
        assert_eq!(services.take_changed(), BTreeMap::from([(web(), ServiceDelta::Endpoints(touched))]));
        services.remove(&web());
        assert_eq!(services.take_changed(), BTreeMap::from([(web(), ServiceDelta::Whole)]));
    }

    #[test]
    fn contested_address_goes_to_the_first_service_until_it_is_deleted() {
        let mut services = services();
        let address = "203.0.113.1".parse().unwrap();
        let claiming = Service { external: BTreeSet::from([address]), ..services.all()[&web()].clone() };
        let first = ServiceName { name: "api".into(), ..web() };
        services.set(web(), claiming.clone());
        assert!(services.all()[&web()].lost.is_empty());
        services.set(first.clone(), claiming.clone());
        let lost =
            |services: &Services, name: &ServiceName| services.all()[name].lost.iter().copied().collect::<Vec<_>>();
        assert_eq!(lost(&services, &web()), [(address, Protocol::Tcp, 80)]);
        assert_eq!(lost(&services, &first), []);
        services.take_changed();
        services.set(web(), claiming);
        assert_eq!(services.take_changed(), BTreeMap::new(), "an identical update is not a change");
        services.remove(&first);
        assert!(services.all()[&web()].lost.is_empty());
        assert_eq!(services.take_changed().len(), 2);
    }

    #[test]
    fn assigned_address_beats_an_implied_one() {
        let mut services = services();
        let address = "198.51.100.1".parse().unwrap();
        let assigned = Service { external: BTreeSet::from([address]), ..services.all()[&web()].clone() };
        let implied = Service { implied: assigned.external.clone(), ..assigned.clone() };
        let first = ServiceName { name: "api".into(), ..web() };
        let conflict_counts = |services: &Services| [first.clone(), web()].map(|name| services.all()[&name].lost.len());
        services.set(first.clone(), implied);
        services.set(web(), assigned.clone());
        assert_eq!(conflict_counts(&services), [1, 0]);
        services.set(first.clone(), assigned);
        assert_eq!(conflict_counts(&services), [0, 1], "the address is now assigned to both");
        services.remove(&first);
        assert!(services.all()[&web()].lost.is_empty());
    }

    #[test]
    fn api_server_endpoints_cannot_be_claimed() {
        let mut services = services();
        let (api, masters) =
            (ServiceName { name: "api".into(), ..web() }, ServiceName { name: "kubernetes".into(), ..web() });
        let api_service = services.all()[&web()].clone();
        let ports = vec![Port { port: 8080, ..api_service.ports[0].clone() }];
        let at_masters = BTreeSet::from([[10, 42, 1, 1].into()]);
        services.set(api.clone(), Service { external: at_masters, ports, ..Service::default() });
        let conflict_count = |services: &Services| services.all()[&api].lost.len();
        assert_eq!(conflict_count(&services), 0);
        services.set(masters.clone(), api_service);
        assert_eq!(conflict_count(&services), 1);
        assert!(services.change_endpoints(&masters, &change(&[], &[1])));
        assert_eq!(conflict_count(&services), 0);
        assert!(services.change_endpoints(&masters, &change(&[1], &[])));
        assert_eq!(conflict_count(&services), 1);
        services.remove(&masters);
        assert_eq!(conflict_count(&services), 0);
    }

    #[test]
    fn master_that_is_down_is_still_a_master() {
        let mut services = services();
        let api = ServiceName { name: "kubernetes".into(), ..web() };
        services.set(api.clone(), services.all()[&web()].clone());
        assert!(services.change_endpoints(&api, &change(&[], &[1])));
        assert!(services.change_terminating(&api, &change(&[1], &[])));
        assert_eq!(services.master_endpoints().collect::<BTreeSet<_>>(), endpoints(&[1, 2]));
    }

    #[test]
    fn inconsistent_change_is_rejected() {
        let other = ServiceName { name: "api".into(), ..web() };
        let udp = EndpointsChange { protocol: Protocol::Udp, ..change(&[3], &[]) };
        let rejected =
            [(web(), change(&[2], &[])), (web(), change(&[], &[3])), (web(), udp), (other, change(&[3], &[]))];
        let mut services = services();
        for (name, change) in rejected {
            assert!(!services.change_endpoints(&name, &change), "{name:?} {change:?}");
        }
        assert_eq!(services.all()[&web()].ports[0].endpoints, endpoints(&[1, 2]));
        assert_eq!(services.take_changed(), BTreeMap::new());
    }
}
