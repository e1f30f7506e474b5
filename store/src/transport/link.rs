//! Sends openraft's messages to peers.

use std::future::Future;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{Stream, StreamExt, stream};
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::RPCOption;
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, StreamAppendError, StreamAppendResult,
    TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{OptionalSend, RaftNetworkFactory, RaftNetworkV2};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Response, Status};
use xebec_proto::peer::peer_client::PeerClient;
use xebec_proto::peer::{RaftMessage, SnapshotChunk};

use super::pipeline::{Pipeline, ReplicationSession, ResponseTimeout};
use super::progress::Progress;
use super::{ChannelKind, Peers};
use crate::disk::DiskFile;
use crate::member::MemberNode;
use crate::metrics::{HeartbeatGuard, Instruments};
use crate::protocol::codec;
use crate::protocol::types::{TypeConfig, Vote};
use crate::raft::agreement::Agreement;
use crate::raft::election::Elections;
use crate::raft::watchdog::{LeaderTerm, Watchdog};
use crate::snapshot::{Snapshot, SnapshotDir, SnapshotFile};

/// Connecting and opening a stream take four round trips.
const OPEN_STREAM_TIMEOUT: Duration = Duration::from_secs(3);
/// A vote takes at most two round trips and a disk sync. openraft's own limit is the time between two elections.
const VOTE_TIMEOUT: Duration = Duration::from_secs(3);
const CHUNK_BYTES: usize = 512 << 10;
/// The delays before a snapshot that a member has refused is sent again.
const MIN_RESEND_DELAY: Duration = Duration::from_secs(1);
const MAX_RESEND_DELAY: Duration = Duration::from_secs(30);

type RpcError = RPCError<TypeConfig>;

/// Creates links to peers.
pub(crate) struct LinkFactory {
    pub(crate) peers: Arc<Peers>,
    pub(crate) snapshots: Arc<SnapshotDir>,
    pub(crate) watchdog: Arc<Watchdog>,
    pub(crate) elections: Arc<Elections>,
    pub(crate) agreement: Arc<Agreement>,
    pub(crate) instruments: Instruments,
}

/// A link to one peer, for one kind of traffic.
pub(crate) struct Link {
    peers: Arc<Peers>,
    snapshots: Arc<SnapshotDir>,
    watchdog: Arc<Watchdog>,
    elections: Arc<Elections>,
    instruments: Instruments,
    agreement: Arc<Agreement>,
    term: LeaderTerm,
    target: u64,
    kind: ChannelKind,
    response_timeout: ResponseTimeout,
    /// Of the last two heartbeats.
    round_trips: [Duration; 2],
    resend_delay: Duration,
    /// The stream cached between two sessions.
    idle: Option<Pipeline>,
}

impl LinkFactory {
    fn link(&self, target: u64, node: &MemberNode, kind: ChannelKind) -> Link {
        self.peers.set_address(target, &node.peer_address);
        Link {
            peers: self.peers.clone(),
            snapshots: self.snapshots.clone(),
            watchdog: self.watchdog.clone(),
            elections: self.elections.clone(),
            instruments: self.instruments.clone(),
            agreement: self.agreement.clone(),
            term: LeaderTerm::start(),
            target,
            kind,
            response_timeout: if kind == ChannelKind::Heartbeat {
                ResponseTimeout::for_heartbeats()
            } else {
                ResponseTimeout::MAX
            },
            round_trips: Default::default(),
            resend_delay: MIN_RESEND_DELAY,
            idle: None,
        }
    }
}

impl RaftNetworkFactory<TypeConfig> for LinkFactory {
    type Network = Link;

    async fn new_client(&mut self, target: u64, node: &MemberNode) -> Link {
        self.link(target, node, ChannelKind::Log)
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &MemberNode) -> Link {
        self.link(target, node, ChannelKind::Heartbeat)
    }

    async fn new_snapshot_client(&mut self, target: u64, node: &MemberNode) -> Link {
        self.link(target, node, ChannelKind::Snapshot)
    }
}

impl Link {
    fn client(&self) -> Result<PeerClient<Channel>, RpcError> {
        if !self.agreement.works_with(self.target) {
            return Err(unreachable_peer(&io::Error::other("the members' states have diverged")));
        }
        let address = self.peers.address(self.target);
        self.peers.client(self.target, &address, self.kind).map_err(|error| unreachable_peer(&error))
    }

