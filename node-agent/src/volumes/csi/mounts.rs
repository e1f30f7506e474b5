//! Mounts, expands and unmounts pod volumes through their drivers.
//!
//! ```text
//! marked in use in Node status ─▶ staged (once per node) ─▶ published (per pod) ══ the pod runs
//!                           unstaged after the last pod ◀─ unpublished ◀═══════════════════╝
//! ```

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tokio::sync::OwnedMutexGuard;
use xebec_node_plan::desired::Desired;
use xebec_node_plan::storage::csi::held_volumes::{HeldVolume, RequestedPath, VolumeId};
use xebec_node_plan::storage::csi::request::{DriverVolume, Expansion, VolumeRequestError, requests};
use xebec_node_plan::storage::volumes::ClaimError;
use xebec_proto::task;

use super::builtin::{disk, shared_resource};
use super::directories::{create_dir, failed, read_mount_table, remove, resolve_parent};
use super::driver::Driver;
use super::{Csi, CsiError};
use crate::volumes::{self, DiskRecord, VolumeError};

/// Timeout for the masters to record a volume as in use. The write takes milliseconds, a leader election seconds.
const MARK_IN_USE_TIMEOUT: Duration = Duration::from_secs(30);

/// Minimum interval for querying the volume limit of a driver that has reached it.
const LIMIT_REFRESH_INTERVAL: Duration = Duration::from_secs(10);

/// Which of a pod's volumes to process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VolumeSelection {
    /// All volumes that are not mounted yet.
    Missing,
    /// Volumes whose driver sets `requiresRepublish`.
    Renewed,
    /// Expanded volumes whose file system still has to be resized.
    Grown,
}

impl VolumeSelection {
    fn includes(self, volume: &DriverVolume) -> bool {
        match self {
            VolumeSelection::Missing => true,
            VolumeSelection::Renewed => volume.is_renewed,
            VolumeSelection::Grown => volume.growth.is_some(),
        }
    }
}

impl Csi {
    /// Mounts or expands the selected volumes of a pod. Returns false if it first had to wait for the masters to mark a
    /// volume in use. `desired` may be stale by then, so the caller must call again with the current state.
    pub async fn mount(&self, desired: &Arc<Desired>, selection: VolumeSelection) -> Result<bool, VolumeError> {
        let volume_requests = requests(desired, &self.driver_specs());
        if let Err(VolumeRequestError { why: ClaimError::NoRoom { driver: name, .. }, .. }) = &volume_requests
            && let Some(driver) = self.drivers.due(name, LIMIT_REFRESH_INTERVAL)
        {
            // Refresh the limit, so that no more pods are scheduled here than it allows.
            self.drivers.clone().refresh_volume_limit(name.clone(), driver).await;
        }
        let mut volume_requests =
            volume_requests.map_err(|obstacle| VolumeError::Claim { volume: obstacle.volume, source: obstacle.why })?;
        volume_requests.retain(|volume| selection.includes(volume));
        self.record_usage(desired, &volume_requests)?;
        if let Some((volume, name)) = self.find_not_marked_in_use(&volume_requests) {
            let marked = tokio::time::timeout(MARK_IN_USE_TIMEOUT, self.uplink.volume_acknowledged(&name)).await;
            return marked.map(|()| false).map_err(|_| failed_mount(volume, CsiError::Unnoted));
        }
        for volume in &volume_requests {
            match &volume.growth {
                Some(growth) if selection == VolumeSelection::Grown => {
                    let expanded = self.expand(desired, volume, growth).await;
                    expanded.map_err(|source| VolumeError::Growth { volume: volume.name.clone(), source })?;
                }
                _ => self.mount_one(desired, volume).await.map_err(|source| failed_mount(volume, source))?,
            }
        }
        Ok(true)
    }

