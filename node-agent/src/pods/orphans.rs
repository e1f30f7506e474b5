//! Handles the directories of pods whose saved state cannot be read, after a power failure or on a failing disk.
//!
//! Missing state does not mean that the pod is gone. Its `emptyDir` volumes and logs are retained, and the pod reuses
//! them when the masters send it. They are removed only when the masters' complete list lacks the pod.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use k8s_openapi::api::core::v1::Pod;
use xebec_node_host::clock::now;
use xebec_node_host::layout::Layout;
use xebec_node_plan::pod::observed::Observed;
use xebec_node_plan::pod::phase::is_terminal;

use crate::containerd::{ContainerInfo, RuntimeError};
use crate::linux::removal::remove_tree;
use crate::logs::LogStore;
use crate::sandbox::{netns, unpin};
use crate::volumes::tear_down;

/// Containers that may have run although no saved state lists them. containerd records a container durably before it
/// starts. Cheap to clone.
#[derive(Clone, Default)]
pub(super) struct LostInstances(Arc<Mutex<Vec<ContainerInfo>>>);

impl LostInstances {
    pub(super) fn set(&self, containers: Vec<ContainerInfo>) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = containers;
    }

    /// Adds a pod's lost instances to its state.
    pub(super) fn record(&self, pod: &Pod, observed: &mut Observed) {
        let Some(spec) = pod.spec.as_ref().filter(|_| !is_terminal(pod)) else { return };
        for container in self.0.lock().unwrap_or_else(PoisonError::into_inner).iter() {
            if let Some(owner) =
                container.owner.as_ref().filter(|owner| pod.metadata.uid.as_ref() == Some(&owner.pod_uid))
            {
                observed.record_lost_instance(spec, &owner.container, owner.attempt, &container.id, now());
            }
        }
    }
}

/// Returns the UIDs of all pods that have a directory. If this fails, nothing may be treated as an orphan.
pub(super) fn directories(layout: &Layout) -> Result<BTreeSet<String>, RuntimeError> {
    let path = layout.pods();
    let listed = std::fs::read_dir(&path).and_then(|entries| entries.collect::<io::Result<Vec<_>>>());
    match listed {
        Ok(entries) => {
            let directories = entries.iter().filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
            Ok(directories.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect())
        }
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(BTreeSet::new()),
        Err(source) => Err(RuntimeError::Io { operation: "list the pods in", path, source }),
    }
}

/// Removes the directories, logs and pinned namespaces of pods that do not exist. Blocking.
pub(super) fn remove(layout: &Layout, logs: &LogStore, exists: impl Fn(&str) -> bool) {
    let Ok(uids) = directories(layout) else { return };
    for uid in uids.iter().filter(|uid| !exists(uid)) {
        let directory = layout.pod(uid);
        match remove_directory(&directory) {
            Ok(()) => logs.sweep(|other| other != uid.as_str()),
            Err(error) => {
                tracing::warn!(path = %directory.display(), %error, "cannot remove the files of a deleted pod")
            }
        }
    }
    // An older agent does not know these pins, and leaves them when it removes a pod.
    if let Err(error) = netns::sweep(&layout.pods(), &exists) {
        tracing::warn!(%error, "cannot remove the network namespace of a deleted pod");
    }
}

fn remove_directory(directory: &Path) -> io::Result<()> {
    unpin(&directory.join("ns")).map_err(io::Error::other)?;
    tear_down(&directory.join("volumes")).map_err(io::Error::other)?;
    remove_tree(directory)
}
