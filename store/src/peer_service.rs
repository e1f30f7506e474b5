//! The gRPC service that this member provides to its peers.

use std::fmt::Display;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, StreamExt};
use openraft::raft::{AppendEntriesRequest, TransferLeaderRequest, VoteRequest};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use tonic::{Request, Response, Status, Streaming};
use xebec_proto::peer::peer_checks_server::PeerChecks;
use xebec_proto::peer::peer_server::Peer;
use xebec_proto::peer::{
    Envelope, ProposeRequest, ProposeResponse, RaftMessage, ReadIndexRequest, ReadIndexResponse, ReceivedBytes,
    RoomRequest, RoomResponse, SnapshotChunk, StandingRequest, StandingResponse, StateHashRequest, StateHashResponse,
    StateReport, TooLarge, propose_response, read_index_response,
};

use crate::disk::Space;
use crate::error::StoreError;
use crate::membership::Removal;
use crate::membership::comparison::Comparison;
use crate::protocol::codec;
use crate::protocol::types::{SnapshotMeta, TypeConfig, Vote};
use crate::raft::RaftNode;
use crate::raft::election::votes;
use crate::requests::{HASH_TIMEOUT, NO_SPACE, PendingCommand, ProposalPurpose, Proposer, Reader};
use crate::snapshot::{Incoming, Snapshot, SnapshotDir};
use crate::state::AppliedState;
use crate::transport::PeerConnection;

/// After this time, the proposer of a forwarded request no longer waits for it.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum concurrent forwarded requests per follower. Further ones wait in its stream.
const MAX_CONCURRENT_FORWARDS: usize = 4096;
/// Timeout from opening a stream to its first message.
const FIRST_MESSAGE_TIMEOUT: Duration = Duration::from_secs(2);
/// A snapshot transfer has stalled if no byte arrives for this long.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(10);

type ResponseStream<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

/// The peer service of one member.
pub(crate) struct PeerService {
    pub(crate) cluster_id: String,
    pub(crate) node: Arc<RaftNode>,
    pub(crate) applied_state: Arc<AppliedState>,
    pub(crate) snapshots: Arc<SnapshotDir>,
    pub(crate) space: Arc<Space>,
    pub(crate) removal: Arc<Removal>,
    pub(crate) comparison: Arc<Comparison>,
    pub(crate) proposer: Arc<Proposer>,
    pub(crate) reader: Arc<Reader>,
    /// Long-lived streams end when this becomes true.
    pub(crate) stop: watch::Receiver<bool>,
}

