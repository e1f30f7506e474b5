//! Mounts volumes through FlexVolume executables.

use std::ffi::OsStr;
use std::io::ErrorKind;
use std::path::Path;

use xebec_node_plan::storage::csi::builtin::flex::{CallResult, Capabilities, executable, options, parse_output};
use xebec_node_plan::storage::csi::request::DriverVolume;

use super::disk::is_mounted;
use super::{CsiError, NodePaths};
use crate::volumes::csi::directories::{create_dir, unmount};

/// Calls the driver to mount the volume at `target`.
pub(super) async fn publish(paths: &NodePaths, volume: &DriverVolume, target: &Path) -> Result<(), CsiError> {
    let unsupported = [(volume.is_block, "volumeMode: Block"), (!volume.mount_options.is_empty(), "mountOptions")];
    if let Some((_, field)) = unsupported.into_iter().find(|(is_set, _)| *is_set) {
        return Err(CsiError::Unfit(format!("flexVolume is not supported with {field}")));
    }
    if capabilities(paths, &volume.handle).await?.attach {
        let reason = "the driver has the capability \"attach\", which is not supported: use a CSI driver";
        return Err(CsiError::Unfit(format!("flexVolume: {reason}")));
    }
    if is_mounted(target)? {
        return Ok(());
    }
    create_dir(target)?;
    let options = options(volume);
    match call(paths, &volume.handle, &[OsStr::new("mount"), target.as_os_str(), OsStr::new(&options)]).await? {
        CallResult::Done(_) => Ok(()),
        CallResult::Unsupported => Err(CsiError::Unfit("flexVolume: the driver does not support mount".to_owned())),
        CallResult::Failed(reason) => Err(failed("mount", reason)),
    }
}

/// Calls the driver to unmount the volume. If the driver is missing or does not support that, the agent unmounts it.
pub(super) async fn unpublish(paths: &NodePaths, handle: &str, target: &Path) -> Result<(), CsiError> {
    let driver_exists = executable(&paths.flex, handle).is_some_and(|program| program.exists());
    // `rmdir` succeeds if nothing was mounted, or nothing is left after a reboot. It is used instead of `stat`, which
    // could hang on a mount.
    let still_exists = std::fs::remove_dir(target).is_err_and(|error| error.kind() != ErrorKind::NotFound);
    if !driver_exists || !still_exists {
        return unmount(target);
    }
    match call(paths, handle, &[OsStr::new("unmount"), target.as_os_str()]).await? {
        CallResult::Done(_) => Ok(()),
        CallResult::Unsupported => unmount(target),
        CallResult::Failed(reason) => Err(failed("unmount", reason)),
    }
}

/// Whether the driver allows applying the pod's `fsGroup`.
pub(super) async fn supports_fs_group(paths: &NodePaths, handle: &str) -> Result<bool, CsiError> {
    Ok(capabilities(paths, handle).await?.fs_group)
}

async fn capabilities(paths: &NodePaths, handle: &str) -> Result<Capabilities, CsiError> {
    match call(paths, handle, &[OsStr::new("init")]).await? {
        CallResult::Done(capabilities) => Ok(capabilities),
        CallResult::Unsupported => Ok(Capabilities::default()),
        CallResult::Failed(reason) => Err(failed("init", reason)),
    }
}

async fn call(paths: &NodePaths, handle: &str, arguments: &[&OsStr]) -> Result<CallResult, CsiError> {
    let program = executable(&paths.flex, handle);
    let program =
        program.ok_or_else(|| CsiError::Unfit("flexVolume.driver is not a valid executable name".to_owned()))?;
    let finished = paths.run_at(&program, arguments).await?;
    // The output determines the result, regardless of the exit status.
    parse_output(&finished.output).ok_or_else(|| {
        let reason = format!("{}, with output that cannot be parsed: {}", finished.status, finished.stderr_text());
        CsiError::Program { program: program.display().to_string(), why: reason }
    })
}

fn failed(call: &str, reason: String) -> CsiError {
    CsiError::Program { program: format!("flexVolume: {call}"), why: reason }
}
