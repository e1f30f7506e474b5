//! Resolves NetworkPolicies and ClusterNetworkPolicies for the nodes of the pods that they select.
//!
//! What a selector matches changes whenever a pod is created or deleted. Nodes never see selectors: they receive
//! addresses, and only those that appear in the rules for their own pods. A changed pod is matched against each policy
//! once, and only the resulting differences are sent.
//!
//! Host-network pods are neither isolated nor peers, because their traffic is indistinguishable from the node's.

mod cluster;
mod policy;
mod resolved;

use std::collections::BTreeMap;

use k8s_openapi::api::networking::v1::NetworkPolicy;
use policy::{Labels, Policy};
use resolved::{NetworkPod, PolicyNode, ResolvedPolicy};
use xebec_controllers::Resource;
use xebec_model::cluster_policy::ClusterPolicy;
use xebec_model::{Object, ObjectError};
use xebec_proto::v1::network_change::Change as Item;

use super::pods::Pods;
use super::{ObjectChange, Stored};

/// Namespace and name. A ClusterNetworkPolicy has no namespace.
type Key = (String, String);

/// The namespace, label key and label value of the cluster DNS pods. A node that serves cluster DNS counts as one of
/// them.
const DNS: (&str, &str, &str) = ("kube-system", "k8s-app", "kube-dns");

static NO_LABELS: Labels = Labels::new();

#[derive(Default)]
pub(super) struct Policies {
    namespaces: BTreeMap<String, Labels>,
    nodes: BTreeMap<String, PolicyNode>,
    policies: BTreeMap<Key, ResolvedPolicy>,
}

impl Policies {
    /// Returns the full state of all policies that apply to a node.
    pub(super) fn for_node(&self, node: &str) -> Vec<Item> {
        self.policies.values().filter_map(|resolved| resolved.full_state(node)).collect()
    }

    /// Processes the change of a bound pod. Returns (node, update) pairs in the order to send them.
    pub(super) fn pod(&mut self, key: &Key, [before, after]: [Option<&Object>; 2]) -> Vec<(String, Item)> {
        if is_irrelevant_change(before, after) {
            return Vec::new();
        }
        let labels = self.namespaces.get(&key.0).cloned().unwrap_or_default();
        let to_network_pod = |pod| network_pod(key, pod, &labels);
        self.pod_changed(before.and_then(to_network_pod), after.and_then(to_network_pod))
    }

    /// Processes a namespace change, which may change whose peers its pods are.
    pub(super) fn namespace(&mut self, change: &ObjectChange, pods: &Pods) -> Vec<(String, Item)> {
        let name = change.object.name.to_string();
        let after = change.current.as_ref().map(|stored| stored.object.meta().labels.clone());
        let before = match &after {
            Some(labels) => self.namespaces.insert(name.clone(), labels.clone()),
            None => self.namespaces.remove(&name),
        };
        let (before, after) = (before.unwrap_or_default(), after.unwrap_or_default());
        if before == after {
            return Vec::new();
        }
        let mut updates = Vec::new();
        for (key, pod) in pods.in_namespace(&name) {
            updates.extend(self.pod_changed(network_pod(key, pod, &before), network_pod(key, pod, &after)));
        }
        if name == DNS.0 {
            updates.extend(self.cluster_dns_changed(&after));
        }
        updates
    }

    /// Processes a node change, since its addresses may be peers.
    pub(super) fn node(&mut self, change: &ObjectChange) -> Vec<(String, Item)> {
        let name = change.object.name.to_string();
        let after = change.current.as_ref().and_then(|stored| host(&stored.object));
        let before = match &after {
            Some(host) => self.nodes.insert(name, host.clone()),
            None => self.nodes.remove(&name),
        };
        if before == after {
            return Vec::new();
        }
        let mut updates = Vec::new();
        for resolved in self.policies.values_mut() {
            let changes = resolved.host(before.as_ref(), after.as_ref());
            updates.extend(resolved.peer_updates(&changes));
        }
        updates
    }

    /// Processes a policy change.
    pub(super) fn policy(&mut self, change: &ObjectChange, pods: &Pods) -> Vec<(String, Item)> {
        let key = change.key();
        let read = if change.object.resource == Resource::CLUSTER_POLICIES { read_cluster } else { read };
        let after = change.current.as_ref().and_then(read);
        if after.is_some() && after.as_ref() == self.policies.get(&key).map(|resolved| &resolved.policy) {
            return Vec::new();
        }
        let before = self.policies.remove(&key);
        let after = after.map(|policy| self.resolve(&key, policy, pods));
        let has_no_selected_pods =
            |node: &&String| !after.iter().flat_map(ResolvedPolicy::nodes).any(|other| other == *node);
        let removals = before.iter().flat_map(|resolved| {
            let nodes = resolved.nodes().filter(has_no_selected_pods);
            nodes.map(move |node| (node.clone(), resolved.removed()))
        });
        let updates = after.iter().flat_map(full_updates).chain(removals).collect();
        self.policies.extend(after.map(|resolved| (key, resolved)));
        updates
    }

