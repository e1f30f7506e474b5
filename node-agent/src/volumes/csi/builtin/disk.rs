//! Finds, formats, mounts and unmounts iSCSI, Fibre Channel and local disks.

use std::ffi::OsStr;
use std::fs::{File, OpenOptions};
use std::io::{ErrorKind, Read};
use std::os::unix::fs::{OpenOptionsExt, symlink};
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::fcntl::OFlag;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sys::statvfs::{FsFlags, statvfs};
use tokio::time::{Instant, sleep};
use xebec_node_plan::storage::csi::builtin::disk::{
    Disk, DiskAction, DiskContent, format_options, parse_blkid, plan_action,
};
use xebec_node_plan::storage::csi::builtin::is_read_only;
use xebec_node_plan::storage::csi::builtin::iscsi::target;
use xebec_node_plan::storage::csi::request::DriverVolume;
use xebec_proto::task;

use super::{CsiError, NodePaths, iscsi};
use crate::linux::mount_table::MOUNTINFO;
use crate::volumes::DiskRecord;
use crate::volumes::csi::directories::{create_dir, failed, read_mount_table, resolve_parent};

/// How long to wait for a disk to appear after a login or scan.
const DEVICE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to wait for dm-multipath to combine several paths to a disk.
const MULTIPATH_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How much of a local disk is checked before it is formatted. File systems have metadata well within this.
const BLANK_BYTES: u64 = 4 << 20;

/// Mounts the disk at `path`. For a raw block volume, only waits until the device exists.
pub(super) async fn stage(paths: &NodePaths, disk: &Disk, volume: &DriverVolume, path: &Path) -> Result<(), CsiError> {
    match disk {
        Disk::Iscsi { .. } => iscsi::connect(paths, &target(volume).map_err(CsiError::Unfit)?).await?,
        Disk::Ports { .. } | Disk::Named(_) if device(paths, disk).is_none() => scan(paths).await?,
        Disk::Ports { .. } | Disk::Named(_) => {}
    }
    let device = wait_for_device(paths, disk).await?;
    // An earlier agent process may have mounted it already.
    if volume.is_block || is_mounted(path)? {
        return Ok(());
    }
    // The node itself may be using this disk.
    check_unused(paths, &device).await?;
    let file_system = ensure_file_system(paths, &device, probe(paths, &device, &[]).await?, volume).await?;
    let mut options = volume.mount_options.clone();
    options.push(if is_read_only(volume) { "ro" } else { "rw" }.to_owned());
    let options = options.join(",");
    let flags = ["-t", &file_system, "-o", &options].map(OsStr::new);
    let arguments = [&flags[..], &[device.as_os_str(), path.as_os_str()]].concat();
    run_checked(paths, "mount", &arguments).await
}

/// Mounts one of the node's own disks at `path`. It may be mounted for other pods too.
pub(in crate::volumes::csi) async fn mount_local(
    paths: &NodePaths,
    device: &Path,
    volume: &DriverVolume,
    was_used: bool,
    record: Option<DiskRecord>,
    path: &Path,
) -> Result<(), CsiError> {
    create_dir(path)?;
    if is_mounted(path)? {
        return Ok(());
    }
    // Otherwise blkid counts the entry of a blank partition as a finding.
    let found = probe(paths, device, &["--no-part-details".as_ref()]).await?;
    if found == DiskContent::Nothing {
        if was_used {
            return Err(CsiError::Unfit(format!(
                "{} held data before and has no file system: check that it is the right disk; to start with an empty \
                 volume, run mkfs on it",
                device.display()
            )));
        }
        check_unused(paths, device).await?;
        check_blank(device.to_owned()).await?;
    }
    let file_system = ensure_file_system(paths, device, found, volume).await?;
    if let Some(record) = record {
        let flags = ["-p", "-s", "UUID", "-o", "value"].map(OsStr::new);
        let probed = paths.run("blkid", &[&flags[..], &[device.as_os_str()]].concat()).await?;
        let uuid = String::from_utf8_lossy(&probed.output).trim().to_owned();
        let device = device.to_owned();
        run_blocking(move || record.check_file_system(&uuid).map_err(failed("open", &device))).await?;
    }
    // Not `ro` for a reader, because all mounts of a disk must agree. Its containers get read-only mounts.
    run_checked(paths, "mount", &["-t".as_ref(), file_system.as_ref(), device.as_os_str(), path.as_os_str()]).await
}

/// Fails unless a disk begins with zeros. A damaged file system, or raw or encrypted data, has no signature either.
async fn check_blank(device: PathBuf) -> Result<(), CsiError> {
    run_blocking(move || {
        let mut start = Vec::new();
        let read = File::open(&device).and_then(|disk| disk.take(BLANK_BYTES).read_to_end(&mut start));
        read.map_err(failed("read", &device))?;
        if start.iter().all(|byte| *byte == 0) {
            return Ok(());
        }
        Err(CsiError::Unfit(format!(
            "{} is not blank, but has no known file system: repair it or, to erase the disk, run mkfs on it",
            device.display()
        )))
    })
    .await
}

