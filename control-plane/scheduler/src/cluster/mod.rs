//! The scheduler's view of the cluster, updated incrementally: the nodes, their pods, and what is derived from them.
//!
//! Rankings and preemption read this state, and follow its change log (`changes.rs`). The methods that apply changes
//! are documented on [`Snapshot`](crate::Snapshot), which forwards to them.

pub(crate) mod budgets;
pub(crate) mod changes;
mod peers;
pub(crate) mod pod_counts;
pub(crate) mod topology;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use budgets::{Budget, Budgets};
use changes::{ChangeLog, LogPosition, NodeChange};
use peers::Peers;
use pod_counts::{CountedPod, PodCounts, PodIdentity};
use topology::Topology;
use xebec_model::node::NodeInfo;
use xebec_model::pod::PodInfo;
use xebec_model::{Meta, StringMap};

use crate::decision::ChangeEffect;
use crate::node::{NodeAttributes, NodeState, PodFootprint};

/// A node's index in the cluster. Indexes are reused after a node is removed.
pub(crate) type NodeId = usize;

/// How a pod is assigned to its node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Assignment {
    /// Bound, or about to be.
    Bound,
    /// Capacity is reserved for the pod while it waits to be bound.
    Nominated,
    /// Chosen as a preemption victim.
    Preempted,
}

pub(crate) struct PlacedPod {
    pub(crate) node: NodeId,
    pub(crate) usage: PodFootprint,
    pub(crate) member: CountedPod,
    pub(crate) name: Box<str>,
    pub(crate) priority: i32,
    /// RFC 3339, so that string order is time order.
    pub(crate) created: Option<Box<str>>,
    pub(crate) assignment: Assignment,
}

impl PlacedPod {
    pub(crate) fn is_terminating(&self) -> bool {
        self.assignment == Assignment::Preempted || self.member.identity.is_deleted
    }
}

/// A node's pods, by priority and UID.
type NodePods = BTreeMap<(i32, Arc<str>), Box<PlacedPod>>;

/// The nodes, and the pods that are bound or about to be bound to them.
#[derive(Default)]
pub(crate) struct Cluster {
    nodes: Vec<Option<NodeState>>,
    free: Vec<NodeId>,
    ids: BTreeMap<Arc<str>, NodeId>,
    /// The number of nodes that have a Node object.
    pub(crate) node_count: usize,
    /// The node and priority of each pod, by UID.
    pods: BTreeMap<Arc<str>, (NodeId, i32)>,
    /// The pods of each node, lowest priority first.
    node_pods: Vec<NodePods>,
    /// The topologies that pod classes use, by topology key.
    pub(crate) topologies: BTreeMap<String, Topology>,
    pub(crate) pod_counts: PodCounts,
    pub(crate) changes: ChangeLog,
    /// The caller's position in the change log.
    seen_by_caller: LogPosition,
    pub(crate) peers: Peers,
    pub(crate) budgets: Budgets,
    /// Where the next preemption search starts: after the last chosen node, which is full by now.
    pub(crate) search_from: NodeId,
    /// Whether a reservation was released since the last call to [`Cluster::take_freed`].
    pub(crate) has_freed: bool,
}

impl Cluster {
    pub(crate) fn apply_node(&mut self, name: &str, labels: &StringMap, node: &NodeInfo) -> ChangeEffect {
        let id = self.id_for(name);
        let attributes = NodeAttributes::new(labels, node);
        let state = self.node_mut(id);
        let has_new_images = state.images != node.images;
        state.images.clone_from(&node.images);
        if state.offer.as_deref() == Some(&attributes) {
            // A node's images affect only its own score, and make no pod fit.
            if has_new_images {
                self.changes.record(id, NodeChange::Contents);
            }
            return ChangeEffect::None;
        }
        let before = state.offer.replace(Arc::new(attributes));
        self.node_count += usize::from(before.is_none());
        self.record_attribute_change(id, Some(labels));
        ChangeEffect::MayFit
    }

    pub(crate) fn remove_node(&mut self, name: &str) -> ChangeEffect {
        let Some(&id) = self.ids.get(name) else { return ChangeEffect::None };
        let existed = self.node_mut(id).offer.take().is_some();
        self.node_count -= usize::from(existed);
        self.drop_if_unused(id);
        self.record_attribute_change(id, None);
        ChangeEffect::PodGone
    }

