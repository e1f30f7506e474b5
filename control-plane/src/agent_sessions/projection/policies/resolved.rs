//! A policy together with the pods that it selects, by node, and the peers that its rules currently match.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use xebec_model::Object;
use xebec_model::pod::PodInfo;
use xebec_proto::v1::network_change::Change as Item;
use xebec_proto::v1::{
    ClusterPolicy, NamedPort, NetworkPolicy, PeerPort, PolicyName, PolicyPeers, PolicyPod, PolicyPods, PolicyRule,
};

use super::super::counts::Counts;
use super::policy::{Labels, ParsedRule, Policy, Rank};

/// A pod that is not on the host network, as policies see it.
#[derive(Clone, Copy)]
pub(super) struct NetworkPod<'a> {
    pub(super) namespace: &'a str,
    pub(super) namespace_labels: &'a Labels,
    pub(super) object: &'a Object,
    pub(super) info: &'a PodInfo,
}

impl NetworkPod<'_> {
    /// Empty until the pod has an address, and after it has terminated, since another pod may then reuse the address.
    fn addresses(&self) -> BTreeSet<IpAddr> {
        let addresses = self.info.addresses.iter().filter(|_| !self.info.phase.is_final());
        addresses.filter_map(|text| text.parse().ok()).collect()
    }

    fn named_ports(&self) -> impl Iterator<Item = NamedPort> {
        self.info.ports.iter().map(|port| NamedPort {
            name: port.name.clone(),
            protocol: port.protocol.clone(),
            port: u32::try_from(port.port).unwrap_or_default(),
        })
    }
}

/// A node, as policies see it.
#[derive(Clone, PartialEq)]
pub(super) struct PolicyNode {
    pub(super) labels: Labels,
    pub(super) addresses: BTreeSet<IpAddr>,
}

/// A peer's address, protocol and port.
type PeerPortKey = (IpAddr, String, u32);

/// The addresses and ports that one pod or node contributes to a rule.
#[derive(Default, PartialEq)]
struct PeerAddresses {
    addresses: BTreeSet<IpAddr>,
    ports: BTreeSet<PeerPortKey>,
}

/// The peers that a rule matches. They are counted, because two pods may briefly have the same address.
#[derive(Default)]
struct MatchedPeers {
    addresses: Counts<IpAddr>,
    ports: Counts<PeerPortKey>,
    cluster_dns: bool,
}

pub(super) struct ResolvedPolicy {
    name: PolicyName,
    pub(super) policy: Policy,
    ingress: Vec<MatchedPeers>,
    egress: Vec<MatchedPeers>,
    /// By node, then by uid.
    selected: BTreeMap<String, BTreeMap<String, PolicyPod>>,
}

impl ResolvedPolicy {
    /// Starts with no selected pods and no peers.
    pub(super) fn new((namespace, name): (String, String), policy: Policy) -> ResolvedPolicy {
        let matched =
            |rules: &Option<Vec<ParsedRule>>| rules.iter().flatten().map(|_| MatchedPeers::default()).collect();
        let (ingress, egress) = (matched(&policy.ingress), matched(&policy.egress));
        ResolvedPolicy { name: PolicyName { namespace, name }, policy, ingress, egress, selected: BTreeMap::new() }
    }

    /// Returns the nodes that have a selected pod.
    pub(super) fn nodes(&self) -> impl Iterator<Item = &String> {
        self.selected.keys()
    }

    /// Returns the full state of the policy for a node.
    pub(super) fn full_state(&self, node: &str) -> Option<Item> {
        let pods = self.selected.get(node)?.values().cloned().collect();
        let rules = |rules: &Option<Vec<ParsedRule>>, matched: &[MatchedPeers]| {
            rules.iter().flatten().zip(matched).map(|(rule, matched)| message(rule, matched)).collect()
        };
        let policy = NetworkPolicy {
            name: Some(self.name.clone()),
            pods,
            ingress: self.policy.ingress.is_some(),
            egress: self.policy.egress.is_some(),
            ingress_rules: rules(&self.policy.ingress, &self.ingress),
            egress_rules: rules(&self.policy.egress, &self.egress),
        };
        Some(match self.policy.rank {
            None => Item::Policy(policy),
            Some(Rank { baseline, priority }) => {
                Item::ClusterPolicy(ClusterPolicy { policy: Some(policy), baseline, priority })
            }
        })
    }

    pub(super) fn removed(&self) -> Item {
        Item::PolicyRemoved(self.name.clone())
    }

