//! Batches writes before they are proposed to Raft.
//!
//! The Raft engine has its own threads and takes each write as soon as it arrives, so without batching every write
//! would cost each member a message, a sync and the CPU time for both. A write that arrives while a batch is in flight
//! waits for that batch and is then proposed together with all other queued writes. If members respond slowly, for
//! example from other sites, the wait is limited to [`MAX_BATCH_DELAY`].

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use openraft::errors::{ClientWriteError, Fatal};
use tokio::sync::{mpsc, oneshot};

use crate::protocol::types::{Proposal, Reply, TypeConfig};
use crate::raft::RaftNode;
use crate::requests::batching::next_batch;

/// Queue capacity. Further writes wait for a free slot, each until its deadline.
const QUEUE_CAPACITY: usize = 8192;
/// Maximum number of writes in a batch.
const MAX_BATCH_SIZE: usize = 256;
/// Maximum time to wait for the previous batch.
const MAX_BATCH_DELAY: Duration = Duration::from_millis(10);

/// The Raft engine's result for a write.
pub(crate) type WriteResult = Result<Result<Reply, ClientWriteError<TypeConfig>>, Fatal<TypeConfig>>;

/// The queue of writes waiting to be proposed.
pub(crate) struct WriteQueue(mpsc::Sender<QueuedWrite>);

pub(crate) struct QueuedWrite {
    proposal: Proposal,
    answer: oneshot::Sender<WriteResult>,
}

impl WriteQueue {
    /// Returns the queue and the receiver to pass to [`serve`].
    pub(crate) fn new() -> (WriteQueue, mpsc::Receiver<QueuedWrite>) {
        let (queue, receiver) = mpsc::channel(QUEUE_CAPACITY);
        (WriteQueue(queue), receiver)
    }

    /// Proposes a write and waits for the result. If the caller stops waiting, the outcome of the write is unknown.
    pub(crate) async fn write(&self, proposal: Proposal) -> WriteResult {
        let (answer, written) = oneshot::channel();
        self.0.send(QueuedWrite { proposal, answer }).await.map_err(|_| Fatal::Stopped)?;
        written.await.unwrap_or(Err(Fatal::Stopped))
    }
}

/// Submits the queued writes to the Raft engine, one batch after another.
pub(crate) async fn serve(node: Arc<RaftNode>, mut receiver: mpsc::Receiver<QueuedWrite>) {
    while let Some(waiting) = next_batch(&mut receiver, MAX_BATCH_SIZE).await {
        let (proposals, answers) = waiting.into_iter().map(|waiter| (waiter.proposal, waiter.answer)).unzip();
        let written = tokio::spawn(write(node.clone(), proposals, answers));
        // If this batch takes longer, submit the next one anyway.
        drop(tokio::time::timeout(MAX_BATCH_DELAY, written).await);
    }
}

async fn write(node: Arc<RaftNode>, proposals: Vec<Proposal>, answers: Vec<oneshot::Sender<WriteResult>>) {
    let mut results = match node.raft.client_write_many(proposals).await {
        // The stream ends early if the engine stops.
        Ok(results) => results.fuse(),
        Err(fatal) => return answers.into_iter().for_each(|answer| drop(answer.send(Err(fatal.clone())))),
    };
    for answer in answers {
        let result = results.next().await.unwrap_or(Err(Fatal::Stopped));
        // Callers whose deadline has passed have dropped their receiver.
        drop(answer.send(result.map(|answer| answer.map(|written| written.response))));
    }
}
