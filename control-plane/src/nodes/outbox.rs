//! What waits to be sent to one agent.
//!
//! Messages come in batches: a whole state is one. When [`BATCHES`] wait, the agent is too slow to ever be up to date, and
//! its session is cut; it comes back and gets the whole state instead of the backlog.

use std::pin::Pin;
use std::sync::Arc;

use futures::{Stream, stream};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use xebec_proto::v1::NodeDown;
use xebec_proto::v1::node_down::Message;

/// Changes come one a batch: a rollout of all of a node's pods, several times over.
const BATCHES: usize = 1024;

/// The stream of a session's messages, as tonic sends it.
pub(super) type Outgoing = Pin<Box<dyn Stream<Item = Result<NodeDown, tonic::Status>> + Send>>;

type Batch = Box<dyn Iterator<Item = Message> + Send>;

/// The sending half. Sending never waits.
#[derive(Clone)]
pub(super) struct Outbox {
    queue: mpsc::Sender<Batch>,
    cut: CancellationToken,
}

/// An outbox and the stream that it feeds.
pub(super) fn channel() -> (Outbox, Outgoing) {
    let (queue, batches) = mpsc::channel(BATCHES);
    let outbox = Outbox { queue, cut: CancellationToken::new() };
    let feed = Feed { batches, pending: Box::new(std::iter::empty()), cut: outbox.cut.clone(), ended: false };
    (outbox, Box::pin(stream::unfold(feed, Feed::next)))
}

impl Outbox {
    /// Puts the messages behind all others; cuts the session when there is no place.
    pub(super) fn send(&self, messages: Vec<Message>) {
        self.put(messages.into_iter());
    }

    /// The same with what many agents are told. Each message is copied only when its turn has come.
    pub(super) fn send_shared(&self, messages: Arc<[Message]>) {
        self.put((0..messages.len()).map(move |index| messages[index].clone()));
    }

    fn put(&self, messages: impl ExactSizeIterator<Item = Message> + Send + 'static) {
        if messages.len() > 0 && self.queue.try_send(Box::new(messages)).is_err() {
            self.cut();
        }
    }

    /// Ends the session.
    pub(super) fn cut(&self) {
        self.cut.cancel();
    }

    /// Waits until the session has been cut, or the agent is gone.
    pub(super) async fn ended(&self) {
        tokio::select! {
            () = self.cut.cancelled() => {}
            () = self.queue.closed() => {}
        }
    }
}

struct Feed {
    batches: mpsc::Receiver<Batch>,
    pending: Batch,
    cut: CancellationToken,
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
                () = self.cut.cancelled() => None,
                batch = self.batches.recv() => Some(batch?),
            };
            let Some(batch) = batch else {
                self.ended = true;
                return Some((Err(tonic::Status::unavailable("the session was ended: subscribe again")), self));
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
    async fn order_is_kept_over_batches() {
        let (outbox, mut stream) = channel();
        outbox.send(vec![message(1), message(2)]);
        outbox.send_shared([message(3), message(4)].into());
        outbox.send(vec![message(5)]);
        for revision in 1..6 {
            assert_eq!(stream.next().await.unwrap().unwrap().message, Some(message(revision)));
        }
    }

    #[tokio::test]
    async fn an_agent_that_does_not_read_is_cut() {
        let (outbox, mut stream) = channel();
        (0..=BATCHES as u64).for_each(|revision| outbox.send(vec![message(revision)]));
        outbox.ended().await;
        assert_eq!(stream.next().await.unwrap().unwrap_err().code(), tonic::Code::Unavailable);
        assert!(stream.next().await.is_none());
    }
}