    /// Mounts a disk of the node as a built-in driver would. A blank one is formatted, unless it `was_used`.
    pub(crate) async fn mount_local_disk(
        &self,
        device: &Path,
        volume: &DriverVolume,
        was_used: bool,
        record: Option<DiskRecord>,
        target: &Path,
    ) -> Result<(), CsiError> {
        let _lock = self.locks.lock(&device.to_string_lossy()).await;
        disk::mount_local(&self.builtin_paths, device, volume, was_used, record, target).await
    }

    /// Whether any driver volume is recorded for the pod.
    pub(crate) fn has_volumes_for(&self, uid: &str) -> bool {
        !self.volume_state().value().of_pod(uid).is_empty()
    }

    /// Returns the pods with a volume whose staged or published mount has disappeared.
    pub(crate) fn pods_with_lost_mounts(&self) -> BTreeSet<String> {
        let Ok(table) = read_mount_table(&self.mounts) else { return BTreeSet::new() };
        let state = self.volume_state().value().clone();
        let is_lost = |requested: &RequestedPath| {
            !requested.is_complete(&self.boot_id, table.is_mount_point(&resolve_parent(&requested.path)))
        };
        let has_lost_mount = |uid: &str, volume: HeldVolume| {
            volume.pods.get(uid).into_iter().flatten().chain(&volume.staged).any(is_lost)
        };
        state
            .pods()
            .into_iter()
            .filter(|uid| state.of_pod(uid).iter().any(|id| has_lost_mount(uid, state.get(id))))
            .collect()
    }

    /// Records that the pod uses these volumes.
    fn record_usage(&self, desired: &Desired, volumes: &[DriverVolume]) -> Result<(), VolumeError> {
        for volume in volumes {
            let record = self.change(&VolumeId::of(volume), |record| {
                // Never clear the flag: another pod may reference the same disk inline, without an attachment.
                record.is_attached |= volume.attachment.is_some();
                record.pods.entry(uid(desired).to_owned()).or_default();
            });
            record.map_err(|source| failed_mount(volume, source))?;
        }
        Ok(())
    }

