//! NFS volumes.
//!
//! Any access to an unresponsive NFS server blocks and cannot be interrupted. The agent therefore never touches these
//! mounts itself: child processes mount, check and unmount them, and are abandoned after a timeout.
//!
//! The volumes are mounted outside the pod directories, which only hold symlinks to them, so removing a pod directory
//! never deletes data on a server.

use std::ffi::OsString;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::time::Duration;

use xebec_node_host::subprocess;
use xebec_node_host::subprocess::SubprocessError;
use xebec_node_plan::storage::nfs::NfsMount;

use super::claimed::ensure_symlink;
use crate::linux::mount_table::{MOUNTINFO, MountTable};

/// Long enough for a healthy server, even if several protocol versions are tried.
const MOUNT_TIMEOUT: Duration = Duration::from_secs(20);
/// Long enough for a healthy server to answer a single request.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
/// The mount is detached from the node immediately, but pending writes may keep the process running for longer.
const UNMOUNT_TIMEOUT: Duration = Duration::from_secs(5);

/// The name of an executable and of the package that provides it.
type Executable = (&'static str, &'static str);

/// Failure to mount, check or unmount an NFS volume.
#[derive(Debug, thiserror::Error)]
pub enum NfsError {
    /// A required helper executable is not installed.
    #[error("{0} is not installed on this node; install the package {1}")]
    Missing(&'static str, &'static str),
    /// A command timed out.
    #[error("the NFS server is not responding")]
    Silent,
    /// A command failed with this error output.
    #[error("{0}")]
    Refused(String),
    /// A command reported no error, but the mount state did not change.
    #[error("{0} succeeded but had no effect")]
    Unmoved(&'static str),
    /// An I/O error on the node's own file system.
    #[error("cannot prepare the mount point on the node: {0}")]
    Io(#[from] io::Error),
}

/// Mounts a volume unless it is already mounted, and points `link` at it.
pub async fn mount(spec: &NfsMount, mount_point: &Path, link: &Path) -> Result<(), NfsError> {
    if !is_mounted(mount_point)? {
        std::fs::create_dir_all(mount_point)?;
        let executable = ("mount.nfs", "nfs-common or nfs-utils");
        let stderr = run(executable, &spec.arguments(mount_point), MOUNT_TIMEOUT).await?;
        if !is_mounted(mount_point)? {
            return Err(stderr.map_or(NfsError::Unmoved(executable.0), NfsError::Refused));
        }
    }
    link.parent().map_or(Ok(()), std::fs::create_dir_all)?;
    Ok(ensure_symlink(link, mount_point)?)
}

/// Bind-mounts the volume that is mounted at `mount_point` to the directory `target`.
pub(super) async fn bind_mount(mount_point: &Path, target: &Path) -> Result<(), NfsError> {
    let executable = ("mount", "util-linux");
    // A shared mount could not be unmounted without contacting the server.
    let arguments: [OsString; 4] = ["--bind".into(), "--make-private".into(), mount_point.into(), target.into()];
    let stderr = match is_mounted(mount_point)? {
        true => run(executable, &arguments, RESPONSE_TIMEOUT).await?,
        false => None,
    };
    match is_mounted(target)? {
        true => Ok(()),
        false => Err(stderr.map_or(NfsError::Unmoved(executable.0), NfsError::Refused)),
    }
}

/// Checks that the server responds, if a volume is mounted at `mount_point`.
pub async fn check(mount_point: &Path) -> Result<(), NfsError> {
    if is_mounted(mount_point)? {
        // The output does not matter.
        run(("stat", "coreutils"), &["-f".into(), mount_point.into()], RESPONSE_TIMEOUT).await?;
    }
    Ok(())
}

/// Unmounts everything below a directory and removes the directory.
pub async fn unmount(directory: &Path) -> Result<(), NfsError> {
    let directory = match directory.canonicalize() {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        found => found?,
    };
    for path in MountTable::read(Path::new(MOUNTINFO))?.below(&directory).iter().rev() {
        let executable = ("umount", "util-linux");
        let stderr = match run(executable, &["-l".into(), path.into()], UNMOUNT_TIMEOUT).await {
            Err(NfsError::Silent) => None,
            result => result?,
        };
        if is_mounted(path)? {
            return Err(stderr.map_or(NfsError::Unmoved(executable.0), NfsError::Refused));
        }
    }
    // The directory should contain only mount points. Anything else is left in place.
    for entry in std::fs::read_dir(&directory)? {
        std::fs::remove_dir(entry?.path())?;
    }
    Ok(std::fs::remove_dir(directory)?)
}

/// Whether `mount_point` is in the kernel's mount table. Accessing the path itself could block on the server.
fn is_mounted(mount_point: &Path) -> io::Result<bool> {
    let (Some(parent), Some(name)) = (mount_point.parent(), mount_point.file_name()) else { return Ok(false) };
    match parent.canonicalize() {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        parent => {
            let mount_point = parent?.join(name);
            Ok(MountTable::read(Path::new(MOUNTINFO))?.is_mount_point(&mount_point))
        }
    }
}

/// Runs a command and returns its error output if it fails. On timeout the process is killed; it exits when the kernel
/// allows.
async fn run(executable: Executable, arguments: &[OsString], timeout: Duration) -> Result<Option<String>, NfsError> {
    let mut command = subprocess::command(executable.0);
    command.args(arguments);
    let result = subprocess::run(command, &[], timeout).await.map_err(|error| match error {
        SubprocessError::Start(error) if error.kind() == ErrorKind::NotFound => {
            NfsError::Missing(executable.0, executable.1)
        }
        SubprocessError::Start(error) | SubprocessError::Io(error) => NfsError::Io(error),
        SubprocessError::Timeout(_) => NfsError::Silent,
    })?;
    Ok((!result.status.success()).then(|| result.stderr_text()))
}

#[cfg(test)]
mod tests {
    use nix::mount::{MsFlags, mount};
    use nix::sched::{CloneFlags, unshare};
    use xebec_test_support::machine::Need;
    use xebec_test_support::skip;

    use super::super::mounts::{detach_below, mount_tmpfs};
    use super::*;

    #[tokio::test]
    async fn missing_executable_is_named_and_hung_command_times_out() {
        let short = Duration::from_millis(50);
        let message = run(("mount.nowhere", "nowhere-utils"), &[], MOUNT_TIMEOUT).await.unwrap_err().to_string();
        assert!(message.contains("mount.nowhere") && message.contains("nowhere-utils"), "{message}");
        assert!(matches!(run(("sleep", "coreutils"), &["60".into()], short).await, Err(NfsError::Silent)));
        let arguments = ["-c", "echo access denied >&2; exit 32"].map(OsString::from);
        assert_eq!(run(("sh", ""), &arguments, MOUNT_TIMEOUT).await.unwrap().as_deref(), Some("access denied"));
        assert_eq!(run(("true", ""), &[], MOUNT_TIMEOUT).await.unwrap(), None);
    }

    #[tokio::test]
    async fn unmount_removes_only_empty_mount_points() {
        let node = tempfile::tempdir().unwrap();
        let pod = node.path().join("u1");
        unmount(&pod).await.unwrap();
        check(&pod.join("data")).await.unwrap();
        std::fs::create_dir_all(pod.join("data")).unwrap();
        unmount(&pod).await.unwrap();
        assert!(!pod.exists());
        std::fs::create_dir_all(pod.join("data")).unwrap();
        std::fs::write(pod.join("data/file"), "x").unwrap();
        assert!(matches!(unmount(&pod).await, Err(NfsError::Io(_))));
        assert!(pod.join("data/file").exists());
    }

    #[test]
    fn unmount_preserves_the_data_on_the_server() {
        if skip::unless(Need::Mounts) {
            return;
        }
        let node = tempfile::tempdir().unwrap();
        let pod = node.path().join("u1");
        let (server, data, kubelet_dir) = (node.path().join("server"), pod.join("data"), node.path().join("shown"));
        [&server, &data].into_iter().for_each(|path| std::fs::create_dir_all(path).unwrap());
        let work = move || {
            unshare(CloneFlags::CLONE_NEWNS).unwrap();
            let private = MsFlags::MS_PRIVATE | MsFlags::MS_REC;
            mount(None::<&str>, "/", None::<&str>, private, None::<&str>).unwrap();
            mount_tmpfs(&server, "server", None, 0o755).unwrap();
            std::fs::write(server.join("file"), "x").unwrap();
            mount(Some(&server), &data, None::<&str>, MsFlags::MS_BIND, None::<&str>).unwrap();
            assert!(is_mounted(&data).unwrap());
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            runtime.block_on(check(&data)).unwrap();
            let bind_target = kubelet_dir.join("data");
            std::fs::create_dir_all(&bind_target).unwrap();
            runtime.block_on(bind_mount(&data, &bind_target)).unwrap();
            assert!(bind_target.join("file").exists());
            detach_below(&kubelet_dir).unwrap();
            std::fs::remove_dir(&bind_target).unwrap();
            assert!(matches!(
                runtime.block_on(bind_mount(&server.join("nothing"), &bind_target)),
                Err(NfsError::Unmoved(_))
            ));
            runtime.block_on(unmount(&pod)).unwrap();
            assert!(!pod.exists() && server.join("file").exists());
        };
        std::thread::spawn(work).join().unwrap();
    }
}
