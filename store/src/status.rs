//! A member's view of its cluster.

use std::time::Duration;

use crate::member::Member;

/// Covers many heartbeats and an election.
const LEADER_CONTACT_TIMEOUT: Duration = Duration::from_secs(2);

/// The current leader and term, as this member knows them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Leadership {
    /// The leader's ID, if known.
    pub leader: Option<u64>,
    /// This member's current term.
    pub term: u64,
    /// Whether this member is the leader. Becomes false as soon as it loses its majority.
    pub is_leader: bool,
}

/// A member's view of itself and the others.
#[derive(Clone, Debug)]
pub struct StoreStatus {
    pub cluster_id: String,
    /// This member's ID.
    pub node_id: u64,
    pub leadership: Leadership,
    /// The revision of [`crate::Store::state`].
    pub revision: u64,
    /// The oldest readable revision.
    pub compact_revision: u64,
    /// The index of the last entry in this member's log.
    pub last_log_index: u64,
    /// The index of the last entry that this member applied.
    pub applied_index: u64,
    /// The index of the last entry in the newest snapshot.
    pub snapshot_index: u64,
    /// The index of the last entry purged from the log.
    pub purged_index: u64,
    /// All members, ordered by ID.
    pub members: Vec<MemberStatus>,
    /// The member IDs in the locally applied membership, which excludes a change in progress.
    pub committed_members: Vec<u64>,
    /// Time since the last message from a leader, or `None` if there has been none since startup.
    pub leader_heard: Option<Duration>,
    /// Whether this member's disk is nearly full. If it is the leader, writes are rejected.
    pub no_space: bool,
    /// Whether this member knows that it was permanently removed from its cluster.
    pub removed: bool,
}

impl StoreStatus {
    /// Whether this member is the leader or was recently contacted by one. [`Leadership::leader`] keeps naming an
    /// unresponsive leader until another is elected, which a removed or partitioned member never observes.
    pub fn has_live_leader(&self) -> bool {
        self.leadership.is_leader || self.leader_heard.is_some_and(|ago| ago < LEADER_CONTACT_TIMEOUT)
    }

    /// Whether this member is a voter.
    pub fn is_voter(&self) -> bool {
        self.members.iter().any(|member| member.member.id == self.node_id && member.voter)
    }
}

/// Members whose states have diverged. They do not work together until one is replaced.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Divergence {
    /// The members whose state differs from this member's.
    pub others: Vec<Member>,
    pub side: Side,
}

/// Where this member stands in a [`Divergence`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Side {
    /// A majority of the voters has this member's state.
    Majority,
    /// This member has stopped for good.
    Minority,
    /// Too few members have been compared, or there is a tie.
    Undecided,
}

/// One member, as seen by the member that reports the status.
#[derive(Clone, Debug)]
pub struct MemberStatus {
    pub member: Member,
    /// Whether it is a voter rather than a learner.
    pub voter: bool,
    pub leader: bool,
    /// Whether it has responded recently. Known only on the leader.
    pub reachable: Option<bool>,
    /// The last entry known to be on its disk. Known only on the leader.
    pub matched_index: Option<u64>,
}
