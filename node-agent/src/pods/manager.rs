//! Receives work from the masters and dispatches it to each pod's worker.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolume, Pod, Secret};
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use xebec_model::pod::Referent;
use xebec_model::pod::mirror::is_mirror_metadata;
use xebec_node_client::Work;
use xebec_node_host::clock::now;
use xebec_node_plan::desired::Desired;
use xebec_node_plan::desired::claimed_volume::{Attachment, ClaimedVolume};
use xebec_node_plan::desired::device_claim::DeviceClaim;
use xebec_node_plan::desired::redacted::RedactedMap;
use xebec_node_plan::desired::references::{ReferenceKind, References, may_project, named_by};
use xebec_node_plan::node::admission::{Reservation, has_started, rejected, rejection};
use xebec_node_plan::pod::event::PodEvent;
use xebec_node_plan::pod::observed::Observed;
use xebec_node_plan::pod::phase::is_terminal;
use xebec_proto::session::VOLUME_TASK;
use xebec_proto::task::{self, TaskTrackerExt};
use xebec_proto::v1::{self, Reference};

use super::orphans::{self, LostInstances};
use super::probe_counts::ProbeCounts;
use super::repair::{self, RepairRound};
use super::state::SavedPod;
use super::volume_holders::VolumeHolders;
use super::volume_removal::volume_removal_queue;
use super::volume_tasks::VolumeTasks;
use super::worker::{PodWorker, WorkerInputs};
use crate::node::Node;
use crate::pods::streams::Streams;

/// How long to wait for static pod manifests, which are read after two polls a second apart.
const STATIC_PODS_WAIT: Duration = Duration::from_secs(5);
/// The grace period of a pod that is deleted by force while its node is connected, as with the kubelet.
const FORCED_GRACE_SECONDS: i64 = 2;

/// A read-only view of a pod.
#[derive(Clone)]
pub struct PodView {
    /// The desired state.
    pub desired: watch::Receiver<Arc<Desired>>,
    /// The observed state.
    pub observed: watch::Receiver<Observed>,
    /// The counts of its probe results.
    pub probes: ProbeCounts,
}

struct PodHandle {
    revision: u64,
    desired: watch::Sender<Arc<Desired>>,
    observed: watch::Receiver<Observed>,
    node_events: watch::Sender<Option<PodEvent>>,
    probes: ProbeCounts,
    /// The pod was deleted while the node was away. Force then only means that the cluster gave up waiting, so the pod
    /// keeps its grace period.
    missed_deletion: bool,
}

impl PodHandle {
    fn update(&mut self, mut desired: Desired, is_syncing: bool) {
        self.missed_deletion |= is_syncing && desired.is_terminating() && !self.desired.borrow().is_terminating();
        if self.missed_deletion {
            desired.pod.metadata.deletion_grace_period_seconds.take_if(|seconds| *seconds == 0);
        }
        self.desired.send_replace(Arc::new(desired));
    }

    fn view(&self) -> PodView {
        PodView { desired: self.desired.subscribe(), observed: self.observed.clone(), probes: self.probes.clone() }
    }

    fn is_static(&self) -> bool {
        self.observed.borrow().file.is_some()
    }
}

/// All pods on the node. Cheap to clone.
#[derive(Clone)]
pub struct Pods {
    node: Arc<Node>,
    images: watch::Receiver<u64>,
    rounds: watch::Sender<Arc<RepairRound>>,
    unrepaired: watch::Sender<Option<String>>,
    stop: CancellationToken,
    tasks: TaskTracker,
    handles: Arc<Mutex<BTreeMap<String, PodHandle>>>,
    pub(super) volume_holders: VolumeHolders,
    pub(crate) volume_tasks: VolumeTasks,
    pub(super) lost_instances: LostInstances,
}

