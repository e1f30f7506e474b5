//! The adaptive election timeout.
//!
//! On an idle machine it is [`Timing::election_timeout`]. Under load, messages from a healthy leader arrive late, and
//! an election for each late one would be worse than waiting. Three rules prevent that:
//!
//! - *Silence is counted in steps, each capped at its scheduled length.* A member that was itself paused could not have
//!   received anything in that time.
//! - *The timeout is [`GAP_MULTIPLIER`] times the longest gap between two messages from one leader*, remembered for one
//!   to two times [`WINDOW`]. This covers every source of delay: the leader's threads, the network (a heartbeat follows
//!   the response to the previous one, so round trips count) and this member's threads. Messages from a deposed leader
//!   count too, since it was slow rather than dead. A gap is capped at the timeout that it exceeded, so a leader that
//!   paused for an hour does not cause an hour-long timeout.
//! - *Each vote that yields no leader doubles the timeout, starting with the second.* Elections need round trips and
//!   syncs, whose latency is unknown before the first leader has sent anything.

use std::time::Duration;

use tokio::time::Instant;

use crate::tuning::Timing;

/// Two is too low, because gaps have a long tail under CPU steal. A higher value makes a slow cluster slower to replace
/// its leader.
const GAP_MULTIPLIER: u32 = 3;
/// Gaps are forgotten after one to two windows.
const WINDOW: Duration = Duration::from_secs(30);
/// Upper bound of the adaptive timeout, however slow the cluster is.
const MAX_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of times that votes double the timeout.
const MAX_DOUBLINGS: u32 = 3;

/// A leader's term and member ID, ordered like openraft's leader IDs.
pub(crate) type LeaderId = (u64, u64);

/// One member's election timer.
pub(crate) struct ElectionTimer {
    timing: Timing,
    newest: Option<LeaderContact>,
    former: Option<LeaderContact>,
    gaps: Gaps,
    /// Time counted without a leader message.
    silence: Duration,
    /// The instant up to which `silence` has been counted.
    counted_until: Instant,
    /// Extra wait beyond the timeout, so that members do not all campaign at once. Drawn again for each period of
    /// silence.
    jitter: Option<Duration>,
    /// Votes granted since the last leader message.
    votes: u32,
}

struct LeaderContact {
    leader: LeaderId,
    at: Instant,
}

impl ElectionTimer {
    /// Starts with the timeout already expired, because no leader is known.
    pub(crate) fn new(timing: Timing, now: Instant) -> ElectionTimer {
        ElectionTimer {
            timing,
            newest: None,
            former: None,
            gaps: Gaps::new(now),
            silence: timing.election_timeout,
            counted_until: now,
            jitter: None,
            votes: 0,
        }
    }

    /// Returns the current election timeout.
    pub(crate) fn timeout(&self, now: Instant) -> Duration {
        let measured = self.timing.election_timeout.max(self.gaps.longest(now) * GAP_MULTIPLIER);
        let doublings = self.votes.saturating_sub(1).min(MAX_DOUBLINGS);
        xebec_backoff::delay(measured, MAX_TIMEOUT.max(self.timing.election_timeout), doublings)
    }

    /// Records a message from a leader, which may have been deposed.
    pub(crate) fn on_leader_message(&mut self, leader: LeaderId, now: Instant) {
        let limit = self.timeout(now);
        let known = [&mut self.newest, &mut self.former].into_iter().flatten().find(|contact| contact.leader == leader);
        if let Some(contact) = known {
            self.gaps.record(now, (now - contact.at).min(limit));
            contact.at = now;
        } else if self.newest.as_ref().is_none_or(|newest| newest.leader < leader) {
            self.former = self.newest.replace(LeaderContact { leader, at: now });
        }
        if self.newest.as_ref().is_some_and(|newest| newest.leader == leader) {
            self.reset_for_leader(now);
        }
    }

    /// A round trip counts as a gap.
    pub(crate) fn on_round_trip(&mut self, took: Duration, now: Instant) {
        self.gaps.record(now, took.min(self.timeout(now)));
    }

    /// Resets the timer because a leader exists: this member, or one that sent a message.
    pub(crate) fn reset_for_leader(&mut self, now: Instant) {
        self.restart(now);
        self.votes = 0;
    }

    /// Records a vote for this or another member, and gives that candidate a full timeout to win.
    pub(crate) fn vote(&mut self, now: Instant) {
        self.restart(now);
        self.votes += 1;
    }

    fn restart(&mut self, now: Instant) {
        (self.silence, self.counted_until, self.jitter) = (Duration::ZERO, now, None);
    }

    /// Returns when the last message from the newest leader arrived.
    pub(crate) fn last_leader_contact(&self) -> Option<Instant> {
        self.newest.as_ref().map(|contact| contact.at)
    }

    /// Whether the timeout has expired, in which case this member grants votes to others.
    pub(crate) fn is_leader_lost(&self, now: Instant) -> bool {
        self.silence + (now - self.counted_until).min(self.timing.heartbeat) >= self.timeout(now)
    }

