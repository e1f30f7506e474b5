//! Drops responses that slow clients do not read.
//!
//! A response holds its data and its in-flight permit until it has been sent. If the client reads nothing for too long,
//! both are dropped immediately, even while the connection is stalled, and the response ends with an error. An idle
//! stream may wait indefinitely: only data that is ready but unread counts.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::task::{Context, Poll};
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::http::Response;
use http_body::{Body as HttpBody, Frame, SizeHint};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use xebec_apiserver::request::RequestClass;

use super::in_flight::Permit;

/// How long the client of a non-streaming response may read nothing.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);
/// The timeout for streams is longer, so that a terminal that the user has paused survives.
const STREAM_TIMEOUT: Duration = Duration::from_secs(300);
/// How often responses are checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Tracks all responses that are being sent.
#[derive(Clone)]
pub struct SlowClientMonitor {
    shared: Arc<Shared>,
}

struct Shared {
    start: Instant,
    next_id: AtomicU64,
    responses: Mutex<BTreeMap<u64, Weak<TrackedResponse>>>,
}

/// A response that is being sent.
struct TrackedResponse {
    id: u64,
    shared: Arc<Shared>,
    timeout: Duration,
    /// When the client was last handed a frame and has not polled again, in milliseconds since the start. Zero while
    /// the body has no data ready.
    last_frame_ms: AtomicU64,
    held: Mutex<Option<HeldResponse>>,
}

struct HeldResponse {
    body: Body,
    permit: Permit,
}

impl Default for SlowClientMonitor {
    fn default() -> Self {
        let shared = Shared { start: Instant::now(), next_id: AtomicU64::new(0), responses: Mutex::default() };
        SlowClientMonitor { shared: Arc::new(shared) }
    }
}

impl SlowClientMonitor {
    /// Wraps a response so that it holds its permit until it is sent or dropped, or the client is too slow.
    pub fn guard(&self, response: Response<Body>, permit: Permit, class: RequestClass) -> Response<Body> {
        response.map(|body| Body::new(GuardedBody { response: self.track(body, permit, class), body_ended: false }))
    }

    fn track(&self, body: Body, permit: Permit, class: RequestClass) -> Arc<TrackedResponse> {
        let id = self.shared.next_id.fetch_add(1, Ordering::Relaxed);
        let response = Arc::new(TrackedResponse {
            id,
            shared: self.shared.clone(),
            timeout: if class.is_stream() { STREAM_TIMEOUT } else { RESPONSE_TIMEOUT },
            last_frame_ms: AtomicU64::new(self.shared.now_ms()),
            held: Mutex::new(Some(HeldResponse { body, permit })),
        });
        self.shared.responses().insert(id, Arc::downgrade(&response));
        response
    }

    /// Periodically drops the responses of stuck clients, until shutdown.
    pub async fn watch(self, shutdown: CancellationToken) {
        let work = async {
            loop {
                tokio::time::sleep(CHECK_INTERVAL).await;
                self.drop_stuck(self.shared.now_ms());
            }
        };
        shutdown.run_until_cancelled(work).await;
    }

    fn drop_stuck(&self, now_ms: u64) {
        let responses: Vec<Arc<TrackedResponse>> = self.shared.responses().values().filter_map(Weak::upgrade).collect();
        for response in responses.iter().filter(|response| response.is_stuck(now_ms)) {
            drop(response.held().take());
            tracing::debug!("client did not read the response in time; dropped it");
        }
    }
}

impl Shared {
    /// Returns the milliseconds since the start, always at least 1.
    fn now_ms(&self) -> u64 {
        u64::try_from(self.start.elapsed().as_millis()).unwrap_or(u64::MAX).saturating_add(1)
    }