impl Pods {
    pub fn new(node: Arc<Node>, images: watch::Receiver<u64>) -> Pods {
        let rounds = watch::Sender::default();
        Pods {
            volume_tasks: VolumeTasks::new(node.clone()),
            node,
            images,
            rounds,
            unrepaired: watch::Sender::default(),
            stop: CancellationToken::new(),
            tasks: TaskTracker::new(),
            handles: Arc::default(),
            volume_holders: VolumeHolders::default(),
            lost_instances: LostInstances::default(),
        }
    }

    /// Returns why the cgroup limits for all pods together cannot be restored, if that is the case.
    pub(crate) fn unrepaired_limits(&self) -> Option<String> {
        self.unrepaired.borrow().clone()
    }

    /// Resumes a pod that a previous agent was running.
    pub fn resume(&self, mut saved: SavedPod) {
        self.node.cgroups.thaw(saved.pod.metadata.uid.as_deref().unwrap_or_default());
        self.lost_instances.record(&saved.pod, &mut saved.observed);
        let references = if saved.observed.file.is_some() { References::default() } else { References::pending() };
        let desired = Desired { pod: saved.pod, removed: false, references };
        self.spawn(0, desired, saved.observed, saved.status);
    }

    /// Starts a static pod from a manifest file.
    pub fn start_static(&self, file: &Path, pod: Pod) {
        let desired = Desired { pod, removed: false, references: References::default() };
        self.spawn(0, desired, Observed { file: Some(file.to_owned()), ..Observed::default() }, None);
    }

    /// Modifies a pod's desired state.
    pub fn change(&self, uid: &str, change: impl FnOnce(&mut Desired)) {
        if let Some(handle) = self.lock().get(uid) {
            handle.desired.send_modify(|desired| change(Arc::make_mut(desired)));
        }
    }

    /// Handles work from the masters until the channel is closed or the agent stops.
    pub async fn run(self, mut work: mpsc::Receiver<Work>) {
        let streams = Streams::from_parts(
            self.node.runtime.clone(),
            self.node.logs.clone(),
            self.node.layout.clone(),
            self.clone(),
        );
        let (removals, removing) =
            volume_removal_queue(self.node.layout.clone(), self.node.uplink.clone(), self.stop.clone());
        self.tasks.spawn_boxed(removing);
        self.tasks.spawn_boxed(repair::run(
            self.node.clone(),
            self.rounds.clone(),
            self.unrepaired.clone(),
            self.stop.clone(),
        ));
        while let Some(Some(work)) = self.stop.run_until_cancelled(work.recv()).await {
            match work {
                Work::Pod { revision, pod, references, volumes, device_claims, handler, means_other_nodes } => {
                    let mut references = decode_references(&references, volumes);
                    device_claims.into_iter().for_each(|claim| put_device_claim(&mut references, claim));
                    references.set_handler(handler);
                    references.means_other_nodes = means_other_nodes;
                    self.assign(revision, *pod, references);
                }
                Work::PodRemoved(removed) => self.remove_by_force(&removed.uid),
                Work::Reference { reference, .. } => self.update_reference(&reference),
                Work::RemoveVolume(volume) => removals.add(volume),
                Work::StorageDrivers(drivers) => self.node.csi.set_driver_specs(&drivers),
                Work::StorageNoted(noted) => self.node.uplink.acknowledge_storage(noted.generation),
                Work::Synced { pods, revision } => {
                    self.keep_only(&pods);
                    self.node.uplink.sync_progress().applied(revision);
                }
                Work::OpenStream(open, dialer) if open.pod_uid == VOLUME_TASK => {
                    let serving = self.volume_tasks.clone().serve(self.clone(), dialer);
                    self.tasks.spawn_boxed(self.stop.clone().run_until_cancelled_owned(serving));
                }
                Work::OpenStream(open, dialer) => streams.serve(open, dialer),
            }
        }
    }

    /// Stops all tasks. Containers keep running.
    pub async fn shutdown(&self) {
        self.stop.cancel();
        self.tasks.close();
        self.tasks.wait().await;
        self.node.csi.shutdown().await;
        self.node.device_claims.shutdown().await;
    }

