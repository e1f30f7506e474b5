//! Tracks manifest files, which editors may write in pieces, replace by a rename, or delete and recreate.
//!
//! A file is read once two consecutive scans see it unchanged, and counts as deleted once two scans miss it. An invalid
//! file retains its previous pod, so that a typo does not stop a pod.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use k8s_openapi::api::core::v1::Pod;

use super::namespaced_name;

/// Identifies a version of a file: inode, size, and the time of its last change in seconds and nanoseconds.
pub type FileStamp = (u64, u64, i64, i64);

struct ManifestFile {
    /// The version that was read; `None` if a previous agent process read it.
    stamp: Option<FileStamp>,
    pod: Option<Pod>,
}

/// The manifest files of a directory and their pods.
#[derive(Default)]
pub struct ManifestFiles {
    seen: BTreeMap<PathBuf, FileStamp>,
    read: BTreeMap<PathBuf, ManifestFile>,
}

impl ManifestFiles {
    /// Starts from the static pods that the node already runs.
    pub fn of(present: impl IntoIterator<Item = (PathBuf, Pod)>) -> ManifestFiles {
        let read = present.into_iter().map(|(file, pod)| (file, ManifestFile { stamp: None, pod: Some(pod) }));
        let read: BTreeMap<PathBuf, ManifestFile> = read.collect();
        ManifestFiles { seen: read.keys().map(|file| (file.clone(), FileStamp::default())).collect(), read }
    }

    /// Records a directory scan and returns the files to read.
    pub fn scan(&mut self, now: BTreeMap<PathBuf, FileStamp>) -> Vec<PathBuf> {
        let before = std::mem::replace(&mut self.seen, now);
        let seen = &self.seen;
        self.read.retain(|file, _| seen.contains_key(file) || before.contains_key(file));
        let stable = seen.iter().filter(|(file, stamp)| before.get(*file) == Some(*stamp));
        let is_read =
            |file: &PathBuf, stamp: &FileStamp| self.read.get(file).is_some_and(|read| read.stamp == Some(*stamp));
        stable.filter(|(file, stamp)| !is_read(file, stamp)).map(|(file, _)| file.clone()).collect()
    }

    /// Records the pod in a file; `None` if the file is invalid.
    pub fn record(&mut self, file: &Path, pod: Option<Pod>) {
        let before = self.read.remove(file).and_then(|read| read.pod);
        let stamp = self.seen.get(file).copied();
        self.read.insert(file.to_owned(), ManifestFile { stamp, pod: pod.or(before) });
    }

    /// Returns the pods with their files. If several have the same name, the first file wins.
    pub fn pods(&self) -> Vec<(&Path, &Pod)> {
        let mut names = BTreeSet::new();
        self.all().filter(|entry| names.insert(namespaced_name(entry.1))).collect()
    }

    /// Returns another file that defines a pod with the same name as this one.
    pub fn conflicting_file(&self, file: &Path) -> Option<&Path> {
        let this_pod = self.read.get(file)?.pod.as_ref()?;
        let is_other =
            |pod: &Pod| namespaced_name(pod) == namespaced_name(this_pod) && pod.metadata.uid != this_pod.metadata.uid;
        self.all().find(|(_, pod)| is_other(pod)).map(|(other, _)| other)
    }

    fn all(&self) -> impl Iterator<Item = (&Path, &Pod)> {
        self.read.iter().filter_map(|(file, read)| Some((file.as_path(), read.pod.as_ref()?)))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const WEB: &str = "/pods/web.yaml";

    fn pod(name: &str, uid: &str) -> Pod {
        serde_json::from_value(json!({"metadata": {"name": name, "uid": uid}})).unwrap()
    }

    fn listing(files: &[(&str, u64)]) -> BTreeMap<PathBuf, FileStamp> {
        files.iter().map(|(file, size)| (PathBuf::from(file), (1, *size, 0, 0))).collect()
    }

    fn uids(files: &ManifestFiles) -> Vec<&str> {
        files.pods().into_iter().filter_map(|(_, pod)| pod.metadata.uid.as_deref()).collect()
    }

    #[test]
    fn file_is_read_and_removed_only_after_two_matching_scans() {
        let mut files = ManifestFiles::default();
        for (size, expect) in [(1, vec![]), (2, vec![]), (2, vec![PathBuf::from(WEB)])] {
            assert_eq!(files.scan(listing(&[(WEB, size)])), expect);
        }
        files.record(Path::new(WEB), Some(pod("web", "1")));
        assert!(files.scan(listing(&[(WEB, 2)])).is_empty(), "an unchanged file is read only once");
        files.scan(listing(&[]));
        assert_eq!(uids(&files), ["1"], "an editor may be about to recreate the file");
        files.scan(listing(&[]));
        assert!(uids(&files).is_empty());
    }

    #[test]
    fn invalid_file_keeps_its_previous_pod() {
        let mut files = ManifestFiles::of([(PathBuf::from(WEB), pod("web", "1"))]);
        for expect in [0, 1] {
            assert_eq!(files.scan(listing(&[(WEB, 9)])).len(), expect);
        }
        files.record(Path::new(WEB), None);
        assert_eq!(uids(&files), ["1"]);
        assert!(files.scan(listing(&[(WEB, 9)])).is_empty(), "an invalid file is not read repeatedly");
    }

    #[test]
    fn first_file_wins_a_name_conflict() {
        let mut files = ManifestFiles::default();
        files.record(Path::new("/b"), Some(pod("web", "2")));
        assert_eq!(files.conflicting_file(Path::new("/b")), None);
        files.record(Path::new("/a"), Some(pod("web", "1")));
        files.record(Path::new("/c"), Some(pod("shop", "3")));
        assert_eq!(uids(&files), ["1", "3"]);
        assert_eq!(files.conflicting_file(Path::new("/a")), Some(Path::new("/b")));
    }
}
