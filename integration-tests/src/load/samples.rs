//! Timed samples of a client's requests, and the availability gaps between them.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::Result;

/// One request that a client made, or one event that it received.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sample {
    /// The completion time, relative to the start of the load.
    pub(crate) at: Duration,
    pub(crate) took: Duration,
    /// The error, if it failed.
    pub(crate) failure: Option<String>,
}

/// The time base shared by all clients, and a flag that stops the clients that use this clock.
#[derive(Clone)]
pub(crate) struct Clock {
    started: Instant,
    stopped: Arc<AtomicBool>,
}

impl Clock {
    pub(crate) fn start() -> Clock {
        Clock { started: Instant::now(), stopped: Arc::default() }
    }

    /// Returns a clock with the same time base and an independent stop flag.
    pub(crate) fn fork(&self) -> Clock {
        Clock { started: self.started, stopped: Arc::default() }
    }

    pub(crate) fn now(&self) -> Duration {
        self.started.elapsed()
    }

    pub(crate) fn stop(&self) {
        self.stopped.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_running(&self) -> bool {
        !self.stopped.load(Ordering::Relaxed)
    }

    /// Runs `work` and records its duration and result.
    pub(crate) fn measure(&self, work: impl FnOnce() -> Result<()>) -> Sample {
        let started_at = self.now();
        let failure = work().err().map(|error| format!("{error:#}"));
        let at = self.now();
        Sample { at, took: at - started_at, failure }
    }
}

/// Returns the full length of the longest period without a success that overlaps `during`. The time before the first
/// sample counts as such a period.
pub(crate) fn longest_gap(samples: &[Sample], during: &Range<Duration>) -> Duration {
    let successes = samples.iter().filter(|sample| sample.failure.is_none()).map(|sample| sample.at);
    let (mut last, mut longest) = (Duration::ZERO, Duration::ZERO);
    for at in successes.chain([during.end]) {
        if at >= during.start {
            longest = longest.max(at.saturating_sub(last));
        }
        if at >= during.end {
            break;
        }
        last = at;
    }
    longest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gap_counts_in_full_for_every_period_it_overlaps() {
        let seconds = Duration::from_secs;
        let sample = |(at, failure): (u64, Option<&str>)| Sample {
            at: seconds(at),
            failure: failure.map(str::to_owned),
            ..Sample::default()
        };
        let samples = [(1, None), (2, None), (4, Some("refused")), (7, None), (8, None)].map(sample);
        let gap = |from, to| longest_gap(&samples, &(seconds(from)..seconds(to))).as_secs();
        assert_eq!([gap(0, 2), gap(0, 3), gap(3, 6), gap(7, 8), gap(8, 12)], [1, 5, 5, 5, 4]);
        assert_eq!(longest_gap(&[], &(seconds(2)..seconds(5))), seconds(5));
    }
}