    /// Returns the pod with this UID.
    pub fn view(&self, uid: &str) -> Option<PodView> {
        self.lock().get(uid).map(PodHandle::view)
    }

    /// Returns all pods.
    pub fn views(&self) -> Vec<PodView> {
        self.lock().values().map(PodHandle::view).collect()
    }

    /// Evicts a pod with the given grace period. It ends up Failed, and its controller creates a replacement.
    pub fn evict(&self, uid: &str, message: &str, grace: Duration) {
        if let Some(view) = self.view(uid) {
            self.node.warning_event(&view.desired.borrow().pod, "Evicted", message);
            self.send_node_event(uid, PodEvent::Evicted(message.to_owned(), grace));
        }
    }

    /// Sends a node-level event to a pod's worker. It replaces any that the worker has not received yet.
    pub fn send_node_event(&self, uid: &str, event: PodEvent) {
        if let Some(handle) = self.lock().get(uid) {
            handle.node_events.send_replace(Some(event));
        }
    }

    /// Applies a pod update. An older revision is ignored, so that a stale master cannot roll the pod back.
    fn assign(&self, revision: u64, pod: Pod, references: References) {
        let Some(uid) = pod.metadata.uid.clone() else { return };
        if is_mirror_metadata(&pod.metadata) {
            return self.handle_mirror_pod(&uid, &pod);
        }
        let desired = Desired { pod, removed: false, references };
        if let Some(handle) = self.lock().get_mut(&uid) {
            if revision >= handle.revision && !handle.desired.borrow().removed {
                handle.revision = revision;
                handle.update(desired, self.node.uplink.sync_progress().is_syncing());
            }
            return;
        }
        let mut observed = Observed::from_status(&desired.pod, now());
        self.lost_instances.record(&desired.pod, &mut observed);
        if let Some(event) = self.admission_rejection(&desired).or_else(|| self.reserve_resources(&desired)) {
            observed.record(desired.spec(), event, now());
        }
        self.spawn(revision, desired, observed, None);
    }

    /// Runs admission for a new pod. Returns the rejection event, if any.
    fn admission_rejection(&self, desired: &Desired) -> Option<PodEvent> {
        if *self.node.shutting_down.borrow() {
            return Some(PodEvent::Refused);
        }
        let reservation =
            |handle: &PodHandle| Reservation::of(&handle.desired.borrow(), &handle.observed.borrow(), now());
        let other_pods = || self.lock().values().filter_map(reservation).collect();
        let unsafe_sysctls = &self.node.config.allowed_unsafe_sysctls;
        let problem = rejection(desired, &self.node.promises.borrow(), unsafe_sysctls, other_pods)?;
        self.node.warning_event(&desired.pod, &problem.reason, &problem.message);
        Some(PodEvent::Rejected(problem))
    }

    /// Reserves a new pod's exclusive resources, if it needs any, or rejects the pod.
    fn reserve_resources(&self, desired: &Desired) -> Option<PodEvent> {
        if desired.is_terminating() || is_terminal(&desired.pod) {
            return None;
        }
        match self.node.reserve_exclusive_resources(desired) {
            Ok(placements) => (!placements.is_empty()).then_some(PodEvent::Placed(placements)),
            Err(_) if has_started(&desired.pod) => None,
            Err(error) => {
                let problem = rejected(error.reason().to_owned(), &error.to_string());
                self.node.warning_event(&desired.pod, &problem.reason, &problem.message);
                Some(PodEvent::Rejected(problem))
            }
        }
    }

    /// Handles a mirror pod. The masters may delete it if there is no such static pod, or if its deletion was
    /// requested; in that case it is recreated.
    fn handle_mirror_pod(&self, uid: &str, pod: &Pod) {
        let is_known = self.lock().get(uid).is_some_and(PodHandle::is_static);
        if !is_known || pod.metadata.deletion_timestamp.is_some() {
            let part = |text: &Option<String>| text.clone().unwrap_or_default();
            self.node.uplink.pod_terminated(&part(&pod.metadata.namespace), &part(&pod.metadata.name), uid);
        }
    }

