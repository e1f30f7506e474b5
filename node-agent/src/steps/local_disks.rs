//! Mounts `local` volumes whose path is a disk or partition.
//!
//! Each pod has its own mount, and the kernel shares the file system between them. The mount points are among those of
//! NFS volumes, outside the pod's directory, and are checked and unmounted with them.

use xebec_node_plan::storage::access::{is_written, persistent_volume, was_used};
use xebec_node_plan::storage::csi::request::DriverVolume;
use xebec_node_plan::storage::volumes::{VolumeLocation, location};
use xebec_proto::task;

use super::{PodContext, nfs};
use crate::volumes::{DiskRecord, VolumeError, ensure_symlink, io_error, is_block_device};

/// Mounts the disks that are not mounted yet.
pub(crate) async fn mount(pod: &PodContext) -> Result<(), VolumeError> {
    let desired = &pod.desired;
    for volume in desired.spec().volumes.iter().flatten() {
        let Some(Ok(VolumeLocation::Local(path))) = location(&desired.pod, volume, &desired.references) else {
            continue;
        };
        let device = task::spawn_blocking(move || path.canonicalize().ok().filter(|path| is_block_device(path)));
        let Ok(Some(device)) = device.await else { continue };
        let local = persistent_volume(desired, volume).and_then(|volume| volume.spec.as_ref()?.local.as_ref());
        let request = DriverVolume {
            fs_type: local.and_then(|local| local.fs_type.clone()).unwrap_or_default(),
            read_only: !is_written(desired, volume),
            ..DriverVolume::default()
        };
        let target = nfs::directory(pod).join(&volume.name);
        let record = persistent_volume(desired, volume)
            .and_then(|found| DiskRecord::of(&pod.node.layout.local_volumes(), found));
        let mounted =
            pod.node.csi.mount_local_disk(&device, &request, was_used(desired, volume), record, &target).await;
        mounted.map_err(|source| VolumeError::Driver { volume: volume.name.clone(), source })?;
        let link = pod.volumes().join(&volume.name);
        let linked = std::fs::create_dir_all(pod.volumes()).and_then(|()| ensure_symlink(&link, &target));
        linked.map_err(io_error("link", &link, &volume.name))?;
    }
    Ok(())
}
