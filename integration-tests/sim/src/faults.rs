//! The fault schedule, drawn from the seed before the simulation starts. The affected member is drawn when a fault is
//! injected.

use std::time::Duration;

use crate::rng::SeededRng;

/// A fault to inject.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    /// A process is killed: its connections are reset and its disk keeps its contents.
    Kill,
    /// The leader's process is killed.
    KillLeader,
    /// A machine loses power: peers are not notified, and unsynced data is lost.
    PowerCut,
    /// All machines lose power at once.
    PowerCutOfAll,
    /// A member shuts down gracefully and restarts.
    Shutdown,
    /// Two groups of members cannot reach each other.
    Partition,
    /// The leader cannot reach any member.
    IsolateLeader,
    /// Messages between two groups pass in one direction only.
    OneWay,
    /// The leader can send but not receive.
    DeafLeader,
    /// Two halves are connected through one member only.
    Bridge,
    /// Messages are delayed.
    Delay,
    /// Connections break intermittently.
    Loss,
    SlowDisk,
    /// A disk fails during a sync; the member stops and restarts with what is on the disk.
    FailingDisk,
    /// The wall clock of a member jumps.
    ClockJump,
    /// Leadership is transferred to another member.
    TransferLeader,
    AddMember,
    RemoveMember,
    /// One member is removed and another added at the same time.
    ReplaceMember,
    /// Most of the history is compacted.
    Compact,
}

/// A scheduled fault.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ScheduledFault {
    /// Time since the start of the simulation.
    pub(crate) at: Duration,
    /// The duration, for faults that have one.
    pub(crate) duration: Duration,
    pub(crate) fault: Fault,
}

/// Relative frequency of each fault.
const WEIGHTS: [(Fault, u64); 20] = [
    (Fault::Kill, 8),
    (Fault::KillLeader, 6),
    (Fault::PowerCut, 8),
    (Fault::PowerCutOfAll, 3),
    (Fault::Shutdown, 3),
    (Fault::Partition, 8),
    (Fault::IsolateLeader, 5),
    (Fault::OneWay, 6),
    (Fault::DeafLeader, 4),
    (Fault::Bridge, 5),
    (Fault::Delay, 5),
    (Fault::Loss, 4),
    (Fault::SlowDisk, 6),
    (Fault::FailingDisk, 4),
    (Fault::ClockJump, 3),
    (Fault::TransferLeader, 5),
    (Fault::AddMember, 3),
    (Fault::RemoveMember, 3),
    (Fault::ReplaceMember, 3),
    (Fault::Compact, 8),
];

/// Schedules faults between `from` and `to`, in order.
pub(crate) fn plan(rng: &mut SeededRng, from: Duration, to: Duration) -> Vec<ScheduledFault> {
    let mut planned = Vec::new();
    let mut at = from + rng.millis(0..400);
    while at < to {
        let duration = rng.millis(150..2_200);
        planned.push(ScheduledFault { at, duration, fault: draw(rng) });
        // Occasionally leave the cluster time to recover.
        at += if rng.percent(20) { rng.millis(1_000..2_500) } else { rng.millis(30..700) };
    }
    planned
}

fn draw(rng: &mut SeededRng) -> Fault {
    let total: u64 = WEIGHTS.iter().map(|(_, weight)| weight).sum();
    let mut remaining = rng.within(0..total);
    for (fault, weight) in WEIGHTS {
        if remaining < weight {
            return fault;
        }
        remaining -= weight;
    }
    Fault::Compact
}