async fn probe(paths: &NodePaths, device: &Path, options: &[&OsStr]) -> Result<DiskContent, CsiError> {
    let probe_args = ["-p", "-s", "TYPE", "-s", "PTTYPE", "-o", "export"].map(OsStr::new);
    let probe_args = [&probe_args[..], options, &[device.as_os_str()]].concat();
    let ended = paths.run("blkid", &probe_args).await?;
    let stdout = String::from_utf8_lossy(&ended.output);
    let found = parse_blkid(ended.status.code(), &stdout, &ended.stderr_text());
    found.ok_or_else(|| CsiError::Program { program: "blkid".to_owned(), why: ended.stderr_text() })
}

/// Returns the disk's file system type, formatting the disk first if it has none.
async fn ensure_file_system(
    paths: &NodePaths,
    device: &Path,
    found: DiskContent,
    volume: &DriverVolume,
) -> Result<String, CsiError> {
    match plan_action(found, &volume.fs_type, is_read_only(volume)).map_err(CsiError::Unfit)? {
        DiskAction::Mount(file_system) => Ok(file_system),
        DiskAction::Format(file_system) => {
            let program = format!("mkfs.{file_system}");
            tracing::info!(device = %device.display(), program, "formatting a disk that has no file system");
            let mut arguments: Vec<&OsStr> = format_options(&file_system).iter().map(OsStr::new).collect();
            arguments.push(device.as_os_str());
            run_checked(paths, &program, &arguments).await?;
            Ok(file_system)
        }
    }
}

/// Runs a command and fails unless it exits successfully.
async fn run_checked(paths: &NodePaths, program: &str, arguments: &[&OsStr]) -> Result<(), CsiError> {
    let ended = paths.run(program, arguments).await?;
    if ended.status.success() {
        return Ok(());
    }
    Err(CsiError::Program { program: program.to_owned(), why: format!("{}: {}", ended.status, ended.stderr_text()) })
}

/// Publishes the disk at `target` for one pod.
pub(super) async fn publish(
    paths: &NodePaths,
    disk: &Disk,
    volume: &DriverVolume,
    staged: Option<&Path>,
    target: &Path,
) -> Result<(), CsiError> {
    if volume.is_block {
        let device = wait_for_device(paths, disk).await?;
        // A symlink left by an earlier agent may point to a different device by now.
        std::fs::remove_file(target).ok();
        return symlink(device, target).map_err(failed("link", target));
    }
    if is_mounted(target)? {
        return Ok(());
    }
    create_dir(target)?;
    if let Some(staged) = staged.filter(|_| !is_read_only(volume)) {
        allow_writing(paths, staged).await;
    }
    // A read-only pod gets a read-only mount in its container, in addition to the volume's own options.
    let bound = mount(staged, target, None::<&str>, MsFlags::MS_BIND, None::<&str>);
    bound.map_err(|error| failed("mount", target)(error.into()))
}

/// Remounts a disk that was staged read-only, so that another pod can write. Existing pods keep their read-only mounts.
async fn allow_writing(paths: &NodePaths, staged: &Path) {
    if !statvfs(staged).is_ok_and(|disk| disk.flags().contains(FsFlags::ST_RDONLY)) {
        return;
    }
    let arguments = ["-o", "remount,rw"].map(OsStr::new);
    if let Err(error) = run_checked(paths, "mount", &[&arguments[..], &[staged.as_os_str()]].concat()).await {
        // Not an error: the disk is still readable.
        tracing::warn!(path = %staged.display(), %error, "a disk is write-protected");
    }
}

pub(super) fn is_mounted(path: &Path) -> Result<bool, CsiError> {
    Ok(read_mount_table(Path::new(MOUNTINFO))?.is_mount_point(&resolve_parent(path)))
}

/// Unmounts everything at a path. Never lazily: if the mount is busy, unwritten data would be lost when the disk is
/// detached.
pub(super) async fn unmount(path: &Path) -> Result<(), CsiError> {
    let path = path.to_owned();
    run_blocking(move || {
        while is_mounted(&path)? {
            umount2(&path, MntFlags::UMOUNT_NOFOLLOW).map_err(|error| failed("unmount", &path)(error.into()))?;
        }
        Ok(())
    })
    .await
}

