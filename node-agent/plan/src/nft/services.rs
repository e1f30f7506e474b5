//! The services as the masters tell them, and what may have changed since the rules were made.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::{Claim, Endpoint, Hint, Port, PortKey, Protocol, ReservedPorts, Service, ServiceName, Topology};

/// Namespace and name of the Service behind which the masters are.
const MASTERS: (&str, &str) = ("default", "kubernetes");

/// What of a service may have changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Changed {
    /// Anything; it may also have come or gone.
    Whole,
    /// Nothing but that these endpoints of these ports came or went.
    Endpoints(BTreeMap<PortKey, BTreeSet<Endpoint>>),
}

/// Which endpoints of one port came and went.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EndpointsChange {
    /// The port's name.
    pub port: String,
    /// The port's protocol.
    pub protocol: Protocol,
    /// Those that came.
    pub added: BTreeSet<Endpoint>,
    /// Those that went.
    pub removed: BTreeSet<Endpoint>,
}

impl EndpointsChange {
    fn is_of(&self, port: &Port) -> bool {
        (&port.name, port.protocol) == (&self.port, self.protocol)
    }

    /// `false`, and nothing changes, where one of them has come or gone already.
    fn apply(&self, endpoints: &mut BTreeSet<Endpoint>) -> bool {
        let fits = self.removed.is_subset(endpoints) && self.added.is_disjoint(endpoints);
        if fits {
            for endpoint in &self.removed {
                endpoints.remove(endpoint);
            }
            endpoints.extend(&self.added);
        }
        fits
    }
}

/// See the module's documentation.
#[derive(Debug, Clone, Default)]
pub struct Services {
    all: BTreeMap<ServiceName, Service>,
    changed: BTreeMap<ServiceName, Changed>,
    /// Who asks for an address from outside and a port there. The masters have theirs, and others the first by name; whoever was given the
    /// address comes before who has it with the node.
    claims: BTreeMap<Claim, BTreeSet<ServiceName>>,
    reserved: ReservedPorts,
    here: Topology,
}

impl Services {
    /// All services.
    pub fn all(&self) -> &BTreeMap<ServiceName, Service> {
        &self.all
    }

    /// The addresses of the masters.
    pub fn masters(&self) -> impl Iterator<Item = IpAddr> {
        self.master_endpoints().map(|endpoint| endpoint.address)
    }

    /// Where the masters serve the API.
    pub fn master_endpoints(&self) -> impl Iterator<Item = Endpoint> {
        let (namespace, name) = MASTERS;
        let name = ServiceName { namespace: namespace.to_owned(), name: name.to_owned() };
        let ports = self.all.get(&name).into_iter().flat_map(|service| &service.ports);
        ports.flat_map(|port| &port.endpoints).copied()
    }

    /// The ports that no Service and no `hostPort` gets.
    pub fn reserved(&self) -> &ReservedPorts {
        &self.reserved
    }

    /// Takes newly reserved ports from the Services that have them, and returns those that are free again.
    pub fn set_reserved(&mut self, reserved: ReservedPorts) {
        let before = std::mem::replace(&mut self.reserved, reserved);
        let differs = |claim: &&Claim| before.contains(claim) != self.reserved.contains(claim);
        let changed: Vec<Claim> = self.claims.keys().filter(differs).copied().collect();
        for claim in changed {
            let claimants = self.claims.remove(&claim).unwrap_or_default();
            self.assign(claim, claimants);
        }
    }

    /// What may have changed since this was last asked.
    pub fn take_changed(&mut self) -> BTreeMap<ServiceName, Changed> {
        let (mut all, none) = (std::mem::take(&mut self.changed), BTreeMap::new());
        for (name, changed) in &mut all {
            let Some(service) = self.all.get_mut(name) else { continue };
            let touched = match &*changed {
                Changed::Endpoints(touched) => touched,
                Changed::Whole => &none,
            };
            if service.settle_far(&self.here, touched) {
                *changed = Changed::Whole;
            }
        }
        all
    }

    /// Where this node is, as far as it is known.
    pub fn topology(&self) -> &Topology {
        &self.here
    }

    /// Takes in where this node is.
    pub fn set_topology(&mut self, here: Topology) {
        if self.here != here {
            self.here = here;
            let hinted = self.all.iter().filter(|(_, service)| !service.hints.is_empty());
            self.changed.extend(hinted.map(|(name, _)| (name.clone(), Changed::Whole)));
        }
    }

    /// Takes in a whole service.
    pub fn set(&mut self, name: ServiceName, mut service: Service) {
        let before = self.all.get(&name);
        (service.lost, service.far) =
            before.map(|before| (before.lost.clone(), before.far.clone())).unwrap_or_default();
        if before != Some(&service) {
            let new = claims(&name, &service);
            let mut old = before.map(|before| claims(&name, before)).unwrap_or_default();
            // Whether it was given an address decides who has it, so that counts as another claim.
            let was_implied = |address: &IpAddr| before.is_some_and(|before| before.implied.contains(address));
            old.retain(|claim| !new.contains(claim) || was_implied(&claim.0) == service.implied.contains(&claim.0));
            self.all.insert(name.clone(), service);
            self.changed.insert(name.clone(), Changed::Whole);
            self.claim(&name, &old, &new);
        }
    }

