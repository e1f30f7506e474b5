//! What is in the folder, at one look.
//!
//! A look also says which directories it has found. By that a file that was removed is told from one whose disk is not mounted.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, Metadata};
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use nix::sys::statvfs::statvfs;
use xebec_api::manifest::{self, Manifest, is_manifest};
use xebec_api::text;
use xebec_api::yaml::Reader;

use super::incomplete;
use super::name::namespace_of;

/// A file beside another one that is named so is to be left alone.
const SKIP: &str = ".skip";
/// More than any honest manifest; it is read whole.
const LARGEST: u64 = 16 << 20;
/// Folders in folders. What lies deeper is not looked for.
const DEEPEST: usize = 32;

/// A file as it was at one look. Any change of it makes another one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Stamp {
    size: u64,
    changed: (i64, i64),
}

/// Something with a manifest's name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ManifestFile {
    /// A file.
    File(Stamp),
    /// Somebody wants it left alone, be it there or not.
    Skipped,
    /// It is there, and this is why it cannot be read.
    Unreadable(String),
}

/// What there is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct FolderListing {
    /// By their paths below the folder.
    pub(super) files: BTreeMap<String, ManifestFile>,
    /// Which directories there are, the folder itself under the empty path. One that cannot be read has no identity.
    pub(super) folders: BTreeMap<String, String>,
}

impl Stamp {
    fn of(metadata: &Metadata) -> Stamp {
        Stamp { size: metadata.size(), changed: (metadata.ctime(), metadata.ctime_nsec()) }
    }
}

impl std::fmt::Display for Stamp {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}@{}.{:09}", self.size, self.changed.0, self.changed.1)
    }
}

impl FolderListing {
    /// Looks at the folder and all below it. Blocking.
    pub(super) fn at(root: &Path) -> FolderListing {
        let mut look = FolderListing::default();
        look.enter(root, "", &mut Vec::new());
        look
    }

    /// The identities of the directories that lead to a file, the folder's first.
    pub(super) fn folders_of(&self, file: &str) -> Vec<String> {
        ancestors(file).map(|folder| self.folders.get(folder).cloned().unwrap_or_default()).collect()
    }

    /// Whether a file that is not there was removed from where it was. If a directory that led to it is another one now, its disk may not
    /// be mounted.
    pub(super) fn is_removed(&self, file: &str, folders: &[String]) -> bool {
        // Of a directory that could not be read nothing is remembered.
        if ancestors(file).count() != folders.len() {
            return false;
        }
        let mut parent = "";
        for (folder, before) in ancestors(file).zip(folders) {
            match self.folders.get(folder) {
                Some(now) if now == before && !now.is_empty() => parent = now.as_str(),
                Some(_) => return false,
                // It went with this directory, out of one that is the same. A mount point may vanish with its disk.
                None => return file_system(before) == file_system(parent),
            }
        }
        true
    }

    /// `within` are the directories that lead here, so that links in a circle come to an end.
    fn enter(&mut self, directory: &Path, path: &str, within: &mut Vec<String>) {
        let entries = identity(directory).and_then(|identity| Ok((identity, fs::read_dir(directory)?)));
        let (identity, entries) = match entries {
            Ok(found) => found,
            Err(error) => {
                tracing::debug!(directory = %directory.display(), %error, "no manifests are read there");
                self.folders.insert(path.to_owned(), String::new());
                return;
            }
        };
        self.folders.insert(path.to_owned(), identity.clone());
        if within.len() >= DEEPEST || within.contains(&identity) {
            return;
        }
        within.push(identity);
        for entry in entries {
            match entry {
                Ok(entry) => self.take(&entry, path, within),
                // What else is there cannot be known.
                Err(_) => drop(self.folders.insert(path.to_owned(), String::new())),
            }
        }
        within.pop();
    }

