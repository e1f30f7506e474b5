//! A DaemonSet with its pods, node by node, as one look at the world shows them.

use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;

use super::fit::{self, Fit};
use crate::action::Action;
use crate::share::Rounding;
use crate::spec_and_status::SpecAndStatus;
use crate::time::Moment;
use crate::workload::pod::Replica;
use crate::workload::revisions::Revisions;
use crate::workload::strategy::Strategy;
use crate::world::{DaemonNode, DaemonNodes, Entry, NodeGroup, World};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Spec {
    #[serde(default)]
    min_ready_seconds: u32,
    revision_history_limit: Option<usize>,
    #[serde(default)]
    update_strategy: Strategy,
    template: Value,
}

pub(super) struct Set<'a> {
    pub(super) world: &'a World,
    pub(super) entry: &'a Entry,
    pub(super) status: Value,
    /// With what every daemon tolerates.
    pub(super) template: Value,
    pub(super) min_ready_seconds: u32,
    pub(super) revisions: Revisions<'a>,
    /// The nodes that should run a pod or have one.
    groups: Vec<NodeGroup<'a>>,
    pub(super) now: Moment,
    strategy: Strategy,
    history_limit: Option<usize>,
}

impl<'a> Set<'a> {
    pub(super) fn read(
        world: &'a World,
        entry: &'a Entry,
        nodes: &'a DaemonNodes,
        revisions: &[&'a Entry],
        now: Moment,
    ) -> Option<Self> {
        let SpecAndStatus { spec, status } = entry.object.decode::<SpecAndStatus<Spec>>().ok()?;
        let revisions = Revisions::read(entry, revisions, &spec.template, &status);
        let mut template = spec.template;
        fit::tolerate(&mut template["spec"]);
        let groups = nodes.groups(Duration::from_secs(spec.min_ready_seconds.into()), now);
        Some(Self {
            world,
            entry,
            status,
            template,
            min_ready_seconds: spec.min_ready_seconds,
            revisions,
            groups,
            now,
            strategy: spec.update_strategy,
            history_limit: spec.revision_history_limit,
        })
    }

    /// One node of each group of those that are alike.
    pub(super) fn samples(&self) -> impl Iterator<Item = DaemonNode<'a>> {
        self.groups.iter().map(|group| group.first)
    }

    /// The nodes of which something holds.
    pub(super) fn nodes(&self, holds: impl Fn(DaemonNode<'a>) -> bool) -> impl Iterator<Item = DaemonNode<'a>> {
        self.groups.iter().filter(move |group| holds(group.first)).flat_map(NodeGroup::nodes)
    }

    /// Of how many nodes something holds.
    pub(super) fn count(&self, holds: impl Fn(DaemonNode<'a>) -> bool) -> usize {
        self.groups.iter().filter(|group| holds(group.first)).map(|group| group.size).sum()
    }

    /// How many nodes should run a pod.
    pub(super) fn wanted(&self) -> usize {
        self.count(|node| node.fit == Fit::Runs)
    }

    /// Whether a node has a pod that does its work.
    pub(super) fn is_served(&self, node: DaemonNode<'_>) -> bool {
        node.active().any(|pod| self.is_available(pod))
    }

    /// Whether a pod does its work, and will go on with it.
    pub(super) fn is_available(&self, pod: Replica<'_>) -> bool {
        pod.is_active() && pod.is_available(self.min_ready_seconds, self.now)
    }

    /// Whether pods are renewed only when somebody deletes them.
    pub(super) fn updates_on_delete(&self) -> bool {
        self.strategy.is("OnDelete")
    }

    /// How many nodes may have a second pod during an update.
    pub(super) fn max_surge(&self) -> usize {
        self.strategy.max_surge(self.wanted_count()).filter(|_| !self.updates_on_delete()).map_or(0, count)
    }

    /// How many nodes may be without an available pod during an update; with no surge at least one: else nothing could ever move.
    pub(super) fn max_unavailable(&self) -> usize {
        let given = self.strategy.max_unavailable(self.wanted_count(), Rounding::Up).map_or(1, count);
        given.max(usize::from(self.max_surge() == 0))
    }

    fn wanted_count(&self) -> i64 {
        i64::try_from(self.wanted()).unwrap_or(i64::MAX)
    }

    pub(super) fn clean_up(&self) -> Vec<Action> {
        let pods = self.samples().flat_map(DaemonNode::pods).map(|pod| pod.entry);
        self.revisions.clean_up(None, pods, self.history_limit)
    }
}

fn count(nodes: i64) -> usize {
    usize::try_from(nodes).unwrap_or(0)
}