    /// The service is gone.
    pub fn remove(&mut self, name: &ServiceName) {
        if let Some(service) = self.all.remove(name) {
            self.changed.insert(name.clone(), Changed::Whole);
            self.claim(name, &claims(name, &service), &BTreeSet::new());
        }
    }

    /// Nobody keeps people from giving two services one address; rules can lead to one of them only.
    fn claim(&mut self, name: &ServiceName, before: &BTreeSet<Claim>, after: &BTreeSet<Claim>) {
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

    /// Gives an address and port to one of its claimants, or to none if it is reserved.
    fn assign(&mut self, claim: Claim, claimants: BTreeSet<ServiceName>) {
        let was_given =
            |name: &&ServiceName| self.all.get(*name).is_some_and(|service| !service.implied.contains(&claim.0));
        let other = claimants.iter().find(was_given).or(claimants.first()).filter(|_| !self.reserved.contains(&claim));
        let owner = claimants.iter().find(|name| is_masters(name)).or(other);
        for claimant in &claimants {
            self.set_lost(claimant, &claim, Some(claimant) != owner);
        }
        if !claimants.is_empty() {
            self.claims.insert(claim, claimants);
        }
    }

    fn set_lost(&mut self, name: &ServiceName, claim: &Claim, is_lost: bool) {
        let Some(service) = self.all.get_mut(name).filter(|service| service.lost.contains(claim) != is_lost) else {
            return;
        };
        if is_lost {
            service.lost.insert(*claim);
        } else {
            service.lost.remove(claim);
        }
        self.changed.insert(name.clone(), Changed::Whole);
    }

    /// Takes in what is said anew of whose clients endpoints are for, and what no longer.
    pub fn change_hints(&mut self, name: &ServiceName, added: BTreeSet<Hint>, removed: &BTreeSet<Hint>) {
        let Some(service) = self.all.get_mut(name).filter(|_| !added.is_empty() || !removed.is_empty()) else { return };
        service.hints.retain(|hint| !removed.contains(hint));
        service.hints.extend(added);
        self.changed.entry(name.clone()).or_insert_with(|| Changed::Endpoints(BTreeMap::new()));
    }

    /// Takes in who came and who went. `false`, and nothing changes, where that was said of another state than this one: the
    /// service or its port is not there, or an endpoint has come or gone already.
    #[must_use]
    pub fn change_endpoints(&mut self, name: &ServiceName, change: &EndpointsChange) -> bool {
        let EndpointsChange { protocol, added, removed, .. } = change;
        let Some(service) = self.all.get_mut(name) else { return false };
        let Some(port) = service.ports.iter_mut().find(|port| change.is_of(port)) else { return false };
        if !change.apply(&mut port.endpoints) {
            return false;
        }
        // Who was led to those that are leaving may find others now, and the other way round.
        let leaving = service.leaving.get(&port.key()).into_iter().flatten();
        let (port, touched) = (port.key(), added.union(removed).chain(leaving).copied().collect());
        self.touch(name, port, touched);
        if is_masters(name) {
            let at = |endpoint: &Endpoint| (endpoint.address, *protocol, endpoint.port);
            let [before, after]: [BTreeSet<Claim>; 2] =
                [removed, added].map(|endpoints| endpoints.iter().map(at).collect());
            self.claim(name, &before, &after);
        }
        true
    }

    /// The same for those that are leaving.
    #[must_use]
    pub fn change_leaving(&mut self, name: &ServiceName, change: &EndpointsChange) -> bool {
        let Some(service) = self.all.get_mut(name) else { return false };
        let Some(port) = service.ports.iter().find(|port| change.is_of(port)).map(Port::key) else { return false };
        let mut leaving = service.leaving.remove(&port).unwrap_or_default();
        let fits = change.apply(&mut leaving);
        let touched = leaving.union(&change.removed).copied().collect();
        if !leaving.is_empty() {
            service.leaving.insert(port, leaving);
        }
        if fits {
            self.touch(name, port, touched);
        }
        fits
    }

    /// These endpoints may be led to from now on, or no longer.
    fn touch(&mut self, name: &ServiceName, port: PortKey, endpoints: BTreeSet<Endpoint>) {
        if endpoints.is_empty() {
            return;
        }
        let changed = self.changed.entry(name.clone()).or_insert_with(|| Changed::Endpoints(BTreeMap::new()));
        if let Changed::Endpoints(ports) = changed {
            ports.entry(port).or_default().extend(endpoints);
        }
    }
}

fn is_masters(name: &ServiceName) -> bool {
    (name.namespace.as_str(), name.name.as_str()) == MASTERS
}

/// What a service asks for. Where the masters answer is theirs: a node that led it elsewhere would lose them, and never hear that the
/// service is gone.
fn claims(name: &ServiceName, service: &Service) -> BTreeSet<Claim> {
    let mut claims = service.claims();
    for port in service.ports.iter().filter(|_| is_masters(name)) {
        claims.extend(port.endpoints.iter().map(|at| (at.address, port.protocol, at.port)));
    }
    claims
}

#[cfg(test)]
mod tests {
    use super::*;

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