    /// Records that a node's attributes changed, and updates the topologies with its labels (`None` if it was deleted).
    fn record_attribute_change(&mut self, id: NodeId, labels: Option<&StringMap>) {
        self.changes.record(id, NodeChange::Attributes);
        for (key, topology) in &mut self.topologies {
            let others = topology.set(id, labels.and_then(|labels| labels.get(key)));
            others.into_iter().flatten().for_each(|other| self.changes.record(other, NodeChange::Attributes));
        }
    }

    pub(crate) fn apply_pod(&mut self, meta: &Meta, pod: &PodInfo) -> ChangeEffect {
        let Some(node) = pod.node.as_deref() else { return ChangeEffect::None };
        if pod.phase.is_final() {
            return self.remove_pod(&meta.uid);
        }
        let known = self.placed(&meta.uid);
        if known.is_some_and(|placed| self.is_same(placed, node, meta, pod)) {
            return ChangeEffect::None;
        }
        let is_preempted = known.is_some_and(|placed| placed.assignment == Assignment::Preempted);
        let removal = self.remove_pod(&meta.uid);
        let id = self.id_for(node);
        self.place_pod(meta, pod, id, if is_preempted { Assignment::Preempted } else { Assignment::Bound });
        if removal == ChangeEffect::None { ChangeEffect::PodCame } else { ChangeEffect::MayFit }
    }

    fn is_same(&self, placed: &PlacedPod, node: &str, meta: &Meta, pod: &PodInfo) -> bool {
        let is_on_node = placed.assignment != Assignment::Nominated && &*self.node(placed.node).name == node;
        is_on_node && placed.member.identity.is_of(meta) && placed.usage == PodFootprint::of(meta, &pod.demand)
    }

    pub(crate) fn remove_pod(&mut self, uid: &str) -> ChangeEffect {
        let Some((uid, (node, priority))) = self.pods.remove_entry(uid) else { return ChangeEffect::None };
        let Some(placed) = self.node_pods[node].remove(&(priority, uid)) else { return ChangeEffect::None };
        self.node_mut(placed.node).remove(&placed.usage);
        self.pod_counts.remove(placed.node, &placed.member);
        self.changes.record(placed.node, NodeChange::Contents);
        self.drop_if_unused(placed.node);
        ChangeEffect::PodGone
    }

    pub(crate) fn spare_pod(&mut self, uid: &str) {
        if let Some(placed) = self.placed_mut(uid).filter(|placed| placed.assignment == Assignment::Preempted) {
            placed.assignment = Assignment::Bound;
            let node = placed.node;
            self.changes.record(node, NodeChange::Contents);
        }
    }

    pub(crate) fn keep_reservation(&mut self, uid: &str) {
        if let Some(placed) = self.placed_mut(uid).filter(|placed| placed.assignment == Assignment::Bound) {
            placed.assignment = Assignment::Nominated;
        }
    }

    pub(crate) fn take_freed(&mut self) -> ChangeEffect {
        if std::mem::take(&mut self.has_freed) { ChangeEffect::PodGone } else { ChangeEffect::None }
    }

    pub(crate) fn take_changed(&mut self) -> BTreeSet<Arc<str>> {
        let seen_by_caller = std::mem::replace(&mut self.seen_by_caller, self.changes.position());
        let changed = self.changes.since(seen_by_caller).into_iter().flatten();
        changed.filter_map(|(id, _)| Some(self.nodes.get(id)?.as_ref()?.name.clone())).collect()
    }

    pub(crate) fn skip_changed(&mut self) {
        self.seen_by_caller = self.changes.position();
    }

    pub(crate) fn node_of(&self, uid: &str) -> Option<&Arc<str>> {
        self.pods.get(uid).map(|(node, _)| &self.node(*node).name)
    }

    pub(crate) fn apply_namespace(&mut self, name: &str, labels: Option<&StringMap>) -> ChangeEffect {
        let Some(counts_changed) = self.pod_counts.apply_namespace(name, labels) else { return ChangeEffect::None };
        if counts_changed {
            self.changes.start_epoch();
        }
        ChangeEffect::MayFit
    }

