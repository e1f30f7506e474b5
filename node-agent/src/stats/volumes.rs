//! Measures the usage of PersistentVolumeClaim volumes. CSI drivers are queried for their volumes, and the file system
//! for node-local ones. Either can be slow to respond.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::StreamExt;
use nix::sys::statvfs::statvfs;
use tokio_util::sync::CancellationToken;
use xebec_node_client::Uplink;
use xebec_node_host::keyed_locks::KeyedLocks;
use xebec_node_host::layout::Layout;
use xebec_node_plan::desired::Desired;
use xebec_node_plan::storage::csi::held_volumes::VolumeId;
use xebec_node_plan::storage::volumes::{VolumeLocation, claim, location};
use xebec_proto::task;
use xebec_proto::ticks::every;
use xebec_proto::v1::VolumeUsage;

use super::ephemeral_storage::EphemeralStorageMeter;
use crate::pods::Pods;
use crate::stats::disk_usage::DiskMeter;
use crate::volumes::csi::Csi;

/// The same interval as the kubelet's.
const MEASURE_INTERVAL: Duration = Duration::from_secs(60);
/// Number of pods that are measured concurrently, so that a hung driver delays few others.
const CONCURRENCY: usize = 16;
/// Timeout for querying a file system.
const STATFS_TIMEOUT: Duration = Duration::from_secs(10);

/// Holds the latest volume usage by pod UID. Clones share their state.
#[derive(Clone, Default)]
pub struct VolumeMeter {
    usages: Arc<Mutex<BTreeMap<String, Vec<VolumeUsage>>>>,
    /// A directory whose file system has not responded yet is not queried again.
    locks: Arc<KeyedLocks>,
    /// Pods' usage of the node's own disk.
    pub(super) ephemeral: EphemeralStorageMeter,
}

impl VolumeMeter {
    /// Measures periodically until the agent stops.
    pub async fn run_with(self, csi: Arc<Csi>, disk: DiskMeter, uplink: Uplink, pods: Pods, stop: CancellationToken) {
        let layout = disk.layout.clone();
        let counting = self.ephemeral.clone().run(disk, uplink, pods.clone());
        tokio::join!(self.measure_loop(&csi, &layout, pods, &stop), stop.run_until_cancelled(counting));
    }

    async fn measure_loop(self, csi: &Csi, layout: &Layout, pods: Pods, stop: &CancellationToken) {
        let mut tick = every(MEASURE_INTERVAL);
        while stop.run_until_cancelled(tick.tick()).await.is_some() {
            let desired_pods: Vec<Arc<Desired>> =
                pods.views().iter().map(|view| view.desired.borrow().clone()).collect();
            let measurements: Vec<_> =
                desired_pods.into_iter().map(|desired| self.clone().measure_pod(csi, layout, desired)).collect();
            let usages = futures::stream::iter(measurements).buffer_unordered(CONCURRENCY).collect::<BTreeMap<_, _>>();
            let Some(usages) = stop.run_until_cancelled(usages).await else { return };
            *self.lock() = usages;
        }
    }

    /// Returns the latest usage of a pod's volumes.
    pub(super) fn of_pod(&self, uid: &str) -> Vec<VolumeUsage> {
        self.lock().get(uid).cloned().unwrap_or_default()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Vec<VolumeUsage>>> {
        self.usages.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn measure_pod(self, csi: &Csi, layout: &Layout, desired: Arc<Desired>) -> (String, Vec<VolumeUsage>) {
        let mut usages = Vec::new();
        let links = layout.pod(desired.pod.metadata.uid.as_deref().unwrap_or_default()).join("volumes");
        for volume in desired.spec().volumes.iter().flatten() {
            let Some(claim) = claim(&desired.pod, volume) else { continue };
            let Some(Ok(location)) = location(&desired.pod, volume, &desired.references) else { continue };
            // The pod's symlink also leads to a volume that was moved, or that is mounted from a disk.
            let Ok(path) = std::fs::read_link(links.join(&volume.name)) else { continue };
            let usage = match location {
                VolumeLocation::Driver { .. } => self.csi_volume_usage(csi, &desired, &claim).await,
                VolumeLocation::Kept(_) | VolumeLocation::Local(_) => self.file_system_usage(path).await,
                // An unresponsive server would block the caller.
                VolumeLocation::Host(_) | VolumeLocation::Device(_) | VolumeLocation::Nfs(_) => None,
            };
            usages.extend(usage.map(|usage| VolumeUsage { name: volume.name.clone(), claim, ..usage }));
        }
        (desired.pod.metadata.uid.clone().unwrap_or_default(), usages)
    }

    /// Measures a CSI volume, whether its driver mounted it or the node did in the driver's place.
    pub(crate) async fn csi_volume_usage(&self, csi: &Csi, desired: &Desired, claim: &str) -> Option<VolumeUsage> {
        let source = desired.references.claimed(claim)?.volume.spec.as_ref()?.csi.as_ref()?;
        let id = VolumeId { driver: source.driver.clone(), handle: source.volume_handle.clone() };
        let uid = desired.pod.metadata.uid.as_deref()?;
        match csi.builtin_mount_point(uid, &id) {
            Some(path) => self.file_system_usage(path).await,
            None => csi.usage(uid, &id).await,
        }
    }

    async fn file_system_usage(&self, path: PathBuf) -> Option<VolumeUsage> {
        let measured = async {
            let lock = self.locks.lock(&path.display().to_string()).await;
            let task = move || {
                let _lock = lock;
                measure(&path)
            };
            task::spawn_blocking(task).await.expect("the measuring task neither panics nor is cancelled")
        };
        tokio::time::timeout(STATFS_TIMEOUT, measured).await.ok().flatten()
    }
}

/// Returns the usage of the file system that contains `path`. The volume and claim names are left empty.
pub(super) fn measure(path: &Path) -> Option<VolumeUsage> {
    let disk = statvfs(path).ok()?;
    let bytes = |blocks: u64| blocks.saturating_mul(disk.fragment_size());
    Some(VolumeUsage {
        capacity_bytes: bytes(disk.blocks()),
        available_bytes: bytes(disk.blocks_available()),
        used_bytes: bytes(disk.blocks().saturating_sub(disk.blocks_free())),
        inodes: disk.files(),
        free_inodes: disk.files_free(),
        used_inodes: disk.files().saturating_sub(disk.files_free()),
        ..VolumeUsage::default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directory_reports_the_usage_of_its_file_system() {
        let directory = tempfile::tempdir().unwrap();
        let usage = measure(directory.path()).unwrap();
        assert!(
            usage.capacity_bytes > 0 && usage.available_bytes + usage.used_bytes <= usage.capacity_bytes,
            "{usage:?}"
        );
        assert_eq!(measure(&directory.path().join("missing")), None);
    }
}
