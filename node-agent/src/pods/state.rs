//! The pod state that is saved to disk, so that the next agent can resume the pod: the pod, its observed state, and its
//! last status.
//!
//! Files are replaced by a rename. Only the result of a finished pod is synced: after a power failure, the masters and
//! containerd know what else has run. Secrets are not saved.

use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use k8s_openapi::api::core::v1::{Pod, PodStatus};
use serde::{Deserialize, Serialize};
use xebec_node_plan::container::probe::ProbeRun;
use xebec_node_plan::pod::observed::Observed;

/// An error reading or writing a pod's saved state.
#[derive(Debug, thiserror::Error)]
pub enum StateError {
    /// The file cannot be read or written.
    #[error("cannot access {path}")]
    Io {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    /// The file cannot be parsed.
    #[error("{path} is not a valid pod state file")]
    Json {
        path: PathBuf,
        #[source]
        source: serde_json::Error,
    },
}

/// A pod's saved state.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SavedPod {
    /// The latest version of the pod.
    pub pod: Pod,
    /// Its observed state.
    pub observed: Observed,
    /// The last reported status.
    pub status: Option<PodStatus>,
}

const STATE_FILE: &str = "pod.json";

impl SavedPod {
    /// Saves only the verdict of each probe, not its progress: the next agent probes at once, and a write per probe run
    /// would be wasteful.
    pub fn new(pod: Pod, observed: &Observed, status: PodStatus) -> SavedPod {
        let mut observed = observed.clone();
        for run in observed.containers.values_mut().flat_map(|container| container.probes.values_mut()) {
            *run = ProbeRun { verdict: run.verdict, ..ProbeRun::default() };
        }
        SavedPod { pod, observed, status: Some(status) }
    }

    /// Reads the state from a pod's directory.
    pub fn read(directory: &Path) -> Result<SavedPod, StateError> {
        let path = directory.join(STATE_FILE);
        let bytes = std::fs::read(&path).map_err(|source| StateError::Io { path: path.clone(), source })?;
        serde_json::from_slice(&bytes).map_err(|source| StateError::Json { path, source })
    }

    /// Flushes the state in a pod's directory to disk. Blocking.
    pub(super) fn sync(directory: &Path) -> io::Result<()> {
        std::fs::File::open(directory.join(STATE_FILE))?.sync_all()?;
        std::fs::File::open(directory)?.sync_all()
    }

    /// Writes the state to a pod's directory.
    pub fn write(&self, directory: &Path) -> Result<(), StateError> {
        let (path, next) = (directory.join(STATE_FILE), directory.join("pod.json.next"));
        let bytes = serde_json::to_vec(self).expect("API types have string keys only");
        let written = std::fs::create_dir_all(directory).and_then(|()| {
            let mut options = std::fs::OpenOptions::new();
            let mut file = options.create(true).write(true).truncate(true).mode(0o600).open(&next)?;
            file.write_all(&bytes)?;
            std::fs::rename(&next, &path)
        });
        written.map_err(|source| StateError::Io { path, source })
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::Probe;
    use xebec_node_plan::container::probe::ProbeKind;

    use super::*;

    #[test]
    fn saved_state_changes_only_when_a_probe_verdict_changes() {
        let directory = tempfile::tempdir().unwrap();
        let mut observed = Observed::default();
        let mut finish = |success| {
            let container = observed.containers.entry("web".to_owned()).or_default();
            container.probes.entry(ProbeKind::Readiness).or_default().finish(&Probe::default(), success);
            SavedPod::new(Pod::default(), &observed, PodStatus::default())
        };
        finish(true).write(directory.path()).unwrap();
        let record = SavedPod::read(directory.path()).unwrap();
        for (success, is_unchanged) in [(true, true), (false, true), (false, true), (false, false)] {
            assert_eq!(finish(success) == record, is_unchanged);
        }
    }
}
