//! Built-in drivers for volume types that need no CSI driver in the cluster ([`xebec_model::storage::builtin_drivers`]).
//!
//! ```text
//! FlexVolume   an executable on the node mounts the volume for each pod
//! iSCSI        log in to the target ─┐
//! FC           scan for new disks ───┴▶ disk ─▶ formatted if empty ─▶ mounted once ─▶ bind-mounted for each pod
//! ```

pub(super) mod disk;
mod flex;
mod iscsi;

use std::ffi::OsStr;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use xebec_model::storage::builtin_drivers::{self, FLEX, ISCSI};
use xebec_node_host::subprocess;
use xebec_node_host::subprocess::{ProcessOutput, SubprocessError};
use xebec_node_plan::storage::csi::builtin::disk::Disk;
use xebec_node_plan::storage::csi::builtin::is_read_only;
use xebec_node_plan::storage::csi::request::DriverVolume;

use super::CsiError;
use crate::config::AgentConfig;

/// Timeout for one command. Some commands create a file system.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(100);

/// The package that provides each command, for error messages.
const PACKAGES: [(&str, &str); 5] = [
    ("blkid", "util-linux"),
    ("iscsiadm", "open-iscsi or iscsi-initiator-utils"),
    ("mkfs.ext4", "e2fsprogs"),
    ("mkfs.xfs", "xfsprogs"),
    ("mount", "util-linux"),
];

/// Paths on the node. Tests override them.
#[derive(Clone, Debug)]
pub(super) struct NodePaths {
    /// Directory of FlexVolume executables.
    pub(super) flex: PathBuf,
    /// Directory of the other commands; empty means they are looked up on PATH.
    pub(super) bin_dir: PathBuf,
    /// Directory of disk symlinks.
    pub(super) disks: PathBuf,
    /// The sysfs mount point.
    pub(super) sys: PathBuf,
    /// Possible locations of `iscsiadm`'s node records.
    pub(super) records: Vec<PathBuf>,
    /// Directory of marker files for the targets that the agent has logged in to.
    pub(super) sessions: PathBuf,
}

impl NodePaths {
    pub(super) fn new(config: &AgentConfig) -> NodePaths {
        NodePaths {
            flex: "/usr/libexec/kubernetes/kubelet-plugins/volume/exec".into(),
            bin_dir: PathBuf::new(),
            disks: "/dev/disk".into(),
            sys: "/sys".into(),
            records: vec!["/etc/iscsi/nodes".into(), "/var/lib/iscsi/nodes".into()],
            sessions: config.data_dir.join("iscsi"),
        }
    }

    /// Runs a command to completion.
    async fn run(&self, name: &str, arguments: &[impl AsRef<OsStr>]) -> Result<ProcessOutput, CsiError> {
        self.run_at(&self.bin_dir.join(name), arguments).await
    }

    async fn run_at(&self, program: &Path, arguments: &[impl AsRef<OsStr>]) -> Result<ProcessOutput, CsiError> {
        let mut command = subprocess::command(program);
        command.args(arguments);
        let name = program.file_name().unwrap_or_default().to_string_lossy().into_owned();
        subprocess::run(command, &[], COMMAND_TIMEOUT).await.map_err(|error| {
            let package = PACKAGES.iter().find(|(program, _)| *program == name);
            let reason = match (&error, package) {
                (SubprocessError::Start(source), Some((_, package))) if source.kind() == ErrorKind::NotFound => {
                    format!("not found on this node; install the package {package}")
                }
                _ => error.to_string(),
            };
            CsiError::Program { program: name, why: reason }
        })
    }
}

/// A built-in driver.
pub(super) struct BuiltinDriver {
    driver: String,
    paths: Arc<NodePaths>,
}

impl BuiltinDriver {
    /// Returns `None` if `driver` is not a built-in driver.
    pub(super) fn find(driver: &str, paths: &Arc<NodePaths>) -> Option<BuiltinDriver> {
        builtin_drivers::spec(driver).map(|_| BuiltinDriver { driver: driver.to_owned(), paths: paths.clone() })
    }

    fn disk(&self, handle: &str) -> Result<Option<Disk>, CsiError> {
        if self.driver == FLEX {
            return Ok(None);
        }
        let disk = Disk::read(&self.driver, handle);
        disk.map(Some).ok_or_else(|| CsiError::Unfit("the volume does not identify a disk".to_owned()))
    }

    /// Disks are mounted once, regardless of how many pods use them.
    pub(super) fn supports_staging(&self) -> bool {
        self.driver != FLEX
    }

    pub(super) async fn supports_fs_group(&self, volume: &DriverVolume) -> Result<bool, CsiError> {
        if is_read_only(volume) {
            return Ok(false);
        }
        if self.driver == FLEX { flex::supports_fs_group(&self.paths, &volume.handle).await } else { Ok(true) }
    }

    pub(super) async fn stage(&self, volume: &DriverVolume, path: &Path) -> Result<(), CsiError> {
        let Some(disk) = self.disk(&volume.handle)? else { return Ok(()) };
        disk::stage(&self.paths, &disk, volume, path).await
    }

    pub(super) async fn publish(
        &self,
        volume: &DriverVolume,
        staged: Option<&Path>,
        target: &Path,
    ) -> Result<(), CsiError> {
        let Some(disk) = self.disk(&volume.handle)? else { return flex::publish(&self.paths, volume, target).await };
        disk::publish(&self.paths, &disk, volume, staged, target).await
    }

    pub(super) async fn unpublish(&self, handle: &str, target: &Path) -> Result<(), CsiError> {
        match self.driver == FLEX {
            true => flex::unpublish(&self.paths, handle, target).await,
            false => disk::unmount(target).await,
        }
    }

    pub(super) async fn unstage(&self, handle: &str, path: &Path, staged: &[String]) -> Result<(), CsiError> {
        let Some(disk) = self.disk(handle)? else { return Ok(()) };
        disk::unmount(path).await?;
        let Disk::Iscsi { iqn, .. } = &disk else { return Ok(()) };
        let shares_target = |other: &String| {
            let is_same = matches!(Disk::read(&self.driver, other), Some(Disk::Iscsi { iqn: other_iqn, .. }) if other_iqn == *iqn);
            is_same && other.as_str() != handle
        };
        if staged.iter().any(shares_target) {
            return Ok(());
        }
        if let Some(device) = disk::device(&self.paths, &disk) {
            disk::check_unused(&self.paths, &device).await?;
        }
        iscsi::logout(&self.paths, iqn).await
    }
}

/// Logs out of the agent's sessions with the targets of these disks, which must no longer be in use.
pub(super) async fn logout_targets(paths: &NodePaths, handles: &[String]) {
    for handle in handles {
        let Some(Disk::Iscsi { iqn, .. }) = Disk::read(ISCSI, handle) else { continue };
        if let Err(error) = iscsi::logout(paths, &iqn).await {
            tracing::warn!(iqn, %error, "failed to log out of an iSCSI target");
        }
    }
    // Remove the directory only if it is empty.
    std::fs::remove_dir(&paths.sessions).ok();
}

/// Returns the lock name of a resource that volumes may share, so that logins and logouts are serialized.
pub(super) fn shared_resource(driver: &str, handle: &str) -> Option<String> {
    match Disk::read(driver, handle)? {
        Disk::Iscsi { iqn, .. } => Some(format!("target {iqn}")),
        Disk::Ports { .. } | Disk::Named(_) => None,
    }
}

#[cfg(test)]
mod tests;
