//! The queue of messages for one agent.
//!
//! Messages are queued in batches; a full sync is one batch. When [`MAX_BATCHES`] batches are queued, the agent is too
//! slow to ever catch up and its session is closed. It then reconnects and gets a full sync instead of the backlog.

use std::pin::Pin;
use std::sync::Arc;

use futures::{Stream, stream};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use xebec_proto::v1::NodeDown;
use xebec_proto::v1::node_down::Message;

/// Each change is one batch, so this holds a rollout of all of a node's pods several times over.
const MAX_BATCHES: usize = 1024;

/// The stream of a session's messages, as tonic sends it.
pub(super) type OutgoingStream = Pin<Box<dyn Stream<Item = Result<NodeDown, tonic::Status>> + Send>>;

type Batch = Box<dyn Iterator<Item = Message> + Send>;

/// The sending half. Sending never waits.
#[derive(Clone)]
pub(super) struct Outbox {
    queue: mpsc::Sender<Batch>,
    cancel: CancellationToken,
}

/// Creates an outbox and the stream that it feeds.
pub(super) fn channel() -> (Outbox, OutgoingStream) {
    let (queue, batches) = mpsc::channel(MAX_BATCHES);
    let outbox = Outbox { queue, cancel: CancellationToken::new() };
    let feed = Feed { batches, pending: Box::new(std::iter::empty()), cancel: outbox.cancel.clone(), ended: false };
    (outbox, Box::pin(stream::unfold(feed, Feed::next)))
}

impl Outbox {
    /// Queues the messages. Closes the session if the queue is full.
    pub(super) fn send(&self, messages: Vec<Message>) {
        self.put(messages.into_iter());
    }

    /// Like `send`, for messages shared by many agents. Each message is cloned only when it is sent.
    pub(super) fn send_shared(&self, messages: Arc<[Message]>) {
        self.put((0..messages.len()).map(move |index| messages[index].clone()));
    }

    fn put(&self, messages: impl ExactSizeIterator<Item = Message> + Send + 'static) {
        if messages.len() > 0 && self.queue.try_send(Box::new(messages)).is_err() {
            self.close();
        }
    }

    pub(super) fn close(&self) {
        self.cancel.cancel();
    }

    pub(super) fn has_ended(&self) -> bool {
        self.cancel.is_cancelled() || self.queue.is_closed()
    }

    /// Waits until the session is closed or the agent disconnects.
    pub(super) async fn ended(&self) {
        tokio::select! {
            () = self.cancel.cancelled() => {}
            () = self.queue.closed() => {}
        }
    }
}

struct Feed {
    batches: mpsc::Receiver<Batch>,
    pending: Batch,
    cancel: CancellationToken,
    ended: bool,
}

impl Feed {
    async fn next(mut self) -> Option<(Result<NodeDown, tonic::Status>, Feed)> {
        if self.ended {
            return None;
        }
        loop {
            if let Some(message) = self.pending.next() {
                return Some((Ok(NodeDown { message: Some(message) }), self));
            }
            let batch = tokio::select! {
                biased;
                () = self.cancel.cancelled() => None,
                batch = self.batches.recv() => Some(batch?),
            };
            let Some(batch) = batch else {
                self.ended = true;
                return Some((Err(tonic::Status::unavailable("the session was closed: subscribe again")), self));
            };
            self.pending = batch;
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::StreamExt;
    use xebec_proto::v1::SyncComplete;

    use super::*;

    fn message(revision: u64) -> Message {
        Message::SyncComplete(SyncComplete { revision })
    }

    #[tokio::test]
    async fn order_is_preserved_across_batches() {
        let (outbox, mut stream) = channel();
        outbox.send(vec![message(1), message(2)]);
        outbox.send_shared([message(3), message(4)].into());
        outbox.send(vec![message(5)]);
        for revision in 1..6 {
            assert_eq!(stream.next().await.unwrap().unwrap().message, Some(message(revision)));
        }
    }

    #[tokio::test]
    async fn session_of_a_slow_agent_is_closed() {
        let (outbox, mut stream) = channel();
        (0..=MAX_BATCHES as u64).for_each(|revision| outbox.send(vec![message(revision)]));
        outbox.ended().await;
        assert_eq!(stream.next().await.unwrap().unwrap_err().code(), tonic::Code::Unavailable);
        assert!(stream.next().await.is_none());
    }
}
