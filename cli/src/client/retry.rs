//! Retry policy. A request is retried only if it certainly had no effect: the masters are electing a leader, are
//! overloaded, or are unreachable.

use std::error::Error;
use std::time::Duration;

use tonic::{Code, Status};
use xebec_proto::status::{details_json, is_connect_failure};

/// Initial delay between attempts; an election takes less than a second.
const MIN_RETRY_DELAY: Duration = Duration::from_millis(250);
/// Longer than any election. After waiting this long, the user is shown the reason.
pub(super) const NOTIFY_AFTER: Duration = Duration::from_millis(2500);
/// The phrase in an API error that marks a write with an unknown outcome.
const UNKNOWN_OUTCOME: &str = "may or may not have happened";

/// Returns the delay before the next attempt, or `None` if the error is final. `spent` is the time since the first
/// attempt, and `took` the duration of the last attempt.
pub(super) fn pause(error: &Status, spent: Duration, took: Duration, timeout: Duration) -> Option<Duration> {
    let pause = MIN_RETRY_DELAY.max(spent / 8);
    // The next attempt takes about as long as the last. If it timed out, the timeout would hide the real error.
    let in_time = spent + pause + pause.max(took * 3 / 2) < timeout;
    (in_time && (is_connect_failure(error) || is_retryable_rejection(error))).then_some(pause)
}

/// Whether the error is a broken connection rather than a response from the server.
pub(crate) fn is_connection_error(error: &Status) -> bool {
    error.source().is_some()
}

/// Whether the master reported that the request had no effect and may be retried soon.
fn is_retryable_rejection(error: &Status) -> bool {
    let is_busy = matches!(error.code(), Code::Unavailable | Code::ResourceExhausted);
    let has_retry_after = details_json(error).is_some_and(|json| {
        let status: serde_json::Value = serde_json::from_slice(json).unwrap_or_default();
        status["details"]["retryAfterSeconds"].as_u64().is_some_and(|seconds| seconds > 0)
    });
    is_busy && has_retry_after && !error.message().contains(UNKNOWN_OUTCOME)
}

/// The pauses after write conflicts. They outlast the burst of status updates that follows the change of a workload.
pub(crate) fn conflict_pauses() -> impl Iterator<Item = Duration> {
    (0..8).map(|attempt| Duration::from_millis(20 << attempt))
}

#[cfg(test)]
mod tests {
    use tonic::ConnectError;

    use super::*;

    fn check(code: u16, message: &str, retry: u32, spent: u64, should_retry: bool) {
        let json = format!("{{\"details\": {{\"retryAfterSeconds\": {retry}}}}}");
        let error = xebec_proto::status::to_tonic(code, json.into_bytes().into(), message);
        let pause = pause(&error, Duration::from_millis(spent), Duration::ZERO, Duration::from_secs(30));
        assert_eq!(pause.is_some(), should_retry, "{code} {message} after {spent} ms");
    }

    #[test]
    fn retries_only_requests_without_effect_and_within_the_timeout() {
        check(503, "no majority; nothing was done", 1, 1000, true);
        check(503, "no majority; nothing was done", 1, 20_000, true);
        check(429, "too many requests are under way", 1, 0, true);
        check(503, "no majority; nothing was done", 1, 25_000, false);
        check(503, "stopped; a write may or may not have happened", 1, 0, false);
        check(503, "gone for good", 0, 0, false);
        check(404, "not found", 1, 0, false);
    }

    #[test]
    fn retries_connect_errors_but_not_broken_connections() {
        let cause = std::io::Error::from(std::io::ErrorKind::ConnectionRefused);
        let connect_error = Status::from_error(Box::new(ConnectError(Box::new(cause))));
        assert!(pause(&connect_error, Duration::ZERO, Duration::ZERO, Duration::from_secs(30)).is_some());
        let broken = Status::from_error(Box::new(std::io::Error::from(std::io::ErrorKind::BrokenPipe)));
        assert!(
            pause(&broken, Duration::ZERO, Duration::ZERO, Duration::from_secs(30)).is_none(),
            "the request may have taken effect"
        );
    }

    #[test]
    fn does_not_retry_if_the_next_attempt_would_time_out() {
        let error = xebec_proto::status::to_tonic(
            503,
            bytes::Bytes::from_static(b"{\"details\":{\"retryAfterSeconds\":1}}"),
            "",
        );
        let retries = |spent: u64, took: u64, timeout: u64| {
            let [spent, took, timeout] = [spent, took, timeout].map(Duration::from_millis);
            pause(&error, spent, took, timeout).is_some()
        };
        assert!(!retries(900, 0, 1000));
        assert!(retries(1000, 1000, 3000));
        assert!(!retries(2250, 1000, 3000), "the next response would arrive too late");
    }
}
