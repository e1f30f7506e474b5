//! The cluster as the scheduler sees it, kept true change by change.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use xebec_api::node::NodeFacts;
use xebec_api::pod::PodFacts;
use xebec_api::{Meta, StringMap};

use crate::budgets::{Budget, Budgets};
use crate::census::{Census, Identity, Member};
use crate::changes::{Changed, Changes, Position};
use crate::classes::Classes;
use crate::decision::Effect;
use crate::node::{NodeState, Offer, Usage};
use crate::peers::Peers;
use crate::topology::Topology;

/// Position of a node in the snapshot. Positions are used again after a node has gone.
pub(crate) type NodeId = usize;

/// What a pod is on its node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Assignment {
    /// Bound, or about to be.
    Bound,
    /// It waits until there is room, which is kept for it.
    Nominated,
    /// It is made to go for another.
    Preempted,
}

pub(crate) struct PlacedPod {
    pub(crate) node: NodeId,
    pub(crate) usage: Usage,
    pub(crate) member: Member,
    pub(crate) name: Box<str>,
    pub(crate) priority: i32,
    /// RFC 3339, so the earlier is the lesser.
    pub(crate) created: Option<Box<str>>,
    pub(crate) assignment: Assignment,
}

impl PlacedPod {
    pub(crate) fn is_leaving(&self) -> bool {
        self.assignment == Assignment::Preempted || self.member.identity.is_deleted
    }
}

/// Pods by their priority and uid.
type Residents = BTreeMap<(i32, Arc<str>), Box<PlacedPod>>;

/// Nodes, and the pods bound or about to be bound to them.
#[derive(Default)]
pub struct Snapshot {
    nodes: Vec<Option<NodeState>>,
    free: Vec<NodeId>,
    ids: BTreeMap<Arc<str>, NodeId>,
    /// How many of them have a Node object.
    pub(crate) offering: usize,
    /// The node and priority of each pod, by its uid.
    pods: BTreeMap<Arc<str>, (NodeId, i32)>,
    /// The pods of each node, the least important first.
    residents: Vec<Residents>,
    /// Those that classes have asked for, by their labels.
    pub(crate) topologies: BTreeMap<String, Topology>,
    pub(crate) census: Census,
    pub(crate) changes: Changes,
    /// How much of the changes the caller knows.
    told: Position,
    pub(crate) classes: Classes,
    pub(crate) peers: Peers,
    pub(crate) budgets: Budgets,
    /// Where the next search for victims begins: after the node that was found last, which is full by now.
    pub(crate) search_from: NodeId,
    /// Whether room that was kept for a pod has become free since somebody asked.
    pub(crate) has_freed: bool,
}

impl Snapshot {
    /// An empty cluster.
    pub fn new() -> Self {
        Self::default()
    }

    /// A Node object was created or changed.
    pub fn apply_node(&mut self, name: &str, labels: &StringMap, node: &NodeFacts) -> Effect {
        let id = self.id_for(name);
        let offer = Offer::new(labels, node);
        let state = self.node_mut(id);
        let has_new_images = state.images != node.images;
        state.images.clone_from(&node.images);
        if state.offer.as_deref() == Some(&offer) {
            // What images a node has matters to no other, and keeps no pod away.
            if has_new_images {
                self.changes.note(id, Changed::Contents);
            }
            return Effect::None;
        }
        let before = state.offer.replace(Arc::new(offer));
        self.offering += usize::from(before.is_none());
        self.note_offer(id, Some(labels));
        Effect::MayFit
    }

    /// A Node object was deleted. Its pods stay counted until they are deleted themselves.
    pub fn remove_node(&mut self, name: &str) -> Effect {
        let Some(&id) = self.ids.get(name) else { return Effect::None };
        let was_there = self.node_mut(id).offer.take().is_some();
        self.offering -= usize::from(was_there);
        self.drop_if_unused(id);
        self.note_offer(id, None);
        Effect::PodGone
    }

    /// A node offers something else and has these labels, or is gone.
    fn note_offer(&mut self, id: NodeId, labels: Option<&StringMap>) {
        self.changes.note(id, Changed::Offer);
        for (key, topology) in &mut self.topologies {
            let others = topology.set(id, labels.and_then(|labels| labels.get(key)));
            others.into_iter().flatten().for_each(|other| self.changes.note(other, Changed::Offer));
        }
    }

    /// A Pod object was created or changed. Unbound pods take nothing (one that [`Snapshot::schedule`] has placed stays
    /// counted until it is bound, forgotten or removed); finished ones give back what they took, resized ones the difference.
    pub fn apply_pod(&mut self, meta: &Meta, pod: &PodFacts) -> Effect {
        let Some(node) = pod.node.as_deref() else { return Effect::None };
        if pod.phase.is_final() {
            return self.remove_pod(&meta.uid);
        }
        let known = self.placed(&meta.uid);
        if known.is_some_and(|placed| self.is_same(placed, node, meta, pod)) {
            return Effect::None;
        }
        let is_preempted = known.is_some_and(|placed| placed.assignment == Assignment::Preempted);
        let gone = self.remove_pod(&meta.uid);
        let id = self.id_for(node);
        self.put(meta, pod, id, if is_preempted { Assignment::Preempted } else { Assignment::Bound });
        if gone == Effect::None { Effect::PodCame } else { Effect::MayFit }
    }