    /// Marks a pod as removed. Deleting a mirror pod does not affect its static pod.
    fn remove(&self, uid: &str) {
        if !self.lock().get(uid).is_some_and(PodHandle::is_static) {
            self.change(uid, |desired| desired.removed = true);
        }
    }

    fn remove_by_force(&self, uid: &str) {
        if self.lock().get(uid).is_some_and(|handle| handle.missed_deletion || handle.is_static()) {
            return self.remove(uid);
        }
        self.change(uid, |desired| {
            let own = desired.spec().termination_grace_period_seconds.unwrap_or(FORCED_GRACE_SECONDS);
            desired.pod.metadata.deletion_grace_period_seconds = Some(own.min(FORCED_GRACE_SECONDS));
            desired.removed = true;
        });
    }

    fn keep_only(&self, pods: &BTreeSet<String>) {
        let removed_uids: Vec<String> = self.lock().keys().filter(|uid| !pods.contains(*uid)).cloned().collect();
        removed_uids.iter().for_each(|uid| self.remove(uid));
        // Removed pods release their volumes and devices themselves once they have stopped.
        let known_uids = pods.iter().chain(&removed_uids).cloned().collect();
        self.node.csi.retain_pods(&known_uids);
        self.node.device_claims.retain_pods(&known_uids);
        self.tasks.spawn_boxed(self.clone().remove_orphans());
    }

    /// Removes orphaned pod directories after the masters have sent all of the node's pods. Waits for the static pod
    /// manifests to be read first.
    async fn remove_orphans(self) {
        let wait = if self.node.config.pod_manifest_path.is_some() { STATIC_PODS_WAIT } else { Duration::ZERO };
        if self.stop.run_until_cancelled(tokio::time::sleep(wait)).await.is_none() {
            return;
        }
        let removal = move || orphans::remove(&self.node.layout, &self.node.logs, |uid| self.lock().contains_key(uid));
        task::spawn_blocking(removal).await.expect("the removal task neither panics nor is cancelled");
    }

    fn update_reference(&self, reference: &Reference) {
        for handle in self.lock().values() {
            let desired = handle.desired.borrow().clone();
            if pod_refers_to(&desired.pod, reference) {
                handle.desired.send_modify(|desired| put_reference(&mut Arc::make_mut(desired).references, reference));
            }
        }
    }

