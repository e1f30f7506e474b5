//! The client side of a watch.

use bytes::{Bytes, BytesMut};
use h2::{RecvStream, SendStream};

use super::connection::{buffer_data, check_status, response_body};
use super::{CallError, Connection};
use crate::wire::{WatchCommand, WatchCreate, WatchRequest, WatchResponse, frames, prefix_end};

/// A watch on a prefix.
pub struct Watcher {
    body: RecvStream,
    received: BytesMut,
    /// Held open to keep the watch alive.
    _sending: SendStream<Bytes>,
}

impl Connection {
    /// Watches a prefix from a revision (0 means from now). Returns once the watch is established.
    pub async fn watch(&self, prefix: &str, start_revision: i64) -> Result<Watcher, CallError> {
        let (response, mut sending) = self.open_stream("/etcdserverpb.Watch/Watch").await?;
        let key = Bytes::copy_from_slice(prefix.as_bytes());
        let range_end = prefix_end(prefix.as_bytes()).into();
        let create = WatchCreate { key, range_end, start_revision, prev_kv: false };
        let request = WatchRequest { command: Some(WatchCommand::Create(create)) };
        sending.send_data(frames::frame(&request), false)?;
        let body = response_body(response).await?;
        let mut watcher = Watcher { body, received: BytesMut::new(), _sending: sending };
        match watcher.next().await? {
            Some(first) if first.created && !first.canceled => Ok(watcher),
            _ => Err(CallError::Protocol("no confirmation of the watch")),
        }
    }
}

impl Watcher {
    /// Returns the next message, or `None` when the server has ended the watch.
    pub async fn next(&mut self) -> Result<Option<WatchResponse>, CallError> {
        loop {
            if let Some(response) = frames::take(&mut self.received)? {
                return Ok(Some(response));
            }
            let Some(data) = self.body.data().await else {
                check_status(self.body.trailers().await?.as_ref())?;
                return Ok(None);
            };
            buffer_data(&mut self.body, &mut self.received, &data?)?;
        }
    }
}
