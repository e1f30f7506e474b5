//! An answer's body on its way to the client: a pod's, piece by piece, or a line of the proxy's own.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};
use hyper::body::Incoming;
use tokio::time::{Sleep, sleep};

use super::admission::Admitted;
use super::connections::Busy;
use super::peers::Work;

/// Why an answer ends too early.
#[derive(Debug, thiserror::Error)]
pub(super) enum DownloadError {
    #[error("the pod's answer broke off")]
    Pod(#[source] hyper::Error),
    #[error("the pod said nothing more in time")]
    Silent,
}

/// An answer's body.
pub(super) struct Download {
    content: Content,
    /// What is in use until the client has all of it.
    _in_use: Option<(Busy, Work, Admitted)>,
}

enum Content {
    Text(Option<Bytes>),
    Pod { body: Incoming, patience: Duration, silence: Option<Pin<Box<Sleep>>> },
}

impl Download {
    pub(super) fn text(text: String) -> Download {
        Download { content: Content::Text(Some(text.into()).filter(|text: &Bytes| !text.is_empty())), _in_use: None }
    }

    /// A pod may be silent for as long as `patience`. What the client is slow to take does not count.
    pub(super) fn pod(body: Incoming, patience: Duration, in_use: (Busy, Work, Admitted)) -> Download {
        Download { content: Content::Pod { body, patience, silence: None }, _in_use: Some(in_use) }
    }
}

impl Body for Download {
    type Data = Bytes;
    type Error = DownloadError;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, DownloadError>>> {
        let (body, patience, silence) = match &mut self.content {
            Content::Text(text) => return Poll::Ready(text.take().map(|text| Ok(Frame::data(text)))),
            Content::Pod { body, patience, silence } => (body, *patience, silence),
        };
        if let Poll::Ready(frame) = Pin::new(body).poll_frame(cx) {
            *silence = None;
            return Poll::Ready(frame.map(|frame| frame.map_err(DownloadError::Pod)));
        }
        ready!(silence.get_or_insert_with(|| Box::pin(sleep(patience))).as_mut().poll(cx));
        Poll::Ready(Some(Err(DownloadError::Silent)))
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
