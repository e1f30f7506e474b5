//! ID-mapped mounts for pods with a user namespace. Files owned by the host's root appear as owned by the pod's root,
//! and files that the pod's root creates belong to the host's root. No ownership has to change on disk, so volumes can
//! move between pods.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::Path;

use composefs_ioctls::mount::mount_setattr_idmap;
use rustix::fs::CWD;
use rustix::mount::{MoveMountFlags, OpenTreeFlags, move_mount, open_tree};

/// Bind-mounts `source` at `target`, ID-mapped to the user namespace at `user_namespace`. Submounts of `source` are
/// included, without mapping. Blocking.
pub(crate) fn bind(source: &Path, target: &Path, user_namespace: &Path) -> io::Result<()> {
    let flags = OpenTreeFlags::OPEN_TREE_CLONE | OpenTreeFlags::OPEN_TREE_CLOEXEC | OpenTreeFlags::AT_RECURSIVE;
    let tree = open_tree(CWD, source, flags)?;
    // The kernel only ID-maps a mount that is not attached yet.
    mount_setattr_idmap(&tree, File::open(user_namespace)?).map_err(explain_error)?;
    Ok(move_mount(&tree, "", CWD, target, MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH)?)
}

/// Replaces the kernel's unhelpful "invalid argument".
fn explain_error(error: io::Error) -> io::Error {
    match error.kind() {
        ErrorKind::InvalidInput => io::Error::other(
            "its file system does not support ID-mapped mounts, which a pod with a user namespace requires",
        ),
        _ => error,
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt;

    use nix::mount::{MsFlags, mount};
    use nix::sched::{CloneFlags, unshare};
    use xebec_test_support::machine::Need;
    use xebec_test_support::skip;

    use super::*;
    use crate::linux::system::has_user_namespaces;
    use crate::sandbox::{PodNamespaces, pin};

    #[test]
    fn idmapped_mount_shifts_owners_without_changing_the_source() {
        if skip::unless(Need::Mounts) {
            return;
        }
        if !has_user_namespaces() {
            skip::because("user namespaces");
            return;
        }
        let node = tempfile::tempdir_in("/dev/shm").unwrap();
        let [source, target] = ["source", "place"].map(|name| node.path().join(name));
        [&source, &target].into_iter().for_each(|path| std::fs::create_dir(path).unwrap());
        let namespaces = node.path().join("pod/ns");
        let work = move || {
            unshare(CloneFlags::CLONE_NEWNS).unwrap();
            mount(None::<&str>, "/", None::<&str>, MsFlags::MS_PRIVATE | MsFlags::MS_REC, None::<&str>).unwrap();
            let user_namespace_only = PodNamespaces { network: false, ipc: false, users: true };
            pin(&namespaces, user_namespace_only, "web", &[]).unwrap();
            let users = user_namespace_only.paths(&namespaces).users.unwrap();
            bind(&source, &target, &users.namespace).unwrap();
            std::fs::write(source.join("file"), "x").unwrap();
            let owners = [source, target].map(|path| std::fs::metadata(path.join("file")).unwrap().uid());
            assert_eq!(owners, [0, users.range.root()]);
        };
        std::thread::spawn(work).join().unwrap();
    }
}
