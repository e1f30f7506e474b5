//! Removes directory trees that containers may have written: of any depth, with symlinks to anywhere.
//!
//! Each subdirectory is moved to the top and emptied there. So neither the stack nor the number of open files grows
//! with the depth, and a pod cannot make its own removal fail.

use std::ffi::OsStr;
use std::io::{self, ErrorKind};
use std::path::Path;

use cap_std::ambient_authority;
use cap_std::fs::Dir;
use uuid::Uuid;

/// Removes a directory and its contents; a missing one is not an error. Fails at a mount point inside, and leaves what
/// is mounted there. If `path` is a symlink, only the link is removed. Its parent must be writable only by the agent.
/// Blocking.
pub(crate) fn remove_tree(path: &Path) -> io::Result<()> {
    if path.is_symlink() {
        return std::fs::remove_file(path);
    }
    match Dir::open_ambient_dir(path, ambient_authority()) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        opened => remove_contents(&opened?)?,
    }
    std::fs::remove_dir(path)
}

/// Removes an entry from a directory that containers can write. For a symlink, only the link is removed.
pub(crate) fn remove_entry(parent: &Dir, name: &OsStr) -> io::Result<()> {
    match parent.remove_file(name) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        Err(error) if error.kind() == ErrorKind::IsADirectory => {
            remove_contents(&parent.open_dir(name)?)?;
            parent.remove_dir(name)
        }
        other => other,
    }
}

fn remove_contents(top: &Dir) -> io::Result<()> {
    let names = top.entries()?.map(|entry| entry.map(|entry| entry.file_name()));
    // List the entries first, because subdirectories are moved here during the removal.
    let names = names.collect::<io::Result<Vec<_>>>()?;
    let mut moved = MovedDirs { top, run: Uuid::new_v4(), count: 0 };
    for name in names {
        moved.remove(top, &name)?;
    }
    let mut done = 0;
    while done < moved.count {
        let name = moved.name(done);
        let directory = top.open_dir(&name)?;
        for entry in directory.entries()? {
            moved.remove(&directory, &entry?.file_name())?;
        }
        top.remove_dir(&name)?;
        done += 1;
    }
    Ok(())
}

/// The directories that were moved to the top, numbered in order.
struct MovedDirs<'a> {
    top: &'a Dir,
    run: Uuid,
    count: u64,
}

impl MovedDirs<'_> {
    fn name(&self, number: u64) -> String {
        format!(".removed-{}-{number}", self.run.simple())
    }

    fn remove(&mut self, parent: &Dir, name: &OsStr) -> io::Result<()> {
        match parent.remove_file(name) {
            Err(error) if error.kind() == ErrorKind::IsADirectory => {
                parent.rename(name, self.top, self.name(self.count))?;
                self.count += 1;
                Ok(())
            }
            Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_of_any_depth_is_removed_and_links_are_not_followed() {
        let outside = tempfile::tempdir().unwrap();
        std::fs::write(outside.path().join("kept"), "x").unwrap();
        let dir = tempfile::tempdir().unwrap();
        let tree = dir.path().join("tree");
        std::fs::create_dir_all(tree.join("a/b")).unwrap();
        std::os::unix::fs::symlink(outside.path(), tree.join("a/link")).unwrap();
        // Deeper than the usual open file limit and the maximum path length.
        let mut deepest = Dir::open_ambient_dir(&tree, ambient_authority()).unwrap();
        for _ in 0..3_000 {
            deepest.create_dir("d").unwrap();
            deepest = deepest.open_dir("d").unwrap();
        }
        drop(deepest);
        remove_tree(&tree).unwrap();
        assert!(!tree.exists());
        assert!(outside.path().join("kept").exists(), "the symlink's target is not removed");
        remove_tree(&tree).unwrap();
    }

    #[test]
    fn symlink_is_removed_without_its_target() {
        let dir = tempfile::tempdir().unwrap();
        let (link, retained) = (dir.path().join("link"), dir.path().join("disk/kept"));
        std::fs::create_dir_all(&retained).unwrap();
        std::os::unix::fs::symlink("disk", &link).unwrap();
        remove_tree(&link).unwrap();
        assert!(retained.exists() && !link.is_symlink());
    }

    #[test]
    fn removal_stops_at_a_mount_point() {
        crate::volumes::in_mount_namespace(|dir| {
            let (disk, inside) = (dir.join("disk"), dir.join("tree/a/b"));
            [&disk.join("kept"), &inside].iter().for_each(|path| std::fs::create_dir_all(path).unwrap());
            nix::mount::mount(Some(&disk), &inside, None::<&str>, nix::mount::MsFlags::MS_BIND, None::<&str>).unwrap();
            assert_eq!(remove_tree(&dir.join("tree")).unwrap_err().kind(), ErrorKind::ResourceBusy);
            assert!(disk.join("kept").exists());
        });
    }
}