impl PeerService {
    fn stopped(&self) -> impl Future<Output = ()> + Send + 'static {
        let mut stop = self.stop.clone();
        async move {
            // An error means that the sender was dropped, which also signals a stop.
            let _gone = stop.wait_for(|stop| *stop).await.is_err();
        }
    }

    /// Rejects messages from another cluster, for another member, or with a sender that does not match the caller's
    /// certificate. Returns the sender's ID.
    fn admit(&self, caller: Option<&PeerConnection>, envelope: Option<&Envelope>) -> Result<u64, Status> {
        let caller = caller.ok_or_else(|| Status::permission_denied("the message has no caller identity"))?;
        let envelope = envelope.ok_or_else(|| Status::invalid_argument("the message has no envelope"))?;
        if envelope.cluster_id != self.cluster_id {
            return Err(Status::permission_denied("the message is from another cluster"));
        }
        if envelope.to != self.node.id {
            let text = format!("the message is for member {}, but this is member {}", envelope.to, self.node.id);
            return Err(Status::permission_denied(text));
        }
        let from = envelope.from;
        let checked = self.node.roles.with_latest(|roles| {
            let known = roles.membership_config.get_node(&from);
            caller.caller.check(from, known.map(|node| node.name.as_str()))
        });
        checked.map(|()| from).map_err(|reason| {
            tracing::warn!(reason, "rejected peer message");
            Status::permission_denied(reason)
        })
    }

    /// Like `admit`, but also rejects a member whose state has diverged.
    fn admit_partner(&self, caller: Option<&PeerConnection>, envelope: Option<&Envelope>) -> Result<u64, Status> {
        let from = self.admit(caller, envelope)?;
        if self.node.agreement.works_with(from) { Ok(from) } else { Err(diverged()) }
    }

    /// Whether `id` is in the membership known to this member.
    fn is_member(&self, id: u64) -> bool {
        self.node.roles.with_latest(|roles| roles.membership_config.get_node(&id).is_some())
    }

    /// Like `admit`, but also requires current membership, because a removed member still has a valid certificate.
    fn admit_member(&self, caller: Option<&PeerConnection>, envelope: Option<&Envelope>) -> Result<u64, Status> {
        let from = self.admit_partner(caller, envelope)?;
        if self.is_member(from) {
            return Ok(from);
        }
        Err(Status::permission_denied(format!("member {from} is not in this cluster, or has been removed")))
    }

    /// Completes when member `id` is removed or this member stops.
    fn removed_or_stopped(&self, id: u64) -> impl Future<Output = ()> + Send + 'static {
        let (stopped, mut roles) = (self.stopped(), self.node.roles.clone());
        async move {
            tokio::select! {
                () = stopped => {}
                _ended = roles.wait_for(|roles| roles.membership_config.get_node(&id).is_none()) => {}
            }
        }
    }

    fn decode_vote(&self, request: &Request<RaftMessage>) -> Result<VoteRequest<TypeConfig>, Status> {
        self.decode_leader_message(
            request.extensions().get(),
            request.get_ref(),
            |request: &VoteRequest<TypeConfig>| request.vote,
        )
    }

    /// Decodes a message from a leader or candidate. `vote` extracts its vote, which must name the sender.
    fn decode_leader_message<T: DeserializeOwned>(
        &self,
        caller: Option<&PeerConnection>,
        message: &RaftMessage,
        vote: impl Fn(&T) -> Vote,
    ) -> Result<T, Status> {
        let from = self.admit_partner(caller, message.envelope.as_ref())?;
        let content = codec::decode_json(&message.payload).map_err(malformed)?;
        check_vote_sender(from, &vote(&content)).map(|()| content)
    }

    async fn receive_chunks(
        &self,
        chunks: &mut Streaming<SnapshotChunk>,
        connection: Option<&PeerConnection>,
        incoming: &mut Incoming,
    ) -> Result<(), Status> {
        while let Some(chunk) = next_chunk(chunks, connection).await? {
            incoming
                .write(&chunk.data)
                .map_err(|error| Status::unavailable(format!("cannot write the snapshot: {error}")))?;
        }
        Ok(())
    }
}

#[tonic::async_trait]
impl Peer for PeerService {
    type AppendEntriesStream = ResponseStream<RaftMessage>;
    type ProposeStream = ResponseStream<ProposeResponse>;

    async fn append_entries(
        &self,
        request: Request<Streaming<RaftMessage>>,
    ) -> Result<Response<ResponseStream<RaftMessage>>, Status> {
        let (_, extensions, mut messages) = request.into_parts();
        let from = self.admit_partner(extensions.get(), first_message(&mut messages).await?.envelope.as_ref())?;
        self.node.agreement.wait_until_asked(Some(from)).await;
        let node = self.node.clone();
        let requests = map_while(messages.take_until(self.stopped()), move |message| {
            ok_or_log(message.and_then(|message| accept_append(&node, from, message)))
        });
        let elections = self.node.elections.clone();
        let responses = self.node.raft.stream_append(requests).map(move |result| {
            let payload = codec::encode_append_response(&result.map_err(stopped)?);
            let patience_ms = elections.timeout().as_millis() as u32;
            Ok(RaftMessage { envelope: None, payload, patience_ms })
        });
        Ok(Response::new(responses.boxed()))
    }

    async fn vote(&self, request: Request<RaftMessage>) -> Result<Response<RaftMessage>, Status> {
        let vote = self.decode_vote(&request)?;
        json_response(&votes::vote(&self.node, vote).await.map_err(stopped)?)
    }

    async fn pre_vote(&self, request: Request<RaftMessage>) -> Result<Response<RaftMessage>, Status> {
        let vote = self.decode_vote(&request)?;
        json_response(&votes::pre_vote(&self.node, vote).await.map_err(stopped)?)
    }

    async fn transfer_leader(&self, request: Request<RaftMessage>) -> Result<Response<RaftMessage>, Status> {
        let from = |transfer: &TransferLeaderRequest<TypeConfig>| *transfer.from_leader();
        let transfer = self.decode_leader_message(request.extensions().get(), request.get_ref(), from)?;
        json_response(&self.node.raft.handle_transfer_leader(transfer).await.map_err(stopped)?)
    }

