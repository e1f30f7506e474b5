//! Finds the labels of SELinux for a container that asks for some, and gives them to the files that it sees.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use k8s_openapi::api::core::v1::Container;
use xebec_node_plan::selinux::{LabelError, Labels, asked, free_level};

use super::PodContext;
use crate::containerd::Mount;
use crate::facts::has_selinux;
use crate::volumes::{VolumeError, label_tree, label_volumes};

const POLICIES: &str = "/etc/selinux";
/// In a pod's directory: the level of its containers that name none.
const LEVEL: &str = "selinux-level";

/// Held by who looks for a free level until that is taken.
static TURN: Mutex<()> = Mutex::new(());

/// A container cannot have its labels.
#[derive(Debug, thiserror::Error)]
pub(super) enum SelinuxError {
    #[error(transparent)]
    Label(#[from] LabelError),
    #[error("seLinuxOptions: cannot read {0}; the node needs SELinux's policy for containers, as in container-selinux")]
    Policy(PathBuf, #[source] io::Error),
    #[error("seLinuxOptions: cannot label {0}")]
    File(PathBuf, #[source] io::Error),
    #[error(transparent)]
    Volume(#[from] VolumeError),
}

/// Those of a container with these mounts; none if it asks for none, or the node has no SELinux. Blocking.
pub(super) fn label(pod: &PodContext, container: &Container, mounts: &[Mount]) -> Result<Option<Labels>, SelinuxError> {
    let Some(options) = asked(pod.desired.spec(), container).filter(|_| has_selinux()) else { return Ok(None) };
    let level = level(pod).map_err(|source| SelinuxError::File(pod.directory(), source))?;
    let labels = Labels::new(&contexts()?, &level, options)?;
    label_volumes(&pod.volumes(), &pod.desired, container, &labels.file)?;
    // A volume that is the node's lies in the pod's directory too, where a part of it is mounted.
    let is_volume = |mount: &Mount| container.volume_mounts.iter().flatten().any(|own| mount.is_at(&own.mount_path));
    for own in mounts.iter().filter(|mount| !is_volume(mount) && mount.source.starts_with(pod.directory())) {
        label_tree(&own.source, &labels.file).map_err(|source| SelinuxError::File(own.source.clone(), source))?;
    }
    Ok(Some(labels))
}

/// What the node's policy says of containers.
fn contexts() -> Result<String, SelinuxError> {
    let read = |path: PathBuf| std::fs::read_to_string(&path).map_err(|source| SelinuxError::Policy(path, source));
    let settings = read(Path::new(POLICIES).join("config"))?;
    let policy = settings.lines().find_map(|line| line.trim().strip_prefix("SELINUXTYPE="));
    read(Path::new(POLICIES).join(policy.unwrap_or("targeted").trim_matches('"')).join("contexts/lxc_contexts"))
}

/// The pod keeps it whichever agent runs.
fn level(pod: &PodContext) -> io::Result<String> {
    let _turn = TURN.lock().unwrap_or_else(PoisonError::into_inner);
    let of = |directory: PathBuf| std::fs::read_to_string(directory.join(LEVEL)).ok().filter(|level| !level.is_empty());
    if let Some(level) = of(pod.directory()) {
        return Ok(level);
    }
    let others = std::fs::read_dir(pod.node.layout.pods())?.flatten();
    let taken: BTreeSet<String> = others.filter_map(|other| of(other.path())).collect();
    let level = free_level(&taken, rand::random()).ok_or_else(|| io::Error::other("all levels are taken"))?;
    std::fs::write(pod.directory().join(LEVEL), &level)?;
    Ok(level)
}
