//! Volume usage as reported by CSI drivers, and the mount points of built-in volumes, which the agent measures itself.

use std::path::PathBuf;

use xebec_model::storage::builtin_drivers;
use xebec_node_plan::storage::csi::held_volumes::VolumeId;
use xebec_proto::csi::volume_usage::Unit;
use xebec_proto::{csi, v1};

use super::Csi;

impl Csi {
    /// Returns the usage of a volume published for the pod, or `None` if the driver does not report it.
    pub async fn usage(&self, uid: &str, id: &VolumeId) -> Option<v1::VolumeUsage> {
        let record = self.volume_record(id);
        let target = record.pods.get(uid)?.as_ref().filter(|requested| requested.done.is_some())?;
        let driver = self.driver(&id.driver).ok().filter(|driver| driver.supports_stats())?;
        let staged = record.staged.as_ref().map(|requested| requested.path.as_path());
        let stats = driver.usage(&id.handle, staged, &target.path).await;
        let stats =
            stats.inspect_err(|error| tracing::debug!(driver = id.driver, %error, "failed to get volume stats"));
        stats.ok().filter(|stats| !stats.is_empty()).map(|stats| convert(&stats))
    }

    /// Returns the pod's mount point of a built-in volume. Returns `None` for CSI volumes, and if nothing is mounted,
    /// as with a block volume.
    pub(crate) fn builtin_mount_point(&self, uid: &str, id: &VolumeId) -> Option<PathBuf> {
        builtin_drivers::spec(&id.driver)?;
        let target = self.volume_record(id).pods.remove(uid)??.path;
        self.is_mount(&target).ok()?.then_some(target)
    }
}

fn convert(stats: &[csi::VolumeUsage]) -> v1::VolumeUsage {
    let usage_in_unit = |unit: Unit| stats.iter().find(|entry| entry.unit() == unit).cloned().unwrap_or_default();
    let count = |number: i64| u64::try_from(number).unwrap_or_default();
    let (bytes, inodes) = (usage_in_unit(Unit::Bytes), usage_in_unit(Unit::Inodes));
    v1::VolumeUsage {
        capacity_bytes: count(bytes.total),
        available_bytes: count(bytes.available),
        used_bytes: count(bytes.used),
        inodes: count(inodes.total),
        free_inodes: count(inodes.available),
        used_inodes: count(inodes.used),
        ..v1::VolumeUsage::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_and_inodes_are_converted_by_unit() {
        let stats = |unit: Unit, total| csi::VolumeUsage { unit: unit.into(), total, used: 1, available: -1 };
        let usage = convert(&[stats(Unit::Inodes, 7), stats(Unit::Bytes, 1024)]);
        assert_eq!([usage.capacity_bytes, usage.used_bytes, usage.available_bytes, usage.inodes], [1024, 1, 0, 7]);
    }
}
