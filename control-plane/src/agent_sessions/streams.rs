//! Log and exec streams between a client of this master and a node agent.
//!
//! A node has no open port. To open a stream, the master sends a request over the node's session, and the agent dials
//! back with the stream's id. Until then the stream waits in [`PendingStreams`]. Afterwards frames pass through two
//! bounded queues, so a slow side applies backpressure to the other.
//!
//! ```text
//! client ◀── output ─── NodeStream ◀── frames up ──── agent
//!        ──── input ──▶            ──── frames down ─▶
//! ```

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::sync::{mpsc, oneshot};
use xebec_apiserver::outbound::NodeStream;
use xebec_proto::v1::StreamFrame;

/// Capacity of the frame queue in each direction.
pub(super) const QUEUE_CAPACITY: usize = 32;

/// The agent's end of a requested stream.
#[derive(Debug)]
pub(super) struct AgentEnd {
    pub(super) down: mpsc::Receiver<StreamFrame>,
    pub(super) up: mpsc::Sender<StreamFrame>,
}

/// A requested stream that the agent has not dialed yet.
struct PendingStream {
    node: String,
    end: AgentEnd,
    dialled: oneshot::Sender<()>,
}

/// All requested streams that have not been dialed yet, by id.
#[derive(Default)]
pub(super) struct PendingStreams {
    streams: Mutex<BTreeMap<String, PendingStream>>,
}

/// A handle to a requested stream. Dropping it before the agent dials cancels the request.
pub(super) struct StreamRequest<'a> {
    pending: &'a PendingStreams,
    id: String,
    pub(super) dialled: oneshot::Receiver<()>,
}

impl PendingStreams {
    /// Registers a stream that the node will be requested to dial with this id.
    pub(super) fn register(&self, node: &str, id: &str) -> (StreamRequest<'_>, NodeStream) {
        let (input, down) = mpsc::channel(QUEUE_CAPACITY);
        let (up, output) = mpsc::channel(QUEUE_CAPACITY);
        let (dialled, receiver) = oneshot::channel();
        let stream = PendingStream { node: node.to_owned(), end: AgentEnd { down, up }, dialled };
        self.lock().insert(id.to_owned(), stream);
        (StreamRequest { pending: self, id: id.to_owned(), dialled: receiver }, NodeStream { input, output })
    }

    /// Claims the stream when the agent of `node` dials. Returns `None` if it was not requested from that node.
    pub(super) fn accept(&self, node: &str, id: &str) -> Option<AgentEnd> {
        let mut streams = self.lock();
        if streams.get(id)?.node != node {
            return None;
        }
        let PendingStream { end, dialled, .. } = streams.remove(id)?;
        dialled.send(()).ok()?;
        Some(end)
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, PendingStream>> {
        self.streams.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for StreamRequest<'_> {
    fn drop(&mut self) {
        self.pending.lock().remove(&self.id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_the_requested_node_can_accept_a_stream_and_only_once() {
        let pending = PendingStreams::default();
        let (mut request, stream) = pending.register("n1", "s1");
        assert!(pending.accept("n2", "s1").is_none());
        assert!(pending.accept("n1", "s2").is_none());
        let mut end = pending.accept("n1", "s1").unwrap();
        assert!(pending.accept("n1", "s1").is_none());
        assert_eq!(request.dialled.try_recv(), Ok(()));
        stream.input.send(StreamFrame::default()).await.unwrap();
        assert!(end.down.recv().await.is_some());
    }

    #[test]
    fn dropped_request_is_removed() {
        let pending = PendingStreams::default();
        drop(pending.register("n1", "s1"));
        assert!(pending.lock().is_empty());
        assert!(pending.accept("n1", "s1").is_none());
    }
}