    /// Ends a step that was scheduled for `step`, and returns the time left until this member campaigns. Zero means
    /// campaign now; a retry follows shortly if no leader results.
    pub(crate) fn step(&mut self, now: Instant, step: Duration, random: u64) -> Duration {
        self.silence += (now - self.counted_until).min(step);
        self.counted_until = now;
        let spread = self.timing.election_timeout / 2;
        let drawn = Duration::from_micros(random % (spread.as_micros() as u64).max(1));
        let timeout = self.timeout(now);
        let remaining = (timeout + *self.jitter.get_or_insert(drawn)).saturating_sub(self.silence);
        if remaining.is_zero() {
            self.jitter = Some(self.silence - timeout + self.timing.heartbeat / 2 + drawn);
        }
        remaining
    }
}

/// Tracks the longest recent gap between two leader messages.
struct Gaps {
    since: Instant,
    recent: Duration,
    previous: Duration,
}

impl Gaps {
    fn new(now: Instant) -> Gaps {
        Gaps { since: now, recent: Duration::ZERO, previous: Duration::ZERO }
    }

    fn record(&mut self, now: Instant, gap: Duration) {
        if now - self.since >= WINDOW {
            // Start a new window. Gaps from before the previous window are dropped.
            *self = Gaps { since: now, recent: Duration::ZERO, previous: self.longest(now) };
        }
        self.recent = self.recent.max(gap);
    }

    fn longest(&self, now: Instant) -> Duration {
        match now - self.since {
            age if age < WINDOW => self.recent.max(self.previous),
            age if age < WINDOW * 2 => self.recent,
            _ => Duration::ZERO,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const M1: LeaderId = (1, 1);
    const M2: LeaderId = (2, 2);

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    /// Returns a follower that has received a leader message every `gap` milliseconds for five seconds.
    fn follower(gap: u64) -> (ElectionTimer, Instant) {
        let mut now = Instant::now();
        let mut timer = ElectionTimer::new(Timing::default(), now);
        for _ in 0..5_000 / gap {
            now += ms(gap);
            timer.on_leader_message(M1, now);
        }
        (timer, now)
    }

    /// Returns the milliseconds of silence after which the member campaigns, if its steps run on time.
    fn campaigns_after(timer: &mut ElectionTimer, mut now: Instant) -> u64 {
        let start = now;
        while !timer.step(now, ms(10), 0).is_zero() {
            now += ms(10);
        }
        (now - start).as_millis() as u64
    }

    #[test]
    fn low_latency_leader_times_out_after_500_ms() {
        let (mut timer, now) = follower(100);
        assert_eq!(campaigns_after(&mut timer, now), 500);
    }

    #[test]
    fn late_heartbeats_extend_timeout() {
        let (mut timer, now) = follower(350);
        assert_eq!(
            campaigns_after(&mut timer, now),
            1_050,
            "the gap is a 250 ms round trip plus one heartbeat interval"
        );
    }

    #[test]
    fn long_gap_is_forgotten_after_a_minute() {
        let (mut timer, mut now) = follower(100);
        now += ms(400);
        timer.on_leader_message(M1, now);
        assert_eq!(timer.timeout(now), ms(1_200));
        for _ in 0..600 {
            now += ms(100);
            timer.on_leader_message(M1, now);
        }
        assert_eq!(timer.timeout(now), ms(500));
    }

    #[test]
    fn own_pause_does_not_count_as_leader_silence() {
        let (mut timer, now) = follower(100);
        let late = now + ms(3_000);
        assert_eq!(timer.step(late, ms(100), 0), ms(400), "only one step of the pause is counted");
        assert!(!timer.is_leader_lost(late));
    }

    #[test]
    fn late_message_from_deposed_leader_extends_timeout() {
        let (mut timer, now) = follower(100);
        timer.vote(now + ms(600));
        timer.on_leader_message(M2, now + ms(610));
        timer.on_leader_message(M1, now + ms(700));
        assert_eq!(timer.timeout(now + ms(700)), ms(1_500));
        assert_eq!(
            timer.last_leader_contact(),
            Some(now + ms(610)),
            "a deposed leader's message is not contact with the current leader"
        );
    }

    #[test]
    fn failed_elections_back_off() {
        let (mut timer, mut now) = follower(100);
        let mut waits = Vec::new();
        for _ in 0..6 {
            waits.push(campaigns_after(&mut timer, now));
            now += ms(*waits.last().unwrap());
            timer.vote(now);
        }
        assert_eq!(waits, [500, 500, 1_000, 2_000, 4_000, 4_000]);
        timer.on_leader_message(M2, now);
        assert_eq!(timer.timeout(now), ms(500));
    }

    #[test]
    fn rejected_pre_vote_is_retried_soon() {
        let (mut timer, now) = follower(100);
        let first = campaigns_after(&mut timer, now);
        assert_eq!(campaigns_after(&mut timer, now + ms(first)), 50);
    }
}
