//! Takes work from the masters and gives each pod its own.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolume, Pod, Secret};
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use xebec_api::pod::Referent;
use xebec_api::pod::mirror::is_of_mirror;
use xebec_node_plan::admission::{Reservation, has_started, refusal, rejected};
use xebec_node_plan::csi::Hidden;
use xebec_node_plan::device_claims::DeviceClaim;
use xebec_node_plan::pod::action::Desired;
use xebec_node_plan::pod::event::Event;
use xebec_node_plan::pod::observed::Observed;
use xebec_node_plan::pod::phase::is_over;
use xebec_node_plan::references::{ReferenceKind, References, may_show, named_by};
use xebec_node_plan::volumes::{Attachment, ClaimedVolume};
use xebec_proto::v1::{self, Reference};

use super::orphans;
use super::probe_counts::ProbeCounts;
use super::removals::removals;
use super::repair::{self, Round};
use super::state::SavedPod;
use super::worker::{Inputs, Worker};
use crate::link::Work;
use crate::node::{Node, now};
use crate::streams::Streams;

/// Files of static pods are read after two looks, a second apart.
const STATIC_PODS_READ: Duration = Duration::from_secs(5);

/// What others may know of a pod.
#[derive(Clone)]
pub struct PodView {
    /// What is wanted.
    pub desired: watch::Receiver<Arc<Desired>>,
    /// What is known.
    pub observed: watch::Receiver<Observed>,
    /// What its probes have come to.
    pub probes: ProbeCounts,
}

struct Handle {
    revision: u64,
    desired: watch::Sender<Arc<Desired>>,
    observed: watch::Receiver<Observed>,
    orders: watch::Sender<Option<Event>>,
    probes: ProbeCounts,
}

impl Handle {
    fn view(&self) -> PodView {
        PodView { desired: self.desired.subscribe(), observed: self.observed.clone(), probes: self.probes.clone() }
    }

    fn is_static(&self) -> bool {
        self.observed.borrow().file.is_some()
    }
}

/// All pods of the node. Cheap to clone.
#[derive(Clone)]
pub struct Pods {
    node: Arc<Node>,
    images: watch::Receiver<u64>,
    rounds: watch::Sender<Arc<Round>>,
    unrepaired: watch::Sender<Option<String>>,
    stop: CancellationToken,
    tasks: TaskTracker,
    handles: Arc<Mutex<BTreeMap<String, Handle>>>,
}

impl Pods {
    /// No pods yet.
    pub fn new(node: Arc<Node>, images: watch::Receiver<u64>) -> Pods {
        let rounds = watch::Sender::default();
        Pods {
            node,
            images,
            rounds,
            unrepaired: watch::Sender::default(),
            stop: CancellationToken::new(),
            tasks: TaskTracker::new(),
            handles: Arc::default(),
        }
    }

    /// Why the limits of all pods together cannot be restored, if so.
    pub(crate) fn unrepaired_limits(&self) -> Option<String> {
        self.unrepaired.borrow().clone()
    }

    /// Goes on with a pod that another agent process ran.
    pub fn resume(&self, saved: SavedPod) {
        let references = if saved.observed.file.is_some() { References::default() } else { References::pending() };
        let desired = Desired { pod: saved.pod, removed: false, references };
        self.spawn(0, desired, saved.observed, saved.status);
    }

    /// Runs a pod of one of the node's own files.
    pub fn start_static(&self, file: &Path, pod: Pod) {
        let desired = Desired { pod, removed: false, references: References::default() };
        self.spawn(0, desired, Observed { file: Some(file.to_owned()), ..Observed::default() }, None);
    }

    /// Changes what is wanted of a pod.
    pub fn change(&self, uid: &str, change: impl FnOnce(&mut Desired)) {
        if let Some(handle) = self.lock().get(uid) {
            handle.desired.send_modify(|desired| change(Arc::make_mut(desired)));
        }
    }

    /// Does what the masters ask, until they or the agent stop.
    pub async fn run(self, mut work: mpsc::Receiver<Work>) {
        let streams = Streams::new(self.node.clone(), self.clone());
        let (removals, removing) = removals(self.node.clone(), self.stop.clone());
        self.tasks.spawn(removing);
        self.tasks.spawn(repair::run(
            self.node.clone(),
            self.rounds.clone(),
            self.unrepaired.clone(),
            self.stop.clone(),
        ));
        while let Some(Some(work)) = self.stop.run_until_cancelled(work.recv()).await {
            match work {
                Work::Pod { revision, pod, references, volumes, device_claims, handler, means_other_nodes } => {
                    let mut references = refers_to(&references, volumes);
                    device_claims.into_iter().for_each(|claim| put_device_claim(&mut references, claim));
                    references.set_handler(handler);
                    references.means_other_nodes = means_other_nodes;
                    self.assign(revision, *pod, references);
                }
                Work::PodRemoved(removed) => self.remove(&removed.uid),
                Work::Reference { reference, .. } => self.refer(&reference),
                Work::RemoveVolume(volume) => removals.add(volume),
                Work::StorageDrivers(drivers) => self.node.csi.expect(&drivers),
                Work::StorageNoted(noted) => self.node.uplink.note_storage(noted.generation),
                Work::Synced { pods, .. } => self.keep_only(&pods),
                Work::OpenStream(open, dialer) => streams.serve(open, dialer),
            }
        }
    }

