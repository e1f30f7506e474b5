//! Which nodes have changed, in order, so that whoever ranks nodes looks again at no others.

use std::collections::VecDeque;

use crate::snapshot::NodeId;

/// Changes that are remembered at least. Who has seen fewer ranks all nodes anew.
const REMEMBERED: usize = 4096;

/// How much of the changes somebody has seen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Position {
    era: u64,
    seen: u64,
}

/// What of a node has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Changed {
    /// Its pods, or its images.
    Contents,
    /// Whether it is there, what it offers, or whether it is alone with the value of a label.
    Offer,
}

pub(crate) struct Changes {
    /// Grows whenever rules mean other pods than before.
    era: u64,
    /// Changes that are forgotten.
    forgotten: u64,
    nodes: VecDeque<(NodeId, Changed)>,
    remembered: usize,
}

impl Default for Changes {
    fn default() -> Self {
        // Nobody has seen anything of the first era: a position begins in none.
        Self { era: 1, forgotten: 0, nodes: VecDeque::new(), remembered: REMEMBERED }
    }
}

impl Changes {
    pub(crate) fn note(&mut self, node: NodeId, what: Changed) {
        self.nodes.push_back((node, what));
        if self.nodes.len() > self.remembered {
            self.nodes.pop_front();
            self.forgotten += 1;
        }
    }

    /// There are so many nodes. Ranking all of them is to cost no more than the changes that were missed.
    pub(crate) fn remember(&mut self, nodes: usize) {
        self.remembered = self.remembered.max(nodes);
    }

    /// Rules over many nodes count other pods, so they may say something else of all.
    pub(crate) fn begin_era(&mut self) {
        self.era += 1;
        self.forgotten += self.nodes.len() as u64;
        self.nodes.clear();
    }

    pub(crate) fn position(&self) -> Position {
        Position { era: self.era, seen: self.forgotten + self.nodes.len() as u64 }
    }

    /// What has changed since. `None` if that is too much, or too long ago.
    pub(crate) fn since(&self, position: Position) -> Option<impl Iterator<Item = (NodeId, Changed)>> {
        let seen = position.seen.checked_sub(self.forgotten).filter(|_| position.era == self.era)?;
        Some(self.nodes.iter().skip(usize::try_from(seen).ok()?).copied())
    }
}