    fn message(&self, payload: Bytes) -> RaftMessage {
        RaftMessage { envelope: Some(self.peers.envelope(self.target)), payload, ..RaftMessage::default() }
    }

    /// Whether the watchdog suppresses AppendEntries.
    pub(super) fn is_suppressed(&self) -> bool {
        self.watchdog.should_suppress(&self.term)
    }

    /// Returns the timeout for the next response.
    pub(super) fn response_timeout(&self) -> Duration {
        self.response_timeout.0
    }

    /// Records a response's latency and the peer's timeout for this leader. `peer_timeout_ms` is `None` if the response
    /// timed out.
    pub(super) fn record_response(&mut self, took: Duration, peer_timeout_ms: Option<u32>) {
        if self.kind == ChannelKind::Heartbeat {
            self.response_timeout = self.response_timeout.next(peer_timeout_ms.map(|_| took));
            self.round_trips = [self.round_trips[1], peer_timeout_ms.map_or(Duration::ZERO, |_| took)];
        }
        peer_timeout_ms.into_iter().for_each(|wait| self.elections.record_follower_timeout(self.target, wait));
    }

    /// Returns how long heartbeats take, apart from a single late one.
    pub(super) fn round_trip(&self) -> Duration {
        self.round_trips[0].min(self.round_trips[1])
    }

    fn progress(&self) -> Progress {
        match self.peers.checks(self.target, &self.peers.address(self.target), self.kind) {
            Ok(client) if self.kind != ChannelKind::Heartbeat => {
                Progress::follow(client, self.peers.envelope(self.target))
            }
            _ => Progress::none(),
        }
    }

    async fn send_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        limit: Duration,
    ) -> Result<SnapshotResponse<TypeConfig>, RpcError> {
        let head = self.json(&(vote, &snapshot.meta))?;
        let mut client = self.client()?;
        let file = self.snapshots.open_file(&snapshot.snapshot).map_err(network_error)?;
        let length = file.length().map_err(network_error)?;
        let mut progress = self.progress();
        progress.started(OPEN_STREAM_TIMEOUT).await;
        let sent =
            progress.unless_stalled(Instant::now(), limit, client.install_snapshot(chunks(head, file, length))).await;
        let status = match sent.ok_or_else(|| network_error(io::ErrorKind::TimedOut.into()))? {
            Ok(response) => return codec::decode_json(&response.into_inner().payload).map_err(network_error),
            Err(status) => status,
        };
        // A status without a source is the member's answer.
        if std::error::Error::source(&status).is_none() {
            self.snapshots.work(move |snapshots| snapshots.verify(&snapshot.snapshot)).await.map_err(network_error)?;
            let member = self.peers.address(self.target);
            tracing::warn!(
                member,
                cause = status.message(),
                "a master cannot catch up, because it refuses the snapshot"
            );
            sleep(self.resend_delay).await;
            self.resend_delay = xebec_backoff::next(MIN_RESEND_DELAY, MAX_RESEND_DELAY, self.resend_delay);
        }
        Err(rpc_error(&status))
    }

    /// Caches a stream that has no requests in flight.
    pub(super) fn cache_pipeline(&mut self, pipeline: Pipeline) {
        self.idle = Some(pipeline);
    }

    /// Returns the cached stream if it is still open, or else opens a new one.
    pub(super) async fn pipeline(&mut self) -> Result<Pipeline, RpcError> {
        if let Some(mut cached) = self.idle.take()
            && cached.is_idle()
        {
            return Ok(cached);
        }
        let mut client = self.client()?;
        let progress = self.progress();
        let (requests, sent) = mpsc::channel(Pipeline::CAPACITY);
        let head = self.message(Bytes::new());
        let opening = async {
            let stream = stream::iter([head]).chain(ReceiverStream::new(sent));
            client.append_entries(stream).await.map_err(|status| rpc_error(&status))
        };
        let opened =
            timeout(OPEN_STREAM_TIMEOUT, opening).await.map_err(|elapsed| network_error(timed_out(elapsed)))?;
        Ok(Pipeline::new(requests, opened?.into_inner(), progress))
    }

    fn json(&self, message: &impl Serialize) -> Result<RaftMessage, RpcError> {
        Ok(self.message(codec::encode_json(message).map_err(network_error)?))
    }
}

