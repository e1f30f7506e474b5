//! Applies `fsGroup` to volumes that already contain files: the group owns every file and may read and write it.

use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use cap_std::ambient_authority;
use cap_std::fs::{Dir, MetadataExt};

use crate::linux::walk::fd_path;
use crate::linux::walk::walk_tree;

const FILE_MODE: u32 = 0o660;
/// Includes setgid, so that new files inherit the directory's group.
const DIRECTORY_MODE: u32 = 0o2770;

/// Changes the group of all files in a volume. With `only_if_root_differs`, does nothing if the volume's root already
/// has that group and mode. Blocking.
pub(super) fn set_group(volume: &Path, group: u32, only_if_root_differs: bool) -> io::Result<()> {
    let root = Dir::open_ambient_dir(volume, ambient_authority())?;
    let root_metadata = root.dir_metadata()?;
    if only_if_root_differs && root_metadata.gid() == group && root_metadata.mode() & DIRECTORY_MODE == DIRECTORY_MODE {
        return Ok(());
    }
    walk_tree(&root, |path, metadata| {
        let mode = if metadata.is_dir() { DIRECTORY_MODE } else { FILE_MODE };
        if !metadata.is_symlink() {
            set_group_and_mode(path, metadata.gid(), metadata.mode(), (group, mode))?;
        }
        Ok(true)
    })?;
    // Change the root last, so that an interrupted run is repeated.
    set_group_and_mode(&fd_path(&root), root_metadata.gid(), root_metadata.mode(), (group, DIRECTORY_MODE))
}

/// Whether a volume has no files, and was never given to a group.
pub(super) fn is_blank(volume: &Path) -> bool {
    let is_empty = volume
        .read_dir()
        .is_ok_and(|mut all| all.all(|entry| entry.is_ok_and(|entry| entry.file_name() == "lost+found")));
    is_empty && volume.metadata().is_ok_and(|root| root.permissions().mode() & DIRECTORY_MODE != DIRECTORY_MODE)
}

fn set_group_and_mode(path: &Path, current_group: u32, current_mode: u32, (group, mode): (u32, u32)) -> io::Result<()> {
    if current_group != group {
        std::os::unix::fs::chown(path, None, Some(group))?;
    }
    // Changing the group may have cleared mode bits.
    if current_group != group || current_mode & mode != mode {
        std::fs::set_permissions(path, std::fs::Permissions::from_mode((current_mode | mode) & 0o7777))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{MetadataExt as _, symlink};

    use xebec_test_support::machine::Need;
    use xebec_test_support::skip;

    use super::*;

    fn group_and_mode(path: &Path) -> (u32, u32) {
        let metadata = std::fs::symlink_metadata(path).unwrap();
        (metadata.gid(), metadata.mode() & 0o7777)
    }

    #[test]
    fn fs_group_applies_to_files_but_not_to_symlink_targets() {
        let node = tempfile::tempdir().unwrap();
        let (volume, secret) = (node.path().join("volume"), node.path().join("secret"));
        std::fs::create_dir_all(volume.join("deep/er")).unwrap();
        for file in [volume.join("deep/er/file"), secret.clone()] {
            std::fs::write(&file, "x").unwrap();
            std::fs::set_permissions(file, std::fs::Permissions::from_mode(0o600)).unwrap();
        }
        symlink(&secret, volume.join("deep/link")).unwrap();
        let untouched = group_and_mode(&secret);
        let group = if skip::unless(Need::Chown) { nix::unistd::getegid().as_raw() } else { 4711 };
        set_group(&volume, group, false).unwrap();
        assert_eq!(group_and_mode(&volume.join("deep/er/file")), (group, 0o660));
        assert_eq!(group_and_mode(&volume.join("deep/er")), (group, 0o2775));
        assert_eq!(group_and_mode(&volume), (group, 0o2775));
        assert_eq!(group_and_mode(&secret), untouched);
    }

    #[test]
    fn on_root_mismatch_skips_a_volume_whose_root_matches() {
        let volume = tempfile::tempdir().unwrap();
        let group = nix::unistd::getegid().as_raw();
        set_group(volume.path(), group, true).unwrap();
        let file = volume.path().join("file");
        std::fs::write(&file, "x").unwrap();
        std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o600)).unwrap();
        set_group(volume.path(), group, true).unwrap();
        assert_eq!(group_and_mode(&file), (group, 0o600));
        set_group(volume.path(), group, false).unwrap();
        assert_eq!(group_and_mode(&file), (group, 0o660));
    }
}
