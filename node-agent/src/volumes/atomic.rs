//! Writes the files of a volume atomically: a reader sees either all old files or all new files.
//!
//! ```text
//! key      -> ..data/key          one symlink per top-level path component
//! ..data   -> ..1700000000123     replaced by a rename
//! ..1700000000123/key             the files
//! ```
//!
//! Containers started by earlier agents could write to the volume and may still be running, so its contents are
//! untrusted. They are accessed through a directory handle that symlinks cannot escape, and never read beyond the
//! expected size.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::io::{self, Read, Write};
use std::path::{Component, Path, PathBuf};

use cap_std::ambient_authority;
use cap_std::fs::{Dir, MetadataExt, OpenOptions, OpenOptionsExt, Permissions, PermissionsExt};
use jiff::Timestamp;
use xebec_node_plan::storage::volume_files::{Files, VolumeFile};

use super::VolumeError;
use crate::linux::removal::remove_entry;

const DATA: &str = "..data";
const DATA_TMP: &str = "..data_tmp";

/// Failure to write a file of the volume.
#[derive(Debug)]
pub(super) struct WriteError {
    operation: &'static str,
    path: PathBuf,
    source: io::Error,
}

impl WriteError {
    pub(super) fn into_volume_error(self, volume: &str) -> VolumeError {
        let WriteError { operation, path, source } = self;
        VolumeError::Io { volume: volume.to_owned(), operation, path, source }
    }
}

/// Makes the volume contain exactly `files`, owned by `group`. Changes nothing if it already does. `mount_points` are
/// the paths at which containers mount other volumes.
pub(super) fn write(
    volume: &Path,
    files: &Files,
    group: Option<u32>,
    mount_points: &BTreeSet<String>,
) -> Result<(), WriteError> {
    let directory = Dir::open_ambient_dir(volume, ambient_authority()).map_err(write_error("open", volume))?;
    let data_dir =
        match current_data_dir(&directory).filter(|data_dir| is_up_to_date(&directory, data_dir, files, group)) {
            Some(data_dir) => data_dir,
            None => replace(&directory, files, group)?,
        };
    let names: BTreeSet<&OsStr> = files.keys().filter_map(|name| Path::new(name).iter().next()).collect();
    link_names(&directory, &names)?;
    let mount_points = mount_points
        .iter()
        .map(Path::new)
        .filter(|mount_point| mount_point.iter().next().is_some_and(|first| !names.contains(first)));
    let mount_points: Vec<&Path> = mount_points.collect();
    create_mount_points(&directory, &mount_points)?;
    let is_mount_point = |name: &OsStr| mount_points.iter().any(|mount_point| mount_point.starts_with(name));
    let is_expected = |name: &OsStr| name == DATA || name == data_dir || names.contains(name) || is_mount_point(name);
    for entry in directory.entries().map_err(write_error("read", volume))?.flatten() {
        let name = entry.file_name();
        if !is_expected(&name) {
            remove_entry(&directory, &name).map_err(write_error("remove", Path::new(&name)))?;
        }
    }
    Ok(())
}

/// Returns the directory that `..data` points to, if it is directly inside the volume.
fn current_data_dir(volume: &Dir) -> Option<OsString> {
    let target = volume.read_link_contents(DATA).ok()?;
    let mut parts = target.components();
    match (parts.next(), parts.next()) {
        (Some(Component::Normal(name)), None) if name != DATA => Some(name.to_owned()),
        _ => None,
    }
}

/// Writes the files to a new directory and points `..data` at it. Returns the name of that directory.
fn replace(volume: &Dir, files: &Files, group: Option<u32>) -> Result<OsString, WriteError> {
    let new = format!("..{}", Timestamp::now().as_nanosecond());
    volume.create_dir(&new).map_err(write_error("create", Path::new(&new)))?;
    let directory = volume.open_dir(&new).map_err(write_error("open", Path::new(&new)))?;
    for (name, file) in files {
        write_file(&directory, Path::new(name), file, group).map_err(write_error("write", Path::new(name)))?;
    }
    replace_with_symlink(volume, DATA, Path::new(&new))?;
    Ok(new.into())
}

fn write_file(directory: &Dir, name: &Path, file: &VolumeFile, group: Option<u32>) -> io::Result<()> {
    if let Some(parent) = name.parent().filter(|parent| !parent.as_os_str().is_empty()) {
        directory.create_dir_all(parent)?;
    }
    let mut written = directory.open_with(name, OpenOptions::new().write(true).create_new(true).mode(0o600))?;
    written.write_all(&file.content)?;
    if file.owner.is_some() || group.is_some() {
        std::os::unix::fs::fchown(&written, file.owner, group)?;
    }
    written.set_permissions(Permissions::from_mode(file.mode))
}

/// Creates a symlink for each top-level path component.
fn link_names(volume: &Dir, names: &BTreeSet<&OsStr>) -> Result<(), WriteError> {
    for name in names {
        let target = Path::new(DATA).join(name);
        if volume.read_link_contents(name).ok().as_ref() != Some(&target) {
            replace_with_symlink(volume, name, &target)?;
        }
    }
    Ok(())
}

