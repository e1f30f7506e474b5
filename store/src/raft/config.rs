//! The openraft configuration and the reasons for it.

use std::sync::Arc;
use std::time::Duration;

use openraft::{Config, ConfigError, SnapshotPolicy};

use crate::tuning::Timing;

/// How long a member may take to verify and install a snapshot after its last byte has arrived.
const SNAPSHOT_INSTALL_TIMEOUT: Duration = Duration::from_secs(300);
/// openraft rejects writes whenever a round trip exceeds its lease, which is fixed. So the lease is longer than any
/// election timeout, and `election/` applies a measured one instead.
const FIXED_LEASE: Duration = Duration::from_secs(60);

/// Returns the openraft configuration for `timing`.
pub(crate) fn raft_config(cluster: &str, timing: Timing) -> Result<Arc<Config>, ConfigError> {
    let config = Config {
        cluster_name: cluster.to_owned(),
        // `election/` triggers heartbeats and elections, based on its measurements.
        enable_tick: false,
        heartbeat_interval: millis(timing.heartbeat),
        election_timeout_min: millis(timing.election_timeout) * 3 / 5,
        election_timeout_max: millis(FIXED_LEASE),
        install_snapshot_timeout: millis(SNAPSHOT_INSTALL_TIMEOUT),
        max_payload_entries: 4096,
        // A lagging follower gets entries as long as they exist, and a snapshot only once they are purged.
        replication_lag_threshold: u64::MAX,
        // `maintenance/` triggers snapshots. It also counts bytes, and retains the log back to the older of two
        // snapshots.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX / 2,
        // A member that returns after a partition or restart must not depose a healthy leader.
        enable_pre_vote: Some(true),
        // A restarted leader that resumed without an election would not know what was committed while it was down, and
        // would serve linearizable reads from a stale state.
        enable_leader_restore: Some(false),
        // A member on an old copy of its whole disk lacks entries that it had acknowledged. Without this the leader
        // would never resend them. Until they have arrived, `agreement.rs` keeps the member's vote from doing harm.
        allow_log_reversion: Some(true),
        // Redial quickly, so that a restarted peer does not wait long for its leader.
        backoff: "50ms 100ms ...400ms".to_owned(),
        ..Config::default()
    };
    config.validate().map(Arc::new)
}

fn millis(duration: Duration) -> u64 {
    duration.as_millis() as u64
}
