//! A model of a node: the policies that it has received, and how its rules evaluate traffic.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use xebec_proto::v1::{AddressRange, ClusterPolicy, NamedPort, NetworkPolicy, PolicyAction, PolicyName, PolicyRule};

use super::super::NetworkItem;

/// By namespace and name.
pub(super) type ReceivedPolicies = BTreeMap<(String, String), ReceivedPolicy>;

/// A policy as the node has it.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct ReceivedPolicy {
    /// For a ClusterNetworkPolicy: whether it is in the Baseline tier, and its priority.
    rank: Option<(bool, u32)>,
    pub(super) policy: NetworkPolicy,
}

/// Extracts a whole policy and its name from an update.
pub(super) fn read(item: NetworkItem) -> Option<((String, String), ReceivedPolicy)> {
    let (rank, policy) = match item {
        NetworkItem::Policy(policy) => (None, policy),
        NetworkItem::ClusterPolicy(ClusterPolicy { policy, baseline, priority }) => {
            (Some((baseline, priority)), policy.unwrap())
        }
        _ => return None,
    };
    Some((key(policy.name.as_ref()), ReceivedPolicy { rank, policy }))
}

/// Applies an update to the node's policies.
pub(super) fn apply_update(received: &mut ReceivedPolicies, item: NetworkItem) {
    match item {
        NetworkItem::PolicyRemoved(name) => assert!(received.remove(&key(Some(&name))).is_some()),
        NetworkItem::PolicyPods(change) | NetworkItem::ClusterPolicyPods(change) => {
            let policy = &mut received
                .get_mut(&key(change.policy.as_ref()))
                .expect("the policy was sent before its delta")
                .policy;
            let added: BTreeSet<&str> = change.added.iter().map(|pod| pod.uid.as_str()).collect();
            policy.pods.retain(|pod| !added.contains(pod.uid.as_str()) && !change.removed.contains(&pod.uid));
            policy.pods.extend(change.added.iter().cloned());
        }
        NetworkItem::PolicyPeers(change) | NetworkItem::ClusterPolicyPeers(change) => {
            let policy = &mut received
                .get_mut(&key(change.policy.as_ref()))
                .expect("the policy was sent before its delta")
                .policy;
            let rules = if change.egress { &mut policy.egress_rules } else { &mut policy.ingress_rules };
            let rule = &mut rules[change.rule as usize];
            rule.addresses.retain(|address| !change.removed.contains(address));
            rule.addresses.extend(change.added);
            rule.peer_ports.retain(|port| !change.ports_removed.contains(port));
            rule.peer_ports.extend(change.ports_added);
        }
        whole => {
            let (name, policy) = read(whole).expect("only policy updates are sent");
            received.insert(name, policy);
        }
    }
}

/// Sorts a policy's lists, so that their order does not depend on the order of updates.
pub(super) fn sorted(mut received: ReceivedPolicy) -> ReceivedPolicy {
    let policy = &mut received.policy;
    policy.pods.sort_by(|a, b| a.uid.cmp(&b.uid));
    for rule in policy.ingress_rules.iter_mut().chain(&mut policy.egress_rules) {
        rule.addresses.sort();
        rule.peer_ports.sort_by(|a, b| (&a.address, &a.protocol, a.port).cmp(&(&b.address, &b.protocol, b.port)));
    }
    received
}

/// Returns the policy's rules for a direction, if it restricts that direction.
fn rules(policy: &NetworkPolicy, is_egress: bool) -> Option<&[PolicyRule]> {
    let (is_restricted, rules) =
        if is_egress { (policy.egress, &policy.egress_rules) } else { (policy.ingress, &policy.ingress_rules) };
    is_restricted.then_some(rules.as_slice())
}

/// Whether a pod's policies allow outgoing or incoming traffic.
pub(super) fn is_allowed(
    mut policies: Vec<&ReceivedPolicy>,
    is_egress: bool,
    matches: impl Fn(&NetworkPolicy, &PolicyRule) -> bool,
) -> bool {
    policies.sort_by_key(|received| received.rank);
    let tier = |baseline: bool| {
        let of_tier =
            policies.iter().filter(|received| received.rank.is_some_and(|(is_baseline, _)| is_baseline == baseline));
        let mut all = of_tier.flat_map(|ReceivedPolicy { policy, .. }| {
            rules(policy, is_egress).unwrap_or_default().iter().map(move |rule| (policy, rule))
        });
        let found = all.find(|(policy, rule)| matches(policy, rule));
        found.map_or(PolicyAction::Pass, |(_, rule)| PolicyAction::try_from(rule.action).unwrap())
    };
    let decided = |baseline| match tier(baseline) {
        PolicyAction::Accept => Some(true),
        PolicyAction::Deny => Some(false),
        PolicyAction::Pass => None,
    };
    let of_namespaces = policies.iter().filter(|received| received.rank.is_none());
    let isolating = of_namespaces.filter_map(|received| Some((&received.policy, rules(&received.policy, is_egress)?)));
    let allowed: Vec<bool> = isolating.map(|(policy, rules)| rules.iter().any(|rule| matches(policy, rule))).collect();
    let isolated = (!allowed.is_empty()).then(|| allowed.contains(&true));
    decided(false).or(isolated).or_else(|| decided(true)).unwrap_or(true)
}

/// Whether an ingress rule matches the source and the port. `named` are the named ports of the destination pod.
pub(super) fn matches_source(rule: &PolicyRule, from: Ipv4Addr, named: &[NamedPort], port: (&str, u16)) -> bool {
    let is_named_port = |entry: &NamedPort| {
        let is_named = |name: &NamedPort| (&name.name, &name.protocol) == (&entry.name, &entry.protocol);
        (entry.protocol.as_str(), entry.port) == (port.0, port.1.into()) && rule.named_ports.iter().any(is_named)
    };
    is_peer(rule, from) && (has_port(rule, port) || named.iter().any(is_named_port))
}

/// Whether an egress rule matches the destination and the port.
pub(super) fn matches_destination(rule: &PolicyRule, to: Ipv4Addr, port: (&str, u16)) -> bool {
    let by_name = rule.peer_ports.iter().any(|entry| {
        (entry.address.as_str(), entry.protocol.as_str(), entry.port)
            == (to.to_string().as_str(), port.0, port.1.into())
    });
    by_name || (is_peer(rule, to) && has_port(rule, port))
}

fn is_peer(rule: &PolicyRule, address: Ipv4Addr) -> bool {
    let is_in_range = |range: &AddressRange| {
        let parse = |text: &str| text.parse::<Ipv4Addr>().unwrap();
        (parse(&range.first)..=parse(&range.last)).contains(&address)
    };
    rule.any_peer || rule.addresses.contains(&address.to_string()) || rule.ranges.iter().any(is_in_range)
}

fn has_port(rule: &PolicyRule, (protocol, port): (&str, u16)) -> bool {
    let is_in_range = |range: &xebec_proto::v1::PortRange| {
        range.protocol == protocol && (range.first..=range.last).contains(&port.into())
    };
    rule.any_port || rule.ports.iter().any(is_in_range)
}

fn key(name: Option<&PolicyName>) -> (String, String) {
    let PolicyName { namespace, name } = name.unwrap().clone();
    (namespace, name)
}
