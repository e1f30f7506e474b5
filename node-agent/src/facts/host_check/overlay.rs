//! Whether the file system of the data directory can carry containers' root file systems: mounts an overlay there and changes files in it.

use std::path::{Path, PathBuf};
use std::{fs, io};

use nix::errno::Errno;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::CloneFlags;

use super::{Finding, isolated};

const CHECK: &str = "overlayfs";

/// Tries it where containerd keeps its snapshots, or in the nearest directory above that exists.
pub(super) async fn check(snapshots: Option<PathBuf>) -> Vec<Finding> {
    let Some(snapshots) = snapshots else { return Vec::new() };
    // A new mount namespace gives the thread its own working directory too.
    isolated(CHECK, CloneFlags::CLONE_NEWNS, move || {
        let snapshots = std::path::absolute(&snapshots).unwrap_or(snapshots);
        let place = snapshots.ancestors().find(|path| path.is_dir()).unwrap_or(Path::new("/"));
        let scratch = place.join(format!(".xebec-check-{:08x}", rand::random::<u32>()));
        let tried = trial(&scratch);
        if let Err(error) = fs::remove_dir_all(&scratch) {
            tracing::debug!(path = %scratch.display(), %error, "the directory of a trial stays, or was never made");
        }
        vec![judge(tried, place)]
    })
    .await
}

fn trial(scratch: &Path) -> io::Result<()> {
    let none = None::<&str>;
    // Keeps the overlay from propagating to the host. In a chroot this fails, and the unmount below has to do.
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

fn judge(tried: io::Result<()>, place: &Path) -> Finding {
    let place = place.display();
    let Err(error) = tried else { return Finding::passed(CHECK, format!("works in {place}")) };
    match error.raw_os_error().map(Errno::from_raw) {
        Some(Errno::ENODEV) => Finding::failed(
            CHECK,
            "the kernel has no overlayfs",
            "`modprobe overlay`, or use a kernel with CONFIG_OVERLAY_FS",
        ),
        // A full disk is DiskPressure, and passes.
        Some(Errno::ENOSPC | Errno::EDQUOT | Errno::ENOMEM | Errno::EMFILE | Errno::ENFILE) => {
            Finding::untested(CHECK, error)
        }
        _ => Finding::failed(
            CHECK,
            format!("the file system of {place} cannot carry an overlay: {error}"),
            "put --data-dir on a writable local file system such as ext4, XFS with ftype=1 or Btrfs; not on NFS or an overlay",
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::super::Status;
    use super::*;

    #[tokio::test]
    async fn a_file_system_that_takes_no_files_fails() {
        let findings = check(Some("/proc/xebec/containerd/root".into())).await;
        assert!(findings[0].is_failure(), "{findings:?}");
    }

    #[test]
    fn a_full_disk_is_no_missing_feature() {
        let judged = |errno: Errno| judge(Err(errno.into()), Path::new("/srv"));
        assert_eq!(judged(Errno::ENOSPC).status, Status::Warning);
        assert!(judged(Errno::ENODEV).remedy.contains("modprobe overlay"));
        assert!(judged(Errno::EINVAL).remedy.contains("--data-dir"));
    }
}
