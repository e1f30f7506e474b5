//! The leader's uptime: the time during which it was able to receive heartbeats.
//!
//! ```text
//!  clock    ───────────────────────────────────────────────▶
//!  leader   runs  │  no quorum  │ runs  │   stalled   │ runs
//!  uptime   ──────               ───────               ────▶
//! ```
//!
//! The time since a node's last heartbeat is measured on this clock, so a slow or partitioned leader does not mark
//! nodes as lost. Heartbeats sent in the meantime are buffered in the connection, and are read before that time can
//! grow.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

/// The maximum interval between two ticks of a healthy leader.
pub(super) const TICK_INTERVAL: Duration = Duration::from_millis(250);
/// The most uptime that can accrue between two ticks. A leader that ticks later was stalled, and was also late in
/// reading heartbeats.
const MAX_TICK_GAP: Duration = Duration::from_millis(500);

/// An uninterrupted period in which the leader could receive heartbeats.
struct UptimePeriod {
    start: Instant,
    end: Instant,
    /// The uptime at the start of the period.
    uptime_at_start: Duration,
}

impl UptimePeriod {
    /// Returns the uptime at `instant`, or at the end of the period if that is earlier.
    fn at(&self, instant: Instant) -> Duration {
        self.uptime_at_start + instant.min(self.end).saturating_duration_since(self.start)
    }
}

/// A clock that advances only while the leader can receive heartbeats.
pub(super) struct Uptime {
    started: Instant,
    last_tick: Instant,
    has_quorum: bool,
    /// Never empty. The last period is the one that grows.
    periods: VecDeque<UptimePeriod>,
    /// How much uptime the retained periods must cover.
    retention: Duration,
}

impl Uptime {
    /// Starts the clock at `now`. Instants more than `retention` of uptime in the past need not be resolved exactly.
    pub(super) fn new(now: Instant, retention: Duration) -> Self {
        let first = UptimePeriod { start: now, end: now, uptime_at_start: Duration::ZERO };
        Self { started: now, last_tick: now, has_quorum: true, periods: VecDeque::from([first]), retention }
    }

    /// Advances the clock. `has_quorum` is whether the leader is in contact with a quorum.
    pub(super) fn tick(&mut self, now: Instant, has_quorum: bool) {
        let elapsed = now.saturating_duration_since(self.last_tick);
        let accrued = if self.has_quorum && has_quorum { elapsed.min(MAX_TICK_GAP) } else { Duration::ZERO };
        if let Some(last) = self.periods.back_mut() {
            last.end += accrued;
        }
        if accrued < elapsed {
            self.start_period(now);
        }
        (self.last_tick, self.has_quorum) = (now, has_quorum);
    }

    fn start_period(&mut self, now: Instant) {
        let uptime = self.now();
        // An empty period would only waste space.
        self.periods.pop_back_if(|last| last.start == last.end);
        self.periods.push_back(UptimePeriod { start: now, end: now, uptime_at_start: uptime });
        while self.periods.get(1).is_some_and(|second| uptime - second.uptime_at_start >= self.retention) {
            self.periods.pop_front();
        }
    }

    /// Returns the uptime as of the last tick.
    pub(super) fn now(&self) -> Duration {
        self.periods.back().map_or(Duration::ZERO, |last| last.at(last.end))
    }

    /// Returns the uptime at `instant`, or zero if that is before the clock started.
    pub(super) fn at(&self, instant: Instant) -> Duration {
        if instant <= self.started {
            return Duration::ZERO;
        }
        let started_periods = self.periods.partition_point(|period| period.start <= instant);
        let period = self.periods.get(started_periods.saturating_sub(1));
        period.map_or(Duration::ZERO, |period| period.at(instant))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GRACE: Duration = Duration::from_secs(4);

    fn ms(milliseconds: u64) -> Duration {
        Duration::from_millis(milliseconds)
    }

    /// Simulates a healthy leader that ticks every [`TICK_INTERVAL`] for `time`.
    fn run_for(uptime: &mut Uptime, from: Instant, time: Duration) -> Instant {
        let ticks = u32::try_from(time.as_millis() / TICK_INTERVAL.as_millis()).unwrap();
        (1..=ticks).for_each(|n| uptime.tick(from + TICK_INTERVAL * n, true));
        from + TICK_INTERVAL * ticks
    }

    #[test]
    fn silent_node_exceeds_the_grace_period_on_time() {
        let start = Instant::now();
        let mut uptime = Uptime::new(start, GRACE);
        let heartbeat = run_for(&mut uptime, start, ms(2000)) - ms(100);
        let now = run_for(&mut uptime, start + ms(2000), ms(3750));
        assert_eq!(uptime.now() - uptime.at(heartbeat), ms(3850));
        run_for(&mut uptime, now, TICK_INTERVAL);
        assert_eq!(uptime.now() - uptime.at(heartbeat), ms(4100));
    }

    #[test]
    fn time_without_quorum_does_not_count() {
        let start = Instant::now();
        let mut uptime = Uptime::new(start, GRACE);
        let paused = run_for(&mut uptime, start, ms(3000));
        uptime.tick(paused, false);
        uptime.tick(paused + ms(1000), false);
        uptime.tick(paused + ms(2000), true);
        assert_eq!(uptime.now(), ms(3000));
        assert_eq!(uptime.at(paused + ms(500)), ms(3000), "a heartbeat received during the pause");
        assert_eq!(uptime.periods.len(), 2);
        run_for(&mut uptime, paused + ms(2000), ms(1000));
        assert_eq!(uptime.now() - uptime.at(start + ms(2500)), ms(1500));
    }

    #[test]
    fn ten_second_stall_counts_as_half_a_second() {
        let start = Instant::now();
        let mut uptime = Uptime::new(start, GRACE);
        let stopped = run_for(&mut uptime, start, ms(1000));
        uptime.tick(stopped + ms(10_000), true);
        assert_eq!(uptime.now() - uptime.at(stopped - ms(900)), ms(1400));
        assert_eq!(uptime.at(stopped + ms(10_000)), uptime.now(), "a heartbeat received now is fresh");
    }

    #[test]
    fn constantly_slow_leader_still_detects_a_silent_node() {
        let start = Instant::now();
        let mut uptime = Uptime::new(start, GRACE);
        let heartbeat = start + ms(1);
        (1..=8).for_each(|n| uptime.tick(start + ms(2000) * n, true));
        assert_eq!(uptime.now() - uptime.at(heartbeat), ms(3999));
        (9..=1000).for_each(|n| uptime.tick(start + ms(2000) * n, true));
        assert!(uptime.now() - uptime.at(heartbeat) >= GRACE);
        assert!(uptime.periods.len() <= 10, "{}", uptime.periods.len());
    }

    #[test]
    fn uptime_before_the_term_is_zero() {
        let start = Instant::now();
        let mut uptime = Uptime::new(start + ms(1000), GRACE);
        (1..=100).for_each(|n| uptime.tick(start + ms(3000) * n, true));
        assert_eq!(uptime.at(start), Duration::ZERO);
    }
}
