//! Automatic backups. Each master takes snapshots on a schedule and retains some on its disk. If an S3-compatible store
//! is configured, one snapshot per scheduled time is also uploaded there.
//!
//! [`SnapshotManager`] drives the work and reports metrics and status. Pure modules decide what is due (`timing`),
//! which snapshots an operation applies to (`task`), how they are named (`name`) and which are retained (`retention`).
//! A `StorageLocation` is either a master's snapshot directory or the bucket that all masters share. `requests` runs
//! operator requests against all locations.
//!
//! No state is carried between runs: the existing snapshots determine what is missing.

mod bucket;
mod error;
mod local_dir;
mod manager;
mod name;
mod requests;
mod retention;
mod status;
mod task;
mod timing;

use std::path::PathBuf;

use async_trait::async_trait;
pub use bucket::{Address, AddressError, Bucket, BucketConfig, Endpoint, EndpointError, S3Error};
pub use error::SnapshotError;
pub use manager::{FailureReporter, SnapshotManager, SnapshotManagerParts};
pub use name::{NameError, SnapshotName};
pub use retention::Retention;
pub use task::SnapshotTask;
use xebec_model::workloads::cron::Schedule;

pub use crate::compat::deprecated_cluster_snapshots_aliases::*;

/// Name of the default snapshot directory, inside a master's data directory.
pub const DIRECTORY: &str = "snapshots";

/// When a master takes snapshots, where it stores them, and how many it retains.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotConfig {
    /// Evaluated in the machine's time zone. `None` means on demand only.
    pub schedule: Option<Schedule>,
    /// Applies to each storage location separately.
    pub retention: Retention,
    /// Defaults to [`DIRECTORY`] in the data directory.
    pub dir: Option<PathBuf>,
    /// The bucket that receives one snapshot per scheduled time.
    pub bucket: Option<BucketConfig>,
}

impl Default for SnapshotConfig {
    fn default() -> Self {
        let schedule = Schedule::parse("0 */12 * * *").expect("the default schedule is valid");
        SnapshotConfig { schedule: Some(schedule), retention: Retention::default(), dir: None, bucket: None }
    }
}

/// A snapshot in a storage location.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotInfo {
    /// Id of the cluster that the snapshot was taken from.
    pub cluster: String,
    /// Encodes when the snapshot was taken, and by which master.
    pub name: SnapshotName,
    pub bytes: u64,
}

/// A place where snapshots are stored: a local directory or a bucket.
#[async_trait]
trait StorageLocation: Send + Sync {
    /// Lists the snapshots of a cluster, in any order.
    async fn list(&self, cluster: &str) -> Result<Vec<SnapshotInfo>, SnapshotError>;
    /// Deletes a snapshot. Succeeds if it does not exist.
    async fn remove(&self, snapshot: &SnapshotInfo) -> Result<(), SnapshotError>;
}