    pub(crate) fn apply_service(&mut self, namespace: &str, name: &str, selector: Option<&BTreeMap<String, String>>) {
        self.peers.apply(namespace, name, selector);
    }

    pub(crate) fn apply_budget(&mut self, namespace: &str, name: &str, budget: Option<Budget>) {
        self.budgets.apply(namespace, name, budget);
    }

    pub(crate) fn node_by_name(&self, name: &str) -> Option<&NodeState> {
        self.find(name).map(|id| self.node(id))
    }

    pub(crate) fn nodes(&self) -> impl Iterator<Item = &NodeState> {
        self.nodes_with_attributes().map(|(_, node, _)| node)
    }

    /// Returns the nodes that have a Node object, with their IDs and attributes.
    pub(crate) fn nodes_with_attributes(&self) -> impl Iterator<Item = (NodeId, &NodeState, &NodeAttributes)> + Clone {
        (0..self.nodes.len())
            .filter_map(move |id| self.node_with_attributes(id).map(|(node, attributes)| (id, node, attributes)))
    }

    /// Returns a node and its attributes, if it has a Node object.
    pub(crate) fn node_with_attributes(&self, id: NodeId) -> Option<(&NodeState, &NodeAttributes)> {
        let node = self.nodes.get(id)?.as_ref()?;
        Some((node, node.offer.as_deref()?))
    }

    /// Returns the upper bound (exclusive) of the node IDs.
    pub(crate) fn node_slot_count(&self) -> usize {
        self.nodes.len()
    }

    /// Returns all node IDs in the order of the preemption search.
    pub(crate) fn search_order(&self) -> impl Iterator<Item = NodeId> {
        let (start, end) = (self.search_from.min(self.node_slot_count()), self.node_slot_count());
        (start..end).chain(0..start)
    }

    /// Returns the ID of the node with this name.
    pub(crate) fn find(&self, name: &str) -> Option<NodeId> {
        self.ids.get(name).copied()
    }

    pub(crate) fn node(&self, id: NodeId) -> &NodeState {
        self.nodes[id].as_ref().expect("a node ID is valid only while its node exists")
    }

    pub(crate) fn placed(&self, uid: &str) -> Option<&PlacedPod> {
        let (uid, (node, priority)) = self.pods.get_key_value(uid)?;
        self.node_pods[*node].get(&(*priority, uid.clone())).map(Box::as_ref)
    }

    fn placed_mut(&mut self, uid: &str) -> Option<&mut PlacedPod> {
        let (uid, (node, priority)) = self.pods.get_key_value(uid)?;
        self.node_pods[*node].get_mut(&(*priority, uid.clone())).map(Box::as_mut)
    }

    /// Returns a node's pods with a priority below `priority`, lowest first.
    pub(crate) fn pods_below(&self, node: NodeId, priority: i32) -> impl Iterator<Item = (&Arc<str>, &PlacedPod)> {
        let node_pods = self
            .node_pods
            .get(node)
            .into_iter()
            .flatten()
            .take_while(move |((pod_priority, _), _)| *pod_priority < priority);
        node_pods.map(|((_, uid), placed)| (uid, &**placed))
    }

    /// Returns the topology for a label key, which is maintained from now on.
    pub(crate) fn topology(&mut self, key: &str) -> &Topology {
        if !self.topologies.contains_key(key) {
            let topology =
                Topology::new(key, self.nodes_with_attributes().map(|(id, _, attributes)| (id, &attributes.labels)));
            self.topologies.insert(key.to_owned(), topology);
        }
        &self.topologies[key]
    }

    /// Adds a pod to a node.
    pub(crate) fn place_pod(&mut self, meta: &Meta, pod: &PodInfo, node: NodeId, assignment: Assignment) {
        let usage = PodFootprint::of(meta, &pod.demand);
        self.node_mut(node).add(&usage);
        let member = self.pod_counts.add(node, PodIdentity::of(meta), pod.demand.pod_rules.as_deref());
        let uid: Arc<str> = meta.uid.as_str().into();
        self.pods.insert(uid.clone(), (node, pod.priority));
        self.changes.record(node, NodeChange::Contents);
        let created = meta.creation_timestamp.as_deref().map(Into::into);
        let (name, priority) = (meta.name.as_str().into(), pod.priority);
        let placed = PlacedPod { node, usage, member, name, priority, created, assignment };
        self.node_pods[node].insert((priority, uid), Box::new(placed));
    }