    async fn install_snapshot(
        &self,
        request: Request<Streaming<SnapshotChunk>>,
    ) -> Result<Response<RaftMessage>, Status> {
        let (_, extensions, mut chunks) = request.into_parts();
        let head = next_chunk(&mut chunks, extensions.get()).await?.and_then(|chunk| chunk.head);
        let head = head.ok_or_else(|| Status::invalid_argument("the snapshot has no header"))?;
        let (vote, meta) =
            self.decode_leader_message(extensions.get(), &head, |(vote, _): &(Vote, SnapshotMeta)| *vote)?;
        self.node.agreement.wait_until_asked(None).await;
        if !self.node.agreement.follows(&vote, meta.last_log_id, std::iter::empty()) {
            return Err(diverged());
        }
        let unwritable = |error: io::Error| Status::unavailable(format!("cannot receive the snapshot: {error}"));
        let mut incoming = self.snapshots.receive().map_err(unwritable)?;
        if let Err(status) = self.receive_chunks(&mut chunks, extensions.get(), &mut incoming).await {
            self.snapshots.abandon(&incoming);
            return Err(status);
        }
        let announced = meta.clone();
        let accepted = self.snapshots.work(move |snapshots| snapshots.accept(incoming, &announced)).await;
        let received = accepted.map_err(unwritable)?;
        if !self.node.agreement.works_with(vote.leader_id.node_id) {
            self.snapshots.discard(&received);
            return Err(diverged());
        }
        let snapshot = Snapshot { meta, snapshot: received.clone() };
        let installed = self.node.raft.install_full_snapshot(vote, snapshot).await;
        // A snapshot that was not newer than the local state was not installed, and its file is still there.
        self.snapshots.discard(&received);
        json_response(&installed.map_err(stopped)?)
    }

    async fn propose(
        &self,
        request: Request<Streaming<ProposeRequest>>,
    ) -> Result<Response<ResponseStream<ProposeResponse>>, Status> {
        let (_, extensions, mut requests) = request.into_parts();
        let from = self.admit_member(extensions.get(), first_message(&mut requests).await?.envelope.as_ref())?;
        let proposer = self.proposer.clone();
        let responses = map_while(requests.take_until(self.removed_or_stopped(from)), ok_or_log)
            .map(move |request| propose(proposer.clone(), request))
            .buffer_unordered(MAX_CONCURRENT_FORWARDS);
        Ok(Response::new(responses.map(Ok).boxed()))
    }

    async fn state_hash(&self, request: Request<StateHashRequest>) -> Result<Response<StateHashResponse>, Status> {
        self.admit(request.extensions().get(), request.get_ref().envelope.as_ref())?;
        let id = request.get_ref().id;
        let mark = self.applied_state.wait_for_hash_mark(id, Instant::now() + HASH_TIMEOUT).await;
        Ok(Response::new(StateHashResponse { hash: mark.map(|mark| mark.hash) }))
    }

    async fn room(&self, request: Request<RoomRequest>) -> Result<Response<RoomResponse>, Status> {
        self.admit(request.extensions().get(), request.get_ref().envelope.as_ref())?;
        Ok(Response::new(RoomResponse { short: self.space.is_low() }))
    }

    async fn standing(&self, request: Request<StandingRequest>) -> Result<Response<StandingResponse>, Status> {
        let from = self.admit(request.extensions().get(), request.get_ref().envelope.as_ref())?;
        Ok(Response::new(self.removal.membership_of(from)))
    }

    async fn read_index(&self, request: Request<ReadIndexRequest>) -> Result<Response<ReadIndexResponse>, Status> {
        let from = self.admit_member(request.extensions().get(), request.get_ref().envelope.as_ref())?;
        let term = request.get_ref().term;
        let outcome = match self.reader.read_index_for_peer(from, term, Instant::now() + FORWARD_TIMEOUT).await {
            Ok(index) => read_index_response::Outcome::Index(index),
            Err(StoreError::NotLeader { leader }) => {
                read_index_response::Outcome::NotLeader(leader.unwrap_or_default())
            }
            Err(error) => read_index_response::Outcome::Refused(error.to_string()),
        };
        Ok(Response::new(ReadIndexResponse { outcome: Some(outcome) }))
    }
}

#[tonic::async_trait]
impl PeerChecks for PeerService {
    type ProgressStream = ResponseStream<ReceivedBytes>;

    async fn compare(&self, request: Request<StateReport>) -> Result<Response<StateReport>, Status> {
        let from = self.admit(request.extensions().get(), request.get_ref().envelope.as_ref())?;
        Ok(Response::new(self.comparison.answer(from, request.get_ref())))
    }

    async fn progress(&self, request: Request<Envelope>) -> Result<Response<ResponseStream<ReceivedBytes>>, Status> {
        let connection = request.extensions().get();
        self.admit(connection, Some(request.get_ref()))?;
        let reports = futures::stream::iter(connection.cloned()).flat_map(PeerConnection::reports);
        Ok(Response::new(reports.take_until(self.stopped()).map(Ok).boxed()))
    }
}

