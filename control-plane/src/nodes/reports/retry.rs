//! Tries a write until it is done or pointless.

use std::time::Duration;

use xebec_api::{Reason, Status};

use crate::throttle::Throttle;

const FIRST: Duration = Duration::from_millis(20);
const LONGEST: Duration = Duration::from_secs(2);

/// Whether the same write may succeed later: the object has changed meanwhile, or the cluster cannot write at present.
fn may_succeed_later(status: &Status) -> bool {
    matches!(status.reason, Reason::Conflict | Reason::AlreadyExists | Reason::TooManyRequests)
        || matches!(status.code, 500 | 503 | 504)
}

/// Runs `attempt` until it succeeds, with growing waits in between, each time when the throttle allows it. What is refused for good is
/// logged and given up.
pub(super) async fn until_done<F, A>(throttle: &Throttle, what: &str, attempt: F)
where
    F: FnMut() -> A,
    A: Future<Output = Result<(), Status>>,
{
    is_done(throttle, what, attempt).await;
}

/// The same; whether it has succeeded.
pub(super) async fn is_done<F, A>(throttle: &Throttle, what: &str, mut attempt: F) -> bool
where
    F: FnMut() -> A,
    A: Future<Output = Result<(), Status>>,
{
    let mut wait = FIRST;
    loop {
        throttle.wait().await;
        match attempt().await {
            Ok(()) => return true,
            Err(status) if status.reason == Reason::NotFound => return false,
            Err(status) if may_succeed_later(&status) => tracing::debug!(what, %status, "not written yet"),
            Err(status) => {
                tracing::warn!(what, %status, "cannot be written");
                return false;
            }
        }
        tokio::time::sleep(wait).await;
        wait = (wait * 2).min(LONGEST);
    }
}
