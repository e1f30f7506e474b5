//! Applies a route's retry policy and timeouts.
//!
//! Failing over from an unreachable pod to another does not count as a retry. A request with a body is never retried,
//! because the body is not buffered.

use std::pin::{Pin, pin};
use std::time::Duration;

use http::Response;
use hyper::body::Incoming;
use tokio::time::{sleep, timeout};

use super::forward::{Forwarder, Outgoing, copy};
use super::rejection::Rejection;
use crate::proxy::backend::peers::InFlightRequest;
use crate::table::{Limits, Retry};

type PodResponse = (Response<Incoming>, InFlightRequest);

impl Forwarder<'_> {
    /// Returns the final response, within the timeout for all attempts together.
    pub(super) async fn send_with_timeout(&self, request: Outgoing) -> Result<PodResponse, Rejection> {
        with_timeout(self.route.limits.request, pin!(self.send_with_retries(request))).await
    }

    async fn send_with_retries(&self, mut request: Outgoing) -> Result<PodResponse, Rejection> {
        let Limits { attempt, retry, .. } = &self.route.limits;
        let mut retries_left = retry.as_ref().map_or(0, |retry| retry.attempts);
        loop {
            let next = if retries_left > 0 { copy(&request) } else { None };
            let response = with_timeout(*attempt, pin!(self.send(request))).await;
            let outcome = response.as_ref().map(|(response, _)| response.status().as_u16());
            let (Some(next), Some(retry)) = (next, retry.as_ref().filter(|retry| retry.should_retry(outcome))) else {
                return response;
            };
            drop(response);
            sleep(retry.backoff).await;
            (request, retries_left) = (next, retries_left - 1);
        }
    }
}

impl Retry {
    /// Whether to retry after this status code or error.
    fn should_retry(&self, outcome: Result<u16, &Rejection>) -> bool {
        match outcome {
            Ok(status) => self.codes.contains(&status),
            Err(rejection) => {
                matches!(rejection, Rejection::Unreachable | Rejection::ConnectionLost | Rejection::BackendTimeout)
            }
        }
    }
}

/// `work` is passed pinned by reference. By value, each request would copy the future's kilobytes and reserve space for
/// them three times.
async fn with_timeout<T>(
    limit: Option<Duration>,
    work: Pin<&mut impl Future<Output = Result<T, Rejection>>>,
) -> Result<T, Rejection> {
    match limit {
        Some(limit) => timeout(limit, work).await.unwrap_or(Err(Rejection::BackendTimeout)),
        None => work.await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retries_listed_status_codes_and_connection_errors() {
        let retry = Retry { attempts: 1, codes: vec![500, 503], backoff: Duration::ZERO };
        assert_eq!([200, 500, 502, 503].map(|status| retry.should_retry(Ok(status))), [false, true, false, true]);
        let rejections = [
            Rejection::BackendTimeout,
            Rejection::ConnectionLost,
            Rejection::Unreachable,
            Rejection::NoEndpoints,
            Rejection::ClientTimeout,
        ];
        assert_eq!(rejections.map(|rejection| retry.should_retry(Err(&rejection))), [true, true, true, false, false]);
    }
}