    fn is_same(&self, placed: &PlacedPod, node: &str, meta: &Meta, pod: &PodFacts) -> bool {
        let is_there = placed.assignment != Assignment::Nominated && &*self.node(placed.node).name == node;
        is_there && placed.member.identity.is_of(meta) && placed.usage == Usage::of(meta, &pod.demand)
    }

    /// A pod is gone, or its binding failed.
    pub fn remove_pod(&mut self, uid: &str) -> Effect {
        let Some((uid, (node, priority))) = self.pods.remove_entry(uid) else { return Effect::None };
        let Some(placed) = self.residents[node].remove(&(priority, uid)) else { return Effect::None };
        self.node_mut(placed.node).remove(&placed.usage);
        self.census.remove(placed.node, &placed.member);
        self.changes.note(placed.node, Changed::Contents);
        self.drop_if_unused(placed.node);
        Effect::PodGone
    }

    /// A pod that was to go for another could not be made to.
    pub fn spare_pod(&mut self, uid: &str) {
        if let Some(placed) = self.placed_mut(uid).filter(|placed| placed.assignment == Assignment::Preempted) {
            placed.assignment = Assignment::Bound;
            let node = placed.node;
            self.changes.note(node, Changed::Contents);
        }
    }

    /// A pod that was placed cannot be bound yet. Its place is kept for it, but a more important pod takes that without having it go.
    pub fn keep_place(&mut self, uid: &str) {
        if let Some(placed) = self.placed_mut(uid).filter(|placed| placed.assignment == Assignment::Bound) {
            placed.assignment = Assignment::Nominated;
        }
    }

    /// What it means for others that pods were placed since this was last asked: some may have left a place that was kept for them.
    pub fn take_freed(&mut self) -> Effect {
        if std::mem::take(&mut self.has_freed) { Effect::PodGone } else { Effect::None }
    }

    /// The nodes that have changed, or whose pods have, since this was last asked or skipped. None if there are too many.
    pub fn take_changed(&mut self) -> BTreeSet<Arc<str>> {
        let told = std::mem::replace(&mut self.told, self.changes.position());
        let changed = self.changes.since(told).into_iter().flatten();
        changed.filter_map(|(id, _)| Some(self.nodes.get(id)?.as_ref()?.name.clone())).collect()
    }

    /// The caller knows of all changes until now.
    pub fn skip_changed(&mut self) {
        self.told = self.changes.position();
    }

    /// The node on which a pod counts: where it is, or is to be.
    pub fn node_of(&self, uid: &str) -> Option<&Arc<str>> {
        self.pods.get(uid).map(|(node, _)| &self.node(*node).name)
    }

    /// A namespace has these labels now, or is gone.
    pub fn apply_namespace(&mut self, name: &str, labels: Option<&StringMap>) -> Effect {
        let Some(counts_otherwise) = self.census.apply_namespace(name, labels) else { return Effect::None };
        if counts_otherwise {
            self.changes.begin_era();
        }
        Effect::MayFit
    }

    /// A Service selects these pods now, or is gone.
    pub fn apply_service(&mut self, namespace: &str, name: &str, selector: Option<&BTreeMap<String, String>>) {
        self.peers.apply(namespace, name, selector);
    }

    /// A PodDisruptionBudget says this now, or is gone.
    pub fn apply_budget(&mut self, namespace: &str, name: &str, budget: Option<Budget>) {
        self.budgets.apply(namespace, name, budget);
    }

    /// A node by its name.
    pub fn named(&self, name: &str) -> Option<&NodeState> {
        self.find(name).map(|id| self.node(id))
    }

    /// The nodes that have a Node object.
    pub fn nodes(&self) -> impl Iterator<Item = &NodeState> {
        self.offers().map(|(_, node, _)| node)
    }

    /// The same with their positions, and what they offer.
    pub(crate) fn offers(&self) -> impl Iterator<Item = (NodeId, &NodeState, &Offer)> + Clone {
        (0..self.nodes.len()).filter_map(move |id| self.offer(id).map(|(node, offer)| (id, node, offer)))
    }

    /// A node and what it offers, if it has a Node object.
    pub(crate) fn offer(&self, id: NodeId) -> Option<(&NodeState, &Offer)> {
        let node = self.nodes.get(id)?.as_ref()?;
        Some((node, node.offer.as_deref()?))
    }

    /// One more than the last position.
    pub(crate) fn capacity(&self) -> usize {
        self.nodes.len()
    }

    /// All positions, as a search for victims goes through them.
    pub(crate) fn search_order(&self) -> impl Iterator<Item = NodeId> {
        let (begin, end) = (self.search_from.min(self.capacity()), self.capacity());
        (begin..end).chain(0..begin)
    }

