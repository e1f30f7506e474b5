//! The response body sent to the client: either streamed from a pod, or a short text from the proxy itself.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};
use hyper::body::Incoming;
use tokio::time::{Sleep, sleep};

use super::admission::Admitted;
use crate::proxy::backend::peers::InFlightRequest;
use crate::proxy::frontend::connections::RequestGuard;

/// An error that cuts a response body short.
#[derive(Debug, thiserror::Error)]
pub(in crate::proxy) enum DownloadError {
    #[error("failed to read the response body from the pod")]
    Pod(#[source] hyper::Error),
    #[error("timed out reading the response body from the pod")]
    TimedOut,
}

pub(in crate::proxy) struct Download {
    content: Content,
    /// Resources that are held until the client has received the whole body.
    _in_use: Option<(RequestGuard, InFlightRequest, Admitted)>,
}

enum Content {
    Text(Option<Bytes>),
    Pod { body: Incoming, read_timeout: Duration, idle_timer: Option<Pin<Box<Sleep>>> },
}

impl Download {
    pub(in crate::proxy) fn text(text: String) -> Download {
        Download { content: Content::Text(Some(text.into()).filter(|text: &Bytes| !text.is_empty())), _in_use: None }
    }

    /// `read_timeout` limits how long the pod may send nothing. Time spent waiting for a slow client does not count.
    pub(in crate::proxy) fn pod(
        body: Incoming,
        read_timeout: Duration,
        in_use: (RequestGuard, InFlightRequest, Admitted),
    ) -> Download {
        Download { content: Content::Pod { body, read_timeout, idle_timer: None }, _in_use: Some(in_use) }
    }
}

impl Body for Download {
    type Data = Bytes;
    type Error = DownloadError;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, DownloadError>>> {
        let (body, read_timeout, idle_timer) = match &mut self.content {
            Content::Text(text) => return Poll::Ready(text.take().map(|text| Ok(Frame::data(text)))),
            Content::Pod { body, read_timeout, idle_timer } => (body, *read_timeout, idle_timer),
        };
        if let Poll::Ready(frame) = Pin::new(body).poll_frame(cx) {
            *idle_timer = None;
            return Poll::Ready(frame.map(|frame| frame.map_err(DownloadError::Pod)));
        }
        ready!(idle_timer.get_or_insert_with(|| Box::pin(sleep(read_timeout))).as_mut().poll(cx));
        Poll::Ready(Some(Err(DownloadError::TimedOut)))
    }

    fn is_end_stream(&self) -> bool {
        match &self.content {
            Content::Text(text) => text.is_none(),
            Content::Pod { body, .. } => body.is_end_stream(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match &self.content {
            Content::Text(text) => SizeHint::with_exact(text.as_ref().map_or(0, |text| text.len() as u64)),
            Content::Pod { body, .. } => body.size_hint(),
        }
    }
}
