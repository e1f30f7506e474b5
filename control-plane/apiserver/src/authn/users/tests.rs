//! Tests of how soon access ends, on a paused clock.

use std::sync::atomic::{AtomicBool, Ordering};

use tokio::time::{sleep, sleep_until, timeout};
use xebec_kv::{Body, State, Txn, TxnOutcome};
use xebec_store::StoreError;

use super::*;
use crate::cache::{Cache, Limits};
use crate::environment::SystemEnvironment;
use crate::testing::MemoryStore;

const PROMISED: Duration = Duration::from_secs(2);

/// A store whose read barriers can be made to hang, as without a leader.
struct Replica {
    store: Arc<MemoryStore>,
    is_cut_off: AtomicBool,
}

#[async_trait::async_trait]
impl Backend for Replica {
    async fn txn(&self, txn: Txn, deadline: Instant) -> Result<TxnOutcome, StoreError> {
        self.store.txn(txn, deadline).await
    }

    async fn shared_lease(&self, ttl: Duration, deadline: Instant) -> Result<u64, StoreError> {
        self.store.shared_lease(ttl, deadline).await
    }

    async fn read_barrier(&self, deadline: Instant) -> Result<u64, StoreError> {
        if self.is_cut_off.load(Ordering::Relaxed) {
            sleep_until(deadline).await;
            return Err(StoreError::NoQuorum);
        }
        self.store.read_barrier(deadline).await
    }

    fn state(&self) -> Arc<State> {
        self.store.state()
    }
}

struct Master {
    replica: Arc<Replica>,
    tokens: Arc<UserTokens>,
}

impl Master {
    fn start() -> Master {
        let store = MemoryStore::new(Cache::new(Limits::default()));
        let replica = Arc::new(Replica { store, is_cut_off: AtomicBool::new(false) });
        let tokens = Arc::new(UserTokens::new(replica.clone(), Arc::new(SystemEnvironment)));
        tokio::spawn(tokens.clone().run());
        Master { replica, tokens }
    }

    /// Adds a user, and returns their token and the access of an open request.
    async fn connect(&self, name: &str) -> (String, RevocableAccess) {
        let mut record = UserRecord::default();
        record.name = name.to_owned();
        record.uid = SystemEnvironment.uid();
        record.expires = Timestamp::MAX;
        let token = record.issue_token(&SystemEnvironment.random());
        self.write(record.create());
        let access = self.authenticate(&token).await.unwrap();
        (token, access)
    }

    async fn authenticate(&self, token: &str) -> Result<RevocableAccess, u16> {
        let found = self.tokens.authenticate(&UserToken::parse(token).unwrap()).await;
        found.map_err(|status| status.code)?.map(|(_, access)| access).ok_or(401)
    }

    fn stored(&self, name: &str) -> StoredUser {
        StoredUser::get(&self.replica.state(), name).unwrap()
    }

    fn write(&self, txn: Txn) {
        self.replica.store.apply(Body::Txn(txn));
    }
}

async fn ends_in_time(access: &RevocableAccess) -> bool {
    timeout(PROMISED, access.clone().ended()).await.is_ok()
}

#[tokio::test(start_paused = true)]
async fn revocation_ends_only_that_users_requests_and_a_late_use_does_not_undo_it() {
    let master = Master::start();
    let (token, jane) = master.connect("jane").await;
    let (_, omar) = master.connect("omar").await;
    assert!(!ends_in_time(&jane).await);
    let stored = master.stored("jane");
    master.write(stored.revoke());
    master.write(stored.record_use(Timestamp::now()));
    assert_eq!(master.authenticate(&token).await.err(), Some(401));
    assert!(ends_in_time(&jane).await);
    assert!(!ends_in_time(&omar).await);
}

#[tokio::test(start_paused = true)]
async fn new_user_of_the_same_name_does_not_keep_old_requests_open() {
    let master = Master::start();
    let (_, old) = master.connect("jane").await;
    master.write(master.stored("jane").delete());
    let (_, new) = master.connect("jane").await;
    assert!(ends_in_time(&old).await);
    assert!(!ends_in_time(&new).await);
}

#[tokio::test(start_paused = true)]
async fn requests_survive_an_election_but_end_on_a_master_that_is_cut_off() {
    let master = Master::start();
    let (token, access) = master.connect("jane").await;
    master.replica.is_cut_off.store(true, Ordering::Relaxed);
    sleep(Duration::from_millis(1_200)).await;
    master.replica.is_cut_off.store(false, Ordering::Relaxed);
    assert!(!ends_in_time(&access).await);

    master.replica.is_cut_off.store(true, Ordering::Relaxed);
    assert!(ends_in_time(&access).await);
    assert_eq!(master.authenticate(&token).await.err(), Some(503));
}
