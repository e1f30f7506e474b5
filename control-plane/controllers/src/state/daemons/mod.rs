//! The nodes of each DaemonSet, in groups that are equivalent for the DaemonSet controller.
//!
//! The controller evaluates one node per group. So a pod or node change costs the same with ten nodes as with ten
//! thousand; only a new DaemonSet, or a change to its node requirements, scans all nodes.

use std::collections::{BTreeMap, BTreeSet, btree_map};
use std::sync::Arc;
use std::time::Duration;

use fit::NodeFit;
use jiff::Timestamp;
use xebec_model::LabelSelector;
use xebec_model::fit::PodRequirements;

use super::{ClusterState, Entry, Transition};
use crate::resource::{ObjectRef, Resource};
use crate::state::owners::controlled;
use crate::state::replica::{REVISION_HASH_LABEL, Replica};
use crate::time::ClockReading;

/// A node and one DaemonSet's pods on it.
#[derive(Clone, Copy)]
pub(crate) struct DaemonNode<'a> {
    pub(crate) name: &'a str,
    pub(crate) fit: NodeFit,
    pods: &'a [Arc<Entry>],
}

impl<'a> DaemonNode<'a> {
    /// Returns the pods, oldest first.
    pub(crate) fn pods(self) -> impl Iterator<Item = Replica<'a>> {
        self.pods.iter().filter_map(|pod| Replica::read(pod))
    }

    /// Returns the pods that have not terminated and are not being deleted.
    pub(crate) fn active(self) -> impl Iterator<Item = Replica<'a>> {
        self.pods().filter(Replica::is_active)
    }

    /// Returns the node's group key and its entry in that group, or `None` if the node is irrelevant to the DaemonSet.
    fn group_entry(self) -> Option<(GroupKey, Member)> {
        let mut pods = self.pods();
        let (group_key, ready_since) = match (pods.next(), pods.next()) {
            (None, _) if self.fit == NodeFit::ShouldRun => (GroupKey::Vacant, None),
            (None, _) => return None,
            (Some(pod), None) if !pod.info.phase.is_final() => {
                (GroupKey::of(self.fit, pod), pod.info.ready_since.filter(|_| pod.info.ready))
            }
            _ => (GroupKey::Unique(self.name.into()), None),
        };
        Some((group_key, (ready_since, self.name.into())))
    }
}

/// Everything that the controller needs to know about a node, except how long its pod has been ready.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum GroupKey {
    /// The node should have a pod and has none.
    Vacant,
    /// The node has exactly one pod, which has not terminated.
    Single { fit: NodeFit, revision: Option<String>, is_bound: bool, is_ready: bool, is_deleting: bool },
    /// The node has several pods or a terminated one, and forms its own group.
    Unique(Arc<str>),
}

impl GroupKey {
    fn of(fit: NodeFit, pod: Replica<'_>) -> Self {
        Self::Single {
            fit,
            revision: pod.entry.meta().labels.get(REVISION_HASH_LABEL).cloned(),
            is_bound: pod.info.node.is_some(),
            is_ready: pod.info.ready,
            is_deleting: pod.entry.is_deleting(),
        }
    }
}

/// When a pod became ready, to the second; `None` if it is not ready.
type ReadySince = Option<Timestamp>;
/// A node's entry in its group.
type Member = (ReadySince, Arc<str>);

/// The nodes of a group, bucketed by the second at which their pod became ready, so that recent ones are counted per
/// second rather than one by one.
#[derive(Debug, Default, PartialEq)]
struct Members {
    names: BTreeMap<ReadySince, BTreeSet<Arc<str>>>,
    size: usize,
}

impl Members {
    fn insert(&mut self, (since, name): Member) {
        self.size += usize::from(self.names.entry(since).or_default().insert(name));
    }

    fn remove(&mut self, (since, name): &Member) {
        let Some(names) = self.names.get_mut(since) else { return };
        self.size -= usize::from(names.remove(name));
        if names.is_empty() {
            self.names.remove(since);
        }
    }
}

/// Equivalent nodes, ordered by how long their pods have been ready, longest first.
pub(crate) struct NodeGroup<'a> {
    pub(crate) first: DaemonNode<'a>,
    pub(crate) size: usize,
    members: btree_map::Range<'a, ReadySince, BTreeSet<Arc<str>>>,
    all_nodes: &'a DaemonNodes,
}

