//! Nodes grouped into one row per class, each row sorted best first.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crate::cluster::NodeId;

/// A node's row and score.
#[derive(Clone, Copy)]
pub(crate) struct Rank {
    row: u32,
    score: i64,
}

struct Row<C> {
    class: C,
    nodes: BTreeSet<(Reverse<i64>, NodeId)>,
}

/// Rows are numbered, so that a node that stays in its row is moved without looking the row up.
#[derive(Default)]
pub(crate) struct Rows<C> {
    rows: Vec<Row<C>>,
    /// The numbers of the non-empty rows, by class.
    numbers: BTreeMap<C, u32>,
    /// The numbers of the empty rows, for reuse.
    free: Vec<u32>,
}

impl<C: Clone + Ord> Rows<C> {
    /// Moves a node from its position `before`, if any, to the position for this class and score.
    pub(crate) fn insert(&mut self, node: NodeId, before: Option<Rank>, class: &C, score: i64) -> Rank {
        let row = match before {
            Some(before) if self.class(before) == class => {
                self.rows[before.row as usize].nodes.remove(&(Reverse(before.score), node));
                before.row
            }
            _ => {
                before.into_iter().for_each(|before| self.remove(node, before));
                self.number(class)
            }
        };
        self.rows[row as usize].nodes.insert((Reverse(score), node));
        Rank { row, score }
    }

    pub(crate) fn remove(&mut self, node: NodeId, rank: Rank) {
        let row = &mut self.rows[rank.row as usize];
        row.nodes.remove(&(Reverse(rank.score), node));
        if row.nodes.is_empty() {
            self.numbers.remove(&row.class);
            self.free.push(rank.row);
        }
    }

    pub(crate) fn class(&self, rank: Rank) -> &C {
        &self.rows[rank.row as usize].class
    }

    /// Returns the class, score and ID of each row's best node.
    pub(crate) fn row_heads(&self) -> impl Iterator<Item = (&C, i64, NodeId)> {
        self.rows.iter().filter_map(|row| row.nodes.first().map(|(Reverse(score), id)| (&row.class, *score, *id)))
    }

    fn number(&mut self, class: &C) -> u32 {
        if let Some(number) = self.numbers.get(class) {
            return *number;
        }
        let row = Row { class: class.clone(), nodes: BTreeSet::new() };
        let number = self.free.pop().unwrap_or(self.rows.len() as u32);
        match self.rows.get_mut(number as usize) {
            Some(empty) => *empty = row,
            None => self.rows.push(row),
        }
        self.numbers.insert(class.clone(), number);
        number
    }
}