    fn take(&mut self, entry: &fs::DirEntry, folder: &str, within: &mut Vec<String>) {
        let name = entry.file_name().to_string_lossy().into_owned();
        // Editors hide what they are at work on.
        if name.starts_with('.') {
            return;
        }
        let path = if folder.is_empty() { name } else { format!("{folder}/{name}") };
        if let Some(skipped) = path.strip_suffix(SKIP).filter(|skipped| is_manifest(Path::new(skipped))) {
            self.files.insert(skipped.to_owned(), ManifestFile::Skipped);
            return;
        }
        match fs::metadata(entry.path()) {
            Ok(found) if found.is_dir() => self.enter(&entry.path(), &path, within),
            Ok(found) => self.add(path, ManifestFile::File(Stamp::of(&found))),
            // It went between two glances.
            Err(_)
                if fs::symlink_metadata(entry.path()).is_err_and(|error| error.kind() == io::ErrorKind::NotFound) => {}
            Err(error) if is_manifest(Path::new(&path)) => self.add(path, ManifestFile::Unreadable(unreadable(&error))),
            Err(_) => drop(self.folders.insert(path, String::new())),
        }
    }

    fn add(&mut self, path: String, found: ManifestFile) {
        if is_manifest(Path::new(&path)) {
            self.files.entry(path).or_insert(found);
        }
    }
}

/// The directories that lead to a file: of `a/b/c.yaml` these are the folder itself, `a` and `a/b`.
fn ancestors(file: &str) -> impl Iterator<Item = &str> {
    std::iter::once("").chain(file.match_indices('/').map(|(end, _)| &file[..end]))
}

/// Tells a directory from another one that is in its place when a disk is not mounted, also after the machine has started again.
fn identity(directory: &Path) -> io::Result<String> {
    let inode = fs::metadata(directory)?.ino();
    Ok(format!("{:x}-{inode:x}", statvfs(directory)?.filesystem_id()))
}

fn file_system(identity: &str) -> Option<&str> {
    identity.split('-').next()
}

fn unreadable(error: &io::Error) -> String {
    format!("it cannot be read: {error}")
}

/// A file that is complete and has objects.
pub(super) struct Content {
    pub(super) manifests: Vec<Manifest>,
    /// See [`incomplete::terminated_size`].
    pub(super) terminated_size: u64,
}

/// Reads a file that was seen with `stamp`, and whose previous version had `terminated_size`. The error says what is wrong with it.
/// Blocking.
pub(super) fn read(root: &Path, file: &str, stamp: Stamp, terminated_size: u64) -> Result<Content, String> {
    let (path, mut bytes) = (root.join(file), Vec::new());
    if let Some(pid) = incomplete::writer(&path) {
        return Err(format!("process {pid} is writing it; it is applied when that has closed it"));
    }
    let opened = File::open(&path).and_then(|opened| opened.take(LARGEST + 1).read_to_end(&mut bytes));
    let after = opened.and_then(|_| fs::metadata(&path)).map_err(|error| unreadable(&error))?;
    if Stamp::of(&after) != stamp {
        return Err("it changed while it was read".to_owned());
    }
    let size = bytes.len() as u64;
    if size > LARGEST {
        return Err(format!("it is larger than {} MiB: split it", LARGEST >> 20));
    }
    let text = text::decode(bytes).map_err(|unknown| unknown.to_string())?;
    let manifests = parse(&text, file)?;
    if incomplete::is_cut_off(&text, size, terminated_size) {
        return Err(incomplete::CUT_OFF.to_owned());
    }
    Ok(Content { manifests, terminated_size: incomplete::terminated_size(&text, size) })
}

fn parse(text: &str, file: &str) -> Result<Vec<Manifest>, String> {
    let manifests = manifest::parse(text, file, Reader::Master).map_err(|error| {
        // Whoever tells it names the file.
        let error = error.to_string();
        error.strip_prefix(file).unwrap_or(&error).trim_start_matches([':', ',', ' ']).to_owned()
    })?;
    match twice(&manifests) {
        Some(manifest) => Err(format!("it has the {} {} twice", manifest.kind(), manifest.name())),
        None if manifests.is_empty() => Err(incomplete::EMPTY.to_owned()),
        None => Ok(manifests),
    }
}

