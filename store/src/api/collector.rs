//! The metrics that are read from a running member at scrape time, such as the leader and the applied index.

use std::fmt;
use std::path::Path;
use std::sync::Arc;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;

use super::core::Core;

/// Registers all of a member's metrics.
pub(super) fn register(core: &Arc<Core>, registry: &mut Registry) {
    core.instruments.register(registry);
    registry.register_collector(Box::new(StatusCollector(core.clone())));
}

/// Collects the metrics that are read at scrape time.
struct StatusCollector(Arc<Core>);

impl fmt::Debug for StatusCollector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "StatusCollector(member {})", self.0.node.id)
    }
}

impl Collector for StatusCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        let status = self.0.status();
        let state = self.0.applied_state.image().state.clone();
        let committed = self.0.committed_index().max(status.applied_index);
        let feed = self.0.applied_state.feed();
        let counters = [
            ("etcd_debugging_mvcc_events", "Events sent to watches", feed.events()),
            (
                "xebec_store_watch_history_reads",
                "Reads from history by watches that were behind the cached changes",
                feed.history_reads(),
            ),
            ("etcd_disk_wal_write_bytes", "Bytes written to the log", self.0.wal.written()),
            ("etcd_server_proposals_committed", "Index of the last log entry known to be committed", committed),
            ("etcd_server_proposals_applied", "Index of the last applied log entry", status.applied_index),
        ];
        for (name, help, value) in counters {
            let encoder = encoder.encode_descriptor(name, help, None, MetricType::Counter)?;
            ConstCounter::new(value).encode(encoder)?;
        }
        // A member on an old disk may know none of the others.
        let diverged = self.0.comparison.divergence().map_or(0, |found| found.others.len().max(1) as u64);
        let gauges = [
            ("etcd_server_has_leader", "Whether an active leader exists", u64::from(status.has_live_leader())),
            ("etcd_server_is_leader", "Whether this member is the leader", u64::from(status.leadership.is_leader)),
            ("etcd_server_is_learner", "Whether this member is a learner", u64::from(!status.is_voter())),
            (
                "etcd_mvcc_db_total_size_in_bytes",
                "Size of the log, checkpoint and snapshots on disk",
                disk_bytes(&self.0.data_dir),
            ),
            (
                "etcd_mvcc_db_total_size_in_use_in_bytes",
                "Size of all keys and values, including history",
                state.bytes(),
            ),
            ("etcd_debugging_mvcc_keys_total", "Number of keys", state.keys()),
            ("etcd_debugging_mvcc_watcher_total", "Open watches of the store", feed.watchers()),
            ("etcd_debugging_mvcc_current_revision", "The current revision", status.revision),
            ("etcd_debugging_mvcc_compact_revision", "The oldest readable revision", status.compact_revision),
            ("xebec_store_term", "The current Raft term", status.leadership.term),
            ("xebec_store_last_log_index", "Index of the last entry in this member's log", status.last_log_index),
            ("xebec_store_members", "Members of the cluster", status.members.len() as u64),
            ("xebec_store_diverged_members", "Members whose state differs from this member's", diverged),
            ("xebec_store_free_bytes", "Free space on the store's file system", self.0.space.free()),
            (
                "xebec_store_no_space",
                "Whether writes are rejected because disk space is low",
                u64::from(self.0.space.is_low()),
            ),
        ];
        for (name, help, value) in gauges {
            let encoder = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            ConstGauge::new(value).encode(encoder)?;
        }
        let labels = [
            ("etcd_server_id", "This member's id", ("server_id", format!("{:x}", status.node_id))),
            ("etcd_server_version", "Xebec's version", ("server_version", env!("CARGO_PKG_VERSION").to_owned())),
        ];
        for (name, help, label) in labels {
            let mut encoder = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            ConstGauge::new(1_u64).encode(encoder.encode_family(&[label])?)?;
        }
        Ok(())
    }
}

/// Returns the store's size on disk.
fn disk_bytes(data_dir: &Path) -> u64 {
    let parts = ["wal", "snap", "state.sled"].map(|part| data_dir.join(part));
    parts.iter().map(|dir| bytes_in(dir)).sum()
}

/// Returns the total size of a directory's files. Files deleted during the scan are skipped.
fn bytes_in(dir: &Path) -> u64 {
    let Ok(entries) = std::fs::read_dir(dir) else { return 0 };
    entries
        .flatten()
        .filter_map(|entry| entry.metadata().ok())
        .filter(|file| file.is_file())
        .map(|file| file.len())
        .sum()
}