/// Fails if the disk is in use on the node. A device that cannot be opened for another reason counts as unused.
pub(super) async fn check_unused(paths: &NodePaths, device: &Path) -> Result<(), CsiError> {
    // Partition mappings always hold a multipath device open, so check the partitions instead.
    let parts = dm_holders(paths, device, "part");
    let devices = if parts.is_empty() { vec![device.to_owned()] } else { parts };
    let check = |device: &PathBuf| match OpenOptions::new().read(true).custom_flags(OFlag::O_EXCL.bits()).open(device) {
        Err(error) if error.kind() == ErrorKind::ResourceBusy => {
            Err(CsiError::Unfit(format!("{} is in use on the node", device.display())))
        }
        _ => Ok(()),
    };
    run_blocking(move || devices.iter().try_for_each(check)).await
}

/// Runs disk I/O that may take minutes on a blocking thread.
async fn run_blocking(work: impl FnOnce() -> Result<(), CsiError> + Send + 'static) -> Result<(), CsiError> {
    task::spawn_blocking(work).await.expect("this work does not panic, and is not cancelled")
}

/// Waits for the disk to appear and returns its device.
async fn wait_for_device(paths: &NodePaths, disk: &Disk) -> Result<PathBuf, CsiError> {
    let start = Instant::now();
    loop {
        let path_devices = path_devices(paths, disk);
        let awaits_multipath = path_devices.len() > 1 && start.elapsed() < MULTIPATH_TIMEOUT;
        match (multipath_device(paths, &path_devices), path_devices.into_iter().next()) {
            (Some(device), _) => return Ok(device),
            (None, Some(device)) if !awaits_multipath => return Ok(device),
            (None, None) if start.elapsed() >= DEVICE_TIMEOUT => {
                return Err(CsiError::Unfit("the disk did not appear on the node".to_owned()));
            }
            _ => sleep(POLL_INTERVAL).await,
        }
    }
}

/// Returns the disk's device, if it exists.
pub(super) fn device(paths: &NodePaths, disk: &Disk) -> Option<PathBuf> {
    let path_devices = path_devices(paths, disk);
    multipath_device(paths, &path_devices).or_else(|| path_devices.into_iter().next())
}

/// Returns the distinct path devices that lead to the disk.
fn path_devices(paths: &NodePaths, disk: &Disk) -> Vec<PathBuf> {
    let links = std::fs::read_dir(paths.disks.join(disk.directory())).into_iter().flatten().flatten();
    let links = links.filter(|link| disk.matches_link(&link.file_name().to_string_lossy()));
    let devices = links.filter_map(|link| link.path().canonicalize().ok());
    // A WWID could also name a local disk of the node, which must never be used as a volume.
    let is_eligible = |device: &PathBuf| !matches!(disk, Disk::Named(_)) || is_remote(paths, device);
    let mut devices: Vec<PathBuf> = devices.filter(is_eligible).collect();
    devices.sort();
    devices.dedup();
    devices
}

/// Whether a device, or one of its underlying devices, is attached through Fibre Channel.
fn is_remote(paths: &NodePaths, device: &Path) -> bool {
    let Some(name) = device.file_name() else { return false };
    let sysfs_dir = paths.sys.join("class/block").join(name);
    let parts = std::fs::read_dir(sysfs_dir.join("slaves")).into_iter().flatten().flatten().map(|part| part.path());
    let real = parts.chain([sysfs_dir]).filter_map(|path| path.canonicalize().ok());
    real.into_iter().any(|path| path.to_string_lossy().contains("/rport-"))
}

/// Returns the dm-multipath device that combines these paths, if any.
fn multipath_device(paths: &NodePaths, path_devices: &[PathBuf]) -> Option<PathBuf> {
    path_devices.iter().find_map(|path_device| dm_holders(paths, path_device, "mpath-").pop())
}

/// Returns the device-mapper devices built on `device` whose UUID starts with `uuid_prefix`.
fn dm_holders(paths: &NodePaths, device: &Path, uuid_prefix: &str) -> Vec<PathBuf> {
    let sysfs_dir = paths.sys.join("class/block").join(device.file_name().unwrap_or_default());
    let holders = std::fs::read_dir(sysfs_dir.join("holders")).into_iter().flatten().flatten();
    let matching = holders.filter(|holder| {
        let uuid = std::fs::read_to_string(holder.path().join("dm/uuid"));
        uuid.is_ok_and(|uuid| uuid.starts_with(uuid_prefix))
    });
    matching.map(|holder| device.with_file_name(holder.file_name())).collect()
}

/// Triggers a scan for new Fibre Channel disks.
async fn scan(paths: &NodePaths) -> Result<(), CsiError> {
    let class = paths.sys.join("class");
    let Ok(found) = std::fs::read_dir(class.join("fc_host")) else {
        return Err(CsiError::Unfit("this node has no Fibre Channel adapter".to_owned()));
    };
    let rescan = move || {
        found.flatten().try_for_each(|host| {
            let file = class.join("scsi_host").join(host.file_name()).join("scan");
            std::fs::write(&file, "- - -").map_err(failed("write to", &file))
        })
    };
    run_blocking(rescan).await
}