    /// Marks a pod as a preemption victim. A pod that was only nominated just loses its reservation.
    pub(crate) fn mark_preempted(&mut self, uid: &str) {
        let Some(placed) = self.placed_mut(uid) else { return };
        if placed.assignment == Assignment::Nominated {
            self.remove_pod(uid);
            self.has_freed = true;
            return;
        }
        placed.assignment = Assignment::Preempted;
        let identity = placed.member.identity.clone();
        self.budgets.spend(&identity);
    }

    fn node_mut(&mut self, id: NodeId) -> &mut NodeState {
        self.nodes[id].as_mut().expect("a node ID is valid only while its node exists")
    }

    fn id_for(&mut self, name: &str) -> NodeId {
        if let Some(&id) = self.ids.get(name) {
            return id;
        }
        let name: Arc<str> = name.into();
        let state = Some(NodeState::new(name.clone()));
        let id = match self.free.pop() {
            Some(id) => {
                self.nodes[id] = state;
                id
            }
            None => {
                self.nodes.push(state);
                self.node_pods.push(NodePods::new());
                self.changes.ensure_capacity(self.nodes.len());
                self.nodes.len() - 1
            }
        };
        self.ids.insert(name, id);
        id
    }

    fn drop_if_unused(&mut self, id: NodeId) {
        let node = self.node(id);
        if node.offer.is_none() && node.is_empty() {
            let name = node.name.clone();
            self.ids.remove(&name);
            self.nodes[id] = None;
            self.free.push(id);
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use xebec_model::Object;

    use super::*;

    #[test]
    fn irrelevant_namespace_change_does_not_invalidate_rankings() {
        let rule =
            json!({"topologyKey": "zone", "labelSelector": {}, "namespaceSelector": {"matchLabels": {"team": "a"}}});
        let affinity = json!({"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [rule]}});
        let mut cluster = Cluster::default();
        for (name, affinity) in [("strict", affinity), ("other", json!({}))] {
            let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "namespace": name, "uid": name},
                "spec": {"nodeName": "n1", "affinity": affinity, "containers": []}});
            let pod = Object::from_value(pod).unwrap();
            cluster.apply_pod(pod.meta(), pod.pod().unwrap());
        }
        let forces_full_ranking = |cluster: &mut Cluster, namespace: &str, team: &str| {
            let (labels, seen) = (StringMap::from([("team".to_owned(), team.to_owned())]), cluster.changes.position());
            assert_eq!(cluster.apply_namespace(namespace, Some(&labels)), ChangeEffect::MayFit);
            cluster.changes.since(seen).is_none()
        };
        assert!(!forces_full_ranking(&mut cluster, "empty", "a"), "the namespace has no pods");
        assert!(!forces_full_ranking(&mut cluster, "other", "b"), "no rule selects this label");
        assert!(forces_full_ranking(&mut cluster, "other", "a"));
    }

    #[test]
    fn node_change_affects_only_itself_and_nodes_that_become_or_cease_to_be_alone() {
        let node = Object::from_value(json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n"}})).unwrap();
        let mut cluster = Cluster::default();
        cluster.topology("rack");
        let mut set_rack = |name: &str, rack: Option<&str>| {
            match rack.map(|rack| StringMap::from([("rack".to_owned(), rack.to_owned())])) {
                Some(labels) => cluster.apply_node(name, &labels, node.node().unwrap()),
                None => cluster.remove_node(name),
            };
            Vec::from_iter(cluster.take_changed()).join(" ")
        };
        (0..1_000).for_each(|number| _ = set_rack(&format!("n{number}"), Some("full")));
        assert_eq!(set_rack("a", Some("full")), "a");
        assert_eq!(set_rack("a", Some("new")), "a");
        assert_eq!(set_rack("b", Some("new")), "a b");
        assert_eq!(set_rack("a", None), "b");
    }
}
