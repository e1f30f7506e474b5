//! The attach/detach controller: requests that volumes be attached to the nodes whose pods need them, and detached once
//! the nodes have released them.
//!
//! ```text
//!  a pod with the volume is scheduled ─▶ VolumeAttachment ─▶ the CSI attacher attaches it and sets the status ─▶ the node mounts it
//!  no pod on the node needs it ─▶ VolumeAttachment marked unneeded ─▶ the node stops reporting it in use ─▶ VolumeAttachment deleted
//! ```
//!
//! A node receives the VolumeAttachment's state, and starts using a volume only after its own status lists the volume
//! as in use. So whichever side writes second sees the other's write: a volume is never detached while the node is
//! setting it up for the next pod.
//!
//! A node that is not ready, or was deleted, may never release the volume. The volume is then force-detached after a
//! timeout, or immediately if the node has the out-of-service taint.
//!
//! Nodes are reconciled too, for their `status.volumesAttached` (`attached.rs`).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use k8s_openapi::api::storage::v1::CSIDriver;
use serde_json::json;
use xebec_model::storage::{CsiVolumeInfo, UNNEEDED, builtin_drivers};

use super::attached;
use crate::action::{Action, EventType, Outcome};
use crate::key::{Controller, Key};
use crate::nodes::pod_gc::is_out_of_service;
use crate::resource::{ObjectRef, Resource};
use crate::state::{AttachmentInfo, ClusterState, Entry, NodeInfo, PodInfo, Readiness, Transition, VolumeInfo};
use crate::time::{ClockReading, parse};

const COMPONENT: &str = "attachdetach-controller";
/// How long a node that is not ready may hold an unneeded volume before it is force-detached.
const UNMOUNT_GRACE: Duration = Duration::from_secs(360);
/// How long an attacher may take before a timeout event is emitted, and the interval at which that is repeated.
const ATTACH_GRACE: Duration = Duration::from_secs(120);

pub(crate) fn interest(state: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let mut enqueue = |volume: &str| {
        keys.insert(Key::new(Controller::VolumeAttachment, ObjectRef::cluster(Resource::VOLUMES, volume)));
    };
    match change.object.resource {
        Resource::VOLUMES if change.after.is_some_and(|volume| csi(volume).is_some()) => enqueue(&change.object.name),
        Resource::ATTACHMENTS => {
            let sides = change.sides().filter_map(|attachment| attachment.facts.attachment()?.volume.as_deref());
            sides.for_each(enqueue);
        }
        Resource::CLAIMS => {
            let sides = change.sides().filter_map(|claim| claim.facts.claim()?.volume.as_deref());
            sides.for_each(enqueue);
        }
        Resource::PODS
            if change.before.and_then(node_needing_volumes) != change.after.and_then(node_needing_volumes) =>
        {
            let pods = change.sides().filter_map(|pod| pod.facts.pod());
            let claims = pods.flat_map(PodInfo::claims).map(|name| change.object.sibling(Resource::CLAIMS, name));
            let claims = claims.filter_map(|claim| state.get(&claim)?.facts.claim()?.volume.as_deref());
            claims.for_each(enqueue);
        }
        Resource::NODES if change.before.map(detach_inputs) != change.after.map(detach_inputs) => {
            let attached = state.attachments_to(&change.object.name);
            attached.filter_map(|(_, attachment)| attachment.volume.as_deref()).for_each(enqueue);
        }
        Resource::CSI_DRIVERS => {
            state.volumes_of(&change.object.name).for_each(|volume| enqueue(&volume.reference.name))
        }
        _ => {}
    }
    let nodes = attached::affected_nodes(change).into_iter().map(|node| ObjectRef::cluster(Resource::NODES, node));
    keys.extend(nodes.map(|node| Key::new(Controller::VolumeAttachment, node)));
}

fn csi(volume: &Entry) -> Option<&CsiVolumeInfo> {
    volume.facts.volume()?.csi.as_ref()
}

/// Returns the node on which a pod needs its volumes.
fn node_needing_volumes(pod: &Entry) -> Option<&str> {
    pod.facts.pod().filter(|pod| !pod.phase.is_final())?.node.as_deref()
}

/// Returns the node state that decides whether volumes may be detached: ready, out of service, and the volumes in use.
fn detach_inputs(node: &Entry) -> Option<(bool, bool, &[String])> {
    let node = node.facts.node()?;
    Some((node.readiness == Readiness::Ready, is_out_of_service(node), &node.volumes_in_use))
}

