//! Pods' network namespaces in `/run/netns`, where `ip netns` lists them and CNI plugins that run in pods, such as
//! Multus' daemon, open them.
//!
//! This is a second pin. The first, in the pod's directory, decides whether a sandbox exists, so agents of any release
//! adopt each other's pods. Names are `xebec-<node>-<pod uid>`, where `<node>` is a hash of the pods directory: several
//! nodes can share a machine.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use sha2::{Digest, Sha256};
use xebec_node_host::files;
use xebec_proto::token::hex;

use super::{NET, is_pinned, pin_namespace};

const DIRECTORY: &str = "/run/netns";
/// Exists if an agent mounted [`DIRECTORY`].
const MARKER: &str = "/run/xebec-netns";

/// Returns the path at which a pod's network namespace is published. `directory` is `<pods>/<uid>/ns`.
pub(crate) fn path(directory: &Path) -> PathBuf {
    let pod = directory.parent().unwrap_or(directory);
    let uid = pod.file_name().unwrap_or_default().to_string_lossy();
    Path::new(DIRECTORY).join(format!("{}{uid}", prefix(pod.parent().unwrap_or(pod))))
}

fn prefix(pods: &Path) -> String {
    let pods = pods.canonicalize().unwrap_or_else(|_| pods.to_owned());
    format!("xebec-{}-", hex(&Sha256::digest(pods.as_os_str().as_encoded_bytes())[..4]))
}

/// Publishes the namespace that is pinned in `directory`, unless it already is. Blocking.
pub(crate) fn publish(directory: &Path) -> io::Result<PathBuf> {
    let path = path(directory);
    if !is_pinned(&path) {
        share_directory()?;
        pin_namespace(&directory.join(NET), &path)?;
    }
    Ok(path)
}

/// Makes the directory a shared mount under a lock, as `ip netns add` does. Otherwise that would later mount over our pins, which could then
/// not be removed.
fn share_directory() -> io::Result<()> {
    fs::create_dir_all(DIRECTORY)?;
    let lock = File::open(DIRECTORY)?;
    lock.lock()?;
    let share = || mount(None::<&str>, DIRECTORY, None::<&str>, MsFlags::MS_SHARED | MsFlags::MS_REC, None::<&str>);
    if share() == Err(Errno::EINVAL) {
        File::create(MARKER)?;
        mount(Some(DIRECTORY), DIRECTORY, None::<&str>, MsFlags::MS_BIND | MsFlags::MS_REC, None::<&str>)?;
        share()?;
    }
    Ok(())
}

/// Removes a pin, if it exists.
pub(super) fn remove(pin: &Path) -> io::Result<()> {
    if pin.symlink_metadata().is_err() {
        return Ok(());
    }
    while umount2(pin, MntFlags::MNT_DETACH | MntFlags::UMOUNT_NOFOLLOW).is_ok() {}
    files::remove(pin)
}

/// Removes the pins of the node whose pods are in `pods`, except for the uids that `keep` accepts. Blocking.
pub(crate) fn sweep(pods: &Path, keep: impl Fn(&str) -> bool) -> io::Result<()> {
    let prefix = prefix(pods);
    for entry in fs::read_dir(DIRECTORY).into_iter().flatten().flatten() {
        if entry.file_name().to_string_lossy().strip_prefix(&prefix).is_some_and(|uid| !keep(uid)) {
            remove(&entry.path())?;
        }
    }
    Ok(())
}

/// Removes the directory if an agent set it up and nothing else uses it.
pub(crate) fn remove_directory() {
    let is_empty = || fs::read_dir(DIRECTORY).is_ok_and(|mut entries| entries.next().is_none());
    if fs::remove_file(MARKER).is_ok() && is_empty() {
        let removed = umount2(DIRECTORY, MntFlags::MNT_DETACH).map_err(io::Error::from);
        if let Err(error) = removed.and_then(|()| fs::remove_dir(DIRECTORY)) {
            tracing::debug!(%error, "failed to remove the network namespace directory");
        }
    }
}
