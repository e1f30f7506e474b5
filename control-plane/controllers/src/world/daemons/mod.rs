//! The nodes of each DaemonSet, in groups of those that are alike to its controller.
//!
//! The controller judges a group by one of its nodes. So a change of a pod or a node costs the same among ten nodes as among ten thousand;
//! only a set that is new, or asks for other nodes, looks at all.

use std::collections::{BTreeMap, BTreeSet, btree_map};
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use xebec_api::LabelSelector;
use xebec_api::fit::Demand;

use super::{Entry, Transition, World};
use crate::daemon_set::fit::{self, Fit};
use crate::resource::{ObjectRef, Resource};
use crate::time::Moment;
use crate::workload::owners::controlled;
use crate::workload::pod::Replica;
use crate::workload::revisions::OF_POD;

/// A node with a set's pods for it.
#[derive(Clone, Copy)]
pub(crate) struct DaemonNode<'a> {
    pub(crate) name: &'a str,
    pub(crate) fit: Fit,
    pods: &'a [Arc<Entry>],
}

impl<'a> DaemonNode<'a> {
    /// The oldest first.
    pub(crate) fn pods(self) -> impl Iterator<Item = Replica<'a>> {
        self.pods.iter().filter_map(|pod| Replica::read(pod))
    }

    /// Pods that do their work, or will.
    pub(crate) fn active(self) -> impl Iterator<Item = Replica<'a>> {
        self.pods().filter(Replica::is_active)
    }

    /// Its group, and its place there. `None`: it is nothing to the set.
    fn place(self) -> Option<(Likeness, Member)> {
        let mut pods = self.pods();
        let (likeness, ready_since) = match (pods.next(), pods.next()) {
            (None, _) if self.fit == Fit::Runs => (Likeness::Vacant, None),
            (None, _) => return None,
            (Some(pod), None) if !pod.facts.phase.is_final() => {
                (Likeness::of(self.fit, pod), pod.facts.ready_since.filter(|_| pod.facts.ready))
            }
            _ => (Likeness::Unique(self.name.into()), None),
        };
        Some((likeness, (ready_since, self.name.into())))
    }
}

/// All that the controller asks of a node, but for how long its pod has been ready.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Likeness {
    /// It should have a pod, and has none.
    Vacant,
    /// It has one pod.
    Single { fit: Fit, revision: Option<String>, is_bound: bool, is_ready: bool, is_deleting: bool },
    /// It has several, or one that has ended, and is like no other node.
    Unique(Arc<str>),
}

impl Likeness {
    fn of(fit: Fit, pod: Replica<'_>) -> Self {
        Self::Single {
            fit,
            revision: pod.entry.meta().labels.get(OF_POD).cloned(),
            is_bound: pod.facts.node.is_some(),
            is_ready: pod.facts.ready,
            is_deleting: pod.entry.is_deleting(),
        }
    }
}

/// The second since which a pod is ready, if it is.
type ReadySince = Option<Timestamp>;
/// A node in its group.
type Member = (ReadySince, Arc<str>);

/// The nodes of a group. Those whose pods are new are counted by the second, not one by one.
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

/// Nodes that are alike, those first whose pods have been ready for longest.
pub(crate) struct NodeGroup<'a> {
    pub(crate) first: DaemonNode<'a>,
    pub(crate) size: usize,
    members: btree_map::Range<'a, ReadySince, BTreeSet<Arc<str>>>,
    of: &'a DaemonNodes,
}

impl<'a> NodeGroup<'a> {
    pub(crate) fn nodes(&self) -> impl Iterator<Item = DaemonNode<'a>> + use<'a> {
        let of = self.of;
        self.members.clone().flat_map(|(_, names)| names).filter_map(move |name| of.node(name))
    }
}

/// The nodes that should run a pod of one set, or have one.
pub(crate) struct DaemonNodes {
    demand: Demand,
    selector: LabelSelector,
    nodes: BTreeMap<Arc<str>, (Fit, Vec<Arc<Entry>>)>,
    groups: BTreeMap<Likeness, Members>,
    unselected: BTreeSet<ObjectRef>,
    /// How many of the nodes that should run a pod have an agent of each version.
    versions: BTreeMap<Option<Box<str>>, usize>,
}

impl DaemonNodes {
    fn new(world: &World, set: &Entry, demand: Demand, selector: LabelSelector) -> Self {
        let (nodes, groups, unselected, versions) = Default::default();
        let mut all = Self { demand, selector, nodes, groups, unselected, versions };
        for node in world.all(Resource::NODES) {
            all.follow_node(world, &Transition { object: &node.reference, before: None, after: Some(node) });
        }
        controlled(world, set, Resource::PODS).for_each(|pod| all.insert(world, pod));
        all
    }

    /// The pods that the set controls though its selector does not mean them. They count on no node.
    pub(crate) fn unselected(&self) -> impl Iterator<Item = &ObjectRef> {
        self.unselected.iter()
    }

    /// What its pods ask of their nodes.
    pub(crate) fn demand(&self) -> &Demand {
        &self.demand
    }

    /// The versions of the agents whose nodes should run a pod, each once.
    pub(crate) fn versions(&self) -> impl Iterator<Item = Option<&str>> {
        self.versions.keys().map(Option::as_deref)
    }

