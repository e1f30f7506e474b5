//! A fake peer that acknowledges all entries without storing them, for [`crate::Mutant::ShortQuorum`].

use std::pin::Pin;

use futures::{Stream, StreamExt, stream};
use prost::Message;
use tokio::io::{DuplexStream, duplex};
use tonic::transport::Server;
use tonic::{Request, Response, Status, Streaming};
use xebec_proto::peer::peer_server::{Peer, PeerServer};
use xebec_proto::peer::{
    ProposeRequest, ProposeResponse, RaftMessage, ReadIndexRequest, ReadIndexResponse, RoomRequest, RoomResponse,
    SnapshotChunk, StandingRequest, StandingResponse, StateHashRequest, StateHashResponse,
};
use xebec_store::environment::{Caller, PeerStream};

const BUFFER: usize = 1 << 20;

/// The fields of an AppendEntries request that are needed to acknowledge it.
#[derive(Clone, PartialEq, Message)]
struct Append {
    #[prost(message, optional, tag = "2")]
    previous: Option<LogId>,
    #[prost(message, repeated, tag = "3")]
    entries: Vec<LogId>,
}

/// The response of a follower that has written all entries: the id of the last one.
#[derive(Clone, PartialEq, Message)]
struct Appended {
    #[prost(message, optional, tag = "1")]
    matched: Option<LogId>,
}

#[derive(Clone, Copy, PartialEq, Message)]
struct LogId {
    #[prost(uint64, tag = "1")]
    term: u64,
    #[prost(uint64, tag = "2")]
    node: u64,
    #[prost(uint64, tag = "3")]
    index: u64,
}

/// Returns a connection to the fake peer.
pub(crate) fn connect() -> DuplexStream {
    let (client_end, server_end) = duplex(BUFFER);
    tokio::spawn(async move {
        let incoming = stream::iter([Ok::<_, std::io::Error>(PeerStream::new(server_end, Caller::Simulated))]);
        let server = Server::builder().add_service(PeerServer::new(PhantomPeer));
        let _served = server.serve_with_incoming(incoming).await.is_ok();
    });
    client_end
}

struct PhantomPeer;

type ResponseStream<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

fn acknowledge(request: &RaftMessage) -> Result<RaftMessage, Status> {
    let append = Append::decode(&request.payload[..]).map_err(|error| Status::invalid_argument(error.to_string()))?;
    let matched = append.entries.last().copied().or(append.previous);
    Ok(RaftMessage { payload: Appended { matched }.encode_to_vec().into(), ..RaftMessage::default() })
}

fn unavailable<T>() -> Result<Response<T>, Status> {
    Err(Status::unavailable("the peer does not exist"))
}

#[tonic::async_trait]
impl Peer for PhantomPeer {
    type AppendEntriesStream = ResponseStream<RaftMessage>;
    type ProposeStream = ResponseStream<ProposeResponse>;

    async fn append_entries(
        &self,
        request: Request<Streaming<RaftMessage>>,
    ) -> Result<Response<ResponseStream<RaftMessage>>, Status> {
        // The first message only identifies the caller.
        let requests = request.into_inner().skip(1);
        Ok(Response::new(requests.map(|request| acknowledge(&request?)).boxed()))
    }

    async fn vote(&self, _request: Request<RaftMessage>) -> Result<Response<RaftMessage>, Status> {
        unavailable()
    }

    async fn pre_vote(&self, _request: Request<RaftMessage>) -> Result<Response<RaftMessage>, Status> {
        unavailable()
    }

    async fn transfer_leader(&self, _request: Request<RaftMessage>) -> Result<Response<RaftMessage>, Status> {
        unavailable()
    }

    async fn install_snapshot(
        &self,
        _request: Request<Streaming<SnapshotChunk>>,
    ) -> Result<Response<RaftMessage>, Status> {
        unavailable()
    }

    async fn propose(
        &self,
        _request: Request<Streaming<ProposeRequest>>,
    ) -> Result<Response<ResponseStream<ProposeResponse>>, Status> {
        unavailable()
    }

    async fn room(&self, _request: Request<RoomRequest>) -> Result<Response<RoomResponse>, Status> {
        unavailable()
    }

    async fn standing(&self, _request: Request<StandingRequest>) -> Result<Response<StandingResponse>, Status> {
        unavailable()
    }

    async fn state_hash(&self, _request: Request<StateHashRequest>) -> Result<Response<StateHashResponse>, Status> {
        unavailable()
    }

    async fn read_index(&self, _request: Request<ReadIndexRequest>) -> Result<Response<ReadIndexResponse>, Status> {
        unavailable()
    }
}