    /// Where the node of this name is.
    pub(crate) fn find(&self, name: &str) -> Option<NodeId> {
        self.ids.get(name).copied()
    }

    pub(crate) fn node(&self, id: NodeId) -> &NodeState {
        self.nodes[id].as_ref().expect("ids are kept only while their node is")
    }

    pub(crate) fn placed(&self, uid: &str) -> Option<&PlacedPod> {
        let (uid, (node, priority)) = self.pods.get_key_value(uid)?;
        self.residents[*node].get(&(*priority, uid.clone())).map(Box::as_ref)
    }

    fn placed_mut(&mut self, uid: &str) -> Option<&mut PlacedPod> {
        let (uid, (node, priority)) = self.pods.get_key_value(uid)?;
        self.residents[*node].get_mut(&(*priority, uid.clone())).map(Box::as_mut)
    }

    /// The pods of a node that are less important than `priority`, the least important first.
    pub(crate) fn below(&self, node: NodeId, priority: i32) -> impl Iterator<Item = (&Arc<str>, &PlacedPod)> {
        let residents = self.residents.get(node).into_iter().flatten().take_while(move |((own, _), _)| *own < priority);
        residents.map(|((_, uid), placed)| (uid, &**placed))
    }

    /// The nodes by their values of a label. It is kept true from now on.
    pub(crate) fn topology(&mut self, key: &str) -> &Topology {
        if !self.topologies.contains_key(key) {
            let topology = Topology::new(key, self.offers().map(|(id, _, offer)| (id, &offer.labels)));
            self.topologies.insert(key.to_owned(), topology);
        }
        &self.topologies[key]
    }

    /// Counts a pod on a node.
    pub(crate) fn put(&mut self, meta: &Meta, pod: &PodFacts, node: NodeId, assignment: Assignment) {
        let usage = Usage::of(meta, &pod.demand);
        self.node_mut(node).add(&usage);
        let member = self.census.add(node, Identity::of(meta), pod.demand.pod_rules.as_deref());
        let uid: Arc<str> = meta.uid.as_str().into();
        self.pods.insert(uid.clone(), (node, pod.priority));
        self.changes.note(node, Changed::Contents);
        let created = meta.creation_timestamp.as_deref().map(Into::into);
        let (name, priority) = (meta.name.as_str().into(), pod.priority);
        let placed = PlacedPod { node, usage, member, name, priority, created, assignment };
        self.residents[node].insert((priority, uid), Box::new(placed));
    }

    /// Has a pod go for another. Who was only to come does not come.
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
        self.nodes[id].as_mut().expect("ids are kept only while their node is")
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
                self.residents.push(Residents::new());
                self.changes.remember(self.nodes.len());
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
    use xebec_api::Object;

    use super::*;

    #[test]
    fn a_namespace_that_no_rule_is_about_has_no_node_ranked_anew() {
        let rule =
            json!({"topologyKey": "zone", "labelSelector": {}, "namespaceSelector": {"matchLabels": {"team": "a"}}});
        let affinity = json!({"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [rule]}});
        let mut snapshot = Snapshot::new();
        for (name, affinity) in [("strict", affinity), ("other", json!({}))] {
            let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "namespace": name, "uid": name},
                "spec": {"nodeName": "n1", "affinity": affinity, "containers": []}});
            let pod = Object::from_value(pod).unwrap();
            snapshot.apply_pod(pod.meta(), pod.pod().unwrap());
        }
        let ranked_anew = |snapshot: &mut Snapshot, namespace: &str, team: &str| {
            let (labels, seen) = (StringMap::from([("team".to_owned(), team.to_owned())]), snapshot.changes.position());
            assert_eq!(snapshot.apply_namespace(namespace, Some(&labels)), Effect::MayFit);
            snapshot.changes.since(seen).is_none()
        };
        assert!(!ranked_anew(&mut snapshot, "empty", "a"), "it has no pods");
        assert!(!ranked_anew(&mut snapshot, "other", "b"), "no rule is about that");
        assert!(ranked_anew(&mut snapshot, "other", "a"));
    }

    #[test]
    fn a_node_that_comes_moves_or_goes_changes_only_itself_and_those_that_it_leaves_alone_or_joins() {
        let node = Object::from_value(json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n"}})).unwrap();
        let mut snapshot = Snapshot::new();
        snapshot.topology("rack");
        let mut put = |name: &str, rack: Option<&str>| {
            match rack.map(|rack| StringMap::from([("rack".to_owned(), rack.to_owned())])) {
                Some(labels) => snapshot.apply_node(name, &labels, node.node().unwrap()),
                None => snapshot.remove_node(name),
            };
            Vec::from_iter(snapshot.take_changed()).join(" ")
        };
        (0..1_000).for_each(|number| _ = put(&format!("n{number}"), Some("full")));
        assert_eq!(put("a", Some("full")), "a");
        assert_eq!(put("a", Some("new")), "a");
        assert_eq!(put("b", Some("new")), "a b");
        assert_eq!(put("a", None), "b");
    }
}
