//! The latest states that this member has passed through, for comparison with other members.

use std::collections::VecDeque;

use super::StateImage;
use super::terms::{TermBounds, contradicts};
use crate::protocol::codec::entry_id;
use crate::wal::EntryId;

/// More than the entries by which healthy members are apart.
const MAX_POSITIONS: usize = 4096;

/// An entry, and the state after it if that is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Position {
    pub(crate) id: EntryId,
    pub(crate) hash: Option<u64>,
}

impl Position {
    pub(crate) fn of(image: &StateImage) -> Option<Position> {
        Some(Position { id: entry_id(&image.applied?), hash: Some(image.state.content_hash()) })
    }
}

/// How another member's position relates to this member's history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Same,
    /// No single history contains both.
    Different,
    Unknown,
}

pub(crate) struct Trail {
    /// With consecutive indexes.
    recent: VecDeque<Position>,
    pub(crate) terms: TermBounds,
}

impl Trail {
    pub(super) fn starting_at(image: &StateImage) -> Trail {
        Trail { recent: Position::of(image).into_iter().collect(), terms: TermBounds::default() }
    }

    pub(crate) fn resume(&mut self, saved: TermBounds) {
        self.terms = self.latest().map(|latest| saved.up_to(latest.id)).unwrap_or_default();
    }

    pub(super) fn extend(&mut self, positions: Vec<Position>) {
        for position in positions {
            if let Some(previous) = self.latest() {
                self.terms.record(previous.id, position.id);
            }
            if self.recent.len() == MAX_POSITIONS {
                self.recent.pop_front();
            }
            self.recent.push_back(position);
        }
    }

    pub(crate) fn latest(&self) -> Option<Position> {
        self.recent.back().copied()
    }

    /// For an older position, `ancestor` finds the entry at its index, given the latest applied entry.
    pub(crate) fn judge(&self, other: Position, ancestor: impl FnOnce(EntryId) -> Option<EntryId>) -> Verdict {
        let Some(latest) = self.latest() else { return Verdict::Unknown };
        if contradicts(latest.id, other.id) {
            return Verdict::Different;
        }
        if other.id.index > latest.id.index {
            return Verdict::Unknown;
        }
        let recent =
            self.recent.binary_search_by_key(&other.id.index, |own| own.id.index).ok().map(|at| self.recent[at]);
        let Some(own) = recent.or_else(|| ancestor(latest.id).map(|id| Position { id, hash: None })) else {
            return if self.terms.exclude(other.id) { Verdict::Different } else { Verdict::Unknown };
        };
        match own.hash.zip(other.hash) {
            _ if own.id != other.id => Verdict::Different,
            Some((own, other)) if own == other => Verdict::Same,
            Some(_) => Verdict::Different,
            None => Verdict::Unknown,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Verdict::{Different, Same, Unknown};
    use super::*;

    fn at(term: u64, index: u64, hash: Option<u64>) -> Position {
        Position { id: EntryId { term, node: 1, index }, hash }
    }

    #[test]
    fn only_a_contradiction_is_a_difference() {
        let trail = Trail { recent: [at(2, 10, Some(7)), at(3, 11, Some(8))].into(), terms: TermBounds::default() };
        let cases = [
            (at(2, 10, Some(7)), Same),
            (at(2, 10, Some(9)), Different),
            (at(2, 10, None), Unknown),
            (at(3, 10, Some(7)), Different),
            (at(4, 11, None), Different),
            (at(3, 12, Some(9)), Unknown),
            (at(2, 12, None), Different),
            (at(4, 1, None), Different),
            (at(1, 1, Some(9)), Unknown),
            (at(2, 5, Some(9)), Unknown),
            (at(1, 5, None), Different),
        ];
        for (other, verdict) in cases {
            let in_log = (other.id.index == 5).then(|| at(2, 5, None).id);
            assert_eq!(trail.judge(other, |_| in_log), verdict, "{other:?}");
        }
    }
}