    /// All of them, by name.
    pub(crate) fn by_name(&self) -> impl Iterator<Item = DaemonNode<'_>> {
        self.nodes.iter().map(|(name, (fit, pods))| DaemonNode { name, fit: *fit, pods })
    }

    /// Nodes whose pods have been ready for less than `min_ready` are in groups of their own.
    pub(crate) fn groups<'a>(&'a self, min_ready: Duration, now: Moment) -> Vec<NodeGroup<'a>> {
        let recent = now.wall.checked_sub(min_ready.saturating_sub(Duration::from_nanos(1))).ok();
        let recent = recent.or(Some(Timestamp::MIN));
        let parts = self.groups.values().flat_map(|members| {
            let (earlier, later) = (members.names.range(..recent), members.names.range(recent..));
            let count: usize = later.clone().map(|(_, names)| names.len()).sum();
            [(earlier, members.size - count), (later, count)]
        });
        let group = |(members, size): (btree_map::Range<'a, _, BTreeSet<Arc<str>>>, _)| {
            Some(NodeGroup { first: self.node(members.clone().next()?.1.first()?)?, size, members, of: self })
        };
        parts.filter_map(group).collect()
    }

    pub(crate) fn node(&self, name: &str) -> Option<DaemonNode<'_>> {
        self.nodes.get_key_value(name).map(|(name, (fit, pods))| DaemonNode { name, fit: *fit, pods })
    }

    fn insert(&mut self, world: &World, pod: &Entry) {
        if !self.selector.matches(&pod.meta().labels) {
            self.unselected.insert(pod.reference.clone());
        } else if let Some(node) = fit::node_of(pod) {
            self.edit(world, node, |pods| pods.extend(world.objects.get(&pod.reference).cloned()));
        }
    }

    fn remove(&mut self, world: &World, pod: &Entry) {
        self.unselected.remove(&pod.reference);
        if let Some(node) = fit::node_of(pod) {
            self.edit(world, node, |pods| pods.retain(|other| other.reference != pod.reference));
        }
    }

    fn follow_node(&mut self, world: &World, change: &Transition<'_>) {
        let runs = |node: &&Entry| fit::runs_on(&self.demand, node);
        let [before, after] = [change.before, change.after].map(|node| node.filter(runs).map(agent_version));
        if let Some(version) = after {
            *self.versions.entry(version.map(Box::from)).or_default() += 1;
        }
        if let Some(version) = before {
            self.versions.entry(version.map(Box::from)).and_modify(|nodes| *nodes -= 1);
            self.versions.retain(|_, nodes| *nodes > 0);
        }
        self.edit(world, &change.object.name, |_| {});
    }

    /// Changes the pods of a node, looks at the node again, and puts it into its group.
    fn edit(&mut self, world: &World, name: &str, change: impl FnOnce(&mut Vec<Arc<Entry>>)) {
        if let Some((likeness, member)) = self.node(name).and_then(DaemonNode::place)
            && let Some(group) = self.groups.get_mut(&likeness)
        {
            group.remove(&member);
            if group.size == 0 {
                self.groups.remove(&likeness);
            }
        }
        let mut pods = self.nodes.remove(name).map(|(_, pods)| pods).unwrap_or_default();
        change(&mut pods);
        pods.sort_by_key(|pod| (pod.created(), pod.reference.name.clone()));
        let node = world.get(&ObjectRef::cluster(Resource::NODES, name));
        let fit = node.map_or(Fit::Gone, |node| fit::of(&self.demand, node));
        if let Some((likeness, member)) = (DaemonNode { name, fit, pods: &pods }).place() {
            self.nodes.insert(member.1.clone(), (fit, pods));
            self.groups.entry(likeness).or_default().insert(member);
        }
    }
}

/// That of a node's agent, if it has told it.
pub(crate) fn agent_version(node: &Entry) -> Option<&str> {
    node.facts.node()?.agent_version.as_deref()
}

/// Whether by this change a node has an agent of another version.
pub(crate) fn has_other_agent(change: &Transition<'_>) -> bool {
    change.before.and_then(agent_version) != change.after.and_then(agent_version)
}

/// The nodes of all sets that can be read, by the sets' uids.
#[derive(Default)]
pub(super) struct Daemons(BTreeMap<String, DaemonNodes>);

impl Daemons {
    pub(super) fn of(&self, set: &Entry) -> Option<&DaemonNodes> {
        self.0.get(&set.meta().uid)
    }

    /// Follows a change that the world has taken in.
    pub(super) fn follow(&mut self, world: &World, change: &Transition<'_>) {
        match change.object.resource {
            Resource::DAEMON_SETS => self.follow_set(world, change),
            Resource::NODES if fit::may_differ(change) || has_other_agent(change) => {
                self.0.values_mut().for_each(|nodes| nodes.follow_node(world, change));
            }
            Resource::PODS => {
                if let Some((nodes, pod)) = self.controlling(change.before) {
                    nodes.remove(world, pod);
                }
                if let Some((nodes, pod)) = self.controlling(change.after) {
                    nodes.insert(world, pod);
                }
            }
            _ => {}
        }
    }

    fn controlling<'a>(&mut self, pod: Option<&'a Entry>) -> Option<(&mut DaemonNodes, &'a Entry)> {
        self.0.get_mut(pod?.controller_uid()?).zip(pod)
    }

    fn follow_set(&mut self, world: &World, change: &Transition<'_>) {
        let known = change.before.and_then(|set| self.0.remove_entry(&set.meta().uid));
        let Some(set) = change.after else { return };
        let (Some(demand), Some(selector)) = (fit::demand_of_set(set), set.facts.selector()) else { return };
        let uid = &set.meta().uid;
        let known = known.filter(|(was, nodes)| was == uid && nodes.demand == demand && nodes.selector == *selector);
        let nodes = known.map_or_else(|| DaemonNodes::new(world, set, demand, selector.clone()), |(_, nodes)| nodes);
        self.0.insert(uid.clone(), nodes);
    }
}

#[cfg(test)]
mod tests;