/// An object that another document is about too.
fn twice(manifests: &[Manifest]) -> Option<&Manifest> {
    let mut seen = BTreeSet::new();
    let name = |one: &Manifest| [one.api_version(), one.kind(), namespace_of(one), one.name()].join("/");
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
    fn manifests_are_found_in_all_folders_and_nothing_else() {
        let root = tempfile::tempdir().unwrap();
        for file in ["web.yaml", "notes.txt", ".hidden.yaml", "shop/db.yml", "shop/old.json", "shop/old.json.skip"] {
            write(&root.path().join(file));
        }
        symlink("/nonexistent/a.yaml", root.path().join("broken.yaml")).unwrap();
        symlink("..", root.path().join("shop/circle")).unwrap();
        write(&root.path().join("gone.yaml.skip"));
        let look = FolderListing::at(root.path());
        assert_eq!(
            look.files.keys().collect::<Vec<_>>(),
            ["broken.yaml", "gone.yaml", "shop/db.yml", "shop/old.json", "web.yaml"]
        );
        assert!(matches!(look.files["broken.yaml"], ManifestFile::Unreadable(_)));
        assert_eq!([&look.files["gone.yaml"], &look.files["shop/old.json"]], [&ManifestFile::Skipped; 2]);
        assert_eq!(FolderListing::at(root.path()), look, "nothing has changed");
    }

    #[test]
    fn files_are_read_as_people_save_them_and_errors_quote_none() {
        let root = tempfile::tempdir().unwrap();
        let read = |text: &[u8]| {
            fs::write(root.path().join("a.yaml"), text).unwrap();
            let stamp = Stamp::of(&fs::metadata(root.path().join("a.yaml")).unwrap());
            let found = read(root.path(), "a.yaml", stamp, 0);
            found.map(|found| found.manifests.iter().map(|one| one.name().to_owned()).collect::<Vec<_>>())
        };
        let text = "apiVersion: v1\r\nkind: Pod\r\nmetadata: {name: a}\r\n";
        let wide: Vec<u8> = [0xfeff_u16].into_iter().chain(text.encode_utf16()).flat_map(u16::to_le_bytes).collect();
        assert_eq!([read(text.as_bytes()), read(&wide)], [Ok(vec!["a".to_owned()]), Ok(vec!["a".to_owned()])]);
        let second = format!("{text}---\r\nkind: Pod\r\n");
        assert_eq!(read(second.as_bytes()).unwrap_err(), "document 2: apiVersion is needed at the top of every object");
        for again in [text.to_owned(), text.replace("name: a", "name: a, namespace: default")] {
            assert_eq!(read(format!("{text}---\r\n{again}").as_bytes()).unwrap_err(), "it has the Pod a twice");
        }
        assert!(!read(b"token: hunter2\ntoken: hunter2\n").unwrap_err().contains("hunter2"));
    }

    #[test]
    fn a_file_that_was_removed_is_told_from_one_whose_folder_is_another() {
        let place = tempfile::tempdir().unwrap();
        let root = place.path().join("manifests");
        let file = "team/a/web.yaml";
        write(&root.join(file));
        let folders = FolderListing::at(&root).folders_of(file);
        assert_eq!(folders.len(), 3);
        let is_removed = || FolderListing::at(&root).is_removed(file, &folders);

        fs::remove_file(root.join(file)).unwrap();
        assert!(is_removed(), "alone");
        assert!(!FolderListing::at(&root).is_removed(file, &folders[..2]), "nobody knows where it was");
        fs::rename(root.join("team"), place.path().join("team")).unwrap();
        assert!(is_removed(), "with its folder");
        let mounted = [folders[0].clone(), "d15c-2".to_owned(), "d15c-3".to_owned()];
        assert!(!FolderListing::at(&root).is_removed(file, &mounted), "its folder was on another file system");
        fs::create_dir(root.join("team")).unwrap();
        assert!(!is_removed(), "an empty directory is in the place of its folder");
        fs::remove_dir(root.join("team")).unwrap();
        symlink("/nonexistent", root.join("team")).unwrap();
        assert!(!is_removed(), "its folder is a link that leads nowhere");
        fs::rename(&root, place.path().join("other")).unwrap();
        assert!(!is_removed(), "there is no folder at all");
        fs::create_dir(&root).unwrap();
        assert!(!is_removed(), "the folder is another one");
    }
}
