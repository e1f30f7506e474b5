//! Copies request bodies for mirrored requests.
//!
//! Each mirror receives the chunks that are sent to the pod. The original request never waits for a mirror: if a mirror
//! falls behind, its body is aborted.

use std::task::{Context, Poll, ready};

use bytes::Bytes;
use http_body::Frame;
use tokio::sync::mpsc::{Receiver, Sender, channel};

use super::upload::UploadError;

/// The number of chunks that may be queued for a mirror.
const MAX_QUEUED_CHUNKS: usize = 32;

/// The channels to a request's mirrors. `None` marks the end of the body.
#[derive(Default)]
pub(super) struct MirrorSenders(Vec<Sender<Option<Bytes>>>);

impl MirrorSenders {
    /// Adds a mirror. `length` is the body size in bytes, if known.
    pub(super) fn add(&mut self, length: Option<u64>) -> MirrorBody {
        let (sender, chunks) = channel(MAX_QUEUED_CHUNKS);
        self.0.push(sender);
        MirrorBody { chunks, length }
    }

    pub(super) fn send(&mut self, chunk: Option<&Bytes>) {
        if let Some(chunk) = chunk {
            self.0.retain(|copy| copy.try_send(Some(chunk.clone())).is_ok());
        }
    }

    /// Signals the end of the body.
    pub(super) fn end(&mut self) {
        self.0.drain(..).for_each(|copy| drop(copy.try_send(None)));
    }
}

/// The body of a mirrored request.
pub(super) struct MirrorBody {
    chunks: Receiver<Option<Bytes>>,
    pub(super) length: Option<u64>,
}

impl MirrorBody {
    pub(super) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, UploadError>>> {
        Poll::Ready(match ready!(self.chunks.poll_recv(cx)) {
            Some(chunk) => chunk.map(|chunk| Ok(Frame::data(chunk))),
            None => Some(Err(UploadError::Copy)),
        })
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use super::*;

    /// Returns the number of bytes received and whether the body was complete.
    async fn read(mut copy: MirrorBody) -> (usize, bool) {
        let mut count = 0;
        while let Some(frame) = poll_fn(|cx| copy.poll(cx)).await {
            let Ok(frame) = frame else { return (count, false) };
            count += frame.data_ref().map_or(0, Bytes::len);
        }
        (count, true)
    }

    #[tokio::test]
    async fn slow_or_aborted_mirror_gets_an_incomplete_body() {
        let mut copies = MirrorSenders::default();
        let [complete, aborted, slow] = [(); 3].map(|()| copies.add(None));
        let chunk = Bytes::from_static(b"ab");
        copies.send(Some(&chunk));
        let mut others = MirrorSenders(copies.0.split_off(1));
        copies.end();
        drop(others.0.remove(0));
        (0..MAX_QUEUED_CHUNKS).for_each(|_| others.send(Some(&chunk)));
        others.end();
        assert_eq!((read(complete).await, read(aborted).await), ((2, true), (2, false)));
        assert_eq!(read(slow).await, (2 * MAX_QUEUED_CHUNKS, false));
    }
}
