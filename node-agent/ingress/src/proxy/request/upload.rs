//! Streams a request body to a pod, and tracks which side is stalling it.
//!
//! Until the response arrives there are three possible causes of delay, each with its own timeout: the client stops
//! sending, the pod stops reading, or the pod has the whole request and does not respond.
//!
//! A client that gets an early response may still be sending. Closing the connection then would make the client's
//! kernel discard the unread response, so the rest of the body is drained for a limited time.

use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use http::Version;
use http::header::EXPECT;
use http::request::Parts;
use http_body::{Body, Frame, SizeHint};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep, timeout};

use super::mirror_body::{MirrorBody, MirrorSenders};
use super::rejection::Rejection;
use crate::table::Options;

/// Timeout for the client to send more of its request.
const CLIENT_READ_TIMEOUT: Duration = Duration::from_secs(60);
/// Timeouts for draining the body after an early response: in total, and between two reads. Same as in nginx.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(30);
const DRAIN_READ_TIMEOUT: Duration = Duration::from_secs(5);

/// The reason why a request body ended early.
#[derive(Debug, thiserror::Error)]
pub(in crate::proxy) enum UploadError {
    #[error("failed to read the request body from the client")]
    Client(#[source] hyper::Error),
    #[error("the request is larger than the Ingress allows")]
    TooLarge,
    #[error("the original of this mirrored request was aborted or outpaced the mirror")]
    Copy,
}

/// What a client does with the rest of its body after an early response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RemainingBody {
    /// The client sends it anyway.
    Arrives,
    /// The client sends nothing until it gets `100 Continue`.
    AwaitsContinue,
    /// The proxy can make the client stop (HTTP/2).
    Cancellable,
}

impl RemainingBody {
    fn from_request(request: &Parts) -> RemainingBody {
        match request.version {
            Version::HTTP_2 => RemainingBody::Cancellable,
            _ if request.headers.contains_key(EXPECT) => RemainingBody::AwaitsContinue,
            _ => RemainingBody::Arrives,
        }
    }
}

/// Where the body is read from.
enum BodySource {
    Client(Incoming),
    Copy(MirrorBody),
}

pub(in crate::proxy) struct Upload {
    body: Option<BodySource>,
    remaining_body: RemainingBody,
    /// Bytes remaining until the size limit is reached.
    remaining: u64,
    progress: Arc<Progress>,
    copies: MirrorSenders,
}

impl Upload {
    pub(in crate::proxy) fn new(request: &Parts, body: Incoming) -> Upload {
        let stage = if body.is_end_stream() { UploadStage::Sent } else { UploadStage::WaitingForPod };
        let mut upload = Upload::from_source(Some(BodySource::Client(body)), stage);
        upload.remaining_body = RemainingBody::from_request(request);
        upload
    }

    fn from_source(body: Option<BodySource>, stage: UploadStage) -> Upload {
        let progress = Arc::new(Progress(Mutex::new((stage, Instant::now()))));
        Upload {
            body,
            remaining_body: RemainingBody::Cancellable,
            remaining: u64::MAX,
            progress,
            copies: MirrorSenders::default(),
        }
    }

    /// Returns an empty body for a request that the proxy originates.
    pub(in crate::proxy) fn empty() -> Upload {
        Upload::from_source(None, UploadStage::Sent)
    }

    /// Sets the maximum body size in bytes.
    pub(in crate::proxy) fn limit(&mut self, max_bytes: Option<u64>) {
        self.remaining = max_bytes.unwrap_or(u64::MAX);
    }

    /// Clones the body if it is empty.
    pub(in crate::proxy) fn clone_if_empty(&self) -> Option<Upload> {
        self.is_end_stream().then(|| Upload::from_source(None, UploadStage::Sent))
    }

    /// Returns a body for a mirrored request, which receives the data as it streams through this one.
    pub(in crate::proxy) fn copy(&mut self) -> Upload {
        let length = self.size_hint().exact();
        self.clone_if_empty().unwrap_or_else(|| {
            Upload::from_source(Some(BodySource::Copy(self.copies.add(length))), UploadStage::WaitingForPod)
        })
    }

    pub(in crate::proxy) fn progress(&self) -> Arc<Progress> {
        self.progress.clone()
    }

    /// Accounts for a received frame: enforces the size limit, feeds mirrors and updates the stage.
    fn on_frame(&mut self, frame: Frame<Bytes>) -> Result<Frame<Bytes>, UploadError> {
        let length = frame.data_ref().map_or(0, |data| data.len() as u64);
        let Some(remaining) = self.remaining.checked_sub(length) else {
            self.progress.set_stage(UploadStage::TooLarge);
            return Err(UploadError::TooLarge);
        };
        self.remaining = remaining;
        self.copies.send(frame.data_ref());
        if self.is_end_stream() {
            self.end();
        } else {
            self.progress.set_stage(UploadStage::WaitingForPod);
        }
        Ok(frame)
    }

    fn end(&mut self) {
        self.copies.end();
        self.progress.set_stage(UploadStage::Sent);
    }
}

