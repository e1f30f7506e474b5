//! Takes scheduled and on-demand snapshots, uploads them to the object store, and prunes old ones.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use jiff::tz::TimeZone;
use prometheus_client::registry::Registry;
use tokio::sync::{Mutex, Semaphore};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use xebec_proto::causes::chain;
use xebec_proto::task;
use xebec_proto::v1::SnapshotStanding;
use xebec_store::{RealDisk, Store, StoreStatus, Tuning};

use super::local_dir::{SnapshotDir, file_error};
use super::status::{DISK, STORE, SnapshotStatus};
use super::timing::{MasterRank, ScheduleAction, ScheduleProgress, next_action};
use super::{
    Bucket, BucketConfig, Endpoint, SnapshotConfig, SnapshotError, SnapshotInfo, SnapshotName, SnapshotTask,
    StorageLocation,
};

/// Timeout for a quorum to confirm the latest write.
const READ_BARRIER_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for writing a snapshot, and separately for waiting until the previous write finishes.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10 * 60);
/// Maximum number of concurrent operations on the snapshot directory.
const MAX_DISK_THREADS: usize = 4;
/// Interval between checks whether this master has become a voter.
const JOIN_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long a change of the clock or of the membership may go unnoticed.
const MAX_SLEEP: Duration = Duration::from_secs(60);

/// A `since` value that no existing snapshot satisfies, which forces a new snapshot.
pub(super) const FORCE_NEW: Timestamp = Timestamp::MAX;
/// A `since` value that every snapshot satisfies.
const ANY_TIME: Timestamp = Timestamp::UNIX_EPOCH;

/// A callback that reports a failure message to operators.
pub type FailureReporter = Box<dyn Fn(String) + Send + Sync>;

/// Arguments of [`SnapshotManager::new`].
pub struct SnapshotManagerParts {
    /// The replicated store to take snapshots of.
    pub store: Store,
    pub config: SnapshotConfig,
    /// The local snapshot directory.
    pub dir: PathBuf,
    /// This master's name.
    pub master: String,
    pub cluster_id: String,
    /// Ids of the clusters that this cluster was created from.
    pub supersedes: Vec<String>,
    /// Reports a failed snapshot.
    pub tell: FailureReporter,
}

/// Takes, uploads and prunes the snapshots of one master.
pub struct SnapshotManager {
    store: Store,
    config: SnapshotConfig,
    local_dir: SnapshotDir,
    cluster_id: String,
    supersedes: Vec<String>,
    status: SnapshotStatus,
    report_failure: FailureReporter,
    /// Held while a snapshot is being written.
    writing: Arc<Mutex<()>>,
}

impl SnapshotManager {
    /// Starts no work; see `run`.
    pub fn new(parts: SnapshotManagerParts) -> SnapshotManager {
        let SnapshotManagerParts { store, config, dir, master, cluster_id, supersedes, tell: report_failure } = parts;
        // Larger than the reserve at which the store raises its no-space alarm, so that a backup never triggers the
        // alarm.
        let reserve = 2 * Tuning::default().space_reserve;
        let local_dir = SnapshotDir {
            disk: Arc::new(RealDisk),
            dir,
            master,
            reserve,
            threads: Arc::new(Semaphore::new(MAX_DISK_THREADS)),
        };
        let status = SnapshotStatus::new(if config.bucket.is_some() { &[DISK, STORE] } else { &[DISK] });
        SnapshotManager {
            store,
            config,
            local_dir,
            cluster_id,
            supersedes,
            status,
            report_failure,
            writing: Arc::default(),
        }
    }

    /// Takes scheduled snapshots until shutdown.
    pub async fn run(self: Arc<Self>, shutdown: CancellationToken) {
        let work = async {
            self.load_initial_status().await;
            self.run_schedule().await;
        };
        shutdown.run_until_cancelled(work).await;
    }

    pub fn register(&self, registry: &mut Registry) {
        self.status.register(registry);
    }

    /// Returns the time of the latest snapshot and any current failure.
    pub fn status(&self) -> SnapshotStanding {
        self.status.to_wire(&self.local_dir.master)
    }

    pub(super) fn master(&self) -> &str {
        &self.local_dir.master
    }

