//! Applies an SELinux label to a directory tree.

use std::io;
use std::path::Path;

use cap_std::ambient_authority;
use cap_std::fs::{Dir, Metadata, MetadataExt};

use crate::linux::walk::walk_tree;

const ATTRIBUTE: &str = "security.selinux";
/// Relabelling any of these directories would break the host.
const SYSTEM_DIRS: [&str; 12] =
    ["/", "/boot", "/dev", "/etc", "/home", "/root", "/run", "/tmp", "/usr", "/var", "/var/lib", "/var/log"];

/// Labels a file, or a directory tree excluding nested mounts. Does nothing if `path` already has the label or its file
/// system does not support labels. Blocking.
pub fn label_tree(path: &Path, label: &str) -> io::Result<()> {
    let path = path.canonicalize()?;
    if SYSTEM_DIRS.iter().any(|system| path == Path::new(system)) {
        return Err(io::Error::other("relabelling a system directory is not allowed"));
    }
    let current = xattr::get(&path, ATTRIBUTE)?.unwrap_or_default();
    if current.strip_suffix(b"\0").unwrap_or(&current) == label.as_bytes() {
        return Ok(());
    }
    // Label the directory itself last, so that an interrupted run is repeated.
    let labelled = label_below(&path, label).and_then(|()| xattr::set(&path, ATTRIBUTE, label.as_bytes()));
    match labelled {
        Err(error) if matches!(error.raw_os_error(), Some(libc::EOPNOTSUPP | libc::EROFS)) => Ok(()),
        labelled => labelled,
    }
}

fn label_below(path: &Path, label: &str) -> io::Result<()> {
    if !path.is_dir() {
        return Ok(());
    }
    let root = Dir::open_ambient_dir(path, ambient_authority())?;
    let device = root.dir_metadata()?.dev();
    walk_tree(&root, |path, metadata: &Metadata| {
        let is_same_device = metadata.dev() == device;
        if is_same_device {
            xattr::set_deref(path, ATTRIBUTE, label.as_bytes())?;
        }
        Ok(is_same_device)
    })
}

#[cfg(test)]
mod tests {
    use xebec_test_support::skip;

    use super::*;

    #[test]
    fn symlinks_are_labelled_but_their_targets_are_not() {
        const LABEL: &str = "system_u:object_r:container_file_t:s0";
        let node = tempfile::tempdir().unwrap();
        let [volume, secret, file, link] =
            ["volume", "secret", "volume/deep/file", "volume/link"].map(|name| node.path().join(name));
        std::fs::create_dir_all(volume.join("deep")).unwrap();
        [&secret, &file].iter().for_each(|path| std::fs::write(path, "x").unwrap());
        std::os::unix::fs::symlink(&secret, &link).unwrap();
        if xattr::set(node.path(), ATTRIBUTE, LABEL.as_bytes()).is_err() {
            return skip::because("root or a file system with security labels");
        }
        label_tree(&volume, LABEL).unwrap();
        let has = |path| xattr::get(path, ATTRIBUTE).unwrap().is_some_and(|label| label.starts_with(LABEL.as_bytes()));
        assert_eq!([&volume, &file, &link, &secret].map(has), [true, true, true, false]);
    }
}
