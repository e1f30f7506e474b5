//! Computes the SELinux labels of a container that requests them, and applies them to the files that it uses.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use k8s_openapi::api::core::v1::Container;
use xebec_node_plan::container::selinux::{LabelError, SelinuxLabels, free_level, requested_options};

use super::PodContext;
use crate::containerd::Mount;
use crate::linux::selinux::label_tree;
use crate::linux::system::has_selinux;
use crate::volumes::{VolumeError, label_volumes};

const SELINUX_DIR: &str = "/etc/selinux";
/// The file in a pod's directory that holds the default level for its containers.
const LEVEL_FILE: &str = "selinux-level";

/// Held from searching for a free level until it is recorded as taken.
static ALLOCATION_LOCK: Mutex<()> = Mutex::new(());

/// An error labeling a container.
#[derive(Debug, thiserror::Error)]
pub(super) enum SelinuxError {
    #[error(transparent)]
    Label(#[from] LabelError),
    #[error(
        "seLinuxOptions: cannot read {0}; the node needs the SELinux container policy, such as the package \
         container-selinux"
    )]
    Policy(PathBuf, #[source] io::Error),
    #[error("seLinuxOptions: cannot label {0}")]
    File(PathBuf, #[source] io::Error),
    #[error(transparent)]
    Volume(#[from] VolumeError),
}

/// Labels the files of a container with these mounts, and returns its labels; `None` if it requests none, or the node
/// has no SELinux. Blocking.
pub(super) fn label(
    pod: &PodContext,
    container: &Container,
    mounts: &[Mount],
) -> Result<Option<SelinuxLabels>, SelinuxError> {
    let Some(options) = requested_options(pod.desired.spec(), container).filter(|_| has_selinux()) else {
        return Ok(None);
    };
    let level = level(pod).map_err(|source| SelinuxError::File(pod.directory(), source))?;
    let labels = SelinuxLabels::new(&contexts()?, &level, options)?;
    label_volumes(&pod.volumes(), &pod.desired, container, &labels.file)?;
    // Volume mounts are skipped here: a subPath mount of a host volume is in the pod's directory too.
    let is_volume =
        |mount: &Mount| container.volume_mounts.iter().flatten().any(|volume| mount.is_at(&volume.mount_path));
    for pod_file in mounts.iter().filter(|mount| !is_volume(mount) && mount.source.starts_with(pod.directory())) {
        label_tree(&pod_file.source, &labels.file)
            .map_err(|source| SelinuxError::File(pod_file.source.clone(), source))?;
    }
    Ok(Some(labels))
}

/// Reads the container contexts of the node's policy.
fn contexts() -> Result<String, SelinuxError> {
    let read = |path: PathBuf| std::fs::read_to_string(&path).map_err(|source| SelinuxError::Policy(path, source));
    let settings = read(Path::new(SELINUX_DIR).join("config"))?;
    let policy = settings.lines().find_map(|line| line.trim().strip_prefix("SELINUXTYPE="));
    read(Path::new(SELINUX_DIR).join(policy.unwrap_or("targeted").trim_matches('"')).join("contexts/lxc_contexts"))
}

/// Returns the pod's level, allocating one if needed. It survives agent restarts.
fn level(pod: &PodContext) -> io::Result<String> {
    let _guard = ALLOCATION_LOCK.lock().unwrap_or_else(PoisonError::into_inner);
    let level_in =
        |directory: PathBuf| std::fs::read_to_string(directory.join(LEVEL_FILE)).ok().filter(|level| !level.is_empty());
    if let Some(level) = level_in(pod.directory()) {
        return Ok(level);
    }
    let others = std::fs::read_dir(pod.node.layout.pods())?.flatten();
    let taken: BTreeSet<String> = others.filter_map(|other| level_in(other.path())).collect();
    let level = free_level(&taken, rand::random()).ok_or_else(|| io::Error::other("all SELinux levels are in use"))?;
    std::fs::write(pod.directory().join(LEVEL_FILE), &level)?;
    Ok(level)
}
