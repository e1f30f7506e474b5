//! Log warnings about slow operations.

use std::io::{self, Write};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use tokio::time::sleep;
use tracing::Level;
use xebec_kv::{Op, Txn};

use super::certificates::Ca;
use super::test_cluster::{put, test_deadline, wait_until};
use crate::disk::faulty::{Fault, Faults, FaultyDisk, Operation, When};
use crate::{Environment, NoObserver, RealDisk, Store, StoreConfig, Tuning};

/// The captured log output of this process.
static LOGGED: Mutex<Vec<u8>> = Mutex::new(Vec::new());

struct CapturedLog;

impl CapturedLog {
    fn log(&self) -> MutexGuard<'static, Vec<u8>> {
        LOGGED.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether a single line contains all of `words`.
    fn has_line_with(&self, words: &[&str]) -> bool {
        let log = self.log();
        String::from_utf8_lossy(&log).lines().any(|line| words.iter().all(|word| line.contains(word)))
    }
}

impl Write for CapturedLog {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.log().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

async fn open(dir: &std::path::Path, faults: &Faults) -> Store {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let disk = Arc::new(FaultyDisk::new(Arc::new(RealDisk), faults.clone()));
    let config = StoreConfig {
        data_dir: dir.to_owned(),
        cluster_id: "slow".to_owned(),
        node_id: 1,
        has_history: false,
        name: "m1".to_owned(),
        peer_address: address.clone(),
        api_address: address,
        world: Environment { disk, ..Environment::real(listener, Ca::new().peer_tls(1)) },
        observer: Arc::new(NoObserver),
        tuning: Tuning { slow_apply: Duration::from_micros(100), ..Tuning::default() },
    };
    let store = Store::open(config).await.unwrap();
    store.initialize().await.unwrap();
    wait_until("the member is the leader", || store.leadership().borrow().is_leader).await;
    store
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_sync_and_slow_apply_each_log_a_warning() {
    let subscriber = tracing_subscriber::fmt().with_max_level(Level::WARN).with_ansi(false).with_writer(|| CapturedLog);
    tracing::subscriber::set_global_default(subscriber.finish())
        .expect("no other test in this crate sets a global subscriber");
    let (dir, faults) = (tempfile::tempdir().unwrap(), Faults::default());
    let store = open(dir.path(), &faults).await;
    let log = dir.path().join("wal").display().to_string();
    faults.add(Operation::Sync, ".seg", When::Nth(1), Fault::Slow(Duration::from_millis(300)));
    store.txn(put("/slow/sync", "1"), test_deadline()).await.unwrap();
    let expected = ["WARN", "slow", "operation=\"fsync\"", "threshold_ms=250", &log];
    wait_until("the slow sync is logged", || CapturedLog.has_line_with(&expected)).await;

    // The warning is limited to one per second, and another command may have used it.
    let op = |n: usize| Op::Put { key: format!("/slow/apply/{n:04}").into(), value: Bytes::new(), lease: 0 };
    let large_txn = Txn { success: (0..1_000).map(op).collect(), ..Txn::default() };
    let expected =
        ["WARN", "slow", "operation=\"apply\"", "transaction of 1000 operations, the first on /slow/apply/0000"];
    let deadline = test_deadline();
    while !CapturedLog.has_line_with(&expected) {
        assert!(tokio::time::Instant::now() < deadline, "the slow transaction was not logged");
        store.txn(large_txn.clone(), test_deadline()).await.unwrap();
        sleep(Duration::from_millis(300)).await;
    }
    store.kill().await;
}
