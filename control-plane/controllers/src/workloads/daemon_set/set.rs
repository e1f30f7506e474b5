//! A DaemonSet and its pods, by node, as observed during one reconcile.

use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;

use crate::action::Action;
use crate::int_or_percent::Rounding;
use crate::state::daemons::fit;
use crate::state::daemons::fit::NodeFit;
use crate::state::replica::Replica;
use crate::state::{ClusterState, DaemonNode, DaemonNodes, Entry, NodeGroup};
use crate::time::ClockReading;
use crate::workloads::revisions::Revisions;
use crate::workloads::spec_and_status::SpecAndStatus;
use crate::workloads::strategy::UpdateStrategy;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct DaemonSetSpec {
    #[serde(default)]
    min_ready_seconds: u32,
    revision_history_limit: Option<usize>,
    #[serde(default)]
    update_strategy: UpdateStrategy,
    template: Value,
}

pub(super) struct DaemonSetContext<'a> {
    pub(super) state: &'a ClusterState,
    pub(super) entry: &'a Entry,
    pub(super) status: Value,
    /// The pod template with the default daemon tolerations added.
    pub(super) template: Value,
    pub(super) min_ready_seconds: u32,
    pub(super) revisions: Revisions<'a>,
    /// The nodes that should run a pod or already have one.
    groups: Vec<NodeGroup<'a>>,
    pub(super) now: ClockReading,
    strategy: UpdateStrategy,
    history_limit: Option<usize>,
}

impl<'a> DaemonSetContext<'a> {
    pub(super) fn read(
        state: &'a ClusterState,
        entry: &'a Entry,
        nodes: &'a DaemonNodes,
        revisions: &[&'a Entry],
        now: ClockReading,
    ) -> Option<Self> {
        let SpecAndStatus { spec, status } = entry.object.decode::<SpecAndStatus<DaemonSetSpec>>().ok()?;
        let revisions = Revisions::read(entry, revisions, &spec.template, &status);
        let mut template = spec.template;
        fit::add_daemon_tolerations(&mut template["spec"]);
        let groups = nodes.groups(Duration::from_secs(spec.min_ready_seconds.into()), now);
        Some(Self {
            state,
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

    /// Returns one representative node from each group of equivalent nodes.
    pub(super) fn representative_nodes(&self) -> impl Iterator<Item = DaemonNode<'a>> {
        self.groups.iter().map(|group| group.first)
    }

    /// Returns the nodes that match the predicate.
    pub(super) fn nodes(&self, predicate: impl Fn(DaemonNode<'a>) -> bool) -> impl Iterator<Item = DaemonNode<'a>> {
        self.groups.iter().filter(move |group| predicate(group.first)).flat_map(NodeGroup::nodes)
    }

    /// Counts the nodes that match the predicate.
    pub(super) fn count(&self, predicate: impl Fn(DaemonNode<'a>) -> bool) -> usize {
        self.groups.iter().filter(|group| predicate(group.first)).map(|group| group.size).sum()
    }

    /// Returns the number of nodes that should run a pod.
    pub(super) fn desired(&self) -> usize {
        self.count(|node| node.fit == NodeFit::ShouldRun)
    }

    pub(super) fn has_available_pod(&self, node: DaemonNode<'_>) -> bool {
        node.active().any(|pod| self.is_available(pod))
    }

    /// Whether a pod is available and not terminating.
    pub(super) fn is_available(&self, pod: Replica<'_>) -> bool {
        pod.is_active() && pod.is_available(self.min_ready_seconds, self.now)
    }

    /// Whether the update strategy is `OnDelete`.
    pub(super) fn updates_on_delete(&self) -> bool {
        self.strategy.is("OnDelete")
    }

    /// How many nodes may have a second pod during an update.
    pub(super) fn max_surge(&self) -> usize {
        self.strategy.max_surge(self.desired_i64()).filter(|_| !self.updates_on_delete()).map_or(0, count)
    }

    /// How many nodes may lack an available pod during an update. Without surge it is at least 1, or the update could
    /// never progress.
    pub(super) fn max_unavailable(&self) -> usize {
        let configured = self.strategy.max_unavailable(self.desired_i64(), Rounding::Up).map_or(1, count);
        configured.max(usize::from(self.max_surge() == 0))
    }

    fn desired_i64(&self) -> i64 {
        i64::try_from(self.desired()).unwrap_or(i64::MAX)
    }

    pub(super) fn clean_up(&self) -> Vec<Action> {
        let pods = self.representative_nodes().flat_map(DaemonNode::pods).map(|pod| pod.entry);
        self.revisions.clean_up(None, pods, self.history_limit)
    }
}

fn count(nodes: i64) -> usize {
    usize::try_from(nodes).unwrap_or(0)
}