    /// Finds an attached volume that the masters have not yet marked in use, and could therefore detach.
    fn find_not_marked_in_use<'a>(&self, volumes: &'a [DriverVolume]) -> Option<(&'a DriverVolume, String)> {
        let attached = volumes.iter().filter(|volume| volume.attachment.is_some());
        let mut named = attached.map(|volume| (volume, VolumeId::of(volume).unique_name()));
        named.find(|(_, name)| !self.uplink.is_volume_acknowledged(name))
    }

    async fn mount_one(&self, desired: &Arc<Desired>, volume: &DriverVolume) -> Result<(), CsiError> {
        let (driver, id) = (self.driver(&volume.driver)?, VolumeId::of(volume));
        let _lock = self.locks.lock(&id.unique_name()).await;
        // A force-deleted pod may still be writing.
        if volume.is_for_one_pod() && self.volume_record(&id).is_used_by_another_pod(uid(desired)) {
            return Err(CsiError::Occupied);
        }
        let staged = match driver.supports_staging() && !volume.is_ephemeral {
            true => Some(self.stage(&driver, volume, &id).await?),
            false => None,
        };
        let target = self.publish(&driver, volume, uid(desired), staged.as_deref()).await?;
        if volume.is_given && driver.needs_fs_group(volume).await? {
            apply_fs_group(desired.clone(), target).await?;
        }
        Ok(())
    }

    /// Stages the volume if necessary and returns the staging path, which all pods on the node share.
    async fn stage(&self, driver: &Driver, volume: &DriverVolume, id: &VolumeId) -> Result<PathBuf, CsiError> {
        let existing = self.volume_record(id).staged;
        let default_path = || self.directories.staging(&volume.driver, &volume.handle, &volume.name, volume.is_block);
        let path = existing.as_ref().map_or_else(default_path, |requested| requested.path.clone());
        if !self.is_in_effect(existing.as_ref())? {
            create_dir(&path)?;
            let requested = RequestedPath { path: path.clone(), boot: self.boot_id.clone(), done: None };
            self.change(id, |record| record.staged = Some(requested.clone()))?;
            let _shared_lock = self.lock_shared_resource(id).await;
            driver.stage(volume, &path).await?;
            let done = Some(self.is_mount(&path)?);
            self.change(id, |record| record.staged = Some(RequestedPath { done, ..requested }))?;
        }
        Ok(path)
    }

    /// Publishes the volume if necessary and returns the pod's target path.
    async fn publish(
        &self,
        driver: &Driver,
        volume: &DriverVolume,
        uid: &str,
        staged: Option<&Path>,
    ) -> Result<PathBuf, CsiError> {
        let (id, target) = (VolumeId::of(volume), self.directories.target(uid, &volume.name, volume.is_block));
        let existing = self.volume_record(&id).pods.remove(uid).flatten();
        if volume.is_renewed || !self.is_in_effect(existing.as_ref())? {
            create_dir(target.parent().unwrap_or(&target))?;
            let requested = RequestedPath { path: target.clone(), boot: self.boot_id.clone(), done: None };
            let save = |requested: RequestedPath| {
                self.change(&id, |record| drop(record.pods.insert(uid.to_owned(), Some(requested))))
            };
            save(requested.clone())?;
            driver.publish(volume, staged, &target).await?;
            let is_mount = self.is_mount(&target)?;
            // A driver may create the files of an ephemeral volume in place, without a mount.
            if !(is_mount || volume.is_ephemeral || volume.is_block) {
                return Err(CsiError::Unmounted { driver: volume.driver.clone(), path: target });
            }
            save(RequestedPath { done: Some(is_mount), ..requested })?;
        }
        Ok(target)
    }

    /// Expands the file system to the size of its volume and reports that to the masters.
    async fn expand(&self, desired: &Desired, volume: &DriverVolume, growth: &Expansion) -> Result<(), CsiError> {
        let (driver, id) = (self.driver(&volume.driver)?, VolumeId::of(volume));
        let _lock = self.locks.lock(&id.unique_name()).await;
        if driver.supports_expansion() {
            let staged = self.volume_record(&id).staged;
            let target = self.directories.target(uid(desired), &volume.name, volume.is_block);
            driver.expand(volume, growth, staged.as_ref().map(|requested| requested.path.as_path()), &target).await?;
        }
        self.uplink.volume_expanded(&volume.name, growth.bytes);
        Ok(())
    }

    /// Unpublishes all of a pod's volumes.
    pub async fn unmount(self: &Arc<Self>, uid: &str) -> Result<(), CsiError> {
        let volumes = self.volume_state().value().of_pod(uid);
        // Concurrently, so that one hanging driver does not block the volumes of others.
        let results = join_all(volumes.iter().map(|id| self.unmount_one(uid, id))).await;
        volumes.into_iter().for_each(|id| self.unstage_when_idle(id));
        results.into_iter().collect()
    }

    async fn unmount_one(&self, uid: &str, id: &VolumeId) -> Result<(), CsiError> {
        let _lock = self.locks.lock(&id.unique_name()).await;
        if let Some(requested) = self.volume_record(id).pods.remove(uid).flatten() {
            if let Some(driver) = self.driver_to_undo(id, &requested)? {
                driver.unpublish(&id.handle, &requested.path).await?;
            }
            self.verify_unmounted(id, &requested.path)?;
        }
        self.change(id, |record| drop(record.pods.remove(uid)))
    }

    /// Locks the resource that this volume shares with others (such as an iSCSI target), if any.
    async fn lock_shared_resource(&self, id: &VolumeId) -> Option<OwnedMutexGuard<()>> {
        match shared_resource(&id.driver, &id.handle) {
            Some(resource) => Some(self.locks.lock(&resource).await),
            None => None,
        }
    }

    /// Unstages in the background. The pod does not wait for it, and another pod may take over the volume first.
    fn unstage_when_idle(self: &Arc<Self>, id: VolumeId) {
        let csi = self.clone();
        self.retried_tasks.spawn(id.unique_name(), move || {
            let (csi, id) = (csi.clone(), id.clone());
            async move { csi.unstage(&id).await }
        });
    }

    async fn unstage(&self, id: &VolumeId) -> Result<(), CsiError> {
        let _lock = self.locks.lock(&id.unique_name()).await;
        let HeldVolume { staged: Some(requested), pods, .. } = self.volume_record(id) else { return Ok(()) };
        if !pods.is_empty() {
            return Ok(());
        }
        // Hold the lock until the state is saved, because the next unstage checks whether it is the last one.
        let _shared_lock = self.lock_shared_resource(id).await;
        if let Some(driver) = self.driver_to_undo(id, &requested)? {
            let staged = self.volume_state().value().staged_by(&id.driver);
            driver.unstage(&id.handle, &requested.path, &staged).await?;
        }
        self.verify_unmounted(id, &requested.path)?;
        self.change(id, |record| record.staged = None)
    }

    /// Given all pods of the node, releases the volumes that are held for other pods or for none.
    pub fn retain_pods(self: &Arc<Self>, pods: &BTreeSet<String>) {
        let (recorded_pods, idle) = {
            let state = self.volume_state();
            (state.value().pods(), state.value().idle())
        };
        idle.into_iter().for_each(|id| self.unstage_when_idle(id));
        recorded_pods.into_iter().filter(|uid| !pods.contains(uid)).for_each(|uid| self.release_pod(uid));
    }

    /// Releases any remaining volumes of a deleted pod in the background.
    pub fn release_pod(self: &Arc<Self>, uid: String) {
        let csi = self.clone();
        self.retried_tasks.spawn(uid.clone(), move || {
            let (csi, uid) = (csi.clone(), uid.clone());
            async move { csi.unmount(&uid).await }
        });
    }

    /// Returns the driver that must undo a request. After a reboot nothing is left to undo, so a missing driver yields
    /// `None`.
    fn driver_to_undo(&self, id: &VolumeId, requested: &RequestedPath) -> Result<Option<Driver>, CsiError> {
        match self.driver(&id.driver) {
            Err(CsiError::Unregistered(_)) if requested.boot != self.boot_id => Ok(None),
            found => found.map(Some),
        }
    }

    fn verify_unmounted(&self, id: &VolumeId, path: &Path) -> Result<(), CsiError> {
        if self.is_mount(path)? {
            return Err(CsiError::StillMounted { driver: id.driver.clone(), path: path.to_owned() });
        }
        remove(&self.directories, path);
        Ok(())
    }

    pub(super) fn volume_record(&self, id: &VolumeId) -> HeldVolume {
        self.volume_state().value().get(id)
    }

    /// Whether an earlier request is still in effect and need not be repeated.
    fn is_in_effect(&self, requested: Option<&RequestedPath>) -> Result<bool, CsiError> {
        let Some(requested) = requested else { return Ok(false) };
        Ok(requested.is_complete(&self.boot_id, self.is_mount(&requested.path)?))
    }

    /// Saves a change to a volume's state and reports it to the masters.
    fn change(&self, id: &VolumeId, change: impl FnOnce(&mut HeldVolume)) -> Result<(), CsiError> {
        self.volume_state().change(|state| state.update(id, change))?;
        self.report();
        Ok(())
    }
}

fn uid(desired: &Desired) -> &str {
    desired.pod.metadata.uid.as_deref().unwrap_or_default()
}

fn failed_mount(volume: &DriverVolume, source: CsiError) -> VolumeError {
    VolumeError::Driver { volume: volume.name.clone(), source }
}

/// Applies the pod's `fsGroup` on a blocking thread, because there may be many files.
async fn apply_fs_group(desired: Arc<Desired>, volume: PathBuf) -> Result<(), CsiError> {
    let path = volume.clone();
    let result = task::spawn_blocking(move || volumes::apply_fs_group(&path, desired.spec())).await;
    match result.expect("changing ownership does not panic, and is not cancelled") {
        // Ownership cannot be changed on a read-only file system, such as a write-protected disk.
        Err(error) if error.kind() == ErrorKind::ReadOnlyFilesystem => Ok(()),
        result => result.map_err(failed("change the group of", &volume)),
    }
}
