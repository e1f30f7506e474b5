//! Raw block volumes (`volumeDevices`), which containers get as devices instead of mounted file systems.

use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::Path;

use k8s_openapi::api::core::v1::{Container, PodSpec, VolumeDevice};
use nix::sys::stat::{major, minor};

use super::VolumeError;
use super::mounts::{is_read_only, volume_path};
use crate::containerd::Device;

/// Returns the block devices of a container. Blocking.
pub fn devices(directory: &Path, spec: &PodSpec, container: &Container) -> Result<Vec<Device>, VolumeError> {
    let requested = container.volume_devices.iter().flatten();
    requested.map(|device| find(directory, spec, device)).collect()
}

fn find(directory: &Path, spec: &PodSpec, requested: &VolumeDevice) -> Result<Device, VolumeError> {
    let volume = spec.volumes.iter().flatten().find(|volume| volume.name == requested.name);
    let volume = volume.ok_or_else(|| VolumeError::Missing(requested.name.clone()))?;
    let path = volume_path(directory, volume);
    let metadata = std::fs::metadata(&path).map_err(|source| VolumeError::Io {
        volume: requested.name.clone(),
        operation: "find",
        path: path.clone(),
        source,
    })?;
    if !metadata.file_type().is_block_device() {
        return Err(VolumeError::Device { volume: requested.name.clone(), path });
    }
    Ok(Device {
        path: requested.device_path.clone(),
        major: major(metadata.rdev()),
        minor: minor(metadata.rdev()),
        mode: metadata.mode() & 0o777,
        owner: (metadata.uid(), metadata.gid()),
        read_only: is_read_only(volume),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn regular_file_is_rejected_as_a_volume_device() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("disk"), "").unwrap();
        let container = json!({"name": "c", "volumeDevices": [{"name": "disk", "devicePath": "/dev/xvda"}]});
        let container = serde_json::from_value(container).unwrap();
        let volumes = json!([{"name": "disk", "persistentVolumeClaim": {"claimName": "disk"}}]);
        let spec = serde_json::from_value(json!({"containers": [], "volumes": volumes})).unwrap();
        let result = devices(directory.path(), &spec, &container);
        assert!(matches!(result, Err(VolumeError::Device { .. })), "{result:?}");
    }
}