    /// The object store that snapshots are uploaded to.
    pub(super) fn bucket(&self) -> Option<&BucketConfig> {
        self.config.bucket.as_ref()
    }

    /// Returns a local snapshot taken at or after `since`, taking one if there is none.
    pub(super) async fn save(&self, since: Timestamp) -> Result<SnapshotInfo, SnapshotError> {
        let saved = self.ensure_local(since).await;
        self.record_result(DISK, saved.as_ref().map(Some));
        saved
    }

    /// Uploads the snapshot unless the bucket already has one that any master took at or after `since`. Returns the
    /// newest snapshot in the bucket.
    pub(super) async fn upload(
        &self,
        config: &BucketConfig,
        snapshot: &SnapshotInfo,
        since: Timestamp,
    ) -> Result<SnapshotInfo, SnapshotError> {
        let copied = self.ensure_uploaded(config, snapshot, since).await;
        self.record_result(STORE, copied.as_ref().map(Some));
        copied
    }

    /// Runs a task on this master's disk.
    pub(super) async fn run_on_disk(&self, task: &SnapshotTask) -> Result<Vec<SnapshotInfo>, SnapshotError> {
        let chosen = self.run_task(task, &self.local_dir).await;
        if *task != SnapshotTask::List
            && let Ok(newest) = self.newest(&self.local_dir, ANY_TIME).await
        {
            self.status.set_newest_on_disk(newest.map(|snapshot| snapshot.name.taken));
        }
        chosen
    }

    /// Runs a task on the bucket.
    pub(super) async fn run_in_bucket(
        &self,
        config: &BucketConfig,
        task: &SnapshotTask,
    ) -> Result<Vec<SnapshotInfo>, SnapshotError> {
        self.run_task(task, &Bucket::open(config)?).await
    }

    /// Initializes the status from the existing snapshots. An unusable bucket is thus reported at startup, not only
    /// when a snapshot is due.
    async fn load_initial_status(&self) {
        self.record_result(DISK, self.newest(&self.local_dir, ANY_TIME).await.as_ref().map(Option::as_ref));
        let Some(config) = &self.config.bucket else { return };
        if config.endpoint.as_ref().is_some_and(Endpoint::is_plaintext) {
            tracing::warn!(store = %config.address, "snapshots contain the whole cluster state and are sent to this object store unencrypted");
        }
        let newest = async { self.newest(&Bucket::open(config)?, ANY_TIME).await };
        self.record_result(STORE, newest.await.as_ref().map(Option::as_ref));
    }

    async fn run_schedule(&self) {
        let Some(schedule) = &self.config.schedule else { return };
        let zone = TimeZone::system();
        // A master that is still joining has only part of the state.
        while !self.store.status().is_voter() {
            sleep(JOIN_POLL_INTERVAL).await;
        }
        let mut progress = ScheduleProgress::new(Timestamp::now());
        loop {
            let now = Timestamp::now();
            match next_action(schedule, &zone, master_rank(&self.store.status()), progress, now) {
                ScheduleAction::Snapshot(since) => {
                    let is_done = self.ensure_scheduled_snapshot(since).await;
                    progress = progress.after_attempt(since, is_done, Timestamp::now());
                }
                ScheduleAction::Wait(until) => {
                    let remaining = Duration::try_from(until.duration_since(now)).unwrap_or_default();
                    sleep(remaining.min(MAX_SLEEP)).await;
                }
                ScheduleAction::Never => return,
            }
        }
    }

    /// Ensures that a snapshot for this scheduled time exists locally and in the bucket. Returns whether that
    /// succeeded.
    async fn ensure_scheduled_snapshot(&self, since: Timestamp) -> bool {
        let Ok(snapshot) = self.save(since).await else { return false };
        match &self.config.bucket {
            Some(config) => self.upload(config, &snapshot, since).await.is_ok(),
            None => true,
        }
    }

    async fn ensure_local(&self, since: Timestamp) -> Result<SnapshotInfo, SnapshotError> {
        let snapshot = match self.newest(&self.local_dir, since).await? {
            Some(existing) => existing,
            None => self.take().await?,
        };
        self.run_task(&SnapshotTask::Prune(None), &self.local_dir).await.map(|_| snapshot)
    }