    fn responses(&self) -> MutexGuard<'_, BTreeMap<u64, Weak<TrackedResponse>>> {
        self.responses.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl TrackedResponse {
    fn held(&self) -> MutexGuard<'_, Option<HeldResponse>> {
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn is_stuck(&self, now_ms: u64) -> bool {
        let last_frame_ms = self.last_frame_ms.load(Ordering::Relaxed);
        last_frame_ms > 0 && Duration::from_millis(now_ms.saturating_sub(last_frame_ms)) > self.timeout
    }

    fn poll(&self, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let mut held = self.held();
        let Some(inner) = held.as_mut() else {
            return Poll::Ready(Some(Err(axum::Error::new("the response was not read in time"))));
        };
        let polled = Pin::new(&mut inner.body).poll_frame(cx);
        match &polled {
            Poll::Ready(_) => self.last_frame_ms.store(self.shared.now_ms(), Ordering::Relaxed),
            Poll::Pending => {
                self.last_frame_ms.store(0, Ordering::Relaxed);
                inner.permit.release_seat();
            }
        }
        polled
    }
}

impl Drop for TrackedResponse {
    fn drop(&mut self) {
        self.shared.responses().remove(&self.id);
    }
}

struct GuardedBody {
    response: Arc<TrackedResponse>,
    body_ended: bool,
}

impl HttpBody for GuardedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        if self.body_ended {
            return Poll::Ready(None);
        }
        let polled = std::task::ready!(self.response.poll(cx));
        self.body_ended = !matches!(polled, Some(Ok(_)));
        Poll::Ready(polled)
    }

    fn is_end_stream(&self) -> bool {
        self.body_ended || self.response.held().as_ref().is_some_and(|held| held.body.is_end_stream())
    }

    fn size_hint(&self) -> SizeHint {
        self.response.held().as_ref().map_or_else(SizeHint::default, |held| held.body.size_hint())
    }
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt;

    use super::*;
    use crate::server::in_flight::InFlight;

    fn in_ms(later: Duration) -> u64 {
        u64::try_from(later.as_millis()).unwrap()
    }

    fn stream(monitor: &SlowClientMonitor, limits: &InFlight, body: Body) -> Body {
        let permit = limits.try_acquire(RequestClass::Stream, "jane").unwrap();
        monitor.guard(Response::new(body), permit, RequestClass::Stream).into_body()
    }

    #[tokio::test]
    async fn a_permit_lives_as_long_as_the_body() {
        let (monitor, limits) = (SlowClientMonitor::default(), InFlight::new(1));
        let body = stream(&monitor, &limits, Body::from("x"));
        assert!(limits.try_acquire(RequestClass::Stream, "jane").is_none());
        drop(body);
        assert!(limits.try_acquire(RequestClass::Stream, "jane").is_some());
        assert!(monitor.shared.responses().is_empty());
    }

    #[tokio::test]
    async fn stuck_client_loses_the_response_and_its_permit() {
        let (monitor, limits) = (SlowClientMonitor::default(), InFlight::new(1));
        let endless = futures::stream::repeat_with(|| Ok::<_, std::convert::Infallible>("more"));
        let mut body = stream(&monitor, &limits, Body::from_stream(endless));
        assert!(body.frame().await.unwrap().is_ok());
        monitor.drop_stuck(in_ms(STREAM_TIMEOUT / 2));
        assert!(body.frame().await.unwrap().is_ok());
        monitor.drop_stuck(in_ms(STREAM_TIMEOUT + CHECK_INTERVAL));
        assert!(limits.try_acquire(RequestClass::Stream, "joe").is_some());
        assert!(body.frame().await.unwrap().is_err());
        assert!(body.frame().await.is_none());
    }

    #[tokio::test]
    async fn idle_stream_does_not_time_out() {
        let (monitor, limits) = (SlowClientMonitor::default(), InFlight::new(1));
        let idle = Body::from_stream(futures::stream::pending::<Result<&str, std::io::Error>>());
        let mut body = stream(&monitor, &limits, idle);
        assert!(futures::poll!(body.frame()).is_pending());
        monitor.drop_stuck(in_ms(STREAM_TIMEOUT * 10));
        assert!(limits.try_acquire(RequestClass::Stream, "joe").is_none());
    }
}
