//! Retries a write until it succeeds or fails permanently.

use std::time::Duration;

use xebec_model::{Reason, Status};
use xebec_proto::log_retry;
use xebec_proto::retries::FailureStreak;

use crate::throttle::Throttle;

const INITIAL_BACKOFF: Duration = Duration::from_millis(20);
const MAX_BACKOFF: Duration = Duration::from_secs(2);

/// Whether a retry may succeed: the object was modified concurrently, or the cluster is temporarily unable to write.
fn is_retryable(status: &Status) -> bool {
    matches!(status.reason, Reason::Conflict | Reason::AlreadyExists | Reason::TooManyRequests)
        || matches!(status.code, 500 | 503 | 504)
}

/// Runs `attempt` until it succeeds, with exponential backoff and subject to the throttle. A permanent error is logged
/// and ends the retries.
pub(super) async fn retry_write<F, A>(throttle: &Throttle, report_name: &str, attempt: F)
where
    F: FnMut() -> A,
    A: Future<Output = Result<(), Status>>,
{
    retry_write_checked(throttle, report_name, attempt).await;
}

/// Like [`retry_write`], but returns whether the write succeeded.
pub(super) async fn retry_write_checked<F, A>(throttle: &Throttle, report_name: &str, mut attempt: F) -> bool
where
    F: FnMut() -> A,
    A: Future<Output = Result<(), Status>>,
{
    let mut backoff = INITIAL_BACKOFF;
    let mut failures = FailureStreak::default();
    loop {
        throttle.wait().await;
        // Boxed, or every idle writer of every node would hold the kilobytes that a write's future takes.
        match Box::pin(attempt()).await {
            Ok(()) => return true,
            Err(status) if status.reason == Reason::NotFound => return false,
            Err(status) if is_retryable(&status) => {
                log_retry!(failures, what = report_name, %status, "failed to write node report; retrying")
            }
            Err(status) => {
                tracing::warn!(what = report_name, %status, "failed to write node report; giving up");
                return false;
            }
        }
        tokio::time::sleep(backoff).await;
        backoff = xebec_backoff::next(INITIAL_BACKOFF, MAX_BACKOFF, backoff);
    }
}
