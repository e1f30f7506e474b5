//! Decides when a master takes its next snapshot.
//!
//! Once a scheduled time has passed, there must be a snapshot taken at or after it. Runs that were missed because the
//! master was down or failed are therefore caught up with a single snapshot. Masters share the schedule but are
//! staggered: each starts some time after the previous one.

use std::time::Duration;

use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};
use xebec_model::workloads::cron::Schedule;

/// Delay between consecutive masters, reduced if the schedule leaves less time. Also the delay after a master starts,
/// which leaves the machine to more urgent work.
const STAGGER: SignedDuration = SignedDuration::from_mins(5);
/// Backoff after the first failure. It doubles with each further failure.
const INITIAL_BACKOFF: Duration = Duration::from_secs(60);
const MAX_BACKOFF: Duration = Duration::from_secs(60 * 60);

/// A master's position among the masters of its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct MasterRank {
    /// Zero-based.
    pub(super) index: usize,
    /// Number of masters, at least 1.
    pub(super) count: usize,
}

/// How far a master has followed the schedule, and when it may try next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ScheduleProgress {
    /// The latest scheduled time that was fully handled.
    completed: Option<Timestamp>,
    /// When the master started, or when the backoff after a failure ends.
    ready_at: Timestamp,
    /// Consecutive failures.
    failures: u32,
}

impl ScheduleProgress {
    /// The progress of a master that has just started.
    pub(super) fn new(now: Timestamp) -> ScheduleProgress {
        ScheduleProgress { completed: None, ready_at: now, failures: 0 }
    }

    /// Returns the progress after an attempt for the scheduled time `since`.
    pub(super) fn after_attempt(self, since: Timestamp, is_done: bool, now: Timestamp) -> ScheduleProgress {
        if is_done {
            return ScheduleProgress { completed: Some(since), failures: 0, ..self };
        }
        let failures = self.failures.saturating_add(1);
        ScheduleProgress { ready_at: now + backoff(failures), failures, ..self }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ScheduleAction {
    /// Ensure that a snapshot taken at or after this time exists.
    Snapshot(Timestamp),
    /// Nothing is due before this time.
    Wait(Timestamp),
    /// The schedule will never be due.
    Never,
}

pub(super) fn next_action(
    schedule: &Schedule,
    zone: &TimeZone,
    rank: MasterRank,
    progress: ScheduleProgress,
    now: Timestamp,
) -> ScheduleAction {
    // Count from a fixed time, so that `@every 6h` means the same times on all masters and after a restart.
    let (since, _) = schedule.last(Timestamp::UNIX_EPOCH, now, zone, 1);
    let next = schedule.next(since.unwrap_or(Timestamp::UNIX_EPOCH), zone);
    let stagger = match (since, next) {
        (Some(since), Some(next)) => {
            STAGGER.min(next.duration_since(since) / i32::try_from(rank.count).unwrap_or(i32::MAX))
        }
        _ => STAGGER,
    };
    let delay = stagger * i32::try_from(rank.index).unwrap_or(i32::MAX);
    match since.filter(|since| progress.completed != Some(*since)) {
        Some(since) => {
            let start_at = since.max(progress.ready_at + stagger) + delay;
            if start_at <= now { ScheduleAction::Snapshot(since) } else { ScheduleAction::Wait(start_at) }
        }
        None => next.map_or(ScheduleAction::Never, |next| ScheduleAction::Wait(next + delay)),
    }
}

/// Returns the backoff after this many consecutive failures.
fn backoff(failures: u32) -> Duration {
    xebec_backoff::delay(INITIAL_BACKOFF, MAX_BACKOFF, failures.saturating_sub(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONG_AGO: &str = "2030-01-01T00:00:00Z";

    fn time(text: &str) -> Timestamp {
        text.parse().unwrap()
    }

    /// Checks the next action of the second of three masters.
    fn check(schedule: &str, completed: Option<&str>, ready_at: &str, now: &str, expected: ScheduleAction) {
        let schedule = Schedule::parse(schedule).unwrap();
        let progress = ScheduleProgress { completed: completed.map(time), ..ScheduleProgress::new(time(ready_at)) };
        let found = next_action(&schedule, &TimeZone::UTC, MasterRank { index: 1, count: 3 }, progress, time(now));
        assert_eq!(found, expected, "{schedule:?} {completed:?} {ready_at} {now}");
    }

    #[test]
    fn masters_are_staggered() {
        let noon = "2030-01-31T12:00:00Z";
        let at = |now: &str, expected| check("0 */12 * * *", Some("2030-01-31T00:00:00Z"), LONG_AGO, now, expected);
        at("2030-01-31T11:59:59Z", ScheduleAction::Wait(time("2030-01-31T12:05:00Z")));
        at(noon, ScheduleAction::Wait(time("2030-01-31T12:05:00Z")));
        at("2030-01-31T12:05:00Z", ScheduleAction::Snapshot(time(noon)));
        check(
            "0 */12 * * *",
            Some(noon),
            LONG_AGO,
            "2030-01-31T12:06:00Z",
            ScheduleAction::Wait(time("2030-02-01T00:05:00Z")),
        );
        check("* * * * *", None, LONG_AGO, "2030-01-31T12:00:19Z", ScheduleAction::Wait(time("2030-01-31T12:00:20Z")));
        check("* * * * *", None, LONG_AGO, "2030-01-31T12:00:20Z", ScheduleAction::Snapshot(time(noon)));
    }

    #[test]
    fn missed_run_is_caught_up_some_time_after_startup() {
        let (schedule, started) = ("0 0 * * *", "2030-01-31T12:00:00Z");
        check(schedule, None, started, "2030-01-31T12:00:01Z", ScheduleAction::Wait(time("2030-01-31T12:10:00Z")));
        check(schedule, None, started, "2030-01-31T12:10:00Z", ScheduleAction::Snapshot(time("2030-01-31T00:00:00Z")));
    }

    #[test]
    fn interval_schedule_keeps_its_times_after_a_restart() {
        let noon = time("2030-01-31T12:00:00Z");
        for started in [LONG_AGO, "2030-01-31T11:17:00Z"] {
            check("@every 6h", None, started, "2030-01-31T17:59:59Z", ScheduleAction::Snapshot(noon));
        }
        check("0 0 31 2 *", None, LONG_AGO, "2030-01-31T12:00:00Z", ScheduleAction::Never);
    }

    #[test]
    fn failures_are_retried_with_exponential_backoff() {
        assert_eq!([1, 2, 3, 7, 99].map(|failures| backoff(failures).as_secs()), [60, 120, 240, 3600, 3600]);
        let noon = time("2030-01-31T12:00:00Z");
        let failed = ScheduleProgress::new(noon).after_attempt(noon, false, noon).after_attempt(noon, false, noon);
        assert_eq!(failed, ScheduleProgress { completed: None, ready_at: time("2030-01-31T12:02:00Z"), failures: 2 });
        assert_eq!(
            failed.after_attempt(noon, true, noon),
            ScheduleProgress { completed: Some(noon), failures: 0, ..failed }
        );
    }
}
