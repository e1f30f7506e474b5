//! Exponential backoff before a Job replaces a failed pod.

use std::time::Duration;

use jiff::Timestamp;

use super::context::{JobContext, JobPod, PodStage};
use super::tally::Tally;
use crate::time::ClockReading;

const INITIAL_BACKOFF: Duration = Duration::from_secs(10);
const MAX_BACKOFF: Duration = Duration::from_secs(10 * 60);

/// Returns the remaining backoff after `failures` consecutive failures, the latest at `last`, or `None` if it has
/// expired.
fn remaining(failures: usize, last: Option<Timestamp>, now: ClockReading) -> Option<Duration> {
    let doublings = u32::try_from(failures.checked_sub(1)?).unwrap_or(u32::MAX);
    let wait = xebec_backoff::delay(INITIAL_BACKOFF, MAX_BACKOFF, doublings);
    // A node whose clock is ahead must not extend the backoff.
    now.until(last?, wait).map(|remaining| remaining.min(wait))
}

/// Returns the remaining backoff for the whole Job, based on the failures since the last success. Deleted pods do not
/// count as failures here.
pub(super) fn remaining_for_job(run: &JobContext<'_>) -> Option<Duration> {
    let finish_times = |stage: PodStage| {
        let pods = run.pods.iter().filter(move |pod| pod.stage == stage && !pod.entry().is_deleting());
        pods.filter_map(JobPod::finished_at)
    };
    let success = finish_times(PodStage::Succeeded).max();
    let failures = finish_times(PodStage::Failed).filter(|time| Some(*time) > success);
    let (count, last) = failures.fold((0, None), |(count, last), time| (count + 1, last.max(Some(time))));
    remaining(count, last, run.now)
}

/// Returns the remaining backoff for one index of a Job with `backoffLimitPerIndex`.
pub(super) fn remaining_for_index(tally: &Tally<'_>, index: usize, now: ClockReading) -> Option<Duration> {
    let failed = tally.held.get(&index)?;
    remaining(failed.past.total() + 1, failed.pod.finished_at(), now)
}
