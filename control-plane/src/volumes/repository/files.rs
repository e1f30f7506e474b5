//! The files of the backups, in a directory or a bucket. A file appears whole or not at all.

use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Read, Seek, SeekFrom, Write};
use std::ops::Range;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use xebec_proto::task;

use crate::cluster::snapshots::Bucket;

/// Four times the size at which restic starts a new pack.
pub(super) const MAX_FILE_BYTES: usize = 64 << 20;
const DISK_TIMEOUT: Duration = Duration::from_secs(120);
const PARTIAL: &str = ".partial";

#[derive(Clone)]
pub(super) enum Files {
    Directory(PathBuf),
    Bucket(Arc<Bucket>),
}

impl Files {
    pub(super) async fn read(&self, name: &str, range: Option<Range<u64>>) -> io::Result<Bytes> {
        let path = match self {
            Files::Bucket(bucket) => return bucket.read_file(name, range).await,
            Files::Directory(root) => root.join(name),
        };
        on_disk(move || {
            let range = range.unwrap_or(0..u64::MAX);
            let mut file = File::open(path)?;
            let length = range.end.min(file.metadata()?.len()).saturating_sub(range.start);
            let mut content = Vec::with_capacity(usize::try_from(length).unwrap_or_default());
            file.seek(SeekFrom::Start(range.start))?;
            file.take(length).read_to_end(&mut content).map(|_| content.into())
        })
        .await
    }

    pub(super) async fn size(&self, name: &str) -> io::Result<Option<u64>> {
        let found = match self {
            Files::Bucket(bucket) => bucket.file_size(name).await,
            Files::Directory(root) => {
                let path = root.join(name);
                on_disk(move || Ok(fs::metadata(path)?.len())).await
            }
        };
        unless_missing(found)
    }

    pub(super) async fn write(&self, name: &str, content: Bytes) -> io::Result<()> {
        let root = match self {
            Files::Bucket(bucket) => return bucket.write_file(name, content).await,
            Files::Directory(root) => root.clone(),
        };
        let path = root.join(name);
        on_disk(move || write_durably(&root, &path, &content)).await
    }

    pub(super) async fn remove(&self, name: &str) -> io::Result<()> {
        let removed = match self {
            Files::Bucket(bucket) => bucket.remove_file(name).await,
            Files::Directory(root) => {
                let path = root.join(name);
                on_disk(move || fs::remove_file(path)).await
            }
        };
        unless_missing(removed).map(drop)
    }

    /// Returns the full names and the sizes of all files below a directory.
    pub(super) async fn list(&self, directory: &str) -> io::Result<Vec<(String, u64)>> {
        let root = match self {
            Files::Bucket(bucket) => return bucket.list_files(directory).await,
            Files::Directory(root) => root.clone(),
        };
        let directory = directory.to_owned();
        on_disk(move || list(&root, directory)).await
    }
}

pub(super) fn unless_missing<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

async fn on_disk<T: Send + 'static>(work: impl FnOnce() -> io::Result<T> + Send + 'static) -> io::Result<T> {
    tokio::time::timeout(DISK_TIMEOUT, task::spawn_blocking(work)).await??
}

/// Never creates the root, which may be on a disk that is not mounted.
fn write_durably(root: &Path, path: &Path, content: &[u8]) -> io::Result<()> {
    fs::metadata(root)?;
    let parents = || path.ancestors().skip(1);
    let created = parents().take_while(|parent| !parent.exists()).count();
    DirBuilder::new().recursive(true).mode(0o700).create(path.parent().unwrap_or(root))?;
    let partial = path.with_file_name(format!("{}{PARTIAL}", uuid::Uuid::new_v4()));
    let mut file = File::create_new(&partial)?;
    if let Err(error) = file.write_all(content).and_then(|()| file.sync_all()).and_then(|()| fs::rename(&partial, path))
    {
        fs::remove_file(&partial).ok();
        return Err(error);
    }
    parents().take(created + 1).try_for_each(|parent| File::open(parent)?.sync_all())
}

/// Also removes what a killed master has left.
fn list(root: &Path, top: String) -> io::Result<Vec<(String, u64)>> {
    let mut files = Vec::new();
    let mut pending = vec![top];
    while let Some(directory) = pending.pop() {
        for entry in unless_missing(fs::read_dir(root.join(&directory)))?.into_iter().flatten() {
            let entry = entry?;
            let Some(found) = unless_missing(entry.metadata())? else { continue };
            let name = format!("{directory}/{}", entry.file_name().to_string_lossy());
            if found.is_dir() {
                pending.push(name);
            } else if !name.ends_with(PARTIAL) {
                files.push((name, found.len()));
            } else if found.modified()?.elapsed().is_ok_and(|age| age > DISK_TIMEOUT * 100) {
                fs::remove_file(entry.path()).ok();
            }
        }
    }
    Ok(files)
}