/// Creates a directory for each mount point. Existing directories are left in place, because removing one would also
/// remove what a container has mounted on it.
fn create_mount_points(volume: &Dir, mount_points: &[&Path]) -> Result<(), WriteError> {
    for mount_point in mount_points {
        let first = mount_point.iter().next().unwrap_or_default();
        if volume.symlink_metadata(first).is_ok_and(|found| !found.is_dir()) {
            remove_entry(volume, first).map_err(write_error("remove", Path::new(first)))?;
        }
        volume.create_dir_all(mount_point).map_err(write_error("create", mount_point))?;
    }
    Ok(())
}

/// Replaces the entry `name`, of any type, with a symlink to `target`.
fn replace_with_symlink(volume: &Dir, name: impl AsRef<OsStr>, target: &Path) -> Result<(), WriteError> {
    let name = name.as_ref();
    remove_entry(volume, OsStr::new(DATA_TMP)).map_err(write_error("remove", Path::new(DATA_TMP)))?;
    volume.symlink(target, DATA_TMP).map_err(write_error("create", Path::new(DATA_TMP)))?;
    if volume.symlink_metadata(name).is_ok_and(|found| found.is_dir()) {
        remove_entry(volume, name).map_err(write_error("remove", Path::new(name)))?;
    }
    volume.rename(DATA_TMP, volume, name).map_err(write_error("replace", Path::new(name)))
}

fn is_up_to_date(volume: &Dir, data_dir: &OsStr, files: &Files, group: Option<u32>) -> bool {
    let Ok(directory) = volume.open_dir(data_dir) else { return false };
    has_names(&directory, files)
        && files.iter().all(|(name, file)| file_matches(&directory, name, file, group).unwrap_or(false))
}

/// Whether `directory` contains exactly the names in `files`. Reads at most one extra entry per directory.
fn has_names(directory: &Dir, files: &Files) -> bool {
    let mut wanted: BTreeMap<&Path, BTreeSet<&OsStr>> = BTreeMap::from([(Path::new(""), BTreeSet::new())]);
    for path in files.keys().flat_map(|name| Path::new(name).ancestors()) {
        if let (Some(parent), Some(name)) = (path.parent(), path.file_name()) {
            wanted.entry(parent).or_default().insert(name);
        }
    }
    wanted.iter().all(|(parent, names)| {
        let path = if parent.as_os_str().is_empty() { Path::new(".") } else { parent };
        let Ok(entries) = directory.read_dir(path) else { return false };
        let found: BTreeSet<OsString> =
            entries.take(names.len() + 1).flatten().map(|entry| entry.file_name()).collect();
        found.iter().map(OsString::as_os_str).eq(names.iter().copied())
    })
}

fn file_matches(directory: &Dir, name: &str, file: &VolumeFile, group: Option<u32>) -> io::Result<bool> {
    // Without `O_NONBLOCK`, opening a FIFO in place of the file would block.
    let found = directory.open_with(name, OpenOptions::new().read(true).custom_flags(libc::O_NONBLOCK))?;
    let metadata = found.metadata()?;
    let metadata_matches = metadata.is_file()
        && metadata.len() == file.content.len() as u64
        && metadata.mode() & 0o7777 == file.mode
        && file.owner.is_none_or(|owner| metadata.uid() == owner)
        && group.is_none_or(|group| metadata.gid() == group);
    let mut content = Vec::new();
    Ok(metadata_matches && found.take(metadata.len()).read_to_end(&mut content).is_ok() && content == file.content)
}