    /// Updates whether cluster DNS counts as a peer, which depends on the labels of its namespace. Returns whether that
    /// changed.
    pub(super) fn set_cluster_dns(&mut self, namespace: (&str, &Labels), labels: &Labels) -> bool {
        let policy_namespace = &self.name.namespace;
        let mut changed = false;
        for (rule, matched) in self.policy.egress.iter().flatten().zip(&mut self.egress) {
            let is_match = rule.peers.as_ref().is_some_and(|peers| peers.select(policy_namespace, namespace, labels));
            changed |= std::mem::replace(&mut matched.cluster_dns, is_match) != is_match;
        }
        changed
    }

    /// Processes a changed pod as a potential peer. Returns the resulting peer changes.
    pub(super) fn update_pod_peer(
        &mut self,
        before: Option<NetworkPod<'_>>,
        after: Option<NetworkPod<'_>>,
    ) -> Vec<PolicyPeers> {
        let policy_namespace = self.name.namespace.clone();
        self.replace(|rule, is_egress| {
            [before, after].map(|pod| pod_contribution(rule, is_egress, &policy_namespace, pod))
        })
    }

    /// Processes a changed node as a potential peer.
    pub(super) fn host(&mut self, before: Option<&PolicyNode>, after: Option<&PolicyNode>) -> Vec<PolicyPeers> {
        self.replace(|rule, _| [before, after].map(|host| node_contribution(rule, host)))
    }

    /// `contributions` returns a peer's old and new contribution to a rule.
    fn replace(&mut self, contributions: impl Fn(&ParsedRule, bool) -> [PeerAddresses; 2]) -> Vec<PolicyPeers> {
        let ingress = self.policy.ingress.iter().flatten().zip(&mut self.ingress).enumerate();
        let egress = self.policy.egress.iter().flatten().zip(&mut self.egress).enumerate();
        let rules = ingress.map(|rule| (false, rule)).chain(egress.map(|rule| (true, rule)));
        let changes = rules.filter_map(|(is_egress, (index, (rule, matched)))| {
            let [before, after] = contributions(rule, is_egress);
            let change = matched.replace(&before, &after)?;
            let (policy, rule) = (Some(self.name.clone()), u32::try_from(index).unwrap_or(u32::MAX));
            Some(PolicyPeers { policy, egress: is_egress, rule, ..change })
        });
        changes.collect()
    }

    /// Addresses the peer changes to each node that has a selected pod.
    pub(super) fn peer_updates(&self, changes: &[PolicyPeers]) -> Vec<(String, Item)> {
        let item = if self.policy.rank.is_some() { Item::ClusterPolicyPeers } else { Item::PolicyPeers };
        let mut updates = Vec::new();
        for change in changes {
            updates.extend(self.nodes().map(|node| (node.clone(), item(change.clone()))));
        }
        updates
    }

    /// Processes a changed pod as a potential subject. Returns (node, update) pairs, with additions first.
    pub(super) fn update_subject(
        &mut self,
        before: Option<NetworkPod<'_>>,
        after: Option<NetworkPod<'_>>,
    ) -> Vec<(String, Item)> {
        let (before, after) = (self.selection(before), self.selection(after));
        if before == after {
            return Vec::new();
        }
        let mut updates = Vec::new();
        if let Some((node, pod)) = &after {
            let is_new = !self.selected.contains_key(node);
            self.selected.entry(node.clone()).or_default().insert(pod.uid.clone(), pod.clone());
            let item = if is_new { self.full_state(node) } else { Some(self.pods(vec![pod.clone()], Vec::new())) };
            updates.extend(item.map(|item| (node.clone(), item)));
        }
        let is_still_selected = |node: &String, pod: &PolicyPod| {
            after.as_ref().is_some_and(|(other, after)| other == node && after.uid == pod.uid)
        };
        if let Some((node, pod)) = before.filter(|(node, pod)| !is_still_selected(node, pod)) {
            let item = self.deselect(&node, pod.uid);
            updates.push((node, item));
        }
        updates
    }

    fn deselect(&mut self, node: &str, uid: String) -> Item {
        let is_last = self.selected.get_mut(node).is_none_or(|pods| {
            pods.remove(&uid);
            pods.is_empty()
        });
        if is_last {
            self.selected.remove(node);
            return self.removed();
        }
        self.pods(Vec::new(), vec![uid])
    }

    fn pods(&self, added: Vec<PolicyPod>, removed: Vec<String>) -> Item {
        let change = PolicyPods { policy: Some(self.name.clone()), added, removed };
        if self.policy.rank.is_some() { Item::ClusterPolicyPods(change) } else { Item::PolicyPods(change) }
    }

