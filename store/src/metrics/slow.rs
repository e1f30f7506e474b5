//! Logs slow operations.
//!
//! Logs at most one line per second for each kind of operation, so that a slow disk is not flooded with lines about
//! itself. The next line reports how many were suppressed.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// Minimum time between two lines of one kind.
const MIN_LOG_INTERVAL: Duration = Duration::from_secs(1);

/// Warns about operations of one kind that exceed a threshold.
#[derive(Debug)]
pub struct SlowLog {
    operation: &'static str,
    threshold: Duration,
    rate_limit: Mutex<SuppressedLogs>,
}

#[derive(Debug, Default)]
struct SuppressedLogs {
    last: Option<Instant>,
    suppressed: u64,
}

impl SlowLog {
    /// Creates a log for `operation` that reports durations of at least `threshold`.
    pub fn new(operation: &'static str, threshold: Duration) -> SlowLog {
        SlowLog { operation, threshold, rate_limit: Mutex::default() }
    }

    /// Whether `took` reaches the threshold.
    pub fn is_slow(&self, took: Duration) -> bool {
        took >= self.threshold
    }

    /// Records the duration of an operation. `describe` is only called if a line is logged.
    pub fn record(&self, took: Duration, describe: impl FnOnce() -> String) {
        if !self.is_slow(took) {
            return;
        }
        let Some(suppressed) = self.try_log(Instant::now()) else { return };
        tracing::warn!(
            operation = self.operation,
            what = describe(),
            took_ms = took.as_millis() as u64,
            threshold_ms = self.threshold.as_millis() as u64,
            suppressed,
            "slow"
        );
    }

    /// Returns the number of lines suppressed since the last one, or `None` if this line is suppressed too.
    fn try_log(&self, now: Instant) -> Option<u64> {
        let mut rate_limit = self.rate_limit.lock().unwrap_or_else(PoisonError::into_inner);
        if rate_limit.last.is_some_and(|last| now.saturating_duration_since(last) < MIN_LOG_INTERVAL) {
            rate_limit.suppressed += 1;
            return None;
        }
        rate_limit.last = Some(now);
        Some(std::mem::take(&mut rate_limit.suppressed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_rate_limited_and_count_suppressed_ones() {
        let (log, start) = (SlowLog::new("fsync", Duration::from_millis(10)), Instant::now());
        assert!(!log.is_slow(Duration::from_millis(9)));
        assert_eq!(log.try_log(start), Some(0));
        assert_eq!(log.try_log(start + Duration::from_millis(1)), None);
        assert_eq!(log.try_log(start + Duration::from_millis(999)), None);
        assert_eq!(log.try_log(start + Duration::from_secs(1)), Some(2));
    }
}
