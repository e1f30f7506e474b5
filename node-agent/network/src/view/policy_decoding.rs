//! Decodes the NetworkPolicies that the masters send. Anything that cannot be decoded allows no traffic.

use std::net::IpAddr;

use xebec_node_plan::network::addresses::AddressRange;
use xebec_node_plan::network::policy::{
    Direction, PeerPort, Peers, PeersChange, Policy, PolicyName, PolicyPod, PolicyRule, PortName, PortRange, Ports,
    RuleAction, Tier,
};
use xebec_node_plan::network::service::Protocol;
use xebec_proto::v1;

pub(crate) fn name(name: Option<v1::PolicyName>) -> PolicyName {
    let name = name.unwrap_or_default();
    PolicyName { namespace: name.namespace, name: name.name }
}

pub(crate) fn policy(message: v1::NetworkPolicy) -> (PolicyName, Policy) {
    let rules =
        |is_present: bool, rules: Vec<v1::PolicyRule>| is_present.then(|| rules.into_iter().map(rule).collect());
    let policy = Policy {
        pods: message.pods.into_iter().map(pod).collect(),
        ingress: rules(message.ingress, message.ingress_rules),
        egress: rules(message.egress, message.egress_rules),
        tier: Tier::Namespace,
    };
    (name(message.name), policy)
}

pub(crate) fn cluster_policy(message: v1::ClusterPolicy) -> (PolicyName, Policy) {
    let (name, policy) = policy(message.policy.unwrap_or_default());
    let tier = if message.baseline { Tier::Baseline(message.priority) } else { Tier::Admin(message.priority) };
    (name, Policy { tier, ..policy })
}

pub(crate) fn pod(message: v1::PolicyPod) -> PolicyPod {
    let port = |port: v1::NamedPort| {
        let number = u16::try_from(port.port).ok()?;
        Some((port_name(port)?, number))
    };
    PolicyPod { uid: message.uid, ports: message.ports.into_iter().filter_map(port).collect() }
}

/// Decodes a change of peers: the policy, the rule, and the change itself.
pub(crate) fn peers(message: v1::PolicyPeers) -> (PolicyName, (Direction, usize), PeersChange) {
    let direction = if message.egress { Direction::Egress } else { Direction::Ingress };
    let change = PeersChange {
        added: addresses(&message.added).collect(),
        removed: addresses(&message.removed).collect(),
        ports_added: message.ports_added.iter().filter_map(peer_port).collect(),
        ports_removed: message.ports_removed.iter().filter_map(peer_port).collect(),
    };
    (name(message.policy), (direction, usize::try_from(message.rule).unwrap_or(usize::MAX)), change)
}

fn rule(message: v1::PolicyRule) -> PolicyRule {
    let peers = Peers {
        addresses: addresses(&message.addresses).collect(),
        ranges: message.ranges.iter().filter_map(range).collect(),
        cluster_dns: message.cluster_dns,
    };
    let ports = Ports {
        ranges: message.ports.iter().filter_map(port_range).collect(),
        names: message.named_ports.into_iter().filter_map(port_name).collect(),
        at_peers: message.peer_ports.iter().filter_map(peer_port).collect(),
    };
    let action = match v1::PolicyAction::try_from(message.action) {
        Ok(v1::PolicyAction::Accept) => RuleAction::Accept,
        Ok(v1::PolicyAction::Pass) => RuleAction::Pass,
        Ok(v1::PolicyAction::Deny) | Err(_) => RuleAction::Deny,
    };
    PolicyRule { action, peers: (!message.any_peer).then_some(peers), ports: (!message.any_port).then_some(ports) }
}

pub(crate) fn addresses(message: &[String]) -> impl Iterator<Item = IpAddr> {
    message.iter().filter_map(|address| address.parse().ok())
}

pub(crate) fn range(message: &v1::AddressRange) -> Option<AddressRange> {
    let range = AddressRange { first: message.first.parse().ok()?, last: message.last.parse().ok()? };
    (range.first <= range.last && range.first.is_ipv4() == range.last.is_ipv4()).then_some(range)
}

fn port_range(message: &v1::PortRange) -> Option<PortRange> {
    let (first, last) = (u16::try_from(message.first).ok()?, u16::try_from(message.last).ok()?);
    let protocol = Protocol::parse(&message.protocol)?;
    (first <= last).then_some(PortRange { protocol, first, last })
}

fn port_name(message: v1::NamedPort) -> Option<PortName> {
    Some(PortName { protocol: Protocol::parse(&message.protocol)?, name: message.name })
}

fn peer_port(message: &v1::PeerPort) -> Option<PeerPort> {
    let (address, protocol) = (message.address.parse().ok()?, Protocol::parse(&message.protocol)?);
    Some(PeerPort { address, protocol, port: u16::try_from(message.port).ok()? })
}
