//! Which nodes have changed, in order, so that whoever ranks nodes looks again at no others.

use std::collections::VecDeque;

use crate::snapshot::NodeId;

/// Changes that are remembered. Who has seen fewer ranks all nodes anew.
const REMEMBERED: usize = 4096;

/// How much of the changes somebody has seen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Position {
    era: u64,
    seen: u64,
}

pub(crate) struct Changes {
    /// Grows whenever a node comes, goes or gets other labels.
    era: u64,
    /// Changes that are forgotten.
    forgotten: u64,
    nodes: VecDeque<NodeId>,
}

impl Default for Changes {
    fn default() -> Self {
        // Nobody has seen anything of the first era: a position begins in none.
        Self { era: 1, forgotten: 0, nodes: VecDeque::new() }
    }
}

impl Changes {
    /// The pods of a node have changed, or what it offers.
    pub(crate) fn note(&mut self, node: NodeId) {
        self.nodes.push_back(node);
        if self.nodes.len() > REMEMBERED {
            self.nodes.pop_front();
            self.forgotten += 1;
        }
    }

    /// Nodes belong together in other ways, so rules over many nodes say something else of all.
    pub(crate) fn begin_era(&mut self) {
        self.era += 1;
        self.forgotten += self.nodes.len() as u64;
        self.nodes.clear();
    }

    /// Another number means that nodes may have come, gone or got other labels.
    pub(crate) fn era(&self) -> u64 {
        self.era
    }

    pub(crate) fn position(&self) -> Position {
        Position { era: self.era, seen: self.forgotten + self.nodes.len() as u64 }
    }

    /// What has changed since. `None` if that is too much, or too long ago.
    pub(crate) fn since(&self, position: Position) -> Option<impl Iterator<Item = NodeId>> {
        let seen = position.seen.checked_sub(self.forgotten).filter(|_| position.era == self.era)?;
        Some(self.nodes.iter().skip(usize::try_from(seen).ok()?).copied())
    }
}
