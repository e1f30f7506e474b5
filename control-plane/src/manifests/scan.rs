//! Scans the manifest directory and reads its files.
//!
//! A scan also records the identity of each directory, to distinguish a file that was removed from one whose disk is
//! not mounted.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, Metadata};
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use nix::sys::statvfs::statvfs;
use xebec_model::encoding::manifest::{self, Manifest, is_manifest};
use xebec_model::encoding::text;
use xebec_model::encoding::yaml::Reader;

use super::incomplete;
use super::name::namespace_of;

/// A manifest `NAME` is ignored while a file `NAME.skip` exists next to it.
const SKIP_SUFFIX: &str = ".skip";
/// Larger than any legitimate manifest. Files are read into memory whole.
const MAX_FILE_BYTES: u64 = 16 << 20;
/// Directories nested more deeply are not scanned.
const MAX_DEPTH: usize = 32;

/// Identifies one version of a file by size and ctime. Any modification changes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FileStamp {
    size: u64,
    ctime: (i64, i64),
}

/// A directory entry with a manifest file name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ManifestFile {
    File(FileStamp),
    /// A `.skip` file exists. The manifest itself may or may not.
    Skipped,
    /// The file exists but cannot be read, for this reason.
    Unreadable(String),
}

/// The result of one scan.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct DirListing {
    /// Keyed by path relative to the manifest directory.
    pub(super) files: BTreeMap<String, ManifestFile>,
    /// The identity of each directory by path; the root has the empty path. An unreadable directory has an empty
    /// identity.
    pub(super) dirs: BTreeMap<String, String>,
}

impl FileStamp {
    fn of(metadata: &Metadata) -> FileStamp {
        FileStamp { size: metadata.size(), ctime: (metadata.ctime(), metadata.ctime_nsec()) }
    }
}

impl std::fmt::Display for FileStamp {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}@{}.{:09}", self.size, self.ctime.0, self.ctime.1)
    }
}

impl DirListing {
    /// Scans the directory recursively. Blocking.
    pub(super) fn scan(root: &Path) -> DirListing {
        let mut listing = DirListing::default();
        listing.scan_dir(root, "", &mut Vec::new());
        listing
    }

    /// Returns the identities of a file's ancestor directories, root first.
    pub(super) fn dirs_of(&self, file: &str) -> Vec<String> {
        ancestors(file).map(|dir| self.dirs.get(dir).cloned().unwrap_or_default()).collect()
    }

    /// Whether a missing file was really removed. If one of its ancestor directories has a different identity now, its
    /// disk may just be unmounted.
    pub(super) fn is_removed(&self, file: &str, dirs: &[String]) -> bool {
        // No identity is recorded for a directory that could not be read.
        if ancestors(file).count() != dirs.len() {
            return false;
        }
        let mut parent = "";
        for (dir, recorded) in ancestors(file).zip(dirs) {
            match self.dirs.get(dir) {
                Some(current) if current == recorded && !current.is_empty() => parent = current.as_str(),
                Some(_) => return false,
                // The directory was removed from an unchanged parent. That counts only on the same file system: a mount
                // point may vanish with its disk.
                None => return file_system(recorded) == file_system(parent),
            }
        }
        true
    }

    /// `ancestor_ids` holds the identities of the ancestor directories, to detect symlink loops.
    fn scan_dir(&mut self, directory: &Path, path: &str, ancestor_ids: &mut Vec<String>) {
        let entries = identity(directory).and_then(|identity| Ok((identity, fs::read_dir(directory)?)));
        let (identity, entries) = match entries {
            Ok(found) => found,
            Err(error) => {
                tracing::debug!(directory = %directory.display(), %error, "cannot read manifest directory");
                self.dirs.insert(path.to_owned(), String::new());
                return;
            }
        };
        self.dirs.insert(path.to_owned(), identity.clone());
        if ancestor_ids.len() >= MAX_DEPTH || ancestor_ids.contains(&identity) {
            return;
        }
        ancestor_ids.push(identity);
        for entry in entries {
            match entry {
                Ok(entry) => self.scan_entry(&entry, path, ancestor_ids),
                // The listing is incomplete, so treat the directory as unreadable.
                Err(_) => drop(self.dirs.insert(path.to_owned(), String::new())),
            }
        }
        ancestor_ids.pop();
    }

