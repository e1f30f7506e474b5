//! An in-process cluster for tests. Each member has its own directory and can be stopped and restarted.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::time::Instant;
use xebec_kv::{Event, Op, State, Txn, TxnOutcome};
use xebec_test_support::wait;

use super::certificates::Ca;
use crate::transport::PeerListener;
use crate::{ApplyObserver, Environment, Member, PeerTls, Store, StoreConfig, StoreError, Tuning};

/// Records the revisions that a member applies, and asserts that they have no gaps.
#[derive(Default)]
pub(super) struct RevisionObserver {
    revisions: Mutex<Vec<u64>>,
}

impl ApplyObserver for RevisionObserver {
    fn restored(&self, state: &State) {
        let mut revisions = self.revisions.lock().unwrap();
        assert!(
            revisions.last().is_none_or(|last| *last <= state.revision()),
            "the restored state has an older revision"
        );
        revisions.clear();
        revisions.push(state.revision());
    }

    fn applied(&self, state: &State, events: &[Event]) {
        let revision = events[0].revision;
        let mut revisions = self.revisions.lock().unwrap();
        assert_eq!(revisions.last().map(|last| last + 1), Some(revision), "revisions must have no gaps");
        assert!(events.iter().all(|event| event.revision == revision) && state.revision() >= revision);
        revisions.push(revision);
    }
}

struct TestMember {
    dir: TempDir,
    address: SocketAddr,
    tls: PeerTls,
    cluster_id: String,
    has_history: bool,
    store: Option<Store>,
}

pub(super) struct TestCluster {
    members: BTreeMap<u64, TestMember>,
    ca: Ca,
    pub(super) tuning: Tuning,
    /// Wraps the peer listener of each member that is started.
    pub(super) listener: fn(Box<dyn PeerListener>) -> Box<dyn PeerListener>,
}

const TIMEOUT: Duration = Duration::from_secs(20);

pub(super) fn test_deadline() -> Instant {
    Instant::now() + TIMEOUT
}

pub(super) fn put(key: &str, value: impl Into<Bytes>) -> Txn {
    let op = Op::Put { key: Bytes::copy_from_slice(key.as_bytes()), value: value.into(), lease: 0 };
    Txn { success: vec![op], ..Txn::default() }
}

pub(super) async fn wait_until(description: &str, condition: impl FnMut() -> bool) {
    assert!(
        wait::becomes_true_async(TIMEOUT, condition).await,
        "timed out after {TIMEOUT:?} waiting until: {description}"
    );
}

impl TestCluster {
    pub(super) fn new(tuning: Tuning) -> TestCluster {
        TestCluster { members: BTreeMap::new(), ca: Ca::new(), tuning, listener: |listener| listener }
    }

    /// Starts a cluster of `count` voters.
    pub(super) async fn with_voters(count: u64, tuning: Tuning) -> TestCluster {
        let mut cluster = TestCluster::new(tuning);
        cluster.start_first().await;
        for id in 2..=count {
            cluster.join(id).await.expect("the member joins");
        }
        cluster
    }

    pub(super) async fn start_first(&mut self) {
        let first = self.start(1).await.expect("the first member starts");
        assert!(!first.is_initialized());
        first.initialize().await.expect("a fresh store can be initialized");
        let store = self.store(1).clone();
        wait_until("the first member is the leader", || store.leadership().borrow().is_leader).await;
    }

    /// Starts a fresh member and adds it through the leader.
    pub(super) async fn join(&mut self, id: u64) -> Result<(), StoreError> {
        self.start(id).await?;
        let member = self.member(id);
        let leader = self.leader().await;
        self.store(leader).add_member(member, test_deadline()).await
    }

    pub(super) fn member(&self, id: u64) -> Member {
        let address = self.members[&id].address.to_string();
        Member { id, name: format!("m{id}"), peer_address: address, api_address: format!("127.0.0.1:{}", 6443 + id) }
    }

    /// Starts a member from the current contents of its directory.
    pub(super) async fn start(&mut self, id: u64) -> Result<Store, StoreError> {
        let bind_address = self.members.get(&id).map_or(SocketAddr::from(([127, 0, 0, 1], 0)), |member| member.address);
        let peer_listener = listen(bind_address).await;
        let address = peer_listener.local_addr().expect("a listener has an address");
        let ca = &self.ca;
        self.members.entry(id).or_insert_with(|| TestMember {
            dir: tempfile::tempdir().expect("create a temporary directory"),
            address,
            tls: ca.peer_tls(id),
            cluster_id: "fleet".to_owned(),
            has_history: false,
            store: None,
        });
        let store = Store::open(self.config(id, peer_listener)).await?;
        let member = self.members.get_mut(&id).expect("the member was just inserted");
        member.store = Some(store.clone());
        member.has_history = true;
        Ok(store)
    }

