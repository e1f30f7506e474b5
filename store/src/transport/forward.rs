//! Forwards proposals to the leader, over one stream per member.
//!
//! ```text
//!  propose() ──► requests (bounded) ──► stream ──► leader
//!      ▲                                              │
//!      └───── pending: id → caller ◄── responses ◄────┘
//! ```
//!
//! If a stream breaks, all its pending proposals fail with an unknown outcome. The next proposal opens a new stream.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use futures::{StreamExt, stream};
use tokio::sync::{mpsc, oneshot};
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Code, Status, Streaming};
use xebec_proto::peer::peer_client::PeerClient;
use xebec_proto::peer::{ProposeRequest, ProposeResponse};
use xebec_proto::status::is_connect_failure;

use super::peers::{ChannelKind, Peers};

/// Capacity of the send queue; further senders block. In-flight proposals are bounded by the store's limits.
const QUEUE_LEN: usize = 1024;

/// Why a forwarded proposal got no response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ForwardError {
    /// The leader did not accept the proposal.
    NotAccepted,
    /// The leader may have accepted the proposal.
    Unknown,
}

/// This member's proposal streams.
pub(crate) struct Forwarder {
    peers: Arc<Peers>,
    /// One stream for each current or former leader.
    streams: Mutex<BTreeMap<u64, Arc<ProposalStream>>>,
}

/// The proposal stream to one leader.
struct ProposalStream {
    address: String,
    requests: mpsc::Sender<ProposeRequest>,
    next_id: AtomicU64,
    waiting: Mutex<PendingResponses>,
}

#[derive(Default)]
struct PendingResponses {
    /// Whether the stream has ended.
    ended: bool,
    responses: BTreeMap<u64, oneshot::Sender<Result<ProposeResponse, ForwardError>>>,
}

/// The entry of a pending proposal, which is removed on drop.
struct PendingProposal<'a> {
    stream: &'a ProposalStream,
    id: u64,
}

impl Forwarder {
    pub(crate) fn new(peers: Arc<Peers>) -> Forwarder {
        Forwarder { peers, streams: Mutex::default() }
    }

    /// Forwards a proposal to the leader. The envelope is sent once per stream. The caller must apply its own deadline.
    pub(crate) async fn propose(
        &self,
        leader: u64,
        address: &str,
        request: ProposeRequest,
    ) -> Result<ProposeResponse, ForwardError> {
        let stream = self.stream(leader, address)?;
        let (pending, answer) = stream.register_pending().ok_or(ForwardError::NotAccepted)?;
        let request = ProposeRequest { id: pending.id, ..request };
        stream.requests.send(request).await.map_err(|_| ForwardError::NotAccepted)?;
        answer.await.unwrap_or(Err(ForwardError::Unknown))
    }

    fn stream(&self, leader: u64, address: &str) -> Result<Arc<ProposalStream>, ForwardError> {
        let mut streams = self.streams.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(stream) = streams.get(&leader).filter(|stream| stream.address == address && !stream.ended()) {
            return Ok(stream.clone());
        }
        let client = self.peers.client(leader, address, ChannelKind::Forward).map_err(|_| ForwardError::NotAccepted)?;
        let (requests, sent) = mpsc::channel(QUEUE_LEN);
        let address = address.to_owned();
        let stream =
            Arc::new(ProposalStream { address, requests, next_id: AtomicU64::new(1), waiting: Mutex::default() });
        let head = ProposeRequest { envelope: Some(self.peers.envelope(leader)), ..ProposeRequest::default() };
        let requests = stream::iter([head]).chain(ReceiverStream::new(sent));
        tokio::spawn(run(client, requests, stream.clone()));
        streams.insert(leader, stream.clone());
        Ok(stream)
    }
}

impl ProposalStream {
    fn waiting(&self) -> std::sync::MutexGuard<'_, PendingResponses> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn ended(&self) -> bool {
        self.waiting().ended
    }

    /// Registers a pending proposal. Returns `None` if the stream has ended.
    fn register_pending(
        &self,
    ) -> Option<(PendingProposal<'_>, oneshot::Receiver<Result<ProposeResponse, ForwardError>>)> {
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        let (waiter, answer) = oneshot::channel();
        let mut waiting = self.waiting();
        if waiting.ended {
            return None;
        }
        waiting.responses.insert(id, waiter);
        Some((PendingProposal { stream: self, id }, answer))
    }

    fn answer(&self, response: ProposeResponse) {
        let waiter = self.waiting().responses.remove(&response.id);
        // A caller that is no longer waiting has timed out.
        waiter.into_iter().for_each(|waiter| drop(waiter.send(Ok(response.clone()))));
    }

    fn end(&self, error: ForwardError) {
        let mut waiting = self.waiting();
        waiting.ended = true;
        std::mem::take(&mut waiting.responses).into_values().for_each(|waiter| drop(waiter.send(Err(error))));
    }
}

impl Drop for PendingProposal<'_> {
    fn drop(&mut self) {
        self.stream.waiting().responses.remove(&self.id);
    }
}

async fn run(
    mut client: PeerClient<Channel>,
    requests: impl futures::Stream<Item = ProposeRequest> + Send + 'static,
    stream: Arc<ProposalStream>,
) {
    let forward_error = match client.propose(requests).await {
        Ok(responses) => dispatch(responses.into_inner(), &stream).await,
        Err(status) => forward_error(&status),
    };
    stream.end(forward_error);
}

/// Delivers responses until the stream ends.
async fn dispatch(mut responses: Streaming<ProposeResponse>, stream: &ProposalStream) -> ForwardError {
    while let Ok(Some(response)) = responses.message().await {
        stream.answer(response);
    }
    ForwardError::Unknown
}

/// Classifies a failure to open the stream. A peer that rejected the envelope or could not be reached has accepted
/// nothing.
fn forward_error(status: &Status) -> ForwardError {
    match status.code() {
        Code::PermissionDenied | Code::InvalidArgument => ForwardError::NotAccepted,
        _ if is_connect_failure(status) => ForwardError::NotAccepted,
        _ => ForwardError::Unknown,
    }
}