    async fn ensure_uploaded(
        &self,
        config: &BucketConfig,
        snapshot: &SnapshotInfo,
        since: Timestamp,
    ) -> Result<SnapshotInfo, SnapshotError> {
        let bucket = Bucket::open(config)?;
        let newest = match self.newest(&bucket, since).await? {
            Some(existing) => existing,
            None => {
                bucket.upload(snapshot, self.local_dir.open(snapshot).await?).await?;
                tracing::info!(name = %snapshot.name, store = %config.address, "uploaded snapshot");
                snapshot.clone()
            }
        };
        self.run_task(&SnapshotTask::Prune(None), &bucket).await.map(|_| newest)
    }

    /// Writes a snapshot of the current state, as confirmed by a quorum.
    async fn take(&self) -> Result<SnapshotInfo, SnapshotError> {
        let timed_out = |_| {
            let (place, seconds) = (self.local_dir.dir.display().to_string(), WRITE_TIMEOUT.as_secs());
            SnapshotError::TimedOut { operation: "write a snapshot to", place, seconds }
        };
        let write_guard = timeout(WRITE_TIMEOUT, self.writing.clone().lock_owned()).await.map_err(timed_out)?;
        self.store.read_barrier(Instant::now() + READ_BARRIER_TIMEOUT).await.map_err(SnapshotError::State)?;
        let (revision, mut chunks) = self.store.export_with_revision();
        let name = SnapshotName::new(Timestamp::now(), revision, &self.local_dir.master);
        let (local_dir, cluster) = (self.local_dir.clone(), self.cluster_id.clone());
        let writing = task::spawn_blocking(move || {
            // The lock stays held until the write ends, even if the caller has timed out.
            let _held = write_guard;
            local_dir.write(&cluster, &name, std::iter::from_fn(|| chunks.blocking_recv()))
        });
        let written = timeout(WRITE_TIMEOUT, writing).await.map_err(timed_out)?;
        let snapshot =
            written.map_err(std::io::Error::other).map_err(file_error("write to", &self.local_dir.dir))??;
        tracing::info!(name = %snapshot.name, bytes = snapshot.bytes, "saved snapshot");
        Ok(snapshot)
    }

    /// Returns the newest snapshot in a location, if it was taken at or after `since`.
    async fn newest(
        &self,
        location: &dyn StorageLocation,
        since: Timestamp,
    ) -> Result<Option<SnapshotInfo>, SnapshotError> {
        let (snapshots, now) = (location.list(&self.cluster_id).await?, Timestamp::now());
        let recent = snapshots
            .into_iter()
            .filter(|snapshots| snapshots.name.taken >= since && !snapshots.name.is_in_future(now));
        Ok(recent.max_by(|entry, other| entry.name.cmp(&other.name)))
    }

    /// Runs a task on one location and returns the affected snapshots.
    async fn run_task(
        &self,
        task: &SnapshotTask,
        location: &dyn StorageLocation,
    ) -> Result<Vec<SnapshotInfo>, SnapshotError> {
        let mut snapshots = Vec::new();
        for cluster in std::iter::once(&self.cluster_id).chain(&self.supersedes) {
            snapshots.extend(location.list(cluster).await?);
        }
        let chosen = task.select(snapshots, &self.cluster_id, self.config.retention, Timestamp::now());
        if *task != SnapshotTask::List {
            for snapshots in &chosen {
                location.remove(snapshots).await?;
                tracing::info!(name = %snapshots.name, "deleted snapshot");
            }
        }
        Ok(chosen)
    }

    /// Records the result of an attempt, and reports a failure.
    fn record_result(&self, location: &'static str, newest: Result<Option<&SnapshotInfo>, &SnapshotError>) {
        match newest {
            Ok(newest) => self.status.succeeded(location, newest.map(|snapshot| snapshot.name.taken)),
            Err(error) => {
                let reason = chain(error);
                tracing::error!(error = %reason, "snapshot operation failed");
                (self.report_failure)(format!("{}: {reason}", self.local_dir.master));
                self.status.failed(location, reason);
            }
        }
    }
}

/// Returns this master's position among all masters, ordered by member id.
fn master_rank(status: &StoreStatus) -> MasterRank {
    let before = status.members.iter().filter(|entry| entry.member.id < status.node_id);
    MasterRank { index: before.count(), count: status.members.len().max(1) }
}