    /// Returns the pod's node and entry if the policy selects it.
    fn selection(&self, pod: Option<NetworkPod<'_>>) -> Option<(String, PolicyPod)> {
        let pod = pod?;
        let (meta, namespace) = (pod.object.meta(), (pod.namespace, pod.namespace_labels));
        let is_subject = |_: &&str| self.policy.subject.selects(&self.name.namespace, namespace, &meta.labels);
        let node = pod.info.node.as_deref().filter(is_subject)?;
        Some((node.to_owned(), PolicyPod { uid: meta.uid.clone(), ports: pod.named_ports().collect() }))
    }
}

impl MatchedPeers {
    /// Replaces one peer's contribution to the rule.
    fn replace(&mut self, before: &PeerAddresses, after: &PeerAddresses) -> Option<PolicyPeers> {
        if before == after {
            return None;
        }
        let (added, removed) = self.addresses.replace(&before.addresses, &after.addresses);
        let [added, removed] = [added, removed].map(|all| all.into_iter().map(IpAddr::to_string).collect::<Vec<_>>());
        let ports_added: Vec<PeerPort> =
            after.ports.difference(&before.ports).filter(|new| self.ports.add(new)).map(peer_port).collect();
        let ports_removed: Vec<PeerPort> =
            before.ports.difference(&after.ports).filter(|old| self.ports.remove(old)).map(peer_port).collect();
        let has_changes =
            !(added.is_empty() && removed.is_empty() && ports_added.is_empty() && ports_removed.is_empty());
        has_changes.then(|| PolicyPeers { added, removed, ports_added, ports_removed, ..PolicyPeers::default() })
    }
}

/// Returns a pod's contribution to a rule of a policy in namespace `policy_namespace`.
fn pod_contribution(
    rule: &ParsedRule,
    is_egress: bool,
    policy_namespace: &str,
    pod: Option<NetworkPod<'_>>,
) -> PeerAddresses {
    let Some((pod, addresses)) = pod.map(|pod| (pod, pod.addresses())).filter(|(_, addresses)| !addresses.is_empty())
    else {
        return PeerAddresses::default();
    };
    let namespace = (pod.namespace, pod.namespace_labels);
    let is_selected =
        rule.peers.as_ref().is_some_and(|peers| peers.select(policy_namespace, namespace, &pod.object.meta().labels));
    let is_peer = |address| is_selected || rule.peers.as_ref().is_none_or(|peers| peers.contains_address(address));
    let names = rule.ports.iter().filter(|_| is_egress).flat_map(|ports| &ports.names);
    let names: BTreeSet<(&str, &str)> = names.map(|port| (port.name.as_str(), port.protocol.as_str())).collect();
    let ports = pod.named_ports().filter(|port| names.contains(&(port.name.as_str(), port.protocol.as_str())));
    let peer_ports = ports.flat_map(|port| {
        let peers = addresses.iter().copied().filter(|address| is_peer(*address));
        peers.map(move |address| (address, port.protocol.clone(), port.port)).collect::<Vec<PeerPortKey>>()
    });
    PeerAddresses { ports: peer_ports.collect(), addresses: if is_selected { addresses } else { BTreeSet::new() } }
}

fn node_contribution(rule: &ParsedRule, host: Option<&PolicyNode>) -> PeerAddresses {
    let nodes = rule.peers.iter().flat_map(|peers| &peers.nodes);
    let selected = host.filter(|host| nodes.clone().any(|selector| selector.matches(&host.labels)));
    PeerAddresses {
        addresses: selected.map(|host| host.addresses.clone()).unwrap_or_default(),
        ..PeerAddresses::default()
    }
}

fn peer_port((address, protocol, port): &PeerPortKey) -> PeerPort {
    PeerPort { address: address.to_string(), protocol: protocol.clone(), port: *port }
}

fn message(rule: &ParsedRule, matched: &MatchedPeers) -> PolicyRule {
    let ports = rule.ports.as_ref();
    PolicyRule {
        action: rule.action.into(),
        any_peer: rule.peers.is_none(),
        addresses: matched.addresses.keys().map(IpAddr::to_string).collect(),
        ranges: rule.peers.as_ref().map(|peers| peers.ranges.clone()).unwrap_or_default(),
        cluster_dns: matched.cluster_dns,
        any_port: ports.is_none(),
        ports: ports.map(|ports| ports.ranges.clone()).unwrap_or_default(),
        named_ports: ports.map(|ports| ports.names.clone()).unwrap_or_default(),
        peer_ports: matched.ports.keys().map(peer_port).collect(),
    }
}
