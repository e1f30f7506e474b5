//! The store's Prometheus histograms and counters.
//!
//! Names are etcd's where the meaning is the same, so that existing dashboards and alerts keep working. Current values
//! (such as the leader or the applied index) are collected at scrape time, in `api/collector.rs`.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::Registry;
use tokio::time::Instant;
use xebec_kv::{Body, Event};

use crate::metrics::slow::SlowLog;
use crate::tuning::Tuning;

/// The same threshold as etcd's.
const SLOW_READ_INDEX: Duration = Duration::from_millis(100);

/// The histograms and counters of one member. Clones share them.
#[derive(Clone, Debug)]
pub(crate) struct Instruments {
    fsync: Histogram,
    commit: Histogram,
    apply: Histogram,
    snapshot: Histogram,
    pending: Gauge,
    failed: Counter,
    leader_changes: Counter,
    slow_applies: Counter<u64, AtomicU64>,
    txns: Counter,
    puts: Counter,
    deletes: Counter,
    compacted: Counter,
    leases: LeaseCounters,
    failed_heartbeats: Counter,
    failed_read_indexes: Counter,
    slow_read_indexes: Counter,
    slow_fsync: Arc<SlowLog>,
    slow_apply: Arc<SlowLog>,
}

/// Lease counters.
#[derive(Clone, Debug, Default)]
struct LeaseCounters {
    granted: Counter,
    renewed: Counter,
    revoked: Counter,
    expired: Counter,
}

/// Counts a proposal as pending until dropped.
pub(crate) struct PendingGuard(Gauge);

impl Drop for PendingGuard {
    fn drop(&mut self) {
        self.0.dec();
    }
}

/// An in-flight heartbeat. Counts as failed if dropped without a response.
pub(crate) struct HeartbeatGuard(Option<Counter>);

impl HeartbeatGuard {
    pub(crate) fn answered(mut self) {
        self.0 = None;
    }
}

impl Drop for HeartbeatGuard {
    fn drop(&mut self) {
        if let Some(failed) = self.0.take() {
            failed.inc();
        }
    }
}

impl Instruments {
    pub(crate) fn new(tuning: &Tuning) -> Instruments {
        // etcd's buckets: from 1 ms to 8 s, apply from 0.1 ms.
        let disk = || Histogram::new(exponential_buckets(0.001, 2.0, 14));
        Instruments {
            fsync: disk(),
            commit: disk(),
            apply: Histogram::new(exponential_buckets(0.0001, 2.0, 20)),
            snapshot: Histogram::new(exponential_buckets(0.01, 2.0, 16)),
            pending: Gauge::default(),
            failed: Counter::default(),
            leader_changes: Counter::default(),
            slow_applies: Counter::default(),
            txns: Counter::default(),
            puts: Counter::default(),
            deletes: Counter::default(),
            compacted: Counter::default(),
            leases: LeaseCounters::default(),
            failed_heartbeats: Counter::default(),
            failed_read_indexes: Counter::default(),
            slow_read_indexes: Counter::default(),
            slow_fsync: Arc::new(SlowLog::new("fsync", tuning.slow_fsync)),
            slow_apply: Arc::new(SlowLog::new("apply", tuning.slow_apply)),
        }
    }

    /// Records a log sync.
    pub(crate) fn synced(&self, took: Duration, path: &Path) {
        self.fsync.observe(took.as_secs_f64());
        self.slow_fsync.record(took, || path.display().to_string());
    }

    /// Records a completed checkpoint.
    pub(crate) fn checkpointed(&self, took: Duration) {
        self.commit.observe(took.as_secs_f64());
    }

    /// Records a completed snapshot.
    pub(crate) fn snapshotted(&self, took: Duration) {
        self.snapshot.observe(took.as_secs_f64());
    }

    /// Records the time taken to apply a command.
    pub(crate) fn applied(&self, took: Duration, describe: impl FnOnce() -> String) {
        self.apply.observe(took.as_secs_f64());
        if self.slow_apply.is_slow(took) {
            self.slow_applies.inc();
            self.slow_apply.record(took, describe);
        }
    }