    /// Resolves a policy against all pods and nodes.
    fn resolve(&self, key: &Key, policy: Policy, pods: &Pods) -> ResolvedPolicy {
        let mut resolved = ResolvedPolicy::new(key.clone(), policy);
        for (pod, object) in pods.all() {
            let peer_pod = network_pod(pod, object, self.namespaces.get(&pod.0).unwrap_or(&NO_LABELS));
            resolved.update_pod_peer(None, peer_pod);
            resolved.update_subject(None, peer_pod);
        }
        for host in self.nodes.values() {
            resolved.host(None, Some(host));
        }
        let (namespace, labels) = (DNS.0, self.namespaces.get(DNS.0).unwrap_or(&NO_LABELS));
        resolved.set_cluster_dns((namespace, labels), &dns_labels());
        resolved
    }

    fn pod_changed(&mut self, before: Option<NetworkPod<'_>>, after: Option<NetworkPod<'_>>) -> Vec<(String, Item)> {
        let mut updates = Vec::new();
        for resolved in self.policies.values_mut() {
            let changes = resolved.update_pod_peer(before, after);
            updates.extend(resolved.peer_updates(&changes));
            updates.extend(resolved.update_subject(before, after));
        }
        // Send additions first, so that a pod that moves from one policy to another is never unprotected.
        updates.sort_by_key(|(_, item)| !isolates(item));
        updates
    }

    fn cluster_dns_changed(&mut self, labels: &Labels) -> Vec<(String, Item)> {
        let pods = dns_labels();
        let updates = self.policies.values_mut().filter_map(|resolved| {
            let has_changed = resolved.set_cluster_dns((DNS.0, labels), &pods);
            has_changed.then(|| full_updates(resolved).collect::<Vec<_>>())
        });
        updates.flatten().collect()
    }
}

/// Returns the whole policy for each node that has a selected pod.
fn full_updates(resolved: &ResolvedPolicy) -> impl Iterator<Item = (String, Item)> {
    resolved.nodes().filter_map(move |node| Some((node.clone(), resolved.full_state(node)?)))
}

/// Whether the update puts a pod under a policy.
fn isolates(item: &Item) -> bool {
    match item {
        Item::Policy(_) | Item::ClusterPolicy(_) => true,
        Item::PolicyPods(change) | Item::ClusterPolicyPods(change) => !change.added.is_empty(),
        _ => false,
    }
}

fn dns_labels() -> Labels {
    Labels::from([(DNS.1.to_owned(), DNS.2.to_owned())])
}

/// Returns `None` for a host-network pod.
fn network_pod<'a>(
    (namespace, _): &'a Key,
    object: &'a Object,
    namespace_labels: &'a Labels,
) -> Option<NetworkPod<'a>> {
    let info = object.pod().filter(|info| !info.host_network)?;
    Some(NetworkPod { namespace, namespace_labels, object, info })
}

/// Whether a pod change is irrelevant to policies, as most of the frequent status updates are.
fn is_irrelevant_change(before: Option<&Object>, after: Option<&Object>) -> bool {
    let (Some(before), Some(after)) = (before, after) else { return before.is_none() && after.is_none() };
    let (Some(old), Some(new)) = (before.pod(), after.pod()) else { return false };
    (&before.meta().uid, &before.meta().labels) == (&after.meta().uid, &after.meta().labels)
        && (&old.node, &old.addresses, &old.ports) == (&new.node, &new.addresses, &new.ports)
        && (old.phase.is_final(), old.host_network) == (new.phase.is_final(), new.host_network)
}

fn host(node: &Object) -> Option<PolicyNode> {
    let info = node.node()?;
    Some(PolicyNode {
        labels: node.meta().labels.clone(),
        addresses: info.all_ips().filter_map(|text| text.parse().ok()).collect(),
    })
}

fn read(stored: &Stored) -> Option<Policy> {
    log_if_invalid(stored, stored.object.decode::<NetworkPolicy>())?.spec.as_ref().map(Policy::read)
}

fn read_cluster(stored: &Stored) -> Option<Policy> {
    log_if_invalid(stored, ClusterPolicy::read(&stored.object)).map(cluster::policy)
}

fn log_if_invalid<T>(stored: &Stored, policy: Result<T, ObjectError>) -> Option<T> {
    let report = |error: &ObjectError| tracing::error!(name = stored.object.meta().name, %error, "cannot decode stored network policy");
    policy.inspect_err(report).ok()
}