/// A CSI volume, the pods that need it, and its attachments.
struct AttachableVolume<'a> {
    name: &'a str,
    csi: &'a CsiVolumeInfo,
    /// Whether the volume can be attached to only one node at a time.
    is_exclusive: bool,
    /// The pods that need the volume, by node.
    users: BTreeMap<&'a str, Vec<&'a Entry>>,
    attachments: Vec<(&'a Entry, &'a AttachmentInfo)>,
}

pub(crate) fn reconcile(state: &ClusterState, object: &ObjectRef, now: ClockReading) -> Outcome {
    if object.resource == Resource::NODES {
        return state.get(object).map_or_else(Outcome::default, |node| attached::report(state, node));
    }
    let Some(volume) = AttachableVolume::find(state, object) else { return Outcome::default() };
    let mut outcome = Outcome::default();
    for &(entry, attachment) in &volume.attachments {
        let is_managed = *entry.reference.name == *volume.csi.attachment(&attachment.node);
        if is_managed && !entry.is_deleting() && !volume.users.contains_key(attachment.node.as_str()) {
            merge(&mut outcome, volume.detach(entry, state.node(&attachment.node), now));
        }
    }
    for (node, pods) in &volume.users {
        merge(&mut outcome, volume.attach(node, pods, now));
    }
    outcome
}

fn merge(total: &mut Outcome, part: Outcome) {
    total.actions.extend(part.actions);
    total.requeue_within(part.requeue);
}

impl<'a> AttachableVolume<'a> {
    /// Returns `None` unless the object is an existing CSI volume.
    fn find(state: &'a ClusterState, object: &ObjectRef) -> Option<Self> {
        let entry = state.get(object)?;
        let (info, name) = (entry.facts.volume()?, &*entry.reference.name);
        let csi = info.csi.as_ref()?;
        let is_shared = info.modes.iter().any(|mode| mode == "ReadWriteMany" || mode == "ReadOnlyMany");
        let users = if is_attachable(state, &csi.driver) { users(state, entry, info) } else { BTreeMap::new() };
        let attachments = state.attachments_of(name).collect();
        Some(Self { name, csi, is_exclusive: !is_shared, users, attachments })
    }

    /// Handles an attachment that no pod on its node needs. `node` is `None` if the node no longer exists.
    fn detach(&self, entry: &Entry, node: Option<&NodeInfo>, now: ClockReading) -> Outcome {
        let Some(mark) = entry.meta().annotations.get(UNNEEDED) else { return set_unneeded(entry, Some("true")) };
        let detach = || {
            Outcome::of(vec![Action::Delete { target: entry.exact_target(), grace_seconds: None, propagation: None }])
        };
        let in_use = self.csi.unique_name();
        if node.is_some_and(|node| is_out_of_service(node) || !node.volumes_in_use.contains(&in_use)) {
            return detach();
        }
        let is_ready = node.is_some_and(|node| node.readiness == Readiness::Ready);
        match (is_ready, parse(mark)) {
            (true, None) => Outcome::default(),
            (true, Some(_)) => set_unneeded(entry, Some("true")),
            (false, None) => set_unneeded(entry, Some(&now.rfc3339())),
            (false, Some(since)) => now.until(since, UNMOUNT_GRACE).map_or_else(detach, Outcome::requeue_after),
        }
    }

    /// Attaches the volume to a node on which these pods need it.
    fn attach(&self, node: &str, pods: &[&Entry], now: ClockReading) -> Outcome {
        let name = self.csi.attachment(node);
        if let Some((entry, attachment)) = self.attachments.iter().find(|(entry, _)| *entry.reference.name == *name) {
            return self.await_attacher(entry, attachment, pods, now);
        }
        let holder = self.attachments.first().map(|(_, attachment)| attachment.node.as_str());
        let holder = holder.or_else(|| self.users.keys().next().copied());
        if self.is_exclusive && holder != Some(node) {
            return self.failure_events(
                pods,
                &format!("Multi-Attach error for volume \"{}\" {}", self.name, self.multi_attach_reason(node)),
            );
        }
        let object = json!({"apiVersion": "storage.k8s.io/v1", "kind": "VolumeAttachment", "metadata": {"name": name},
            "spec": {"attacher": self.csi.driver, "nodeName": node, "source": {"persistentVolumeName": self.name}}});
        Outcome::of(vec![Action::Create { resource: Resource::ATTACHMENTS, namespace: String::new(), object }])
    }