impl Body for Upload {
    type Data = Bytes;
    type Error = UploadError;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, UploadError>>> {
        if self.remaining_body == RemainingBody::AwaitsContinue {
            self.remaining_body = RemainingBody::Arrives;
        }
        let polled = match &mut self.body {
            Some(BodySource::Client(body)) => Pin::new(body).poll_frame(cx).map_err(UploadError::Client),
            Some(BodySource::Copy(copy)) => copy.poll(cx),
            None => Poll::Ready(None),
        };
        match polled {
            Poll::Pending => {
                self.progress.wait_for_client();
                Poll::Pending
            }
            Poll::Ready(Some(Ok(frame))) => Poll::Ready(Some(self.on_frame(frame))),
            Poll::Ready(Some(Err(error))) => Poll::Ready(Some(Err(error))),
            Poll::Ready(None) => {
                self.body = None;
                self.end();
                Poll::Ready(None)
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        match &self.body {
            Some(BodySource::Client(body)) => body.is_end_stream(),
            Some(BodySource::Copy(_)) => false,
            None => true,
        }
    }

    fn size_hint(&self) -> SizeHint {
        match &self.body {
            Some(BodySource::Client(body)) => body.size_hint(),
            Some(BodySource::Copy(copy)) => copy.length.map(SizeHint::with_exact).unwrap_or_default(),
            None => SizeHint::with_exact(0),
        }
    }
}

impl Drop for Upload {
    fn drop(&mut self) {
        if self.remaining_body == RemainingBody::Arrives
            && let Some(BodySource::Client(body)) = self.body.take()
            && !body.is_end_stream()
            && let Ok(runtime) = Handle::try_current()
        {
            runtime.spawn(timeout(DRAIN_TIMEOUT, drain(body)));
        }
    }
}

async fn drain(mut body: Incoming) {
    while let Ok(Some(Ok(_))) = timeout(DRAIN_READ_TIMEOUT, body.frame()).await {}
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum UploadStage {
    /// Waiting for the client to send more.
    WaitingForClient,
    /// Waiting for the pod to read what has arrived.
    WaitingForPod,
    /// The pod has the whole request.
    Sent,
    /// The body exceeded the size limit.
    TooLarge,
}

impl UploadStage {
    /// Returns the time remaining in this stage, or the error for the client once it has run out.
    fn time_left(self, spent: Duration, options: &Options) -> Result<Duration, Rejection> {
        let (time, rejection) = match self {
            UploadStage::WaitingForClient => (CLIENT_READ_TIMEOUT, Rejection::ClientTimeout),
            UploadStage::WaitingForPod => (options.send_timeout, Rejection::BackendTimeout),
            UploadStage::Sent => (options.read_timeout, Rejection::BackendTimeout),
            UploadStage::TooLarge => (Duration::ZERO, Rejection::TooLarge),
        };
        time.checked_sub(spent).filter(|remaining| !remaining.is_zero()).ok_or(rejection)
    }
}

/// The current stage of a request and when it started.
pub(in crate::proxy) struct Progress(Mutex<(UploadStage, Instant)>);

impl Progress {
    /// Completes when the current stage times out, with the error for the client.
    pub(in crate::proxy) async fn stalled(&self, options: &Options) -> Rejection {
        loop {
            let (stage, since) = *self.state();
            match stage.time_left(since.elapsed(), options) {
                Ok(remaining) => sleep(remaining).await,
                Err(rejection) => return rejection,
            }
        }
    }

    /// Returns the error for the client after the connection to the pod was lost.
    pub(in crate::proxy) fn lost_connection_error(&self) -> Rejection {
        if self.state().0 == UploadStage::TooLarge { Rejection::TooLarge } else { Rejection::ConnectionLost }
    }

    fn set_stage(&self, stage: UploadStage) {
        *self.state() = (stage, Instant::now());
    }

    /// Repeated polling for the pod does not restart the client's timeout.
    fn wait_for_client(&self) {
        let mut state = self.state();
        if state.0 != UploadStage::WaitingForClient {
            *state = (UploadStage::WaitingForClient, Instant::now());
        }
    }

    fn state(&self) -> MutexGuard<'_, (UploadStage, Instant)> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_stage_has_its_own_timeout_and_error() {
        let mut options = Options::default();
        options.send_timeout = Duration::from_secs(10);
        options.read_timeout = Duration::from_secs(20);
        let check = |stage: UploadStage, time: u64, rejection: Rejection| {
            let remaining = |spent| stage.time_left(Duration::from_secs(spent), &options);
            assert_eq!(
                (remaining(time - 1), remaining(time)),
                (Ok(Duration::from_secs(1)), Err(rejection)),
                "{stage:?}"
            );
        };
        check(UploadStage::WaitingForClient, 60, Rejection::ClientTimeout);
        check(UploadStage::WaitingForPod, 10, Rejection::BackendTimeout);
        check(UploadStage::Sent, 20, Rejection::BackendTimeout);
        assert_eq!(UploadStage::TooLarge.time_left(Duration::ZERO, &options), Err(Rejection::TooLarge));
    }

    #[test]
    fn repeated_polling_does_not_restart_the_client_timeout() {
        let progress = Progress(Mutex::new((UploadStage::WaitingForPod, Instant::now())));
        progress.wait_for_client();
        let first = *progress.state();
        progress.wait_for_client();
        assert_eq!((*progress.state(), first.0), (first, UploadStage::WaitingForClient));
    }
}
