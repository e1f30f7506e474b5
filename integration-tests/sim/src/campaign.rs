//! Runs consecutive seeds until a time limit.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use crate::simulation::{Report, Scenario};

/// Enough failures to investigate.
const MAX_FAILURES: usize = 16;

/// The seeds to run and the time limit.
#[derive(Clone, Copy, Debug)]
pub struct Campaign {
    /// The first seed. The others follow consecutively.
    pub first: u64,
    /// No new seed is started after this time.
    pub lasts: Duration,
}

impl Campaign {
    /// Runs seeds on all CPUs and passes each report to `on_report`. Returns the reports of failed seeds. Stops early
    /// after many failures, because a simulation that panics leaks its memory.
    pub fn run(self, on_report: impl Fn(&Report) + Sync) -> Vec<Report> {
        let (next, end) = (AtomicU64::new(self.first), Instant::now() + self.lasts);
        let all_failed = Mutex::new(Vec::new());
        let failed = || all_failed.lock().unwrap_or_else(PoisonError::into_inner);
        let work = || {
            while Instant::now() < end && failed().len() < MAX_FAILURES {
                let report = Scenario::with_seed(next.fetch_add(1, Ordering::Relaxed)).run();
                on_report(&report);
                failed().extend(Some(report).filter(|report| !report.passed()));
            }
        };
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        std::thread::scope(|scope| (0..processors).for_each(|_| drop(scope.spawn(work))));
        all_failed.into_inner().unwrap_or_else(PoisonError::into_inner)
    }
}