impl<'a> NodeGroup<'a> {
    pub(crate) fn nodes(&self) -> impl Iterator<Item = DaemonNode<'a>> + use<'a> {
        let all_nodes = self.all_nodes;
        self.members.clone().flat_map(|(_, names)| names).filter_map(move |name| all_nodes.node(name))
    }
}

/// The nodes that should run one DaemonSet's pod or already have one.
pub(crate) struct DaemonNodes {
    demand: PodRequirements,
    selector: LabelSelector,
    nodes: BTreeMap<Arc<str>, (NodeFit, Vec<Arc<Entry>>)>,
    groups: BTreeMap<GroupKey, Members>,
    unselected: BTreeSet<ObjectRef>,
    /// The number of nodes that should run a pod, by agent version.
    versions: BTreeMap<Option<Box<str>>, usize>,
}

impl DaemonNodes {
    fn new(state: &ClusterState, set: &Entry, demand: PodRequirements, selector: LabelSelector) -> Self {
        let (nodes, groups, unselected, versions) = Default::default();
        let mut daemon_nodes = Self { demand, selector, nodes, groups, unselected, versions };
        for node in state.all(Resource::NODES) {
            daemon_nodes
                .apply_node_change(state, &Transition { object: &node.reference, before: None, after: Some(node) });
        }
        controlled(state, set, Resource::PODS).for_each(|pod| daemon_nodes.insert(state, pod));
        daemon_nodes
    }

    /// Returns the pods that the DaemonSet controls but its selector does not match. They are counted on no node.
    pub(crate) fn unselected(&self) -> impl Iterator<Item = &ObjectRef> {
        self.unselected.iter()
    }

    /// Returns the scheduling requirements of the DaemonSet's pods.
    pub(crate) fn demand(&self) -> &PodRequirements {
        &self.demand
    }

    /// Returns the distinct agent versions of the nodes that should run a pod.
    pub(crate) fn versions(&self) -> impl Iterator<Item = Option<&str>> {
        self.versions.keys().map(Option::as_deref)
    }

    /// Returns all nodes, ordered by name.
    pub(crate) fn by_name(&self) -> impl Iterator<Item = DaemonNode<'_>> {
        self.nodes.iter().map(|(name, (fit, pods))| DaemonNode { name, fit: *fit, pods })
    }

    /// Returns the groups. Nodes whose pods have been ready for less than `min_ready` form separate groups.
    pub(crate) fn groups<'a>(&'a self, min_ready: Duration, now: ClockReading) -> Vec<NodeGroup<'a>> {
        let recent = now.wall.checked_sub(min_ready.saturating_sub(Duration::from_nanos(1))).ok();
        let recent = recent.or(Some(Timestamp::MIN));
        let parts = self.groups.values().flat_map(|members| {
            let (earlier, later) = (members.names.range(..recent), members.names.range(recent..));
            let count: usize = later.clone().map(|(_, names)| names.len()).sum();
            [(earlier, members.size - count), (later, count)]
        });
        let group = |(members, size): (btree_map::Range<'a, _, BTreeSet<Arc<str>>>, _)| {
            Some(NodeGroup { first: self.node(members.clone().next()?.1.first()?)?, size, members, all_nodes: self })
        };
        parts.filter_map(group).collect()
    }

    pub(crate) fn node(&self, name: &str) -> Option<DaemonNode<'_>> {
        self.nodes.get_key_value(name).map(|(name, (fit, pods))| DaemonNode { name, fit: *fit, pods })
    }

    fn insert(&mut self, state: &ClusterState, pod: &Entry) {
        if !self.selector.matches(&pod.meta().labels) {
            self.unselected.insert(pod.reference.clone());
        } else if let Some(node) = fit::node_of(pod) {
            self.edit(state, node, |pods| pods.extend(state.objects.get(&pod.reference).cloned()));
        }
    }

    fn remove(&mut self, state: &ClusterState, pod: &Entry) {
        self.unselected.remove(&pod.reference);
        if let Some(node) = fit::node_of(pod) {
            self.edit(state, node, |pods| pods.retain(|other| other.reference != pod.reference));
        }
    }

    fn apply_node_change(&mut self, state: &ClusterState, change: &Transition<'_>) {
        let runs = |node: &&Entry| fit::runs_on(&self.demand, node);
        let [before, after] = [change.before, change.after].map(|node| node.filter(runs).map(agent_version));
        if let Some(version) = after {
            *self.versions.entry(version.map(Box::from)).or_default() += 1;
        }
        if let Some(version) = before {
            self.versions.entry(version.map(Box::from)).and_modify(|nodes| *nodes -= 1);
            self.versions.retain(|_, nodes| *nodes > 0);
        }
        self.edit(state, &change.object.name, |_| {});
    }

    /// Changes a node's pods, evaluates the node again and moves it to its group.
    fn edit(&mut self, state: &ClusterState, name: &str, change: impl FnOnce(&mut Vec<Arc<Entry>>)) {
        if let Some((group_key, member)) = self.node(name).and_then(DaemonNode::group_entry)
            && let Some(group) = self.groups.get_mut(&group_key)
        {
            group.remove(&member);
            if group.size == 0 {
                self.groups.remove(&group_key);
            }
        }
        let mut pods = self.nodes.remove(name).map(|(_, pods)| pods).unwrap_or_default();
        change(&mut pods);
        pods.sort_by_key(|pod| (pod.created(), pod.reference.name.clone()));
        let node = state.get(&ObjectRef::cluster(Resource::NODES, name));
        let fit = node.map_or(NodeFit::NodeMissing, |node| fit::evaluate(&self.demand, node));
        if let Some((group_key, member)) = (DaemonNode { name, fit, pods: &pods }).group_entry() {
            self.nodes.insert(member.1.clone(), (fit, pods));
            self.groups.entry(group_key).or_default().insert(member);
        }
    }
}

