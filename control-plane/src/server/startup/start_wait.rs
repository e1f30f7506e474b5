//! Limits the waits during a master's startup by the time without progress, so that startup does not fail on slow
//! machines.

use std::time::Duration;

use tokio::time::Instant;

/// Other masters that start at the same time show no progress until they listen, which takes minutes on a slow machine.
const STALL_TIMEOUT: Duration = Duration::from_secs(300);
const LOG_INTERVAL: Duration = Duration::from_secs(30);

/// One wait, made up of attempts that each have their own deadline.
pub(in crate::server) struct StartWait {
    waiting_for: &'static str,
    progress_at: Instant,
    logged_at: Instant,
}

impl StartWait {
    pub(in crate::server) fn new(waiting_for: &'static str) -> Self {
        Self { waiting_for, progress_at: Instant::now(), logged_at: Instant::now() }
    }

    /// Whether to retry after a failed attempt. `has_progressed` resets the stall timeout.
    pub(in crate::server) fn should_retry(&mut self, has_progressed: bool) -> bool {
        let now = Instant::now();
        if has_progressed {
            self.progress_at = now;
        }
        if now.duration_since(self.logged_at) >= LOG_INTERVAL {
            tracing::warn!(waiting_for = self.waiting_for, "this master is still starting");
            self.logged_at = now;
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