    /// Ends all tasks. Containers go on.
    pub async fn shutdown(&self) {
        self.stop.cancel();
        self.tasks.close();
        self.tasks.wait().await;
        self.node.csi.shutdown().await;
        self.node.device_claims.shutdown().await;
    }

    /// A pod by its uid.
    pub fn view(&self, uid: &str) -> Option<PodView> {
        self.lock().get(uid).map(Handle::view)
    }

    /// All pods.
    pub fn views(&self) -> Vec<PodView> {
        self.lock().values().map(Handle::view).collect()
    }

    /// Makes a pod go for the node's sake, and lets it have so long to end. It ends as Failed, and whoever owns it makes another.
    pub fn evict(&self, uid: &str, why: &str, grace: Duration) {
        if let Some(view) = self.view(uid) {
            self.node.warning(&view.desired.borrow().pod, "Evicted", why);
            self.order(uid, Event::Evicted(why.to_owned(), grace));
        }
    }

    /// Lets a pod know what becomes of its node. Of orders that it has not heard yet, the newest counts.
    pub fn order(&self, uid: &str, order: Event) {
        if let Some(handle) = self.lock().get(uid) {
            handle.orders.send_replace(Some(order));
        }
    }

    /// A pod at its newest; what is older than what is known is refused, so that a stale master cannot turn time back.
    fn assign(&self, revision: u64, pod: Pod, references: References) {
        let Some(uid) = pod.metadata.uid.clone() else { return };
        if is_of_mirror(&pod.metadata) {
            return self.mirror(&uid, &pod);
        }
        let desired = Desired { pod, removed: false, references };
        if let Some(handle) = self.lock().get_mut(&uid) {
            if revision >= handle.revision && !handle.desired.borrow().removed {
                handle.revision = revision;
                handle.desired.send_replace(Arc::new(desired));
            }
            return;
        }
        let mut observed = Observed::default();
        if let Some(event) = self.objection(&desired).or_else(|| self.place(&desired)) {
            observed.record(desired.spec(), event, now());
        }
        self.spawn(revision, desired, observed, None);
    }

    /// Why the node does not take a pod that is new to it, if so.
    fn objection(&self, desired: &Desired) -> Option<Event> {
        if *self.node.shutting_down.borrow() {
            return Some(Event::Refused);
        }
        let reservation = |handle: &Handle| Reservation::of(&handle.desired.borrow(), &handle.observed.borrow(), now());
        let beside = || self.lock().values().filter_map(reservation).collect();
        let unsafe_sysctls = &self.node.config.allowed_unsafe_sysctls;
        let problem = refusal(desired, &self.node.promises.borrow(), unsafe_sysctls, beside)?;
        self.node.warning(&desired.pod, &problem.reason, &problem.message);
        Some(Event::Rejected(problem))
    }

    /// Sets aside what a pod that is new is to have for itself, if it is to have anything; or refuses it.
    fn place(&self, desired: &Desired) -> Option<Event> {
        if desired.is_leaving() || is_over(&desired.pod) {
            return None;
        }
        match self.node.place(desired) {
            Ok(places) => (!places.is_empty()).then_some(Event::Placed(places)),
            Err(_) if has_started(&desired.pod) => None,
            Err(error) => {
                let problem = rejected(error.reason().to_owned(), &error.to_string());
                self.node.warning(&desired.pod, &problem.reason, &problem.message);
                Some(Event::Rejected(problem))
            }
        }
    }

    /// The masters show a pod of one of this node's files. They may let it go if there is none, or if somebody wants that: it is made anew.
    fn mirror(&self, uid: &str, pod: &Pod) {
        let is_known = self.lock().get(uid).is_some_and(Handle::is_static);
        if !is_known || pod.metadata.deletion_timestamp.is_some() {
            let part = |text: &Option<String>| text.clone().unwrap_or_default();
            self.node.uplink.pod_terminated(&part(&pod.metadata.namespace), &part(&pod.metadata.name), uid);
        }
    }

    /// What masters show of a pod from a file does not concern it.
    fn remove(&self, uid: &str) {
        if !self.lock().get(uid).is_some_and(Handle::is_static) {
            self.change(uid, |desired| desired.removed = true);
        }
    }