    /// A service with endpoints 1 and 2, whose rules are made.
    fn services() -> Services {
        let (protocol, endpoints) = (Protocol::Tcp, endpoints(&[1, 2]));
        let port = Port { name: "http".into(), protocol, port: 80, node_port: 0, endpoints };
        let mut services = Services::default();
        services.set(web(), Service { ports: vec![port], ..Service::default() });
        assert_eq!(services.take_changed(), BTreeMap::from([(web(), Changed::Whole)]));
        services
    }

    #[test]
    fn only_touched_endpoints_may_have_changed() {
        let mut services = services();
        assert!(services.change_endpoints(&web(), &change(&[3], &[1])));
        assert!(services.change_endpoints(&web(), &change(&[1], &[])));
        assert_eq!(services.all()[&web()].ports[0].endpoints, endpoints(&[1, 2, 3]));
        let touched = BTreeMap::from([((Protocol::Tcp, 80), endpoints(&[1, 3]))]);
        assert_eq!(services.take_changed(), BTreeMap::from([(web(), Changed::Endpoints(touched))]));
        services.remove(&web());
        assert_eq!(services.take_changed(), BTreeMap::from([(web(), Changed::Whole)]));
    }

    #[test]
    fn an_address_that_two_services_ask_for_is_the_firsts_until_it_goes() {
        let mut services = services();
        let address = "203.0.113.1".parse().unwrap();
        let asking = Service { external: BTreeSet::from([address]), ..services.all()[&web()].clone() };
        let first = ServiceName { name: "api".into(), ..web() };
        services.set(web(), asking.clone());
        assert!(services.all()[&web()].lost.is_empty());
        services.set(first.clone(), asking.clone());
        let lost =
            |services: &Services, name: &ServiceName| services.all()[name].lost.iter().copied().collect::<Vec<_>>();
        assert_eq!(lost(&services, &web()), [(address, Protocol::Tcp, 80)]);
        assert_eq!(lost(&services, &first), []);
        services.take_changed();
        services.set(web(), asking);
        assert_eq!(services.take_changed(), BTreeMap::new(), "told again as it is known");
        services.remove(&first);
        assert!(services.all()[&web()].lost.is_empty());
        assert_eq!(services.take_changed().len(), 2);
    }

    #[test]
    fn an_address_is_for_who_was_given_it_before_who_has_it_with_the_node() {
        let mut services = services();
        let address = "198.51.100.1".parse().unwrap();
        let given = Service { external: BTreeSet::from([address]), ..services.all()[&web()].clone() };
        let implied = Service { implied: given.external.clone(), ..given.clone() };
        let first = ServiceName { name: "api".into(), ..web() };
        let lost = |services: &Services| [first.clone(), web()].map(|name| services.all()[&name].lost.len());
        services.set(first.clone(), implied);
        services.set(web(), given.clone());
        assert_eq!(lost(&services), [1, 0]);
        services.set(first.clone(), given);
        assert_eq!(lost(&services), [0, 1], "both were given it now");
        services.remove(&first);
        assert!(services.all()[&web()].lost.is_empty());
    }

    #[test]
    fn where_the_masters_answer_nobody_else_does() {
        let mut services = services();
        let (api, masters) =
            (ServiceName { name: "api".into(), ..web() }, ServiceName { name: "kubernetes".into(), ..web() });
        let leading = services.all()[&web()].clone();
        let ports = vec![Port { port: 8080, ..leading.ports[0].clone() }];
        let at_masters = BTreeSet::from([[10, 42, 1, 1].into()]);
        services.set(api.clone(), Service { external: at_masters, ports, ..Service::default() });
        let lost = |services: &Services| services.all()[&api].lost.len();
        assert_eq!(lost(&services), 0);
        services.set(masters.clone(), leading);
        assert_eq!(lost(&services), 1);
        assert!(services.change_endpoints(&masters, &change(&[], &[1])));
        assert_eq!(lost(&services), 0);
        assert!(services.change_endpoints(&masters, &change(&[1], &[])));
        assert_eq!(lost(&services), 1);
        services.remove(&masters);
        assert_eq!(lost(&services), 0);
    }

    #[test]
    fn a_change_of_another_state_is_refused() {
        let other = ServiceName { name: "api".into(), ..web() };
        let udp = EndpointsChange { protocol: Protocol::Udp, ..change(&[3], &[]) };
        let refused =
            [(web(), change(&[2], &[])), (web(), change(&[], &[3])), (web(), udp), (other, change(&[3], &[]))];
        let mut services = services();
        for (name, change) in refused {
            assert!(!services.change_endpoints(&name, &change), "{name:?} {change:?}");
        }
        assert_eq!(services.all()[&web()].ports[0].endpoints, endpoints(&[1, 2]));
        assert_eq!(services.take_changed(), BTreeMap::new());
    }
}
