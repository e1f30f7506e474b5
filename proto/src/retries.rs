//! Decides when a retry loop must warn. Brief failures are normal, for example during an election; lasting ones need an
//! operator.

use std::time::Duration;

use tokio::time::Instant;

/// Longer than an election or a restart.
const WARN_AFTER: Duration = Duration::from_secs(5);
const REPEAT_AFTER: Duration = Duration::from_secs(60);

/// The consecutive failures of one operation.
#[derive(Debug, Default)]
pub struct FailureStreak {
    warn_at: Option<Instant>,
}

impl FailureStreak {
    /// Records a failure. Returns whether to warn: five seconds after the first failure, then once a minute.
    pub fn failed(&mut self) -> bool {
        let now = Instant::now();
        let is_due = now >= *self.warn_at.get_or_insert(now + WARN_AFTER);
        if is_due {
            self.warn_at = Some(now + REPEAT_AFTER);
        }
        is_due
    }

    /// Ends the streak.
    pub fn reset(&mut self) {
        self.warn_at = None;
    }
}

/// Records a failure in a [`FailureStreak`], and logs it with the caller's `tracing`: as a warning if one is due,
/// otherwise at debug level.
#[macro_export]
macro_rules! log_retry {
    ($streak:expr, $($event:tt)+) => {
        if $streak.failed() {
            ::tracing::warn!($($event)+)
        } else {
            ::tracing::debug!($($event)+)
        }
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn warns_after_five_seconds_and_then_once_a_minute() {
        let mut streak = FailureStreak::default();
        let mut warned_at = Vec::new();
        for second in 0..125 {
            warned_at.extend(streak.failed().then_some(second));
            tokio::time::advance(Duration::from_secs(1)).await;
        }
        assert_eq!(warned_at, [5, 65]);
        streak.reset();
        assert!(!streak.failed());
    }
}
