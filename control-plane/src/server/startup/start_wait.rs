//! Limits the waits during a master's startup by the time without progress, so that startup does not fail on slow
//! machines.

use std::time::Duration;

use tokio::time::Instant;
use xebec_proto::retries::FailureStreak;

/// Other masters that start at the same time show no progress until they listen, which takes minutes on a slow machine.
const STALL_TIMEOUT: Duration = Duration::from_secs(300);

/// One wait, made up of attempts that each have their own deadline.
pub(in crate::server) struct StartWait {
    waiting_for: &'static str,
    progress_at: Instant,
    failures: FailureStreak,
    /// Why the last attempt failed, and what to do.
    cause: Option<String>,
}

impl StartWait {
    pub(in crate::server) fn new(waiting_for: &'static str) -> Self {
        let mut failures = FailureStreak::default();
        // The first attempt may be slow, so its time counts too.
        failures.failed();
        Self { waiting_for, progress_at: Instant::now(), failures, cause: None }
    }

    /// Sets the cause that the next warning gives.
    pub(in crate::server) fn because(&mut self, cause: String) -> &mut Self {
        self.cause = Some(cause);
        self
    }

    /// Whether to retry after a failed attempt. `has_progressed` resets the stall timeout.
    pub(in crate::server) fn should_retry(&mut self, has_progressed: bool) -> bool {
        let now = Instant::now();
        if has_progressed {
            self.progress_at = now;
        }
        if self.failures.failed() {
            tracing::warn!(waiting_for = self.waiting_for, cause = self.cause, "this master is still starting");
        }
        now.duration_since(self.progress_at) < STALL_TIMEOUT
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn wait_ends_only_after_the_stall_timeout_without_progress() {
        let (mut wait, mut results) = (StartWait::new("a test"), Vec::new());
        for has_progressed in [false, true, true, false, false] {
            tokio::time::advance(STALL_TIMEOUT * 2 / 3).await;
            results.push(wait.should_retry(has_progressed));
        }
        assert_eq!(results, [true, true, true, true, false]);
    }
}
