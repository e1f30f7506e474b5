//! Authentication and authorization of messages between peers.

use std::sync::Arc;

use futures::stream;
use openraft::raft::{AppendEntriesRequest, TransferLeaderRequest, VoteRequest};
use tonic::{Code, Status};
use xebec_proto::peer::{ProposeRequest, RaftMessage, ReadIndexRequest, RoomRequest, SnapshotChunk, StateHashRequest};

use super::certificates::Ca;
use super::test_cluster::TestCluster;
use crate::Tuning;
use crate::protocol::codec;
use crate::protocol::types::{SnapshotMeta, TypeConfig, Vote};
use crate::transport::{ChannelKind, Peers, TlsNetwork};
use crate::wal::SavedVote;

type Client = xebec_proto::peer::peer_client::PeerClient<tonic::transport::Channel>;

/// A peer client that holds one member's certificate and may claim to be another member.
struct TestPeer {
    client: Client,
    peers: Peers,
    to: u64,
}

impl TestPeer {
    /// Uses the certificate of `holder`, and names `from` as the sender of its messages.
    fn new(cluster: &TestCluster, holder: u64, from: u64, to: u64) -> TestPeer {
        let peers = Peers::new(Arc::new(TlsNetwork::new(cluster.peer_tls(holder).client)), "fleet", from);
        let client =
            peers.client(to, &cluster.member(to).peer_address, ChannelKind::Forward).expect("the address is valid");
        TestPeer { client, peers, to }
    }

    fn message(&self, payload: impl Into<bytes::Bytes>) -> RaftMessage {
        RaftMessage { envelope: Some(self.peers.envelope(self.to)), payload: payload.into(), ..RaftMessage::default() }
    }

    fn json(&self, content: &impl serde::Serialize) -> RaftMessage {
        self.message(codec::encode_json(content).expect("it serializes to JSON"))
    }

    /// Calls every peer RPC except AppendEntries on behalf of `candidate`, and returns each result.
    async fn call_all_rpcs(&mut self, candidate: u64) -> Vec<(&'static str, Result<(), Status>)> {
        let envelope = Some(self.peers.envelope(self.to));
        let (vote, transfer) = (self.json(&request(candidate)), self.json(&transfer(candidate, self.to)));
        let meta = SnapshotMeta::default();
        let snapshot =
            SnapshotChunk { head: Some(self.json(&(leader_vote(candidate), meta))), ..SnapshotChunk::default() };
        let client = &mut self.client;
        let propose = ProposeRequest { envelope: envelope.clone(), ..ProposeRequest::default() };
        vec![
            ("vote", client.vote(vote.clone()).await.map(drop)),
            ("pre-vote", client.pre_vote(vote).await.map(drop)),
            ("transfer", client.transfer_leader(transfer).await.map(drop)),
            ("snapshot", client.install_snapshot(stream::iter([snapshot])).await.map(drop)),
            ("propose", client.propose(stream::iter([propose])).await.map(drop)),
            ("read", client.read_index(ReadIndexRequest { envelope: envelope.clone(), term: 0 }).await.map(drop)),
            ("hash", client.state_hash(StateHashRequest { envelope: envelope.clone(), id: 1 }).await.map(drop)),
            ("room", client.room(RoomRequest { envelope }).await.map(drop)),
        ]
    }

    /// Sends AppendEntries in the name of `leader`, and returns whether a response arrives.
    async fn append(&mut self, leader: u64) -> Result<bool, Status> {
        let request = AppendEntriesRequest::<TypeConfig> {
            vote: leader_vote(leader),
            prev_log_id: None,
            entries: Vec::new(),
            leader_commit: None,
        };
        let request = RaftMessage {
            payload: codec::encode_append(&request).expect("the request encodes"),
            ..RaftMessage::default()
        };
        let stream = stream::iter([self.message(bytes::Bytes::new()), request]);
        Ok(self.client.append_entries(stream).await?.into_inner().message().await?.is_some())
    }
}

/// A term that no member has reached.
const TERM: u64 = 1_000;

fn leader_vote(node: u64) -> Vote {
    codec::vote(SavedVote { term: TERM, node, committed: true })
}

fn request(candidate: u64) -> VoteRequest<TypeConfig> {
    VoteRequest::new(Vote { committed: false, ..leader_vote(candidate) }, None)
}

