//! How a pod may access a volume: its access modes, whether the pod writes to it, and whether `fsGroup` applies.

use k8s_openapi::api::core::v1::{PersistentVolume, Volume};
use xebec_model::Quantity;
use xebec_model::pod_resources::containers;
use xebec_model::provisioning::local_volume::ENFORCE_SIZE;
use xebec_model::storage::USED;

use super::volumes::claim;
use crate::desired::Desired;

/// Returns the PersistentVolume behind a pod's volume, if it has one and the masters have sent it.
pub fn persistent_volume<'a>(desired: &'a Desired, volume: &Volume) -> Option<&'a PersistentVolume> {
    Some(&desired.references.claimed(&claim(&desired.pod, volume)?)?.volume)
}

pub(crate) fn access_modes<'a>(desired: &'a Desired, volume: &Volume) -> &'a [String] {
    persistent_volume(desired, volume)
        .and_then(|volume| volume.spec.as_ref()?.access_modes.as_deref())
        .unwrap_or_default()
}

/// Whether `ReadOnlyMany` is the volume's only access mode.
pub fn is_read_only_many(desired: &Desired, volume: &Volume) -> bool {
    let modes = access_modes(desired, volume);
    !modes.is_empty() && modes.iter().all(|mode| mode == "ReadOnlyMany")
}

/// Whether any container can write to the volume.
pub fn is_written(desired: &Desired, volume: &Volume) -> bool {
    let has_writer = containers(desired.spec()).any(|container| {
        container.volume_mounts.iter().flatten().any(|mount| mount.name == volume.name && mount.read_only != Some(true))
            || container.volume_devices.iter().flatten().any(|device| device.name == volume.name)
    });
    has_writer && !is_read_only(desired, volume)
}

fn is_read_only(desired: &Desired, volume: &Volume) -> bool {
    volume.persistent_volume_claim.as_ref().is_some_and(|claim| claim.read_only == Some(true))
        || is_read_only_many(desired, volume)
}

/// Whether a local volume gets the pod's `fsGroup`. A reader, or a second pod, would lock the data's owner out. As with
/// the kubelet, a container's `readOnly` does not count. A blank volume has no owner yet.
pub fn takes_fs_group(desired: &Desired, volume: &Volume, is_blank: bool) -> bool {
    !is_read_only(desired, volume) && (is_blank || !desired.references.is_settled(&volume.name))
}

/// Returns the capacity in bytes of a local volume whose size is to be enforced.
pub fn size_limit(desired: &Desired, volume: &Volume) -> Option<u64> {
    let volume = persistent_volume(desired, volume)?;
    volume.metadata.annotations.as_ref()?.get(ENFORCE_SIZE).filter(|value| *value == "true")?;
    let spec = volume.spec.as_ref().filter(|spec| spec.local.is_some())?;
    Quantity::parse(&spec.capacity.as_ref()?.get("storage")?.0).ok()?.value().try_into().ok()
}

/// Whether the cluster knows that a pod has had the volume, so that it must not start out empty.
pub fn was_used(desired: &Desired, volume: &Volume) -> bool {
    let mark = persistent_volume(desired, volume).and_then(|volume| volume.metadata.annotations.as_ref()?.get(USED));
    mark.is_some_and(|mark| mark == "true")
}
