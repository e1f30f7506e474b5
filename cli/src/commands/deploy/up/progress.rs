//! Decides when to stop waiting: everything is ready, or no further progress is expected.

use std::collections::BTreeMap;
use std::time::Duration;

use super::readiness::Readiness;
use super::tree::ObjectStatus;

/// How long everything must stay ready. A container may crash shortly after it starts.
const MIN_READY_TIME: Duration = Duration::from_secs(3);
/// How long to wait for a degraded object after the last other object became ready. It may have depended on that
/// object.
const DEGRADED_TIMEOUT: Duration = Duration::from_secs(45);
/// A node's initial restart backoff. It doubles each time, so each backoff is about as long as all previous ones
/// together.
const INITIAL_BACKOFF: Duration = Duration::from_secs(10);

/// The readiness observed so far. Times are relative to the start of the wait.
#[derive(Debug, Default)]
pub(super) struct Progress {
    /// When each currently ready object became ready.
    ready: BTreeMap<String, Duration>,
    /// When each object was first seen degraded.
    degraded: BTreeMap<String, Duration>,
}

impl Progress {
    /// Records a poll. Returns whether everything is ready once there is nothing left to wait for or the time is up,
    /// and `None` before that.
    pub(super) fn observe(&mut self, branches: &[ObjectStatus], now: Duration, timed_out: bool) -> Option<bool> {
        self.record(branches, now);
        let last_ready = self.ready.values().max().copied().unwrap_or_default();
        if branches.iter().all(|branch| branch.readiness == Readiness::Ready) {
            return (branches.is_empty() || timed_out || now >= last_ready + MIN_READY_TIME).then_some(true);
        }
        (timed_out || branches.iter().all(|branch| self.is_final(branch, last_ready, now))).then_some(false)
    }

    fn record(&mut self, branches: &[ObjectStatus], now: Duration) {
        let before = std::mem::take(&mut self.ready);
        for ObjectStatus { name, readiness, .. } in branches {
            match readiness {
                Readiness::Ready => drop(self.ready.insert(name.clone(), before.get(name).copied().unwrap_or(now))),
                Readiness::Degraded => _ = self.degraded.entry(name.clone()).or_insert(now),
                Readiness::Progressing | Readiness::Failed => {}
            }
        }
    }

    /// Whether no further progress is expected from an object. A degraded object must have had a retry since the last
    /// other object became ready.
    fn is_final(&self, branch: &ObjectStatus, last_ready: Duration, now: Duration) -> bool {
        match branch.readiness {
            Readiness::Ready | Readiness::Failed => true,
            Readiness::Progressing => false,
            Readiness::Degraded => {
                let first = self.degraded.get(&branch.name).copied().unwrap_or(now);
                let since = last_ready.max(first);
                now >= since + DEGRADED_TIMEOUT.max(since.saturating_sub(first) + INITIAL_BACKOFF)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::tree::branch;
    use super::*;

    /// Feeds polls of `web` and `db`, each with its time in seconds, and checks the result of the last.
    fn check(polls: &[(u64, Readiness, Readiness)], expect: Option<bool>) {
        let mut progress = Progress::default();
        let mut observe = |(second, web, db): &(u64, Readiness, Readiness)| {
            progress.observe(&[branch("web", *web), branch("db", *db)], Duration::from_secs(*second), false)
        };
        let (last, before) = polls.split_last().expect("at least one poll");
        before.iter().for_each(|poll| assert_eq!(observe(poll), None, "{poll:?}"));
        assert_eq!(observe(last), expect, "{polls:?}");
    }

    #[test]
    fn objects_must_stay_ready_for_the_minimum_time() {
        use Readiness::{Degraded, Progressing, Ready};
        check(&[(0, Progressing, Ready), (1, Ready, Ready), (4, Ready, Ready)], Some(true));
        check(&[(0, Ready, Ready), (2, Degraded, Ready), (3, Ready, Ready), (5, Ready, Ready)], None);
        assert_eq!(Progress::default().observe(&[], Duration::ZERO, false), Some(true), "there is nothing to wait for");
    }

    #[test]
    fn timeout_returns_current_readiness() {
        let end = |readiness| Progress::default().observe(&[branch("web", readiness)], Duration::ZERO, true);
        assert_eq!([end(Readiness::Ready), end(Readiness::Progressing)], [Some(true), Some(false)]);
    }

    #[test]
    fn degraded_object_gets_a_retry_after_the_others_are_ready() {
        use Readiness::{Degraded, Progressing, Ready};
        check(&[(1, Degraded, Progressing), (100, Degraded, Progressing)], None);
        check(&[(1, Degraded, Ready), (45, Degraded, Ready)], None);
        check(&[(1, Degraded, Ready), (46, Degraded, Ready)], Some(false));
        // It was retried at 0, 10, 30 and 70 s. The next retry is at 150 s.
        check(&[(1, Degraded, Progressing), (72, Degraded, Ready), (150, Degraded, Ready)], None);
        check(&[(1, Degraded, Progressing), (72, Degraded, Ready), (153, Degraded, Ready)], Some(false));
    }

    #[test]
    fn failed_object_ends_the_wait_once_the_others_are_ready() {
        use Readiness::{Failed, Progressing, Ready};
        check(&[(1, Failed, Progressing), (2, Failed, Ready)], Some(false));
    }
}
