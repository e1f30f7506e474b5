//! Checks that the data directory's file system can hold container root file systems, by mounting an overlay there and
//! modifying files in it.

use std::path::{Path, PathBuf};
use std::{fs, io};

use nix::errno::Errno;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::CloneFlags;

use super::{Finding, run_isolated};

const CHECK: &str = "overlayfs";

/// Probes the directory in which containerd stores its snapshots, or its nearest existing ancestor.
pub(super) async fn check(snapshots: Option<PathBuf>) -> Vec<Finding> {
    let Some(snapshots) = snapshots else { return Vec::new() };
    // A new mount namespace gives the thread its own working directory too.
    run_isolated(CHECK, CloneFlags::CLONE_NEWNS, move || {
        let snapshots = std::path::absolute(&snapshots).unwrap_or(snapshots);
        let dir = snapshots.ancestors().find(|path| path.is_dir()).unwrap_or(Path::new("/"));
        let scratch = dir.join(format!(".xebec-check-{:08x}", rand::random::<u32>()));
        let result = probe(&scratch);
        if let Err(error) = fs::remove_dir_all(&scratch) {
            tracing::debug!(path = %scratch.display(), %error, "failed to remove the probe directory; it may not have been created");
        }
        vec![to_finding(result, dir)]
    })
    .await
}

fn probe(scratch: &Path) -> io::Result<()> {
    let none = None::<&str>;
    // Keeps the overlay from propagating to the host. This fails in a chroot, where the unmount below has to suffice.
    mount(none, "/", none, MsFlags::MS_REC | MsFlags::MS_PRIVATE, none).unwrap_or_default();
    fs::create_dir(scratch)?;
    // Relative names need no escaping of commas and colons in the options.
    std::env::set_current_dir(scratch)?;
    ["lower", "upper", "work", "merged"].into_iter().try_for_each(fs::create_dir)?;
    ["lower/changed", "lower/deleted"].into_iter().try_for_each(|file| fs::write(file, "old"))?;
    let options = "lowerdir=lower,upperdir=upper,workdir=work";
    mount(Some("overlay"), "merged", Some("overlay"), MsFlags::empty(), Some(options))?;
    let used = fs::write("merged/changed", "new").and_then(|()| fs::remove_file("merged/deleted"));
    umount2("merged", MntFlags::MNT_DETACH)?;
    used
}

fn to_finding(result: io::Result<()>, dir: &Path) -> Finding {
    let dir = dir.display();
    let Err(error) = result else { return Finding::passed(CHECK, format!("works in {dir}")) };
    match error.raw_os_error().map(Errno::from_raw) {
        Some(Errno::ENODEV) => Finding::failed(
            CHECK,
            "the kernel does not support overlayfs",
            "`modprobe overlay`, or use a kernel with CONFIG_OVERLAY_FS",
        ),
        // A full disk is temporary, and is reported as DiskPressure.
        Some(Errno::ENOSPC | Errno::EDQUOT | Errno::ENOMEM | Errno::EMFILE | Errno::ENFILE) => {
            Finding::untested(CHECK, error)
        }
        _ => Finding::failed(
            CHECK,
            format!("the file system of {dir} does not support overlay mounts: {error}"),
            "put --data-dir on a writable local file system such as ext4, XFS with ftype=1 or Btrfs; not on NFS or an overlay",
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::super::Status;
    use super::*;

    #[tokio::test]
    async fn unwritable_file_system_fails() {
        let findings = check(Some("/proc/xebec/containerd/root".into())).await;
        assert!(findings[0].is_failure(), "{findings:?}");
    }

    #[test]
    fn full_disk_is_not_reported_as_a_missing_feature() {
        let finding = |errno: Errno| to_finding(Err(errno.into()), Path::new("/srv"));
        assert_eq!(finding(Errno::ENOSPC).status, Status::Warning);
        assert!(finding(Errno::ENODEV).remedy.contains("modprobe overlay"));
        assert!(finding(Errno::EINVAL).remedy.contains("--data-dir"));
    }
}
