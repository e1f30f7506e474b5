//! Imports one archive, for the agent or for a CLI command.

use std::path::{Path, PathBuf};

use tokio::task::JoinError;
use xebec_proto::task;

use crate::containerd::{Runtime, RuntimeError};
use crate::image_format::archive::{ArchiveError, ImageArchive};

/// Name prefix of the directories in which archives are decompressed.
const SCRATCH_PREFIX: &str = ".unpacked-";

/// An error importing an archive.
#[derive(Debug, thiserror::Error)]
pub enum ImportError {
    /// The scratch directory could not be created.
    #[error("cannot create {path}")]
    Scratch {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    /// The file is not an archive, or is corrupt.
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    /// The task that reads the archive failed; this is a bug.
    #[error("the archive cannot be read")]
    Reader(#[source] JoinError),
    /// The runtime failed to import the archive.
    #[error(transparent)]
    Runtime(#[from] RuntimeError),
}

impl ImportError {
    /// Whether a retry may succeed, because the runtime was briefly unavailable.
    pub(crate) fn is_transient(&self) -> bool {
        matches!(self, ImportError::Runtime(error) if error.is_transient())
    }
}

/// A scratch directory that is removed on drop.
pub(crate) struct Scratch(PathBuf);

impl Scratch {
    pub(crate) fn create_in(directory: &Path) -> Result<Scratch, ImportError> {
        let path = directory.join(format!("{SCRATCH_PREFIX}{}", uuid::Uuid::new_v4().simple()));
        match std::fs::create_dir(&path) {
            Ok(()) => Ok(Scratch(path)),
            Err(source) => Err(ImportError::Scratch { path, source }),
        }
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        remove(&self.0);
    }
}

/// Removes scratch directories left by interrupted imports.
pub(crate) fn remove_scratch(directory: &Path) {
    let Ok(entries) = std::fs::read_dir(directory) else { return };
    let leftovers = entries.flatten().filter(|entry| entry.file_name().to_string_lossy().starts_with(SCRATCH_PREFIX));
    leftovers.for_each(|entry| remove(&entry.path()));
}

fn remove(path: &Path) {
    if let Err(error) = std::fs::remove_dir_all(path) {
        tracing::warn!(path = %path.display(), %error, "failed to remove the scratch directory of an image import");
    }
}

/// Imports an archive and returns the names of its images. Temporary files are created in `directory`.
pub(crate) async fn import(
    runtime: &dyn Runtime,
    archive: &Path,
    directory: &Path,
) -> Result<Vec<String>, ImportError> {
    let scratch = Scratch::create_in(directory)?;
    let (archive, scratch_path) = (archive.to_owned(), scratch.path().to_owned());
    let opened = task::spawn_blocking(move || ImageArchive::open(&archive, &scratch_path)).await;
    Ok(runtime.import(&opened.map_err(ImportError::Reader)??).await?)
}