    fn scan_entry(&mut self, entry: &fs::DirEntry, dir: &str, ancestor_ids: &mut Vec<String>) {
        let name = entry.file_name().to_string_lossy().into_owned();
        // Editors keep their temporary files hidden.
        if name.starts_with('.') {
            return;
        }
        let path = if dir.is_empty() { name } else { format!("{dir}/{name}") };
        if let Some(skipped) = path.strip_suffix(SKIP_SUFFIX).filter(|skipped| is_manifest(Path::new(skipped))) {
            self.files.insert(skipped.to_owned(), ManifestFile::Skipped);
            return;
        }
        match fs::metadata(entry.path()) {
            Ok(found) if found.is_dir() => self.scan_dir(&entry.path(), &path, ancestor_ids),
            Ok(found) => self.add(path, ManifestFile::File(FileStamp::of(&found))),
            // Deleted since the directory was listed.
            Err(_)
                if fs::symlink_metadata(entry.path()).is_err_and(|error| error.kind() == io::ErrorKind::NotFound) => {}
            Err(error) if is_manifest(Path::new(&path)) => self.add(path, ManifestFile::Unreadable(unreadable(&error))),
            Err(_) => drop(self.dirs.insert(path, String::new())),
        }
    }

    fn add(&mut self, path: String, found: ManifestFile) {
        if is_manifest(Path::new(&path)) {
            self.files.entry(path).or_insert(found);
        }
    }
}

/// Returns the ancestor directories of a file. For `a/b/c.yaml` these are the root, `a` and `a/b`.
fn ancestors(file: &str) -> impl Iterator<Item = &str> {
    std::iter::once("").chain(file.match_indices('/').map(|(end, _)| &file[..end]))
}

/// Returns an id that distinguishes a directory from the one at the same path when its disk is not mounted. It is
/// stable across reboots.
fn identity(directory: &Path) -> io::Result<String> {
    let inode = fs::metadata(directory)?.ino();
    Ok(format!("{:x}-{inode:x}", statvfs(directory)?.filesystem_id()))
}

fn file_system(identity: &str) -> Option<&str> {
    identity.split('-').next()
}

fn unreadable(error: &io::Error) -> String {
    format!("cannot read the file: {error}")
}

/// The contents of a complete, non-empty manifest file.
pub(super) struct ManifestContent {
    pub(super) manifests: Vec<Manifest>,
    /// See [`incomplete::terminated_size`].
    pub(super) terminated_size: u64,
}

/// Reads a file that was scanned with `stamp`, and whose previous version had `terminated_size`. The error describes
/// the problem for the operator. Blocking.
pub(super) fn read(root: &Path, file: &str, stamp: FileStamp, terminated_size: u64) -> Result<ManifestContent, String> {
    let (path, mut bytes) = (root.join(file), Vec::new());
    if let Some(pid) = incomplete::writer_pid(&path) {
        return Err(format!("process {pid} is writing the file; it will be applied once the process closes it"));
    }
    let opened = File::open(&path).and_then(|opened| opened.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes));
    let after = opened.and_then(|_| fs::metadata(&path)).map_err(|error| unreadable(&error))?;
    if FileStamp::of(&after) != stamp {
        return Err("the file changed while it was being read".to_owned());
    }
    let size = bytes.len() as u64;
    if size > MAX_FILE_BYTES {
        return Err(format!("the file is larger than {} MiB: split it", MAX_FILE_BYTES >> 20));
    }
    let text = text::decode(bytes).map_err(|unknown| unknown.to_string())?;
    let manifests = parse(&text, file)?;
    if incomplete::is_truncated(&text, size, terminated_size) {
        return Err(incomplete::TRUNCATED_MESSAGE.to_owned());
    }
    Ok(ManifestContent { manifests, terminated_size: incomplete::terminated_size(&text, size) })
}

fn parse(text: &str, file: &str) -> Result<Vec<Manifest>, String> {
    let warn = |warning: String| tracing::warn!(%warning, "manifest has a repeated key");
    let manifests = manifest::parse_with_warnings(text, file, Reader::Master, warn).map_err(|error| {
        // Strip the file name, because the caller adds it.
        let error = error.to_string();
        error.strip_prefix(file).unwrap_or(&error).trim_start_matches([':', ',', ' ']).to_owned()
    })?;
    match find_duplicate(&manifests) {
        Some(manifest) => Err(format!("{} {} is defined twice", manifest.kind(), manifest.name())),
        None if manifests.is_empty() => Err(incomplete::EMPTY_MESSAGE.to_owned()),
        None => Ok(manifests),
    }
}

