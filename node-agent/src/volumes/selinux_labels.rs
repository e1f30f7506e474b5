//! Applies a container's SELinux label to the files that it mounts.

use std::path::Path;

use k8s_openapi::api::core::v1::Container;
use xebec_node_plan::desired::Desired;
use xebec_node_plan::storage::volumes::is_labelled;
use xebec_node_plan::storage::volumes::location;

use super::VolumeError;
use super::mounts::volume_path;
use crate::linux::selinux::label_tree;

/// Labels the volumes that a container mounts. Blocking.
pub fn label_volumes(
    directory: &Path,
    desired: &Desired,
    container: &Container,
    label: &str,
) -> Result<(), VolumeError> {
    let is_mounted = |name: &str| container.volume_mounts.iter().flatten().any(|mount| mount.name == name);
    for volume in desired.spec().volumes.iter().flatten().filter(|volume| is_mounted(&volume.name)) {
        let Ok(location) = location(&desired.pod, volume, &desired.references).transpose() else { continue };
        if is_labelled(volume, location.as_ref()) {
            let path = volume_path(directory, volume);
            let labelled = label_tree(&path, label);
            labelled.map_err(|source| VolumeError::Io {
                volume: volume.name.clone(),
                operation: "label",
                path,
                source,
            })?;
        }
    }
    Ok(())
}