fn write_error(operation: &'static str, path: &Path) -> impl FnOnce(io::Error) -> WriteError {
    let path = path.to_owned();
    move |source| WriteError { operation, path, source }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{MetadataExt as _, symlink};

    use xebec_test_support::machine::Need;
    use xebec_test_support::skip;

    use super::*;

    fn files(items: &[(&str, &str)]) -> Files {
        let file = |content: &str| VolumeFile { content: content.as_bytes().to_vec(), mode: 0o640, owner: None };
        items.iter().map(|(name, content)| ((*name).to_owned(), file(content))).collect()
    }

    fn check(volume: &Path, expect: &[(&str, &str)]) {
        write(volume, &files(expect), None, &BTreeSet::new()).unwrap();
        let names = std::fs::read_dir(volume).unwrap().flatten().map(|entry| entry.file_name().into_string().unwrap());
        let (hidden, names): (BTreeSet<String>, BTreeSet<String>) = names.partition(|name| name.starts_with(".."));
        let first = |name: &&str| name.split('/').next().unwrap().to_owned();
        assert_eq!(names, expect.iter().map(|(name, _)| first(name)).collect());
        for (name, content) in expect {
            assert_eq!(std::fs::read_to_string(volume.join(name)).unwrap(), *content);
        }
        assert_eq!(hidden.len(), 2, "old contents are removed: {hidden:?}");
    }

    #[test]
    fn files_are_created_updated_and_removed() {
        let volume = tempfile::tempdir().unwrap();
        check(volume.path(), &[("a", "1"), ("d/b", "2")]);
        let before = std::fs::read_link(volume.path().join(DATA)).unwrap();
        check(volume.path(), &[("a", "1"), ("d/b", "2")]);
        assert_eq!(std::fs::read_link(volume.path().join(DATA)).unwrap(), before, "unchanged files are not rewritten");
        check(volume.path(), &[("a", "3"), ("c", "4")]);
        check(volume.path(), &[]);
    }

    #[test]
    fn entries_planted_by_a_container_cannot_escape_the_volume() {
        let node = tempfile::tempdir().unwrap();
        let (outside, volume) = (node.path().join("outside"), node.path().join("volume"));
        for directory in [&outside, &volume] {
            std::fs::create_dir(directory).unwrap();
        }
        std::fs::write(outside.join("a"), "1").unwrap();
        let traps: [&dyn Fn(); 7] = [
            &|| symlink(&outside, volume.join(DATA)).unwrap(),
            &|| symlink("../outside", volume.join(DATA)).unwrap(),
            &|| symlink("..", volume.join(DATA)).unwrap(),
            &|| symlink(&outside, volume.join("..1")).and_then(|()| symlink("..1", volume.join(DATA))).unwrap(),
            &|| std::fs::create_dir_all(volume.join(DATA).join("deep")).unwrap(),
            &|| std::fs::create_dir_all(volume.join(DATA_TMP).join("deep")).unwrap(),
            &|| symlink(&outside, volume.join("a")).unwrap(),
        ];
        for trap in traps {
            std::fs::remove_dir_all(&volume).and_then(|()| std::fs::create_dir(&volume)).unwrap();
            trap();
            check(&volume, &[("a", "1"), ("b/c", "2")]);
            check(&volume, &[("b", "3")]);
            let remaining: Vec<_> =
                std::fs::read_dir(&outside).unwrap().flatten().map(|entry| entry.file_name()).collect();
            assert_eq!(remaining, ["a"], "nothing outside the volume was written or removed");
            assert_eq!(std::fs::read_to_string(outside.join("a")).unwrap(), "1");
        }
    }

    #[test]
    fn fifo_in_place_of_a_file_does_not_block() {
        let volume = tempfile::tempdir().unwrap();
        check(volume.path(), &[("a", "")]);
        let file = volume.path().join(DATA).join("a");
        std::fs::remove_file(&file).unwrap();
        nix::unistd::mkfifo(&file, nix::sys::stat::Mode::from_bits_truncate(0o640)).unwrap();
        check(volume.path(), &[("a", "")]);
    }

    #[test]
    fn nested_mount_point_survives_file_updates() {
        let volume = tempfile::tempdir().unwrap();
        let mount_point = volume.path().join("certs/ca");
        let write_and_stat = |name: &str| {
            write(volume.path(), &files(&[(name, "1")]), None, &["certs/ca".to_owned()].into()).unwrap();
            std::fs::metadata(&mount_point).map(|found| (found.is_dir(), found.ino())).ok()
        };
        let before = write_and_stat("a");
        assert!(matches!(before, Some((true, _))), "{before:?}");
        assert_eq!(write_and_stat("b"), before);
        assert_eq!(write_and_stat("certs"), None, "a file with the same name takes precedence");
        assert!(matches!(write_and_stat("a"), Some((true, _))));
        check(volume.path(), &[("a", "1")]);
        assert!(!mount_point.exists());
    }

    #[test]
    fn files_are_owned_by_the_group() {
        let volume = tempfile::tempdir().unwrap();
        let group = if skip::unless(Need::Chown) { nix::unistd::getegid().as_raw() } else { 4711 };
        write(volume.path(), &files(&[("a", "1")]), None, &BTreeSet::new()).unwrap();
        write(volume.path(), &files(&[("a", "1")]), Some(group), &BTreeSet::new()).unwrap();
        assert_eq!(std::fs::metadata(volume.path().join("a")).unwrap().gid(), group);
    }

    #[test]
    fn file_is_owned_by_its_configured_user() {
        let volume = tempfile::tempdir().unwrap();
        let user = if skip::unless(Need::Chown) { nix::unistd::geteuid().as_raw() } else { 4711 };
        let mut files = files(&[("a", "1"), ("b", "1")]);
        write(volume.path(), &files, None, &BTreeSet::new()).unwrap();
        files.get_mut("a").unwrap().owner = Some(user);
        write(volume.path(), &files, None, &BTreeSet::new()).unwrap();
        let owner = |name: &str| std::fs::metadata(volume.path().join(name)).unwrap().uid();
        assert_eq!((owner("a"), owner("b")), (user, nix::unistd::geteuid().as_raw()));
    }
}
