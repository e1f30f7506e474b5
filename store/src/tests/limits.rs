//! Invalid and oversized requests are rejected on any member with the limit and the requested size, and have no effect.

use std::sync::Arc;
use std::task::Poll;

use bytes::Bytes;
use xebec_kv::wire::encode_outcome;
use xebec_kv::{Compare, KeyRange, Op, Outcome, RangeRead, Rejection, RevisionError, Txn};
use xebec_proto::peer::{ProposeRequest, ProposeResponse, TooLarge, propose_response};

use super::test_cluster::{TestCluster, put, test_deadline};
use crate::transport::{ChannelKind, Peers, TlsNetwork};
use crate::{Store, StoreError, Tuning, WatchError, WatchOptions};

fn ops(success: Vec<Op>) -> Txn {
    Txn { success, ..Txn::default() }
}

fn get(key: &'static str) -> Op {
    Op::Get { key: Bytes::from_static(key.as_bytes()) }
}

fn put_op(key: &str, bytes: usize) -> Op {
    Op::Put { key: Bytes::copy_from_slice(key.as_bytes()), value: vec![0; bytes].into(), lease: 0 }
}

fn read(revision: u64) -> Op {
    Op::Range(RangeRead { range: KeyRange::all(), limit: 0, revision })
}

async fn error_message(store: &Store, txn: Txn) -> String {
    match store.txn(txn, test_deadline()).await {
        Err(StoreError::Rejected(rejection)) => rejection.to_string(),
        Err(error) => error.to_string(),
        Ok(outcome) => panic!("the transaction was accepted: {outcome:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn oversized_request_error_states_size_and_limit() {
    let cluster = TestCluster::with_voters(3, Tuning::default()).await;
    let (leader, follower) = (cluster.leader().await, cluster.leader().await % 3 + 1);
    let nested = (0..9).fold(ops(vec![get("/k")]), |inner, _| ops(vec![Op::Txn(inner)]));
    let cases = [
        (put("/k", vec![0; 2 << 20]), "a value is 2097152, more than the limit of 1572864"),
        (put(&"k".repeat(5000), "x"), "a key is 5000, more than the limit of 4096"),
        (ops(vec![put_op("/k", 1 << 20); 5]), "the transaction is 5242890, more than the limit of 4194304"),
        (ops(vec![get("/k"); 2000]), "the number of operations is 2000, more than the limit of 1024"),
        (nested, "transactions are nested 9 deep or more, the limit is 8"),
        (put("", "x"), "a key must not be empty"),
        (Txn { compares: vec![Compare::exists("")], ..Txn::default() }, "a key must not be empty"),
        (ops(vec![read(99)]), "revision 99 is in the future, the newest is 1"),
    ];
    for (txn, expected) in cases {
        for member in [leader, follower] {
            assert_eq!(error_message(cluster.store(member), txn.clone()).await, expected);
        }
    }
    assert!(cluster.stores().all(|store| store.state().revision() == 1), "nothing was stored");
}

#[tokio::test(flavor = "multi_thread")]
async fn compacted_and_future_revisions_are_reported_in_errors() {
    let cluster = TestCluster::with_voters(1, Tuning::default()).await;
    let store = cluster.store(1);
    for n in 0..9 {
        cluster.write(1, "/k", &n.to_string()).await.unwrap();
    }
    store.compact(6, test_deadline()).await.unwrap();
    let state = store.state();
    let compacted = RevisionError::Compacted { requested: 5, oldest: 6 };
    assert_eq!(state.get_at(b"/k", 5), Err(compacted));
    assert_eq!(state.scan_at(&KeyRange::all(), 5).err(), Some(compacted));
    assert_eq!(state.scan_at(&KeyRange::all(), 11).err(), Some(RevisionError::Future { requested: 11, current: 10 }));
    assert_eq!(
        error_message(store, ops(vec![read(5)])).await,
        "revision 5 has been compacted, the oldest available is 6"
    );
    let watched = store.watch(KeyRange::all(), 6, WatchOptions::default());
    assert_eq!(watched.err(), Some(WatchError::Compacted { requested: 6, resume_from: 7 }));
    for revision in [5, 11] {
        let rejected = store.compact(revision, test_deadline()).await;
        let Err(StoreError::Rejected(rejection)) = rejected else { panic!("{rejected:?}") };
        assert_eq!(rejection, Rejection::CompactOutOfRange { requested: revision, oldest: 6, current: 10 });
    }
}

/// A read whose result would exceed the response size limit is rejected, also through a follower, to which the response
/// must be sent.
#[tokio::test(flavor = "multi_thread")]
async fn response_size_is_limited() {
    let cluster = TestCluster::with_voters(3, Tuning::default()).await;
    let follower = cluster.leader().await % 3 + 1;
    for n in 0..4 {
        cluster.store(follower).txn(put(&format!("/{n}"), vec![1; 1_500_000]), test_deadline()).await.unwrap();
    }
    let rejected = cluster.store(follower).txn(ops(vec![put_op("/new", 1), read(0)]), test_deadline()).await;
    let Err(StoreError::Rejected(Rejection::AnswerTooLarge { size, limit })) = rejected else { panic!("{rejected:?}") };
    assert!(size > limit && limit == xebec_kv::MAX_RESPONSE_BYTES);
    let two = Op::Range(RangeRead { range: KeyRange::all(), limit: 2, revision: 0 });
    cluster.store(follower).txn(ops(vec![two]), test_deadline()).await.expect("a limited range read succeeds");
    assert!(cluster.store(follower).state().get(b"/new").is_none());
}

/// Sends a command to the only member as a peer would, and returns the response.
async fn propose_as_peer(cluster: &TestCluster, command: Bytes) -> ProposeResponse {
    let peers = Peers::new(Arc::new(TlsNetwork::new(cluster.peer_tls(1).client)), "fleet", 1);
    let mut client = peers.client(1, &cluster.member(1).peer_address, ChannelKind::Forward).unwrap();
    let head = ProposeRequest { envelope: Some(peers.envelope(1)), ..ProposeRequest::default() };
    let request = ProposeRequest { command, id: 7, ..ProposeRequest::default() };
    let mut responses = client.propose(futures::stream::iter([head, request])).await.unwrap().into_inner();
    responses.message().await.unwrap().expect("a response arrives")
}

/// Another member may forward a command that is too large for a log record. The leader rejects it.
#[tokio::test(flavor = "multi_thread")]
async fn forwarded_command_size_is_limited() {
    let cluster = TestCluster::with_voters(1, Tuning::default()).await;
    let response = propose_as_peer(&cluster, vec![0; 33 << 20].into()).await;
    let rejected = TooLarge { size: 33 << 20, limit: 31 << 20 };
    assert_eq!((response.id, response.outcome), (7, Some(propose_response::Outcome::TooLarge(rejected))));
    cluster.write(1, "/k", "x").await.expect("the store still accepts writes");
}

/// A member of a later version may forward commands that its leader does not know.
#[tokio::test(flavor = "multi_thread")]
async fn unknown_command_is_not_appended_to_the_log() {
    let cluster = TestCluster::with_voters(1, Tuning::default()).await;
    // Field 10, which is not a command in this version.
    let response = propose_as_peer(&cluster, Bytes::from_static(&[0x52, 0])).await;
    let rejected = encode_outcome(&Outcome::Rejected(Rejection::Malformed));
    assert_eq!(response.outcome, Some(propose_response::Outcome::Result(rejected)));
    cluster.write(1, "/k", "x").await.expect("the member is still running, so the command was never applied");
}

/// Writes in flight are limited by count and by bytes. Excess writes are rejected immediately and have no effect.
#[tokio::test(flavor = "multi_thread")]
async fn overload_rejects_excess_writes_and_loses_no_accepted_write() {
    let (max_count, max_bytes) = (64, 1 << 20);
    let tuning = Tuning { max_inflight: max_count, max_inflight_bytes: max_bytes, ..Tuning::default() };
    let cluster = TestCluster::with_voters(3, tuning).await;
    let store = cluster.store(cluster.leader().await);
    for (prefix, size) in [("/small", 100), ("/large", 100_000)] {
        let (mut in_flight, mut done) = (Vec::new(), 0);
        for n in 0..2_000 {
            let key = format!("{prefix}/{n}");
            let mut write = Box::pin(store.txn(put(&key, vec![1; size]), test_deadline()));
            match futures::poll!(write.as_mut()) {
                Poll::Pending => in_flight.push((key, write)),
                // This thread was descheduled for longer than the write took.
                Poll::Ready(Ok(_)) => done += 1,
                rejected => assert!(matches!(rejected, Poll::Ready(Err(StoreError::Overloaded))), "{rejected:?}"),
            }
        }
        let accepted = in_flight.len();
        assert!(
            accepted > 0 && accepted <= max_count && accepted * size <= max_bytes,
            "{accepted} writes of {size} bytes are in flight"
        );
        for (key, write) in in_flight {
            write.await.unwrap();
            assert!(store.state().get(key.as_bytes()).is_some(), "{key} was acknowledged");
        }
        let stored =
            store.state().range(prefix.as_bytes(), None).filter(|kv| kv.key.starts_with(prefix.as_bytes())).count();
        assert_eq!(stored, accepted + done, "rejected writes must not be stored");
    }
    cluster.write(1, "/after", "x").await.expect("the store still accepts writes");
    cluster.converge().await;
}
