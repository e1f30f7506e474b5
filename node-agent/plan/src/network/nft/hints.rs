//! Topology aware routing: EndpointSlice hints assign endpoints to zones and nodes, so that traffic stays local.
//!
//! Hints apply only if every endpoint of a port has one and at least one endpoint is hinted for this node or zone.
//! Clients are therefore never left without endpoints: if a zone has none, or hints are missing, all endpoints are
//! used. Terminating endpoints need no hints, because they are only a last resort.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::discriminant;
use std::net::IpAddr;

use crate::network::service::{Endpoint, Port, PortKey, Service};
use crate::network::service::{Hint, HintTarget};

/// This node's name and zone.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NodeTopology {
    pub node: String,
    /// Empty if the zone is unknown.
    pub zone: String,
}

impl NodeTopology {
    /// Returns the addresses that are hinted for other nodes or zones. Each IP family is evaluated separately, because
    /// its clients cannot use the other's endpoints.
    fn excluded(&self, addresses: BTreeSet<IpAddr>, hints: &BTreeSet<Hint>) -> BTreeSet<IpAddr> {
        let (v4, v6): (BTreeSet<IpAddr>, BTreeSet<IpAddr>) = addresses.into_iter().partition(IpAddr::is_ipv4);
        [v4, v6].iter().flat_map(|addresses| self.excluded_of_family(addresses, hints)).collect()
    }

    /// Node hints take precedence over zone hints.
    fn excluded_of_family(&self, addresses: &BTreeSet<IpAddr>, hints: &BTreeSet<Hint>) -> BTreeSet<IpAddr> {
        for target in [HintTarget::Node(self.node.clone()), HintTarget::Zone(self.zone.clone())] {
            let same_kind = hints.iter().filter(|hint| discriminant(&hint.audience) == discriminant(&target));
            let (mut hinted, mut local) = (BTreeSet::new(), BTreeSet::new());
            for Hint { address, audience } in same_kind {
                hinted.insert(*address);
                local.extend((*audience == target).then_some(*address));
            }
            if addresses.is_subset(&hinted) && !addresses.is_disjoint(&local) {
                return addresses.difference(&local).copied().collect();
            }
        }
        BTreeSet::new()
    }
}

impl Service {
    /// Recomputes which endpoints are excluded by hints. Returns whether that changed for any endpoint that is not in
    /// `touched`.
    pub(super) fn update_excluded(
        &mut self,
        topology: &NodeTopology,
        touched: &BTreeMap<PortKey, BTreeSet<Endpoint>>,
    ) -> bool {
        if self.hints.is_empty() && self.far.is_empty() {
            return false;
        }
        let excluded = self.ports.iter().flat_map(|port| {
            let (key, addresses) = (port.key(), port.endpoints.iter().map(|endpoint| endpoint.address).collect());
            topology.excluded(addresses, &self.hints).into_iter().map(move |address| (key, address))
        });
        let excluded = excluded.collect();
        let before = std::mem::replace(&mut self.far, excluded);
        let has_flipped = |port: &Port, endpoint: &Endpoint| {
            let key = (port.key(), endpoint.address);
            before.contains(&key) != self.far.contains(&key)
        };
        let is_touched = |port: &Port, endpoint: &Endpoint| {
            touched.get(&port.key()).is_some_and(|touched| touched.contains(endpoint))
        };
        let has_untouched_change = |port: &Port| {
            port.endpoints.iter().any(|endpoint| has_flipped(port, endpoint) && !is_touched(port, endpoint))
        };
        self.ports.iter().any(has_untouched_change)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::network::service::Protocol;

    fn excluded_addresses(endpoints: &[IpAddr], hints: &[(IpAddr, &str)]) -> Vec<IpAddr> {
        let hint = |(address, name): &(IpAddr, &str)| {
            let name = (*name).to_owned();
            let audience = if name.starts_with('n') { HintTarget::Node(name) } else { HintTarget::Zone(name) };
            Hint { address: *address, audience }
        };
        let topology = NodeTopology { node: "n1".into(), zone: "z1".into() };
        topology.excluded(endpoints.iter().copied().collect(), &hints.iter().map(hint).collect()).into_iter().collect()
    }

    /// Returns the excluded endpoints, all given as the last octet of their address.
    fn excluded(endpoints: &[u8], hints: &[(u8, &str)]) -> Vec<u8> {
        let address = |host: u8| IpAddr::from([10, 42, 0, host]);
        let endpoints: Vec<IpAddr> = endpoints.iter().copied().map(address).collect();
        let hints: Vec<(IpAddr, &str)> = hints.iter().map(|(host, name)| (address(*host), *name)).collect();
        let excluded = excluded_addresses(&endpoints, &hints);
        (0..10).filter(|host| excluded.contains(&address(*host))).collect()
    }

    #[test]
    fn hints_apply_only_if_complete_and_the_zone_has_an_endpoint() {
        assert_eq!(excluded(&[1, 2, 3], &[(1, "z1"), (2, "z2"), (3, "z1"), (3, "z2")]), [2]);
        assert_eq!(excluded(&[1, 2], &[(1, "z2"), (2, "z3")]), [0; 0], "the zone has no endpoint");
        assert_eq!(excluded(&[1, 2], &[(1, "z1")]), [0; 0], "one endpoint has no hint");
        assert_eq!(excluded(&[2], &[(1, "z1"), (2, "z2")]), [0; 0], "the zone's endpoint was removed");
    }

    #[test]
    fn node_hints_take_precedence_over_zone_hints() {
        let of_zone = [(1, "z1"), (2, "z1"), (3, "z2")];
        assert_eq!(excluded(&[1, 2, 3], &[&of_zone[..], &[(1, "n1"), (2, "n2"), (3, "n3")]].concat()), [2, 3]);
        assert_eq!(excluded(&[1, 2, 3], &[&of_zone[..], &[(1, "n4"), (2, "n2"), (3, "n3")]].concat()), [3]);
    }

    #[test]
    fn hints_are_evaluated_per_ip_family() {
        let [v4_near, v4_far, v6_far] = ["10.42.0.1", "10.42.0.2", "fd00:42::2"].map(|text| text.parse().unwrap());
        let hints = [(v4_near, "z1"), (v4_far, "z2"), (v6_far, "z2")];
        assert_eq!(excluded_addresses(&[v4_near, v4_far, v6_far], &hints), [v4_far]);
    }

    #[test]
    fn hints_are_evaluated_per_port() {
        let endpoint = |host: u8| Endpoint { address: [10, 42, 0, host].into(), port: 8080 };
        let port = |port: u16, hosts: &[u8]| {
            let endpoints = hosts.iter().copied().map(endpoint).collect();
            Port { name: port.to_string(), protocol: Protocol::Tcp, port, node_port: 0, endpoints }
        };
        let hint =
            |host: u8, zone: &str| Hint { address: endpoint(host).address, audience: HintTarget::Zone(zone.into()) };
        let hints = BTreeSet::from([hint(1, "z1"), hint(2, "z2")]);
        let mut service = Service { hints, ports: vec![port(80, &[1, 2]), port(81, &[2])], ..Service::default() };
        let topology = NodeTopology { node: "n1".into(), zone: "z1".into() };
        assert!(service.update_excluded(&topology, &BTreeMap::new()));
        assert_eq!(service.far, BTreeSet::from([((Protocol::Tcp, 80), endpoint(2).address)]));
    }
}