    fn spawn(
        &self,
        revision: u64,
        desired: Desired,
        observed: Observed,
        status: Option<k8s_openapi::api::core::v1::PodStatus>,
    ) {
        let Some(uid) = desired.pod.metadata.uid.clone() else { return };
        if observed.file.is_some() && !desired.is_terminating() {
            self.node.uplink.add_static_pod(&desired.pod);
        }
        let (desired, inputs) = watch::channel(Arc::new(desired));
        let (published, view) = watch::channel(observed.clone());
        let node_events = watch::Sender::new(None);
        let (images, stop) = (self.images.clone(), self.stop.clone());
        let inputs = WorkerInputs {
            desired: inputs,
            images,
            node_events: node_events.subscribe(),
            rounds: self.rounds.subscribe(),
            volumes: self.volume_holders.register(&uid, desired.subscribe(), view.clone()),
            stop,
        };
        let worker = PodWorker::new(self.node.clone(), inputs, observed, status, published);
        let probes = worker.probes.clone();
        self.lock().insert(
            uid.clone(),
            PodHandle { revision, desired, observed: view, node_events, probes, missed_deletion: false },
        );
        let (handles, stop, node) = (self.handles.clone(), self.stop.clone(), self.node.clone());
        self.tasks.spawn_boxed(async move {
            worker.run().await;
            if !stop.is_cancelled() {
                handles.lock().expect("the handles lock is not poisoned").remove(&uid);
                node.csi.release_pod(uid.clone());
                node.device_claims.release_pod(uid);
            }
        });
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, BTreeMap<String, PodHandle>> {
        self.handles.lock().expect("the handles lock is not poisoned")
    }
}

/// Decodes the objects that were sent with a pod. A volume that cannot be decoded counts as absent.
fn decode_references(sent: &[Reference], volumes: Vec<v1::ClaimedVolume>) -> References {
    let mut references = References::default();
    sent.iter().for_each(|reference| put_reference(&mut references, reference));
    for claimed in volumes {
        match serde_json::from_slice(&claimed.volume_json) {
            Ok(volume) => references.put_claimed(&claimed.claim.clone(), read_claimed(claimed, volume)),
            Err(error) => {
                tracing::error!(%error, claim = claimed.claim, "failed to decode PersistentVolume; skipping it");
            }
        }
    }
    references
}

fn read_claimed(claimed: v1::ClaimedVolume, volume: PersistentVolume) -> ClaimedVolume {
    let secrets = claimed.secrets.into_iter().filter_map(|secret| {
        let object = serde_json::from_slice::<Secret>(&secret.json).ok()?;
        let data = object.data.into_iter().flatten().map(|(key, value)| (key, value.0)).collect();
        Some(((secret.namespace, secret.name), RedactedMap::of(&data)?))
    });
    let attachment = claimed.attachment.map(|message| {
        let v1::Attachment { attached, metadata, exhausted } = message;
        Attachment { attached, metadata, exhausted }
    });
    let (unusable_reason, owner, grows) = (claimed.refusal, claimed.owner_uid, claimed.grows);
    ClaimedVolume { volume, refusal: unusable_reason, owner, secrets: secrets.collect(), attachment, grows }
}

fn put_device_claim(references: &mut References, claim: v1::DeviceClaim) {
    let v1::DeviceClaim { name, uid, owner_uid: owner, allocated, drivers, reserved: is_reserved } = claim;
    let drivers = allocated.then(|| drivers.into_iter().collect());
    references.put_device_claim(&name, DeviceClaim { uid, owner, drivers, is_reserved });
}

/// Whether the pod refers to the object.
fn pod_refers_to(pod: &Pod, reference: &Reference) -> bool {
    if is_trust_bundle(reference) {
        return may_project(pod, &reference.name);
    }
    let Some(kind) = kind_of(reference) else { return false };
    let is_same_namespace = pod.metadata.namespace.as_deref() == Some(reference.namespace.as_str());
    is_same_namespace && named_by(pod).contains(&(kind, reference.name.clone()))
}

fn is_trust_bundle(reference: &Reference) -> bool {
    reference.kind == Referent::TrustBundle.kind()
}

fn kind_of(reference: &Reference) -> Option<ReferenceKind> {
    match reference.kind.as_str() {
        "ConfigMap" => Some(ReferenceKind::ConfigMap),
        "Secret" => Some(ReferenceKind::Secret),
        _ => None,
    }
}

/// Stores a received object. An empty document means that the object does not exist; one that cannot be decoded is
/// ignored.
fn put_reference(references: &mut References, reference: &Reference) {
    if is_trust_bundle(reference) {
        return references.put_trust_bundle(&reference.name, &reference.json);
    }
    let Some(kind) = kind_of(reference) else { return };
    let name = &reference.name;
    if reference.json.is_empty() {
        return references.remove(kind, name);
    }
    let read = match kind {
        ReferenceKind::ConfigMap => {
            serde_json::from_slice::<ConfigMap>(&reference.json).map(|object| references.put_config_map(name, &object))
        }
        ReferenceKind::Secret => {
            serde_json::from_slice::<Secret>(&reference.json).map(|object| references.put_secret(name, &object))
        }
    };
    // The error is not logged, because it could quote a secret.
    if read.is_err() {
        tracing::error!(kind = reference.kind, name, "failed to decode an object from a master");
    }
}