    /// Counts the effects of a command that was not rejected.
    pub(crate) fn changed(&self, body: &Body, events: &[Event]) {
        match body {
            Body::Txn(_) => self.txns.inc(),
            Body::LeaseGrant { .. } => self.leases.granted.inc(),
            Body::LeaseRenew { .. } => self.leases.renewed.inc(),
            Body::LeaseRevoke { .. } => self.leases.revoked.inc(),
            Body::Compact { .. } | Body::HashCheck { .. } => 0,
        };
        let puts = events.iter().filter(|event| event.current.is_some()).count();
        self.puts.inc_by(puts as u64);
        self.deletes.inc_by((events.len() - puts) as u64);
    }

    /// Counts an expired lease that this leader has revoked.
    pub(crate) fn lease_expired(&self) {
        self.leases.expired.inc();
    }

    /// Starts tracking a heartbeat that is about to be sent.
    pub(crate) fn heartbeat(&self) -> HeartbeatGuard {
        HeartbeatGuard(Some(self.failed_heartbeats.clone()))
    }

    /// Counts versions removed by compaction.
    pub(crate) fn compacted(&self, versions: u64) {
        self.compacted.inc_by(versions);
    }

    /// Records a ReadIndex request.
    pub(crate) fn read_index(&self, took: Duration, failed: bool) {
        if failed {
            self.failed_read_indexes.inc();
        } else if took >= SLOW_READ_INDEX {
            self.slow_read_indexes.inc();
        }
    }

    /// Logs a batch if applying it and notifying the observer was slow.
    pub(crate) fn applied_batch(&self, start: Instant, describe: impl FnOnce() -> String) {
        self.slow_apply.record(start.elapsed(), describe);
    }

    pub(crate) fn proposed(&self) -> PendingGuard {
        self.pending.inc();
        PendingGuard(self.pending.clone())
    }

    pub(crate) fn proposal_failed(&self) {
        self.failed.inc();
    }

    pub(crate) fn leader_changed(&self) {
        self.leader_changes.inc();
    }

    pub(crate) fn register(&self, registry: &mut Registry) {
        let histograms = [
            ("etcd_disk_wal_fsync_duration_seconds", "Latency of write-ahead log syncs", &self.fsync),
            ("etcd_disk_backend_commit_duration_seconds", "Latency of checkpoint writes", &self.commit),
            ("etcd_server_apply_duration_seconds", "Latency of applying a command", &self.apply),
            ("etcd_snap_fsync_duration_seconds", "Latency of snapshot writes", &self.snapshot),
        ];
        for (name, help, histogram) in histograms {
            registry.register(name, help, histogram.clone());
        }
        registry.register("etcd_server_proposals_pending", "Pending proposals of this member", self.pending.clone());
        let counters = [
            ("etcd_server_proposals_failed", "Proposals of this member that failed", &self.failed),
            ("etcd_server_leader_changes_seen", "Leader changes seen by this member", &self.leader_changes),
            ("etcd_server_slow_apply", "Commands that took too long to apply", &self.slow_applies),
            (
                "etcd_server_read_indexes_failed",
                "Linearizable reads that failed to get a read index",
                &self.failed_read_indexes,
            ),
            ("etcd_server_slow_read_indexes", "Linearizable reads that waited 100 ms or more", &self.slow_read_indexes),
            ("etcd_mvcc_txn", "Transactions applied", &self.txns),
            ("etcd_mvcc_put", "Keys put", &self.puts),
            ("etcd_mvcc_delete", "Keys deleted", &self.deletes),
            ("etcd_server_heartbeat_send_failures", "Heartbeats of this leader that failed", &self.failed_heartbeats),
            ("etcd_debugging_lease_granted", "Leases granted", &self.leases.granted),
            ("etcd_debugging_lease_renewed", "Leases renewed", &self.leases.renewed),
            ("etcd_debugging_lease_revoked", "Leases revoked, the expired ones included", &self.leases.revoked),
            ("etcd_debugging_server_lease_expired", "Leases that expired under this leader", &self.leases.expired),
            ("etcd_debugging_mvcc_db_compaction_keys", "Key versions removed by compaction", &self.compacted),
        ];
        for (name, help, counter) in counters {
            registry.register(name, help, counter.clone());
        }
    }
}
