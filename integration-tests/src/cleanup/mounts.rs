//! Mounts below a run's directory: container roots, namespace pins, volumes.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use nix::errno::Errno;
use nix::mount::{MntFlags, MsFlags, mount, umount2};

/// Unmounts everything, newest first. A lazy unmount is enough, since the processes have exited.
pub(super) fn unmount_below(directory: &Path) -> Result<()> {
    let paths = mounted_below(directory)?;
    // Pods may have shared host mounts here. Make them private first, or the unmount would propagate to the host.
    let private =
        |path: &PathBuf| mount(None::<&str>, path, None::<&str>, MsFlags::MS_PRIVATE | MsFlags::MS_REC, None::<&str>);
    for path in &paths {
        ignore_unmounted(private(path)).with_context(|| format!("unshare {}", path.display()))?;
    }
    for path in paths.iter().rev() {
        ignore_unmounted(umount2(path, MntFlags::MNT_DETACH)).with_context(|| format!("unmount {}", path.display()))?;
    }
    Ok(())
}

/// Agents also pin their pods' network namespaces in `/run/netns`, under names that end with the pod's UID.
pub(super) fn remove_pod_namespaces(directory: &Path) -> Result<()> {
    let entries = |path: &Path| std::fs::read_dir(path).into_iter().flatten().flatten();
    let hosts = entries(directory).map(|entry| entry.path());
    let data_dirs = hosts.flat_map(|host| entries(&host).map(|entry| entry.path()).chain([host]));
    let pods = data_dirs.flat_map(|data_dir| entries(&data_dir.join("pods")));
    let suffixes: Vec<String> = pods.map(|pod| format!("-{}", pod.file_name().display())).collect();
    for pin in entries(Path::new("/run/netns")) {
        let name = pin.file_name().display().to_string();
        if name.starts_with("xebec-") && suffixes.iter().any(|suffix| name.ends_with(suffix)) {
            ignore_unmounted(umount2(&pin.path(), MntFlags::MNT_DETACH)).with_context(|| format!("unmount {name}"))?;
            std::fs::remove_file(pin.path()).with_context(|| format!("remove the namespace {name}"))?;
        }
    }
    Ok(())
}

/// Returns the existing mounts, oldest first.
pub(super) fn mounted_below(directory: &Path) -> Result<Vec<PathBuf>> {
    let table = std::fs::read_to_string("/proc/self/mountinfo").context("read the mount table")?;
    Ok(below(&table, directory))
}

/// Ignores errors for paths that were already unmounted along with their parent.
fn ignore_unmounted(result: nix::Result<()>) -> nix::Result<()> {
    match result {
        Err(Errno::EINVAL | Errno::ENOENT) => Ok(()),
        other => other,
    }
}

fn below(table: &str, directory: &Path) -> Vec<PathBuf> {
    let paths = table.lines().filter_map(|line| line.split(' ').nth(4)).map(|path| PathBuf::from(unescape(path)));
    paths.filter(|path| path.starts_with(directory) && path != directory).collect()
}

/// The kernel writes a space as `\040`; the other escapes do not occur in our paths.
fn unescape(path: &str) -> String {
    path.replace("\\040", " ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_mounts_below_the_directory_are_listed() {
        let table =
            "36 35 0:1 / /var/lib/xb/w1/a\\040b rw - tmpfs x rw\n37 35 0:1 / /var/lib/xbother rw - tmpfs x rw\n";
        assert_eq!(below(table, Path::new("/var/lib/xb")), [PathBuf::from("/var/lib/xb/w1/a b")]);
    }
}