fn transfer(leader: u64, to: u64) -> TransferLeaderRequest<TypeConfig> {
    TransferLeaderRequest::new(leader_vote(leader), to, None)
}

/// Each member's certificate is issued by the same CA and names that member, so it cannot be used to impersonate
/// another.
#[tokio::test(flavor = "multi_thread")]
async fn member_cannot_impersonate_another_member() {
    let cluster = TestCluster::with_voters(3, Tuning::default()).await;
    let to = cluster.leader().await % 3 + 1;
    let (holder, other) = (to % 3 + 1, (to + 1) % 3 + 1);
    let expected = format!("the certificate of member {holder:x} cannot be used by member {other:x}");
    let mut impostor = TestPeer::new(&cluster, holder, other, to);
    for (rpc, result) in impostor.call_all_rpcs(other).await {
        let error = result.expect_err(rpc);
        assert_eq!((error.code(), error.message()), (Code::PermissionDenied, expected.as_str()), "{rpc}");
    }
    let error = impostor.append(other).await.expect_err("the stream's first message is rejected");
    assert_eq!((error.code(), error.message()), (Code::PermissionDenied, expected.as_str()));

    // A truthful envelope around a forged payload is rejected too.
    let mut forger = TestPeer::new(&cluster, holder, holder, to);
    let expected = format!("member {holder:x} sent a message on behalf of leader or candidate {other:x}");
    for (rpc, result) in forger.call_all_rpcs(other).await.into_iter().take(4) {
        let error = result.expect_err(rpc);
        assert_eq!((error.code(), error.message()), (Code::PermissionDenied, expected.as_str()), "{rpc}");
    }
    assert!(
        !forger.append(other).await.expect("the stream's first message is valid"),
        "entries in another leader's name must get no response"
    );
    assert!(cluster.stores().all(|store| store.leadership().borrow().term < TERM), "no member may have voted");
    cluster.write(to, "/k", "x").await.expect("the cluster still accepts writes");
}

/// A client that dials a member's address does not accept a different member's certificate.
#[tokio::test(flavor = "multi_thread")]
async fn client_rejects_a_different_member_at_the_address() {
    let cluster = TestCluster::with_voters(1, Tuning::default()).await;
    let peers = Peers::new(Arc::new(TlsNetwork::new(cluster.peer_tls(2).client)), "fleet", 2);
    let mut client = peers.client(3, &cluster.member(1).peer_address, ChannelKind::Forward).unwrap();
    let error = client.room(RoomRequest { envelope: Some(peers.envelope(3)) }).await.unwrap_err();
    let causes = std::iter::successors(std::error::Error::source(&error), |cause| cause.source());
    let causes: Vec<String> = causes.map(ToString::to_string).collect();
    let expected = "the certificate of member 1 cannot be used by member 3";
    assert!(causes.iter().any(|cause| cause == expected), "{causes:?}");
}

/// A member of another cluster and a non-member are rejected by their envelope, even with a certificate from the same
/// CA. A client without such a certificate is rejected earlier.
#[tokio::test(flavor = "multi_thread")]
async fn unknown_peers_are_rejected() {
    let fleet = TestCluster::with_voters(1, Tuning::default()).await;
    let address = fleet.member(1).peer_address;
    let call = |tls: crate::PeerTls, cluster: &str, from: u64, to: u64| {
        let peers = Peers::new(Arc::new(TlsNetwork::new(tls.client)), cluster, from);
        let client = peers.client(1, &address, ChannelKind::Forward);
        let request = ReadIndexRequest { envelope: Some(peers.envelope(to)), term: 0 };
        async move { client.unwrap().read_index(request).await.map_err(|status| status.code()) }
    };
    let tls = fleet.peer_tls(1);
    assert!(call(tls.clone(), "fleet", 1, 1).await.is_ok());
    assert_eq!(call(tls.clone(), "other", 1, 1).await.unwrap_err(), Code::PermissionDenied);
    assert_eq!(call(fleet.peer_tls(9), "fleet", 9, 1).await.unwrap_err(), Code::PermissionDenied);
    assert_eq!(call(tls, "fleet", 1, 2).await.unwrap_err(), Code::PermissionDenied);
    let foreign = Ca::new().peer_tls(1);
    assert!(call(foreign, "fleet", 1, 1).await.is_err());
}
