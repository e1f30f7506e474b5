//! Dispatches volume operations to a registered CSI driver or to a built-in one.

use std::path::Path;

use xebec_node_plan::storage::csi::request::{DriverVolume, Expansion};
use xebec_proto::csi::VolumeUsage;

use super::builtin::BuiltinDriver;
use super::{Csi, CsiError, client};

/// A registered or built-in driver.
pub(super) enum Driver {
    /// A CSI driver installed in the cluster.
    Installed(Box<client::DriverClient>),
    /// A driver built into the agent.
    Builtin(BuiltinDriver),
}

impl Csi {
    /// Looks up a driver by name.
    pub(super) fn driver(&self, name: &str) -> Result<Driver, CsiError> {
        match BuiltinDriver::find(name, &self.builtin_paths) {
            Some(builtin) => Ok(Driver::Builtin(builtin)),
            None => self.drivers.find(name).map(|driver| Driver::Installed(Box::new(driver))),
        }
    }
}

impl Driver {
    /// Whether the driver stages a volume once for all pods on the node.
    pub(super) fn supports_staging(&self) -> bool {
        match self {
            Driver::Installed(driver) => driver.supports_staging(),
            Driver::Builtin(builtin) => builtin.supports_staging(),
        }
    }

    /// Whether the agent has to apply the pod's `fsGroup`.
    pub(super) async fn needs_fs_group(&self, volume: &DriverVolume) -> Result<bool, CsiError> {
        match self {
            Driver::Installed(driver) => Ok(!driver.supports_mount_group()),
            Driver::Builtin(builtin) => builtin.supports_fs_group(volume).await,
        }
    }

    /// Whether the driver expands volumes on the node.
    pub(super) fn supports_expansion(&self) -> bool {
        matches!(self, Driver::Installed(driver) if driver.supports_expansion())
    }

    /// Whether the driver reports volume usage.
    pub(super) fn supports_stats(&self) -> bool {
        matches!(self, Driver::Installed(driver) if driver.supports_stats())
    }

    /// Stages the volume at `path`, for all pods on the node.
    pub(super) async fn stage(&self, volume: &DriverVolume, path: &Path) -> Result<(), CsiError> {
        match self {
            Driver::Installed(driver) => driver.stage(volume, path).await,
            Driver::Builtin(builtin) => builtin.stage(volume, path).await,
        }
    }

    /// Publishes the volume at `target`, for one pod.
    pub(super) async fn publish(
        &self,
        volume: &DriverVolume,
        staged: Option<&Path>,
        target: &Path,
    ) -> Result<(), CsiError> {
        match self {
            Driver::Installed(driver) => driver.publish(volume, staged, target).await,
            Driver::Builtin(builtin) => builtin.publish(volume, staged, target).await,
        }
    }

    /// Reverses [`Driver::publish`].
    pub(super) async fn unpublish(&self, handle: &str, target: &Path) -> Result<(), CsiError> {
        match self {
            Driver::Installed(driver) => driver.unpublish(handle, target).await,
            Driver::Builtin(builtin) => builtin.unpublish(handle, target).await,
        }
    }

    /// Reverses [`Driver::stage`]. `staged` lists all volumes that the driver has staged.
    pub(super) async fn unstage(&self, handle: &str, path: &Path, staged: &[String]) -> Result<(), CsiError> {
        match self {
            Driver::Installed(driver) => driver.unstage(handle, path).await,
            Driver::Builtin(builtin) => builtin.unstage(handle, path, staged).await,
        }
    }

    /// Expands the file system at `target` to the size of its volume.
    pub(super) async fn expand(
        &self,
        volume: &DriverVolume,
        growth: &Expansion,
        staged: Option<&Path>,
        target: &Path,
    ) -> Result<(), CsiError> {
        match self {
            Driver::Installed(driver) => driver.expand(volume, growth, staged, target).await,
            Driver::Builtin(_) => Ok(()),
        }
    }

    /// Returns the usage of the volume published at `target`.
    pub(super) async fn usage(
        &self,
        handle: &str,
        staged: Option<&Path>,
        target: &Path,
    ) -> Result<Vec<VolumeUsage>, CsiError> {
        match self {
            Driver::Installed(driver) => driver.usage(handle, staged, target).await,
            Driver::Builtin(_) => Ok(Vec::new()),
        }
    }
}