    /// Handles an existing VolumeAttachment: waits for the attacher and reports errors and timeouts.
    fn await_attacher(
        &self,
        entry: &Entry,
        attachment: &AttachmentInfo,
        pods: &[&Entry],
        now: ClockReading,
    ) -> Outcome {
        if entry.is_deleting() {
            return Outcome::default();
        }
        if entry.meta().annotations.contains_key(UNNEEDED) {
            return set_unneeded(entry, None);
        }
        if attachment.is_attached {
            return Outcome::default();
        }
        if builtin_drivers::spec(&self.csi.driver).is_some() {
            // The built-in CSI drivers have no attacher: each node connects to the disk itself when its turn comes.
            let patch = json!({"status": {"attached": true}});
            return Outcome::of(vec![Action::Patch { target: entry.exact_target(), status: true, patch }]);
        }
        let failed = |reason: &str| {
            self.failure_events(pods, &format!("AttachVolume.Attach failed for volume \"{}\" : {reason}", self.name))
        };
        if let Some(reason) = &attachment.error {
            return failed(reason);
        }
        let created = entry.created();
        if let Some(remaining) = created.and_then(|created| now.until(created, ATTACH_GRACE)) {
            return Outcome::requeue_after(remaining);
        }
        let CsiVolumeInfo { driver, handle, .. } = self.csi;
        let mut timed_out = failed(&format!(
            "timed out waiting for external-attacher of {driver} CSI driver to attach volume {handle}"
        ));
        timed_out.requeue_within(Some(ATTACH_GRACE));
        timed_out
    }

    /// Explains why the volume cannot be attached to this node.
    fn multi_attach_reason(&self, node: &str) -> String {
        let others = self.users.iter().filter(|(other, _)| **other != node).flat_map(|(_, pods)| pods);
        let others: Vec<&str> = others.map(|pod| &*pod.reference.name).collect();
        match &others[..] {
            [] => "Volume is already exclusively attached to one node and can't be attached to another".to_owned(),
            pods => format!("Volume is already used by pod(s) {}", pods.join(", ")),
        }
    }

    fn failure_events(&self, pods: &[&Entry], message: &str) -> Outcome {
        let event = |pod: &&Entry| pod.event(COMPONENT, EventType::Warning, "FailedAttachVolume", message.to_owned());
        Outcome::of(pods.iter().map(event).map(Action::Emit).collect())
    }
}

/// Whether a CSI driver's volumes need attaching. They do unless the driver sets `attachRequired: false`.
fn is_attachable(state: &ClusterState, driver: &str) -> bool {
    let installed = || {
        let driver = state.get(&ObjectRef::cluster(Resource::CSI_DRIVERS, driver))?;
        driver.object.decode::<CSIDriver>().ok().map(|driver| driver.spec)
    };
    builtin_drivers::spec(driver).or_else(installed).and_then(|driver| driver.attach_required).unwrap_or(true)
}

fn users<'a>(state: &'a ClusterState, entry: &Entry, volume: &VolumeInfo) -> BTreeMap<&'a str, Vec<&'a Entry>> {
    let is_bound_claim = |claim: &&Entry| {
        let ObjectRef { namespace, name, .. } = &claim.reference;
        volume.is_reserved_for(namespace, name, &claim.meta().uid)
            && claim.facts.claim().is_some_and(|claim| claim.is_bound)
    };
    let mut users: BTreeMap<&str, Vec<&Entry>> = BTreeMap::new();
    let claims = state.claims_of(&entry.reference.name).filter(is_bound_claim);
    for pod in claims.flat_map(|claim| state.pods_using(&claim.reference)) {
        if let Some(node) = node_needing_volumes(pod) {
            users.entry(node).or_default().push(pod);
        }
    }
    users
}

/// Sets or clears the annotation that marks the attachment as unneeded.
fn set_unneeded(entry: &Entry, unneeded: Option<&str>) -> Outcome {
    let patch = json!({"metadata": {"annotations": {UNNEEDED: unneeded}}});
    Outcome::of(vec![Action::Patch { target: entry.exact_target(), status: false, patch }])
}
