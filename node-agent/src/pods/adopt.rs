//! The agent's start: pods that still run are taken up, whatever belongs to none is removed.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures::future::join_all;
use xebec_node_plan::pod::action::Desired;
use xebec_node_plan::pod::event::Event;
use xebec_node_plan::pod::observed::{ContainerRecord, Preparation};
use xebec_node_plan::pod::status::status;
use xebec_node_plan::promises::Promises;
use xebec_node_plan::references::References;
use xebec_proto::causes::chain;

use super::manager::Pods;
use super::state::{SavedPod, StateError};
use crate::containerd::{ContainerInfo, RuntimeError, TaskState};
use crate::facts::{note_boot, retry_timeouts};
use crate::network::NetworkError;
use crate::node::{Node, now};
use crate::steps::{PodContext, image_volumes, sandbox};
use crate::volumes::nfs;

/// Pods cannot be taken up.
#[derive(Debug, thiserror::Error)]
pub enum AdoptError {
    /// The runtime does not say what runs.
    #[error(transparent)]
    Runtime(#[from] RuntimeError),
    /// The network does not take them.
    #[error("cannot take up the network of pods")]
    Network(#[from] NetworkError),
}

/// Takes up what is there; gives the number of pods.
pub async fn adopt(node: &Arc<Node>, pods: &Pods) -> Result<usize, AdoptError> {
    super::orphans::directories(node)?;
    let saved = read_all(node, note_boot(node));
    node.network.adopt(&addresses(&saved)).await?;
    sweep(node, &saved).await?;
    for (uid, pod) in &saved {
        node.numa.take_up(&node.cpus, &node.devices, uid, &pod.observed.places);
    }
    // All that is promised is known before a pod asks for more.
    node.promises.send_modify(|promises| saved.values().for_each(|pod| promise(pod, promises)));
    node.share_out();
    let count = saved.len();
    for (_, pod) in saved {
        pods.resume(pod);
    }
    Ok(count)
}

fn read_all(node: &Arc<Node>, has_rebooted: bool) -> BTreeMap<String, SavedPod> {
    let mut all = BTreeMap::new();
    for directory in directories(&node.layout.pods()) {
        let uid = directory.file_name().unwrap_or_default().to_string_lossy().into_owned();
        match SavedPod::read(&directory) {
            Ok(saved) if saved.pod.metadata.uid.as_deref() == Some(uid.as_str()) => {
                all.insert(uid, revived(node, saved, has_rebooted));
            }
            Ok(_) => tracing::warn!(path = %directory.display(), "a pod's record is in the wrong place"),
            Err(StateError::Io { source, .. }) if source.kind() == std::io::ErrorKind::NotFound => {}
            Err(error) => tracing::warn!(error = chain(&error), "a pod's record cannot be used"),
        }
    }
    all
}

/// Forgets what cannot have survived.
fn revived(node: &Arc<Node>, mut saved: SavedPod, has_rebooted: bool) -> SavedPod {
    saved.observed.adopted();
    let desired = Desired { pod: saved.pod.clone(), removed: false, references: References::default() };
    let context = PodContext { node: node.clone(), desired: Arc::new(desired), addresses: None };
    sandbox::recover_at_start(&context, &saved.observed);
    let pinned = sandbox::own(&context).are_pinned(&context.namespaces());
    let [has_sandbox, has_volumes] =
        [&saved.observed.sandbox, &saved.observed.volumes].map(|part| *part == Preparation::Ready);
    let event = match has_rebooted {
        true if has_sandbox || has_volumes => Event::NodeRebooted,
        false if has_sandbox && !pinned => Event::SandboxLost,
        _ => return saved,
    };
    saved.observed.record(context.desired.spec(), event, now());
    // The masters still show its containers as running, and cleaning up after them takes a while.
    let status = status(&context.desired, &saved.observed, saved.status.as_ref(), node.addresses(), now());
    node.uplink.pod_status(context.namespace(), context.name(), context.uid(), &status);
    saved
}

fn promise(saved: &SavedPod, promises: &mut Promises) {
    if let (Some(uid), Some(spec)) = (&saved.pod.metadata.uid, &saved.pod.spec) {
        promises.note(uid, Some(saved.observed.promised(spec)));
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
async fn sweep(node: &Arc<Node>, saved: &BTreeMap<String, SavedPod>) -> Result<(), AdoptError> {
    let known: BTreeSet<String> = saved.values().flat_map(instances).collect();
    for container in retry_timeouts(|| node.runtime.list()).await? {
        if known.contains(&container.id) {
            take_up(node, &container);
        } else if let Err(error) = node.runtime.delete(&container.id).await {
            tracing::warn!(id = %container.id, error = chain(&error), "a container of no pod could not be deleted");
        }
    }
    // Together, for a server that is silent holds up each for a while.
    join_all(strays(&node.layout.nfs(), saved).iter().map(|directory| unmount(directory))).await;
    for uid in node.cgroups.pods().iter().filter(|uid| !saved.contains_key(*uid)) {
        node.cgroups.remove_pod(uid);
    }
    for directory in directories(&node.layout.exec()) {
        if let Err(error) = std::fs::remove_dir_all(&directory) {
            tracing::debug!(path = %directory.display(), %error, "the pipes of a command could not be removed");
        }
    }
    node.logs.sweep(|uid| node.layout.pod(uid).exists());
    Ok(())
}

/// A container keeps what it has of the node's hardware, unless the machine was restarted since.
fn take_up(node: &Node, container: &ContainerInfo) {
    if container.state != TaskState::None {
        node.devices.take_up(container);
        node.cpus.take_up(container);
    }
}

/// The newest instances of the pod's containers, and the images that it may have mounted.
fn instances(pod: &SavedPod) -> Vec<String> {
    let records = pod.observed.containers.values();
    let newest = records.filter_map(ContainerRecord::instance_id).cloned();
    let uid = pod.pod.metadata.uid.as_deref().unwrap_or_default();
    newest.chain(pod.pod.spec.iter().flat_map(|spec| image_volumes::ids(uid, spec))).collect()
}

async fn unmount(directory: &Path) {
    if let Err(error) = nfs::unmount(directory).await {
        tracing::warn!(path = %directory.display(), error = chain(&error), "volumes of no pod could not be unmounted");
    }
}

/// The directories of pods that are no more.
fn strays(path: &Path, saved: &BTreeMap<String, SavedPod>) -> Vec<PathBuf> {
    let mut all = directories(path);
    all.retain(|directory| !saved.contains_key(&*directory.file_name().unwrap_or_default().to_string_lossy()));
    all
}

fn directories(path: &Path) -> Vec<PathBuf> {
    let Ok(entries) = std::fs::read_dir(path) else { return Vec::new() };
    entries.flatten().map(|entry| entry.path()).filter(|path| path.is_dir()).collect()
}