/// Returns the first object that is defined more than once.
fn find_duplicate(manifests: &[Manifest]) -> Option<&Manifest> {
    let mut seen = BTreeSet::new();
    let name = |manifest: &Manifest| {
        [manifest.api_version(), manifest.kind(), namespace_of(manifest), manifest.name()].join("/")
    };
    manifests.iter().find(|manifest| !seen.insert(name(manifest)))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    fn write(path: &Path) {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, "").unwrap();
    }

    #[test]
    fn scan_finds_only_manifests_in_all_subdirectories() {
        let root = tempfile::tempdir().unwrap();
        for file in ["web.yaml", "notes.txt", ".hidden.yaml", "shop/db.yml", "shop/old.json", "shop/old.json.skip"] {
            write(&root.path().join(file));
        }
        symlink("/nonexistent/a.yaml", root.path().join("broken.yaml")).unwrap();
        symlink("..", root.path().join("shop/circle")).unwrap();
        write(&root.path().join("gone.yaml.skip"));
        let listing = DirListing::scan(root.path());
        assert_eq!(
            listing.files.keys().collect::<Vec<_>>(),
            ["broken.yaml", "gone.yaml", "shop/db.yml", "shop/old.json", "web.yaml"]
        );
        assert!(matches!(listing.files["broken.yaml"], ManifestFile::Unreadable(_)));
        assert_eq!([&listing.files["gone.yaml"], &listing.files["shop/old.json"]], [&ManifestFile::Skipped; 2]);
        assert_eq!(DirListing::scan(root.path()), listing, "nothing has changed");
    }

    #[test]
    fn read_accepts_crlf_and_utf16_and_errors_do_not_quote_content() {
        let root = tempfile::tempdir().unwrap();
        let read = |text: &[u8]| {
            fs::write(root.path().join("a.yaml"), text).unwrap();
            let stamp = FileStamp::of(&fs::metadata(root.path().join("a.yaml")).unwrap());
            let found = read(root.path(), "a.yaml", stamp, 0);
            found.map(|found| found.manifests.iter().map(|manifest| manifest.name().to_owned()).collect::<Vec<_>>())
        };
        let text = "apiVersion: v1\r\nkind: Pod\r\nmetadata: {name: a}\r\n";
        let utf16: Vec<u8> = [0xfeff_u16].into_iter().chain(text.encode_utf16()).flat_map(u16::to_le_bytes).collect();
        assert_eq!([read(text.as_bytes()), read(&utf16)], [Ok(vec!["a".to_owned()]), Ok(vec!["a".to_owned()])]);
        let second = format!("{text}---\r\nkind: Pod\r\n");
        assert_eq!(read(second.as_bytes()).unwrap_err(), "document 2: apiVersion is needed at the top of every object");
        for duplicate in [text.to_owned(), text.replace("name: a", "name: a, namespace: default")] {
            assert_eq!(read(format!("{text}---\r\n{duplicate}").as_bytes()).unwrap_err(), "Pod a is defined twice");
        }
        assert!(!read(b"token: hunter2\ntoken: hunter2\n").unwrap_err().contains("hunter2"));
    }

    #[test]
    fn removed_file_is_distinguished_from_replaced_directory() {
        let temp = tempfile::tempdir().unwrap();
        let root = temp.path().join("manifests");
        let file = "team/a/web.yaml";
        write(&root.join(file));
        let dirs = DirListing::scan(&root).dirs_of(file);
        assert_eq!(dirs.len(), 3);
        let is_removed = || DirListing::scan(&root).is_removed(file, &dirs);

        fs::remove_file(root.join(file)).unwrap();
        assert!(is_removed(), "alone");
        assert!(!DirListing::scan(&root).is_removed(file, &dirs[..2]), "its former location is unknown");
        fs::rename(root.join("team"), temp.path().join("team")).unwrap();
        assert!(is_removed(), "removed with its directory");
        let mounted = [dirs[0].clone(), "d15c-2".to_owned(), "d15c-3".to_owned()];
        assert!(!DirListing::scan(&root).is_removed(file, &mounted), "its directory was on another file system");
        fs::create_dir(root.join("team")).unwrap();
        assert!(!is_removed(), "an empty directory replaced its directory");
        fs::remove_dir(root.join("team")).unwrap();
        symlink("/nonexistent", root.join("team")).unwrap();
        assert!(!is_removed(), "its directory is a dangling symlink");
        fs::rename(&root, temp.path().join("other")).unwrap();
        assert!(!is_removed(), "the manifest directory does not exist");
        fs::create_dir(&root).unwrap();
        assert!(!is_removed(), "the manifest directory was replaced");
    }
}