    /// Opens a second store on the directory of a running member, as a second process would.
    pub(super) async fn open_same_directory(&self, id: u64) -> Result<Store, StoreError> {
        let other_listener = listen(SocketAddr::from(([127, 0, 0, 1], 0))).await;
        Store::open(self.config(id, other_listener)).await
    }

    fn config(&self, id: u64, peer_listener: TcpListener) -> StoreConfig {
        let member = &self.members[&id];
        let environment = Environment::real(peer_listener, member.tls.clone());
        StoreConfig {
            data_dir: member.dir.path().join("store"),
            cluster_id: member.cluster_id.clone(),
            node_id: id,
            has_history: member.has_history,
            name: format!("m{id}"),
            peer_address: member.address.to_string(),
            api_address: format!("127.0.0.1:{}", 6443 + id),
            world: Environment { listener: (self.listener)(environment.listener), ..environment },
            observer: Arc::new(RevisionObserver::default()),
            tuning: self.tuning.clone(),
        }
    }

    pub(super) fn peer_tls(&self, member: u64) -> PeerTls {
        self.ca.peer_tls(member)
    }

    pub(super) fn store(&self, id: u64) -> &Store {
        self.members[&id].store.as_ref().expect("the member is running")
    }

    pub(super) fn stores(&self) -> impl Iterator<Item = &Store> {
        self.members.values().filter_map(|member| member.store.as_ref())
    }

    pub(super) fn data_dir(&self, id: u64) -> std::path::PathBuf {
        self.members[&id].dir.path().join("store")
    }

    /// Reassigns the directory of member `old` to member `new` of the cluster `cluster_id`.
    pub(super) fn reassign(&mut self, old: u64, new: u64, cluster_id: &str) {
        let mut member = self.members.remove(&old).expect("the member exists");
        member.cluster_id = cluster_id.to_owned();
        member.tls = self.ca.peer_tls(new);
        self.members.insert(new, member);
    }

    /// Marks a member as never having had a disk.
    pub(super) fn clear_history(&mut self, id: u64) {
        self.members.get_mut(&id).expect("the member exists").has_history = false;
    }

    /// Stops a member without transferring leadership.
    pub(super) async fn kill(&mut self, id: u64) {
        let store = self.members.get_mut(&id).and_then(|member| member.store.take());
        store.expect("the member is running").kill().await;
    }

    pub(super) async fn shutdown(&mut self, id: u64) {
        let store = self.members.get_mut(&id).and_then(|member| member.store.take());
        store.expect("the member is running").shutdown().await;
    }

    /// Waits until all running members agree on a leader, and returns its ID.
    pub(super) async fn leader(&self) -> u64 {
        let agreed = || {
            let known_leaders: Vec<Option<u64>> =
                self.stores().map(|store| store.leadership().borrow().leader).collect();
            let leader_id = self.stores().find(|store| store.leadership().borrow().is_leader)?.status().node_id;
            let voters = self.store(leader_id).status().members;
            let all_agree = self.stores().zip(known_leaders).all(|(store, leader)| {
                let member = voters.iter().any(|voter| voter.member.id == store.status().node_id);
                !member || leader == Some(leader_id)
            });
            all_agree.then_some(leader_id)
        };
        wait_until("all members agree on a leader", || agreed().is_some()).await;
        agreed().unwrap_or_else(|| self.stores().next().expect("at least one member is running").status().node_id)
    }

    /// Writes through a member.
    pub(super) async fn write(&self, id: u64, key: &str, value: &str) -> Result<TxnOutcome, StoreError> {
        self.store(id).txn(put(key, value.to_owned()), test_deadline()).await
    }

    /// Waits until all running members have the same applied index, then asserts that their states are equal.
    pub(super) async fn converge(&self) {
        let is_converged = || {
            let mut indexes = self.stores().map(|store| store.status().applied_index);
            let first = indexes.next();
            indexes.all(|index| Some(index) == first)
        };
        wait_until("all members have the same applied index", is_converged).await;
        let hashes: Vec<u64> = self.stores().map(|store| store.state().hash()).collect();
        assert!(hashes.windows(2).all(|pair| pair[0] == pair[1]), "states differ: {hashes:x?}");
    }
}

/// Retries, because the port of a member that was just stopped may not be free yet.
async fn listen(address: SocketAddr) -> TcpListener {
    let bind = async || TcpListener::bind(address).await.map_err(wait::reason);
    wait::until_async(&address.to_string(), TIMEOUT, bind).await.expect("the address becomes free")
}

impl Drop for TestCluster {
    /// Stops the members before their directories are removed, because a missing disk terminates the process.
    fn drop(&mut self) {
        let running: Vec<Store> = self.members.values_mut().filter_map(|member| member.store.take()).collect();
        let stop = async {
            for store in running {
                store.kill().await;
            }
        };
        tokio::task::block_in_place(|| tokio::runtime::Handle::current().block_on(stop));
    }
}
