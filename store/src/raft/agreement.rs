//! What this member knows about the others' histories, and whom it therefore follows and votes for.
//!
//! Raft assumes that a disk never forgets, but a whole disk can be put back to an old copy. Two rules limit the harm.
//! Neither changes anything while the assumption holds.
//!
//! - No candidate gets a vote, not even its own, if it lacks an entry that some member has called committed.
//! - Members whose histories provably differ exchange no Raft messages. The majority goes on, and the rest keep their data.
//!
//! `membership/comparison.rs` asks the others, and `peer_service.rs` checks each message from a leader.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::timeout;

use crate::protocol::codec::{entry_id, saved_vote};
use crate::protocol::types::{LogId, Vote};
use crate::state::{AppliedState, Position, TermBounds, Verdict};
use crate::status::Side;
use crate::wal::{EntryId, Wal};

/// The differences that were found. They are final, because a repaired member has a new ID.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Findings {
    pub(crate) differing: BTreeSet<u64>,
    /// This member's applied index when the last difference was found.
    found_at: u64,
    /// The members that had this member's state at `found_at` or later.
    agreeing: BTreeSet<u64>,
    pub(crate) is_outvoted: bool,
}

impl Findings {
    pub(crate) fn side(&self, own_id: u64, voters: &BTreeSet<u64>) -> Side {
        let with_own_state = voters.iter().filter(|id| **id == own_id || self.agreeing.contains(id)).count();
        if self.is_outvoted || self.differing.intersection(voters).count() * 2 > voters.len() {
            Side::Minority
        } else if with_own_state * 2 > voters.len() {
            Side::Majority
        } else {
            Side::Undecided
        }
    }

    fn record(&mut self, member: u64, verdict: Verdict, index: u64) -> bool {
        match verdict {
            _ if self.differing.contains(&member) => false,
            Verdict::Different => {
                self.found_at = index;
                self.agreeing.clear();
                self.differing.insert(member)
            }
            Verdict::Same => !self.differing.is_empty() && index >= self.found_at && self.agreeing.insert(member),
            Verdict::Unknown => false,
        }
    }
}

pub(crate) struct Agreement {
    applied_state: Arc<AppliedState>,
    wal: Wal,
    pub(crate) findings: watch::Sender<Findings>,
    /// The latest entry that each member has called committed.
    committed: Mutex<BTreeMap<u64, EntryId>>,
    /// The members that have yet to be asked after the start.
    pub(crate) unasked: watch::Sender<BTreeSet<u64>>,
    /// How long those members are waited for.
    max_wait: Duration,
}

impl Agreement {
    pub(crate) fn new(applied_state: Arc<AppliedState>, wal: Wal, findings: Findings, max_wait: Duration) -> Agreement {
        Agreement {
            applied_state,
            wal,
            findings: watch::Sender::new(findings),
            committed: Mutex::default(),
            unasked: watch::Sender::default(),
            max_wait,
        }
    }

    /// Waits briefly for the first comparison with `member`, or with all.
    pub(crate) async fn wait_until_asked(&self, member: Option<u64>) {
        let is_asked = |unasked: &BTreeSet<u64>| member.map_or(unasked.is_empty(), |id| !unasked.contains(&id));
        if timeout(self.max_wait, self.unasked.subscribe().wait_for(is_asked)).await.is_err() {
            self.unasked.send_modify(BTreeSet::clear);
        }
    }

    pub(crate) fn is_outvoted(&self) -> bool {
        self.findings.borrow().is_outvoted
    }

    pub(crate) fn works_with(&self, member: u64) -> bool {
        let findings = self.findings.borrow();
        !findings.is_outvoted && !findings.differing.contains(&member)
    }

    pub(crate) fn position(&self) -> Option<Position> {
        self.applied_state.trail().latest()
    }

    pub(crate) fn terms(&self) -> TermBounds {
        self.applied_state.trail().terms.clone()
    }

    pub(crate) fn judge(&self, other: Position) -> Verdict {
        self.applied_state.trail().judge(other, |latest| self.wal.ancestor(latest, other.id.index))
    }

    pub(crate) fn record_same(&self, member: u64, index: u64) {
        self.findings.send_if_modified(|findings| findings.record(member, Verdict::Same, index));
    }

    pub(crate) fn record_different(&self, member: u64) {
        let index = self.position().map_or(0, |own| own.id.index);
        if self.findings.send_if_modified(|findings| findings.record(member, Verdict::Different, index)) {
            tracing::error!(
                member = format!("{member:x}"),
                "another member's state differs; see `xebec cluster status`"
            );
        }
    }

    pub(crate) fn record_committed(&self, member: u64, id: EntryId) {
        self.committed().entry(member).and_modify(|known| *known = id.max(*known)).or_insert(id);
    }

    /// Whether to accept a leader's message, which names these entries of its log. openraft takes any entry below the
    /// commit index for a match.
    pub(crate) fn follows(&self, vote: &Vote, committed: Option<LogId>, entries: impl Iterator<Item = LogId>) -> bool {
        let leader = saved_vote(vote);
        let contradicts = |id: LogId| self.judge(Position { id: entry_id(&id), hash: None }) == Verdict::Different;
        // A deposed leader has other entries by right. The vote is read last, so that it is no older than the state.
        if entries.chain(committed).any(contradicts)
            && self.wal.vote().is_some_and(|own| (leader.term, leader.node) >= (own.term, own.node))
        {
            self.record_different(leader.node);
        }
        if let Some(id) = committed {
            self.record_committed(leader.node, entry_id(&id));
        }
        self.works_with(leader.node)
    }

    /// Returns a member that knows of a committed entry after `last`.
    pub(crate) fn member_ahead_of(&self, last: Option<EntryId>) -> Option<u64> {
        let committed = self.committed();
        committed.iter().find(|(member, id)| Some(**id) > last && self.works_with(**member)).map(|(member, _)| *member)
    }

    /// Returns a member that knows of a committed entry which this one lacks.
    pub(crate) fn member_ahead(&self) -> Option<u64> {
        self.member_ahead_of(self.wal.extent().last)
    }

    fn committed(&self) -> MutexGuard<'_, BTreeMap<u64, EntryId>> {
        self.committed.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn side_is_decided_only_by_a_majority_after_the_difference() {
        let side = |voters: u64, third: Verdict, index: u64| {
            let mut findings = Findings::default();
            findings.record(3, Verdict::Same, 5);
            findings.record(2, Verdict::Different, 10);
            findings.record(2, Verdict::Same, 10);
            findings.record(3, third, index);
            findings.side(1, &(1..=voters).collect())
        };
        assert_eq!(side(3, Verdict::Same, 10), Side::Majority);
        assert_eq!(side(3, Verdict::Different, 10), Side::Minority);
        assert_eq!(side(3, Verdict::Same, 9), Side::Undecided);
        assert_eq!(side(3, Verdict::Unknown, 10), Side::Undecided);
        assert_eq!(side(2, Verdict::Same, 10), Side::Undecided);
        assert_eq!(side(5, Verdict::Different, 10), Side::Undecided);
    }
}
