//! Where a running container's output goes. It is saved next to the FIFOs, for the standby process.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::file::Rotation;
use super::store::LogKey;

const EXTENSION: &str = "json";

#[derive(Serialize, Deserialize)]
pub(super) struct CopyJob {
    pub(super) stdout: PathBuf,
    pub(super) stderr: PathBuf,
    pod: String,
    container: String,
    attempt: u32,
    max_size: u64,
    max_files: u32,
}

impl CopyJob {
    pub(super) fn new(key: LogKey, rotation: Rotation, stdout: &Path, stderr: &Path) -> CopyJob {
        let LogKey { pod, container, attempt } = key;
        let Rotation { largest: max_size, files: max_files } = rotation;
        CopyJob { stdout: stdout.into(), stderr: stderr.into(), pod, container, attempt, max_size, max_files }
    }

    /// Returns `None` for other files, which are FIFOs and must not be read.
    pub(super) fn load(file: &Path) -> Option<CopyJob> {
        file.extension().filter(|extension| *extension == EXTENSION)?;
        serde_json::from_slice(&std::fs::read(file).ok()?).ok()
    }

    /// A full disk must not keep the agent from copying the output itself, so this only warns.
    pub(super) fn save(&self) {
        let json = serde_json::to_vec(self).map_err(std::io::Error::other);
        if let Err(error) = json.and_then(|json| std::fs::write(self.file(), json)) {
            tracing::warn!(pod = self.pod, %error, "failed to save where output goes; the pod may block while the agent is down");
        }
    }

    pub(super) fn file(&self) -> PathBuf {
        self.stdout.with_extension(EXTENSION)
    }

    pub(super) fn key(&self) -> LogKey {
        LogKey { pod: self.pod.clone(), container: self.container.clone(), attempt: self.attempt }
    }

    pub(super) fn rotation(&self) -> Rotation {
        Rotation { largest: self.max_size, files: self.max_files }
    }
}