/// Returns the version that a node's agent has reported, if any.
pub(crate) fn agent_version(node: &Entry) -> Option<&str> {
    node.facts.node()?.agent_version.as_deref()
}

/// Whether the change affects a node's agent version.
pub(crate) fn agent_version_changed(change: &Transition<'_>) -> bool {
    change.before.and_then(agent_version) != change.after.and_then(agent_version)
}

/// The nodes of every decodable DaemonSet, by its UID.
#[derive(Default)]
pub(super) struct DaemonSetIndex(BTreeMap<String, DaemonNodes>);

impl DaemonSetIndex {
    pub(super) fn of(&self, set: &Entry) -> Option<&DaemonNodes> {
        self.0.get(&set.meta().uid)
    }

    /// Updates the groups for a change that was applied to the cluster state.
    pub(super) fn apply_change(&mut self, state: &ClusterState, change: &Transition<'_>) {
        match change.object.resource {
            Resource::DAEMON_SETS => self.apply_set_change(state, change),
            Resource::NODES if fit::may_affect_fit(change) || agent_version_changed(change) => {
                self.0.values_mut().for_each(|nodes| nodes.apply_node_change(state, change));
            }
            Resource::PODS => {
                if let Some((nodes, pod)) = self.controlling(change.before) {
                    nodes.remove(state, pod);
                }
                if let Some((nodes, pod)) = self.controlling(change.after) {
                    nodes.insert(state, pod);
                }
            }
            _ => {}
        }
    }

    fn controlling<'a>(&mut self, pod: Option<&'a Entry>) -> Option<(&mut DaemonNodes, &'a Entry)> {
        self.0.get_mut(pod?.controller_uid()?).zip(pod)
    }

    fn apply_set_change(&mut self, state: &ClusterState, change: &Transition<'_>) {
        let cached = change.before.and_then(|set| self.0.remove_entry(&set.meta().uid));
        let Some(set) = change.after else { return };
        let (Some(demand), Some(selector)) = (fit::demand_of_set(set), set.facts.selector()) else { return };
        let uid = &set.meta().uid;
        let cached = cached
            .filter(|(cached_uid, nodes)| cached_uid == uid && nodes.demand == demand && nodes.selector == *selector);
        let nodes = cached.map_or_else(|| DaemonNodes::new(state, set, demand, selector.clone()), |(_, nodes)| nodes);
        self.0.insert(uid.clone(), nodes);
    }
}

pub(crate) mod fit;
#[cfg(test)]
mod tests;