impl RaftNetworkV2<TypeConfig> for Link {
    type SnapshotData = SnapshotFile;

    /// Sends a single request as a stream of one.
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<TypeConfig>, RpcError> {
        let single = stream::iter([request]);
        let mut responses = RaftNetworkV2::stream_append(self, single, option).await?;
        let eof = || network_error(io::Error::from(io::ErrorKind::UnexpectedEof));
        let response = responses.next().await.ok_or_else(eof)??;
        Ok(match response {
            Ok(_) => AppendEntriesResponse::Success,
            Err(StreamAppendError::Conflict(_)) => AppendEntriesResponse::Conflict,
            Err(StreamAppendError::HigherVote(vote)) => AppendEntriesResponse::HigherVote(vote),
        })
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        _option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Result<StreamAppendResult<TypeConfig>, RpcError>>, RpcError>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        Box::pin(async move {
            let mut heartbeat = (self.kind == ChannelKind::Heartbeat).then(|| self.instruments.heartbeat());
            let session = ReplicationSession::new(self, input);
            let responses = stream::unfold(Some(session), |session| async { ReplicationSession::step(session?).await });
            let responses = responses.inspect(move |response| {
                let acknowledged = heartbeat.take_if(|_| response.is_ok());
                acknowledged.into_iter().for_each(HeartbeatGuard::answered);
            });
            Ok::<BoxStream<'s, _>, _>(Box::pin(responses))
        })
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        let (mut client, message) = (self.client()?, self.json(&request)?);
        call_with_timeout(VOTE_TIMEOUT, client.vote(message)).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        let (mut client, message) = (self.client()?, self.json(&request)?);
        call_with_timeout(VOTE_TIMEOUT, client.pre_vote(message)).await
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RpcError> {
        let (mut client, message) = (self.client()?, self.json(&request)?);
        call_with_timeout(VOTE_TIMEOUT, client.transfer_leader(message)).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        tokio::select! {
            sent = self.send_snapshot(vote, snapshot, option.hard_ttl()) => Ok(sent?),
            closed = cancel => Err(closed.into()),
        }
    }
}

/// Streams the header, then the file. A read error ends the stream early, which the peer detects.
fn chunks(head: RaftMessage, file: Arc<dyn DiskFile>, length: u64) -> impl Stream<Item = SnapshotChunk> {
    let first = SnapshotChunk { head: Some(head), data: Bytes::new() };
    let rest = stream::unfold(0, move |position: u64| {
        let file = file.clone();
        async move {
            let step = (length - position).min(CHUNK_BYTES as u64);
            let mut data = vec![0; step as usize];
            let read = step > 0 && file.read_at(position, &mut data).is_ok();
            read.then(|| (SnapshotChunk { head: None, data: data.into() }, position + step))
        }
    });
    stream::iter([first]).chain(rest)
}

/// Waits for a JSON response with a timeout.
async fn call_with_timeout<T: DeserializeOwned>(
    deadline: Duration,
    call: impl Future<Output = Result<Response<RaftMessage>, Status>>,
) -> Result<T, RpcError> {
    let response = timeout(deadline, call).await.map_err(|elapsed| network_error(timed_out(elapsed)))?;
    let response = response.map_err(|status| rpc_error(&status))?;
    codec::decode_json(&response.into_inner().payload).map_err(network_error)
}

fn timed_out(elapsed: tokio::time::error::Elapsed) -> io::Error {
    io::Error::new(io::ErrorKind::TimedOut, elapsed)
}

/// Converts a gRPC status to an openraft error.
pub(super) fn rpc_error(status: &Status) -> RpcError {
    match status.code() {
        tonic::Code::Unavailable => unreachable_peer(status),
        _ => RPCError::Network(NetworkError::new(status)),
    }
}

/// The error for AppendEntries that are suppressed; see `raft/watchdog.rs`.
pub(super) fn suppressed_error() -> RpcError {
    unreachable_peer(&io::Error::other(
        "no response from a quorum: pausing replication so that the other members can elect a leader",
    ))
}

fn unreachable_peer(error: &(impl std::error::Error + 'static)) -> RpcError {
    RPCError::Unreachable(Unreachable::new(error))
}

pub(super) fn network_error(error: io::Error) -> RpcError {
    RPCError::Network(NetworkError::new(&error))
}