fn accept_append(node: &RaftNode, from: u64, message: RaftMessage) -> Result<AppendEntriesRequest<TypeConfig>, Status> {
    let append = codec::decode_append(message.payload).map_err(malformed)?;
    check_vote_sender(from, &append.vote)?;
    let entries = append.entries.iter().map(|entry| entry.log_id).chain(append.prev_log_id);
    if !node.agreement.follows(&append.vote, append.leader_commit, entries) {
        return Err(diverged());
    }
    node.elections.on_leader_message(&append.vote);
    node.elections.on_round_trip(Duration::from_millis(message.patience_ms.into()));
    Ok(append)
}

/// Rejects a message that a member sends on behalf of another leader or candidate.
fn check_vote_sender(from: u64, vote: &Vote) -> Result<(), Status> {
    let voted_for = vote.leader_id.node_id;
    if voted_for == from {
        return Ok(());
    }
    Err(Status::permission_denied(format!(
        "member {from:x} sent a message on behalf of leader or candidate {voted_for:x}"
    )))
}

/// Handles a proposal forwarded by a follower.
async fn propose(proposer: Arc<Proposer>, request: ProposeRequest) -> ProposeResponse {
    let ProposeRequest { id, command, freeing, .. } = request;
    let purpose = if freeing { ProposalPurpose::Freeing } else { ProposalPurpose::Any };
    let outcome =
        match proposer.propose_locally(PendingCommand { command, purpose }, Instant::now() + FORWARD_TIMEOUT).await {
            Ok(outcome) => propose_response::Outcome::Result(xebec_kv::wire::encode_outcome(&outcome)),
            Err(StoreError::NotLeader { leader }) => propose_response::Outcome::NotLeader(leader.unwrap_or_default()),
            Err(StoreError::Overloaded) => propose_response::Outcome::Refused("overloaded".to_owned()),
            Err(StoreError::NoSpace) => propose_response::Outcome::Refused(NO_SPACE.to_owned()),
            Err(StoreError::TooLarge { size, limit, .. }) => {
                propose_response::Outcome::TooLarge(TooLarge { size: size as u64, limit: limit as u64 })
            }
            Err(error) => propose_response::Outcome::Unknown(error.to_string()),
        };
    ProposeResponse { outcome: Some(outcome), id }
}

/// Reads the first message of a stream.
async fn first_message<T>(messages: &mut Streaming<T>) -> Result<T, Status> {
    let head = timeout(FIRST_MESSAGE_TIMEOUT, messages.message()).await;
    let head =
        head.map_err(|_| Status::deadline_exceeded("timed out waiting for the first message of the stream"))??;
    head.ok_or_else(|| Status::invalid_argument("the stream ended before its first message"))
}

/// The `futures` crate has no `map_while`.
fn map_while<S: Stream, T>(stream: S, map: impl FnMut(S::Item) -> Option<T>) -> impl Stream<Item = T> {
    tokio_stream::StreamExt::map_while(stream, map)
}

/// Logs an error and converts it to `None`, which ends the stream.
fn ok_or_log<T>(message: Result<T, Status>) -> Option<T> {
    message.inspect_err(|status| tracing::debug!(%status, "peer stream ended")).ok()
}

async fn next_chunk(
    chunks: &mut Streaming<SnapshotChunk>,
    connection: Option<&PeerConnection>,
) -> Result<Option<SnapshotChunk>, Status> {
    let received = || connection.map_or(0, PeerConnection::received);
    loop {
        let before = received();
        match timeout(CHUNK_TIMEOUT, chunks.message()).await {
            Ok(chunk) => return chunk,
            Err(_) if received() - before >= PeerConnection::MIN_PROGRESS => {}
            Err(_) => return Err(Status::deadline_exceeded("timed out waiting for the next snapshot chunk")),
        }
    }
}

fn diverged() -> Status {
    Status::unavailable("the members' states have diverged")
}

fn json_response(message: &impl Serialize) -> Result<Response<RaftMessage>, Status> {
    let payload = codec::encode_json(message).map_err(|error| Status::internal(error.to_string()))?;
    Ok(Response::new(RaftMessage { payload, ..RaftMessage::default() }))
}

fn malformed(error: io::Error) -> Status {
    Status::invalid_argument(error.to_string())
}

fn stopped(error: impl Display) -> Status {
    Status::unavailable(error.to_string())
}
