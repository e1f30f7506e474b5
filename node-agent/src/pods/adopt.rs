//! At agent startup, adopts the pods that are still running and removes anything that belongs to no pod.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures::future::join_all;
use xebec_node_host::clock::now;
use xebec_node_network::NetworkError;
use xebec_node_plan::desired::Desired;
use xebec_node_plan::desired::references::References;
use xebec_node_plan::pod::event::PodEvent;
use xebec_node_plan::pod::observed::{ContainerRecord, Preparation};
use xebec_node_plan::pod::status::status;
use xebec_node_plan::resources::allocation::NodeAllocations;
use xebec_proto::causes::chain;

use super::manager::Pods;
use super::state::{SavedPod, StateError};
use crate::containerd::retry_timeouts;
use crate::containerd::{ContainerInfo, RuntimeError, TaskState};
use crate::node::Node;
use crate::node_info::record_boot_id;
use crate::steps::{PodContext, image_volumes, sandbox};
use crate::volumes::nfs;

/// An error adopting pods.
#[derive(Debug, thiserror::Error)]
pub enum AdoptError {
    /// The runtime could not list its containers.
    #[error(transparent)]
    Runtime(#[from] RuntimeError),
    /// The network could not adopt the pods.
    #[error("cannot adopt the network of existing pods")]
    Network(#[from] NetworkError),
}

/// Adopts the existing pods, and returns their number.
pub async fn adopt(node: &Arc<Node>, pods: &Pods) -> Result<usize, AdoptError> {
    super::orphans::directories(&node.layout)?;
    let has_rebooted = record_boot_id(&node.config.node_name, &node.config.data_dir, &node.uplink);
    let saved = read_all(node, has_rebooted);
    node.network.adopt(&addresses(&saved)).await?;
    let mut removed = sweep(node, &saved).await?;
    removed
        .retain(|container| has_rebooted || matches!(container.state, TaskState::Running { .. } | TaskState::Stopped));
    pods.lost_instances.set(removed);
    for (uid, pod) in &saved {
        node.numa.restore(&node.cpus, &node.devices, uid, &pod.observed.places);
    }
    // Record all existing allocations before any pod requests more.
    node.promises.send_modify(|allocations| saved.values().for_each(|pod| record_allocation(pod, allocations)));
    node.update_cgroup_shares();
    let count = saved.len();
    // Pods that hold volumes come before those that may be waiting for them.
    let (set_up, others): (Vec<_>, Vec<_>) =
        saved.into_values().partition(|pod| pod.observed.volumes == Preparation::Ready);
    for pod in set_up.into_iter().chain(others) {
        pods.resume(pod);
    }
    Ok(count)
}

fn read_all(node: &Arc<Node>, has_rebooted: bool) -> BTreeMap<String, SavedPod> {
    let mut by_pod = BTreeMap::new();
    for directory in directories(&node.layout.pods()) {
        let uid = directory.file_name().unwrap_or_default().to_string_lossy().into_owned();
        match SavedPod::read(&directory) {
            Ok(saved) if saved.pod.metadata.uid.as_deref() == Some(uid.as_str()) => {
                by_pod.insert(uid, recover(node, saved, has_rebooted));
            }
            Ok(_) => tracing::warn!(path = %directory.display(), "saved pod state is in the wrong directory"),
            Err(StateError::Io { source, .. }) if source.kind() == std::io::ErrorKind::NotFound => {}
            Err(error) => tracing::warn!(error = chain(&error), "failed to read saved pod state"),
        }
    }
    by_pod
}

/// Discards the parts of a saved pod's state that cannot have survived.
fn recover(node: &Arc<Node>, mut saved: SavedPod, has_rebooted: bool) -> SavedPod {
    saved.observed.on_adopted();
    let desired = Desired { pod: saved.pod.clone(), removed: false, references: References::default() };
    let context = PodContext { node: node.clone(), desired: Arc::new(desired), addresses: None };
    sandbox::recover_at_start(&context, &saved.observed);
    let pinned = sandbox::pod_namespaces(&context).are_pinned(&context.namespaces());
    let [has_sandbox, has_volumes] =
        [&saved.observed.sandbox, &saved.observed.volumes].map(|part| *part == Preparation::Ready);
    let event = match has_rebooted {
        true if has_sandbox || has_volumes => PodEvent::NodeRebooted,
        false if has_sandbox && !pinned => PodEvent::SandboxLost,
        _ => return saved,
    };
    saved.observed.record(context.desired.spec(), event, now());
    // The masters still show its containers as running, and the cleanup takes a while.
    let status = status(&context.desired, &saved.observed, saved.status.as_ref(), node.addresses(), now());
    node.uplink.pod_status(context.namespace(), context.name(), context.uid(), &status);
    saved
}

fn record_allocation(saved: &SavedPod, allocations: &mut NodeAllocations) {
    if let (Some(uid), Some(spec)) = (&saved.pod.metadata.uid, &saved.pod.spec) {
        allocations.set(uid, Some(saved.observed.allocated(spec)));
    }
}

fn addresses(saved: &BTreeMap<String, SavedPod>) -> Vec<(String, IpAddr)> {
    let live = saved.iter().filter(|(_, pod)| {
        let host = pod.pod.spec.as_ref().and_then(|spec| spec.host_network) == Some(true);
        pod.observed.sandbox == Preparation::Ready && !host
    });
    live.filter_map(|(uid, pod)| Some((uid.clone(), pod.observed.address?))).collect()
}

/// Removes containers, mounts, cgroups and FIFOs that belong to no pod. Directories and logs wait for the masters (`orphans`).
/// Returns those containers.
async fn sweep(node: &Arc<Node>, saved: &BTreeMap<String, SavedPod>) -> Result<Vec<ContainerInfo>, AdoptError> {
    let known: BTreeSet<String> = saved.values().flat_map(instances).collect();
    let mut containers = retry_timeouts(|| node.runtime.list()).await?;
    for container in &containers {
        if known.contains(&container.id) {
            restore_assignments(node, container);
        } else if let Err(error) = node.runtime.delete(&container.id).await {
            tracing::warn!(id = %container.id, error = chain(&error), "failed to delete orphaned container");
        }
    }
    // Concurrently, because an unresponsive server delays each unmount.
    join_all(orphaned_directories(&node.layout.nfs(), saved).iter().map(|directory| unmount(directory))).await;
    for uid in node.cgroups.pods().iter().filter(|uid| !saved.contains_key(*uid)) {
        node.cgroups.remove_pod(uid);
    }
    for directory in directories(&node.layout.exec()) {
        if let Err(error) = std::fs::remove_dir_all(&directory) {
            tracing::debug!(path = %directory.display(), %error, "failed to remove the pipes of an exec session");
        }
    }
    node.logs.sweep(|uid| node.layout.pod(uid).exists());
    containers.retain(|container| !known.contains(&container.id));
    Ok(containers)
}

/// Restores a container's device and CPU assignments, unless the machine has rebooted since.
fn restore_assignments(node: &Node, container: &ContainerInfo) {
    if container.state != TaskState::None {
        node.devices.restore(container);
        node.cpus.restore(container);
    }
}

/// Returns the IDs of the pod's newest container instances, and of the image volumes that it may have mounted.
fn instances(pod: &SavedPod) -> Vec<String> {
    let records = pod.observed.containers.values();
    let newest = records.filter_map(ContainerRecord::instance_id).cloned();
    let uid = pod.pod.metadata.uid.as_deref().unwrap_or_default();
    newest.chain(pod.pod.spec.iter().flat_map(|spec| image_volumes::ids(uid, spec))).collect()
}

async fn unmount(directory: &Path) {
    if let Err(error) = nfs::unmount(directory).await {
        tracing::warn!(path = %directory.display(), error = chain(&error), "failed to unmount orphaned volumes");
    }
}

/// Returns the directories of pods that no longer exist.
fn orphaned_directories(path: &Path, saved: &BTreeMap<String, SavedPod>) -> Vec<PathBuf> {
    let mut pod_dirs = directories(path);
    pod_dirs.retain(|directory| !saved.contains_key(&*directory.file_name().unwrap_or_default().to_string_lossy()));
    pod_dirs
}

fn directories(path: &Path) -> Vec<PathBuf> {
    let Ok(entries) = std::fs::read_dir(path) else { return Vec::new() };
    entries.flatten().map(|entry| entry.path()).filter(|path| path.is_dir()).collect()
}
