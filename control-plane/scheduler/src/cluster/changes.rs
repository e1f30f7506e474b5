//! A log of changed nodes, so that a ranking re-evaluates only those.

use std::collections::VecDeque;

use crate::cluster::NodeId;

/// The minimum number of changes retained. A reader that falls further behind ranks all nodes again.
const MIN_RETAINED: usize = 4096;

/// A reader's position in the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct LogPosition {
    epoch: u64,
    seen: u64,
}

/// The kind of change to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NodeChange {
    /// Its pods or images changed.
    Contents,
    /// Its existence or its own attributes changed, or whether it is the only node with some label value.
    Attributes,
}

pub(crate) struct ChangeLog {
    /// Incremented whenever rules start to select different pods.
    epoch: u64,
    /// The number of changes dropped from the front of the log.
    dropped: u64,
    nodes: VecDeque<(NodeId, NodeChange)>,
    capacity: usize,
}

impl Default for ChangeLog {
    fn default() -> Self {
        // Starts at 1, so that a default position belongs to no epoch and forces a full ranking.
        Self { epoch: 1, dropped: 0, nodes: VecDeque::new(), capacity: MIN_RETAINED }
    }
}

impl ChangeLog {
    pub(crate) fn record(&mut self, node: NodeId, kind: NodeChange) {
        self.nodes.push_back((node, kind));
        if self.nodes.len() > self.capacity {
            self.nodes.pop_front();
            self.dropped += 1;
        }
    }

    /// Retains at least one change per node, so that ranking all nodes never costs more than replaying the missed
    /// changes.
    pub(crate) fn ensure_capacity(&mut self, nodes: usize) {
        self.capacity = self.capacity.max(nodes);
    }

    /// Invalidates all positions, because affinity and spread rules now count different pods and any node's result may
    /// differ.
    pub(crate) fn start_epoch(&mut self) {
        self.epoch += 1;
        self.dropped += self.nodes.len() as u64;
        self.nodes.clear();
    }

    pub(crate) fn position(&self) -> LogPosition {
        LogPosition { epoch: self.epoch, seen: self.dropped + self.nodes.len() as u64 }
    }

    /// Returns the changes after `position`, or `None` if they were dropped or belong to an earlier epoch.
    pub(crate) fn since(&self, position: LogPosition) -> Option<impl Iterator<Item = (NodeId, NodeChange)>> {
        let seen = position.seen.checked_sub(self.dropped).filter(|_| position.epoch == self.epoch)?;
        Some(self.nodes.iter().skip(usize::try_from(seen).ok()?).copied())
    }
}
