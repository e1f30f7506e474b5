//! Translates a policy rule into chain lines and the sets that they look up.

use xebec_model::networking::family::Family;

use super::{PolicyRules, set_prefix};
use crate::network::policy::class::REJECT;
use crate::network::policy::{Direction, Peers, PolicyRule, Ports, RuleAction};
use crate::network::service::Protocol;

/// The port names of cluster DNS pods. When nodes serve DNS instead, there are no pods to resolve them on.
const DNS_PORTS: [(Protocol, &str); 2] = [(Protocol::Udp, "dns"), (Protocol::Tcp, "dns-tcp")];

impl PolicyRules {
    /// Creates a rule's sets and returns its lines.
    pub(super) fn make_rule(
        &mut self,
        direction: Direction,
        number: u32,
        index: usize,
        rule: &PolicyRule,
    ) -> Vec<String> {
        let sets = set_prefix(direction, number, index);
        let peers =
            rule.peers.as_ref().map_or_else(|| vec![String::new()], |peers| self.peers(direction, &sets, peers));
        let ports =
            rule.ports.as_ref().map_or_else(|| vec![String::new()], |ports| self.ports(direction, &sets, ports));
        let mut matches: Vec<String> =
            peers.iter().flat_map(|peer| ports.iter().map(move |port| format!("{peer}{port}"))).collect();
        if direction == Direction::Egress && rule.ports.as_ref().is_some_and(|ports| !ports.names.is_empty()) {
            matches.push(format!("ip daddr . meta l4proto . th dport @{sets}-ports "));
            matches.extend(dns_by_name(rule));
        }
        let verdict = verdict(rule.action);
        matches.into_iter().map(|expression| expression + verdict).collect()
    }

    /// Returns the alternative match expressions for the peers.
    fn peers(&mut self, direction: Direction, sets: &str, peers: &Peers) -> Vec<String> {
        let (side, family) = (direction.peer_address(), self.family);
        self.table.add_set(sets, "ipv4_addr");
        for address in peers.addresses.iter().filter(|address| Family::of(**address) == family) {
            self.table.insert_element(sets, address.to_string(), String::new());
        }
        let mut matches = vec![format!("{side} @{sets} ")];
        let ranges: Vec<_> = peers.ranges.iter().filter(|range| Family::of(range.first) == family).collect();
        if !ranges.is_empty() {
            matches.push(format!("{side} {{ {} }} ", list(&ranges)));
        }
        if peers.cluster_dns {
            matches.push(format!("{side} @service-addresses "));
        }
        matches
    }

    /// Returns the alternative match expressions for the ports, independent of the peer.
    fn ports(&mut self, direction: Direction, sets: &str, ports: &Ports) -> Vec<String> {
        let expression = |protocol: Protocol| {
            let ranges: Vec<_> = ports.ranges.iter().filter(|range| range.protocol == protocol).collect();
            (!ranges.is_empty()).then(|| format!("{protocol} dport {{ {} }} ", list(&ranges)))
        };
        let mut matches: Vec<String> = Protocol::ALL.into_iter().filter_map(expression).collect();
        if ports.names.is_empty() {
            return matches;
        }
        let set = format!("{sets}-ports");
        if direction == Direction::Egress {
            self.table.add_set(&set, "ipv4_addr . inet_proto . inet_service");
            let family = self.family;
            for port in ports.at_peers.iter().filter(|port| Family::of(port.address) == family) {
                self.table.insert_element(&set, port.to_string(), String::new());
            }
        } else {
            self.table.add_set(&set, "ifname . inet_proto . inet_service");
            matches.push(format!("oifname . meta l4proto . th dport @{set} "));
        }
        matches
    }
}

/// Returns the nftables verdict for an action.
fn verdict(action: RuleAction) -> &'static str {
    match action {
        RuleAction::Accept => "accept",
        RuleAction::Deny => REJECT,
        RuleAction::Pass => "return",
    }
}

/// Returns the match expressions for cluster DNS queries, if the rule refers to its ports by name.
fn dns_by_name(rule: &PolicyRule) -> impl Iterator<Item = String> {
    let includes_dns = rule.peers.as_ref().is_none_or(|peers| peers.cluster_dns);
    let names = rule.ports.iter().filter(move |_| includes_dns).flat_map(|ports| &ports.names);
    let dns = names.filter(|port| DNS_PORTS.contains(&(port.protocol, port.name.as_str())));
    dns.map(|port| format!("ip daddr @service-addresses {} dport 53 ", port.protocol))
}

fn list<T: ToString>(items: &[T]) -> String {
    items.iter().map(T::to_string).collect::<Vec<_>>().join(", ")
}
