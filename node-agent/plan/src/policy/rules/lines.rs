//! How a rule is written: in lines of a chain, and sets that they look things up in.

use xebec_api::family::Family;

use super::{PolicyRules, sets};
use crate::nft::Protocol;
use crate::policy::class::REFUSE;
use crate::policy::{Action, Direction, Peers, Ports, Rule};

/// What the pods of a cluster's DNS call their ports. Where nodes answer instead, there are no pods to look them up at.
const DNS_PORTS: [(Protocol, &str); 2] = [(Protocol::Udp, "dns"), (Protocol::Tcp, "dns-tcp")];

impl PolicyRules {
    /// The lines of one rule, and its sets.
    pub(super) fn make_rule(&mut self, direction: Direction, number: u32, index: usize, rule: &Rule) -> Vec<String> {
        let sets = sets(direction, number, index);
        let peers =
            rule.peers.as_ref().map_or_else(|| vec![String::new()], |peers| self.peers(direction, &sets, peers));
        let ports =
            rule.ports.as_ref().map_or_else(|| vec![String::new()], |ports| self.ports(direction, &sets, ports));
        let mut ways: Vec<String> =
            peers.iter().flat_map(|peer| ports.iter().map(move |port| format!("{peer}{port}"))).collect();
        if direction == Direction::Egress && rule.ports.as_ref().is_some_and(|ports| !ports.names.is_empty()) {
            ways.push(format!("ip daddr . meta l4proto . th dport @{sets}-ports "));
            ways.extend(dns_by_name(rule));
        }
        let verdict = verdict(rule.action);
        ways.into_iter().map(|way| way + verdict).collect()
    }

    /// The ways in which a peer is recognised.
    fn peers(&mut self, direction: Direction, sets: &str, peers: &Peers) -> Vec<String> {
        let (side, family) = (direction.peer(), self.family);
        self.table.make_set(sets, "ipv4_addr");
        for address in peers.addresses.iter().filter(|address| Family::of(**address) == family) {
            self.table.put(sets, address.to_string(), String::new());
        }
        let mut ways = vec![format!("{side} @{sets} ")];
        let ranges: Vec<_> = peers.ranges.iter().filter(|range| Family::of(range.first) == family).collect();
        if !ranges.is_empty() {
            ways.push(format!("{side} {{ {} }} ", list(&ranges)));
        }
        if peers.cluster_dns {
            ways.push(format!("{side} @service-addresses "));
        }
        ways
    }

    /// The ways in which a port is recognised, whoever the peer is.
    fn ports(&mut self, direction: Direction, sets: &str, ports: &Ports) -> Vec<String> {
        let way = |protocol: Protocol| {
            let ranges: Vec<_> = ports.ranges.iter().filter(|range| range.protocol == protocol).collect();
            (!ranges.is_empty()).then(|| format!("{protocol} dport {{ {} }} ", list(&ranges)))
        };
        let mut ways: Vec<String> = Protocol::ALL.into_iter().filter_map(way).collect();
        if ports.names.is_empty() {
            return ways;
        }
        let set = format!("{sets}-ports");
        if direction == Direction::Egress {
            self.table.make_set(&set, "ipv4_addr . inet_proto . inet_service");
            let family = self.family;
            for port in ports.at_peers.iter().filter(|port| Family::of(port.address) == family) {
                self.table.put(&set, port.to_string(), String::new());
            }
        } else {
            self.table.make_set(&set, "ifname . inet_proto . inet_service");
            ways.push(format!("oifname . meta l4proto . th dport @{set} "));
        }
        ways
    }
}

/// What becomes of whom a rule means.
fn verdict(action: Action) -> &'static str {
    match action {
        Action::Accept => "accept",
        Action::Deny => REFUSE,
        Action::Pass => "return",
    }
}

/// How questions to the cluster's DNS are recognised, if the rule calls its ports by name.
fn dns_by_name(rule: &Rule) -> impl Iterator<Item = String> {
    let is_meant = rule.peers.as_ref().is_none_or(|peers| peers.cluster_dns);
    let names = rule.ports.iter().filter(move |_| is_meant).flat_map(|ports| &ports.names);
    let dns = names.filter(|port| DNS_PORTS.contains(&(port.protocol, port.name.as_str())));
    dns.map(|port| format!("ip daddr @service-addresses {} dport 53 ", port.protocol))
}

fn list<T: ToString>(items: &[T]) -> String {
    items.iter().map(T::to_string).collect::<Vec<_>>().join(", ")
}
