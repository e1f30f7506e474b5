//! How often a request is tried, and for how long, where its route says so.
//!
//! Another pod in place of one that cannot be reached is no try of its own. A request with a body is tried once: what has passed is not kept.

use std::pin::{Pin, pin};
use std::time::Duration;

use http::Response;
use hyper::body::Incoming;
use tokio::time::{sleep, timeout};

use super::forward::{Forwarder, Outgoing, copy};
use super::peers::Work;
use super::refusal::Refusal;
use crate::table::{Limits, Retry};

type Answer = (Response<Incoming>, Work);

impl Forwarder<'_> {
    /// The answer that counts, within the time for all that is tried.
    pub(super) async fn try_for(&self, request: Outgoing) -> Result<Answer, Refusal> {
        within(self.route.limits.request, pin!(self.try_often(request))).await
    }

    async fn try_often(&self, mut request: Outgoing) -> Result<Answer, Refusal> {
        let Limits { attempt, retry, .. } = &self.route.limits;
        let mut left = retry.as_ref().map_or(0, |retry| retry.attempts);
        loop {
            let next = if left > 0 { copy(&request) } else { None };
            let answer = within(*attempt, pin!(self.send(request))).await;
            let outcome = answer.as_ref().map(|(answer, _)| answer.status().as_u16());
            let (Some(next), Some(retry)) = (next, retry.as_ref().filter(|retry| retry.is_for(outcome))) else {
                return answer;
            };
            drop(answer);
            sleep(retry.backoff).await;
            (request, left) = (next, left - 1);
        }
    }
}

impl Retry {
    /// Whether to try again after this status, or for want of one.
    fn is_for(&self, outcome: Result<u16, &Refusal>) -> bool {
        match outcome {
            Ok(status) => self.codes.contains(&status),
            Err(refusal) => matches!(refusal, Refusal::Unreachable | Refusal::Lost | Refusal::Late),
        }
    }
}

/// `work` stays where it is: each request would copy its kilobytes, and have room for them thrice.
async fn within<T>(
    limit: Option<Duration>,
    work: Pin<&mut impl Future<Output = Result<T, Refusal>>>,
) -> Result<T, Refusal> {
    match limit {
        Some(limit) => timeout(limit, work).await.unwrap_or(Err(Refusal::Late)),
        None => work.await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_the_route_names_is_tried_again() {
        let retry = Retry { attempts: 1, codes: vec![500, 503], backoff: Duration::ZERO };
        assert_eq!([200, 500, 502, 503].map(|status| retry.is_for(Ok(status))), [false, true, false, true]);
        let refusals =
            [Refusal::Late, Refusal::Lost, Refusal::Unreachable, Refusal::NoEndpoints, Refusal::ClientSilent];
        assert_eq!(refusals.map(|refusal| retry.is_for(Err(&refusal))), [true, true, true, false, false]);
    }
}
