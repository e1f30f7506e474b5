//! Watches the image directory and imports each archive that appears in it once.
//!
//! An archive is imported when its size and modification time are unchanged between two polls, so that one that is
//! still being copied is skipped; renaming a file into the directory is the safest way. A failed import is retried when
//! the file changes. A counter notifies pods that wait for an image, including of imports by a CLI command on the node.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use xebec_proto::causes::chain;
use xebec_proto::log_retry;
use xebec_proto::retries::FailureStreak;
use xebec_proto::ticks::every;

use super::import::{import, remove_scratch};
use crate::containerd::Runtime;

/// The longest that a new archive goes unnoticed. A poll costs one directory listing.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// A marker file in the directory that CLI commands write after an import.
pub(crate) const LOADED_MARKER: &str = ".loaded";

type FileStamp = (u64, Option<SystemTime>);

/// Watches the image directory.
pub struct ImageDirectory {
    directory: PathBuf,
    runtime: Arc<dyn Runtime>,
    generation: watch::Sender<u64>,
    seen: BTreeMap<PathBuf, FileStamp>,
    processed: BTreeMap<PathBuf, FileStamp>,
    failures: FailureStreak,
    /// The size and modification time of the marker file at the last poll.
    loaded: Option<FileStamp>,
}

impl ImageDirectory {
    pub fn new(directory: PathBuf, runtime: Arc<dyn Runtime>) -> ImageDirectory {
        ImageDirectory {
            directory,
            runtime,
            generation: watch::Sender::new(0),
            seen: BTreeMap::new(),
            processed: BTreeMap::new(),
            failures: FailureStreak::default(),
            loaded: None,
        }
    }

    /// Returns a watch on the number of imports.
    pub fn generation(&self) -> watch::Receiver<u64> {
        self.generation.subscribe()
    }

    /// Imports existing archives and then new ones, until cancelled. Archives that exist at startup are assumed to be
    /// complete.
    pub async fn run(mut self, stop: CancellationToken) {
        remove_scratch(&self.directory);
        self.seen = archives(&self.directory);
        self.loaded = stamp(&self.directory.join(LOADED_MARKER));
        let mut tick = every(POLL_INTERVAL);
        while stop.run_until_cancelled(tick.tick()).await.is_some() {
            self.check_loaded_marker();
            self.import_settled().await;
        }
    }

    fn check_loaded_marker(&mut self) {
        let loaded = stamp(&self.directory.join(LOADED_MARKER));
        if loaded != self.loaded {
            self.loaded = loaded;
            self.generation.send_modify(|generation| *generation += 1);
        }
    }

    async fn import_settled(&mut self) {
        let now = archives(&self.directory);
        let before = std::mem::replace(&mut self.seen, now);
        let settled = self.seen.iter().filter(|(path, stamp)| before.get(*path) == Some(*stamp));
        let due = settled.filter(|(path, stamp)| self.processed.get(*path) != Some(*stamp));
        let due: Vec<(PathBuf, FileStamp)> = due.map(|(path, stamp)| (path.clone(), *stamp)).collect();
        // Without a runtime there is no point in opening the archives.
        if due.is_empty() || self.runtime.version().await.is_err() {
            return;
        }
        for (path, stamp) in due {
            match import(self.runtime.as_ref(), &path, &self.directory).await {
                Ok(names) => tracing::info!(path = %path.display(), ?names, "imported images"),
                Err(error) if error.is_transient() => {
                    log_retry!(self.failures, path = %path.display(), error = chain(&error), "image import failed; retrying");
                    return;
                }
                Err(error) => tracing::warn!(path = %path.display(), error = chain(&error), "cannot import images"),
            }
            self.failures.reset();
            self.processed.insert(path, stamp);
            self.generation.send_modify(|generation| *generation += 1);
        }
        self.processed.retain(|path, _| self.seen.contains_key(path));
    }
}

fn archives(directory: &Path) -> BTreeMap<PathBuf, FileStamp> {
    let Ok(entries) = std::fs::read_dir(directory) else { return BTreeMap::new() };
    let is_archive = |path: &Path| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        !name.starts_with('.') && (name.ends_with(".tar") || name.ends_with(".tar.gz") || name.ends_with(".tgz"))
    };
    let paths = entries.flatten().map(|entry| entry.path()).filter(|path| is_archive(path));
    paths.filter_map(|path| Some((path.clone(), stamp(&path)?))).collect()
}

/// Returns a file's size and modification time, or `None` if it is not a regular file.
fn stamp(path: &Path) -> Option<FileStamp> {
    let metadata = std::fs::symlink_metadata(path).ok().filter(std::fs::Metadata::is_file)?;
    Some((metadata.len(), metadata.modified().ok()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::containerd::fake::FakeRuntime;

    #[test]
    fn import_by_a_cli_command_notifies_waiting_pods() {
        let directory = tempfile::tempdir().unwrap();
        let mut images = ImageDirectory::new(directory.path().to_owned(), Arc::new(FakeRuntime::new(&[])));
        let mut generation = images.generation();
        let mut has_changed = |images: &mut ImageDirectory| {
            images.check_loaded_marker();
            let has_changed = generation.has_changed().unwrap();
            generation.mark_unchanged();
            has_changed
        };
        assert!(!has_changed(&mut images));
        std::fs::write(directory.path().join(LOADED_MARKER), "now").unwrap();
        assert!(has_changed(&mut images));
        assert!(!has_changed(&mut images));
    }
}