    fn keep_only(&self, pods: &BTreeSet<String>) {
        let gone: Vec<String> = self.lock().keys().filter(|uid| !pods.contains(*uid)).cloned().collect();
        gone.iter().for_each(|uid| self.remove(uid));
        // Those that are gone give back their volumes and devices themselves when they have stopped.
        let all = pods.iter().chain(&gone).cloned().collect();
        self.node.csi.keep_only(&all);
        self.node.device_claims.keep_only(&all);
        self.tasks.spawn(self.clone().remove_orphans());
    }

    /// The masters have sent all pods of the node. Static pods are known once their files have been read.
    async fn remove_orphans(self) {
        let wait = if self.node.config.pod_manifest_path.is_some() { STATIC_PODS_READ } else { Duration::ZERO };
        if self.stop.run_until_cancelled(tokio::time::sleep(wait)).await.is_none() {
            return;
        }
        let removal = move || orphans::remove(&self.node, |uid| self.lock().contains_key(uid));
        tokio::task::spawn_blocking(removal).await.expect("removing does not panic, and is not cancelled");
    }

    fn refer(&self, reference: &Reference) {
        for handle in self.lock().values() {
            let desired = handle.desired.borrow().clone();
            if refers(&desired.pod, reference) {
                handle.desired.send_modify(|desired| put(&mut Arc::make_mut(desired).references, reference));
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
        if observed.file.is_some() && !desired.is_leaving() {
            self.node.uplink.show_pod(&desired.pod);
        }
        let (desired, inputs) = watch::channel(Arc::new(desired));
        let (published, view) = watch::channel(observed.clone());
        let orders = watch::Sender::new(None);
        let (images, stop) = (self.images.clone(), self.stop.clone());
        let inputs =
            Inputs { desired: inputs, images, orders: orders.subscribe(), rounds: self.rounds.subscribe(), stop };
        let worker = Worker::new(self.node.clone(), inputs, observed, status, published);
        let probes = worker.probes.clone();
        self.lock().insert(uid.clone(), Handle { revision, desired, observed: view, orders, probes });
        let (handles, stop, node) = (self.handles.clone(), self.stop.clone(), self.node.clone());
        self.tasks.spawn(async move {
            worker.run().await;
            if !stop.is_cancelled() {
                handles.lock().expect("no holder of the handles can panic").remove(&uid);
                node.csi.forget(uid.clone());
                node.device_claims.forget(uid);
            }
        });
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, BTreeMap<String, Handle>> {
        self.handles.lock().expect("no holder of the handles can panic")
    }
}

/// What was sent with a pod. A volume that cannot be read counts as absent.
fn refers_to(sent: &[Reference], volumes: Vec<v1::ClaimedVolume>) -> References {
    let mut references = References::default();
    sent.iter().for_each(|reference| put(&mut references, reference));
    for claimed in volumes {
        match serde_json::from_slice(&claimed.volume_json) {
            Ok(volume) => references.put_claimed(&claimed.claim.clone(), read_claimed(claimed, volume)),
            Err(error) => {
                tracing::error!(%error, claim = claimed.claim, "a volume that cannot be read is left out");
            }
        }
    }
    references
}

fn read_claimed(claimed: v1::ClaimedVolume, volume: PersistentVolume) -> ClaimedVolume {
    let secrets = claimed.secrets.into_iter().filter_map(|secret| {
        let object = serde_json::from_slice::<Secret>(&secret.json).ok()?;
        let data = object.data.into_iter().flatten().map(|(key, value)| (key, value.0)).collect();
        Some(((secret.namespace, secret.name), Hidden::of(&data)?))
    });
    let attachment = claimed.attachment.map(|said| {
        let v1::Attachment { attached, metadata, exhausted } = said;
        Attachment { attached, metadata, exhausted }
    });
    let (refusal, owner, grows) = (claimed.refusal, claimed.owner_uid, claimed.grows);
    ClaimedVolume { volume, refusal, owner, secrets: secrets.collect(), attachment, grows }
}

fn put_device_claim(references: &mut References, claim: v1::DeviceClaim) {
    let v1::DeviceClaim { name, uid, owner_uid: owner, allocated, drivers, reserved: is_reserved } = claim;
    let drivers = allocated.then(|| drivers.into_iter().collect());
    references.put_device_claim(&name, DeviceClaim { uid, owner, drivers, is_reserved });
}

/// Whether the pod refers to the object.
fn refers(pod: &Pod, reference: &Reference) -> bool {
    if is_trust_bundle(reference) {
        return may_show(pod, &reference.name);
    }
    let Some(kind) = kind_of(reference) else { return false };
    let is_beside = pod.metadata.namespace.as_deref() == Some(reference.namespace.as_str());
    is_beside && named_by(pod).contains(&(kind, reference.name.clone()))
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

/// Sets what was sent. An empty document means that the object does not exist; one that cannot be read changes nothing.
fn put(references: &mut References, reference: &Reference) {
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
    // The error could quote a secret.
    if read.is_err() {
        tracing::error!(kind = reference.kind, name, "cannot read an object that a master sent");
    }
}
