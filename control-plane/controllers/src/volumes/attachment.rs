//! Has volumes attached to the nodes whose pods need them, and detached once the nodes have let go of them.
//!
//! ```text
//!  a pod with the volume has a node ─▶ VolumeAttachment ─▶ the driver's attacher attaches it and says so ─▶ the node mounts it
//!  no pod there needs it any more ─▶ the VolumeAttachment says so ─▶ the node has it in use no longer ─▶ the VolumeAttachment goes
//! ```
//!
//! A node is told what the VolumeAttachment says, and begins with a volume only after its status says that it has it in use. So of the two,
//! whoever is later sees the other: a volume is never detached while a node begins with it for the next pod.
//!
//! A node that is not ready, or has been deleted, may never say that it has let go. After a while the volume is taken from it all the same,
//! and at once if somebody says with a taint that the node is out of service.
//!
//! Nodes have keys too, for what their status says of all this (`attached.rs`).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use k8s_openapi::api::storage::v1::CSIDriver;
use serde_json::json;
use xebec_api::storage::{CsiFacts, UNNEEDED, own_drivers};

use super::attached;
use crate::action::{Action, EventType, Outcome};
use crate::controller::{Controller, Key};
use crate::pod_gc::is_out_of_service;
use crate::resource::{ObjectRef, Resource};
use crate::time::{Moment, parse};
use crate::world::{AttachmentFacts, Entry, NodeFacts, PodFacts, Readiness, Transition, VolumeFacts, World};

const COMPONENT: &str = "attachdetach-controller";
/// How long a node that is not ready keeps a volume without need.
const UNMOUNT_GRACE: Duration = Duration::from_secs(360);
/// How long an attacher may take before people are told that nothing happens, and how often they are.
const ATTACH_GRACE: Duration = Duration::from_secs(120);

pub(crate) fn interest(world: &World, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let mut look_at = |volume: &str| {
        keys.insert(Key::new(Controller::VolumeAttachment, ObjectRef::cluster(Resource::VOLUMES, volume)));
    };
    match change.object.resource {
        Resource::VOLUMES if change.after.is_some_and(|volume| csi(volume).is_some()) => look_at(&change.object.name),
        Resource::ATTACHMENTS => {
            let sides = change.sides().filter_map(|attachment| attachment.facts.attachment()?.volume.as_deref());
            sides.for_each(look_at);
        }
        Resource::CLAIMS => {
            let sides = change.sides().filter_map(|claim| claim.facts.claim()?.volume.as_deref());
            sides.for_each(look_at);
        }
        Resource::PODS if change.before.and_then(node_with_need) != change.after.and_then(node_with_need) => {
            let pods = change.sides().filter_map(|pod| pod.facts.pod());
            let claims = pods.flat_map(PodFacts::claims).map(|name| change.object.sibling(Resource::CLAIMS, name));
            let claims = claims.filter_map(|claim| world.get(&claim)?.facts.claim()?.volume.as_deref());
            claims.for_each(look_at);
        }
        Resource::NODES if change.before.map(holding) != change.after.map(holding) => {
            let attached = world.attachments_to(&change.object.name);
            attached.filter_map(|(_, attachment)| attachment.volume.as_deref()).for_each(look_at);
        }
        Resource::CSI_DRIVERS => {
            world.volumes_of(&change.object.name).for_each(|volume| look_at(&volume.reference.name))
        }
        _ => {}
    }
    let nodes = attached::nodes(change).into_iter().map(|node| ObjectRef::cluster(Resource::NODES, node));
    keys.extend(nodes.map(|node| Key::new(Controller::VolumeAttachment, node)));
}

fn csi(volume: &Entry) -> Option<&CsiFacts> {
    volume.facts.volume()?.csi.as_ref()
}

/// The node on which a pod needs its volumes.
fn node_with_need(pod: &Entry) -> Option<&str> {
    pod.facts.pod().filter(|pod| !pod.phase.is_final())?.node.as_deref()
}

/// What decides whether volumes may be taken from a node.
fn holding(node: &Entry) -> Option<(bool, bool, &[String])> {
    let node = node.facts.node()?;
    Some((node.readiness == Readiness::Ready, is_out_of_service(node), &node.volumes_in_use))
}

/// A volume, who needs it, and where it is.
struct Volume<'a> {
    name: &'a str,
    csi: &'a CsiFacts,
    /// Only one node may have it at a time.
    is_exclusive: bool,
    /// The pods that need it, by their nodes.
    users: BTreeMap<&'a str, Vec<&'a Entry>>,
    attachments: Vec<(&'a Entry, &'a AttachmentFacts)>,
}

pub(crate) fn reconcile(world: &World, object: &ObjectRef, now: Moment) -> Outcome {
    if object.resource == Resource::NODES {
        return world.get(object).map_or_else(Outcome::default, |node| attached::report(world, node));
    }
    let Some(volume) = Volume::find(world, object) else { return Outcome::default() };
    let mut outcome = Outcome::default();
    for &(entry, attachment) in &volume.attachments {
        let is_ours = *entry.reference.name == *volume.csi.attachment(&attachment.node);
        if is_ours && !entry.is_deleting() && !volume.users.contains_key(attachment.node.as_str()) {
            add(&mut outcome, volume.detach(entry, world.node(&attachment.node), now));
        }
    }
    for (node, pods) in &volume.users {
        add(&mut outcome, volume.attach(node, pods, now));
    }
    outcome
}

fn add(all: &mut Outcome, one: Outcome) {
    all.actions.extend(one.actions);
    all.look_again(one.requeue);
}

impl<'a> Volume<'a> {
    /// `None`: it is none that is ever attached.
    fn find(world: &'a World, object: &ObjectRef) -> Option<Self> {
        let entry = world.get(object)?;
        let (facts, name) = (entry.facts.volume()?, &*entry.reference.name);
        let csi = facts.csi.as_ref()?;
        let is_shared = facts.modes.iter().any(|mode| mode == "ReadWriteMany" || mode == "ReadOnlyMany");
        let users = if is_attachable(world, &csi.driver) { users(world, entry, facts) } else { BTreeMap::new() };
        let attachments = world.attachments_of(name).collect();
        Some(Self { name, csi, is_exclusive: !is_shared, users, attachments })
    }

    /// No pod on the node needs it. `node` is `None` if there is none any more.
    fn detach(&self, entry: &Entry, node: Option<&NodeFacts>, now: Moment) -> Outcome {
        let Some(mark) = entry.meta().annotations.get(UNNEEDED) else { return note(entry, Some("true")) };
        let detach =
            || Outcome::of(vec![Action::Delete { target: entry.exactly(), grace_seconds: None, propagation: None }]);
        let in_use = self.csi.unique_name();
        if node.is_some_and(|node| is_out_of_service(node) || !node.volumes_in_use.contains(&in_use)) {
            return detach();
        }
        let is_ready = node.is_some_and(|node| node.readiness == Readiness::Ready);
        match (is_ready, parse(mark)) {
            (true, None) => Outcome::default(),
            (true, Some(_)) => note(entry, Some("true")),
            (false, None) => note(entry, Some(&now.stamp())),
            (false, Some(since)) => now.until(since, UNMOUNT_GRACE).map_or_else(detach, Outcome::again_in),
        }
    }

    /// These pods of the node need it.
    fn attach(&self, node: &str, pods: &[&Entry], now: Moment) -> Outcome {
        let name = self.csi.attachment(node);
        if let Some((entry, attachment)) = self.attachments.iter().find(|(entry, _)| *entry.reference.name == *name) {
            return self.follow(entry, attachment, pods, now);
        }
        let holder = self.attachments.first().map(|(_, attachment)| attachment.node.as_str());
        let holder = holder.or_else(|| self.users.keys().next().copied());
        if self.is_exclusive && holder != Some(node) {
            return self.tell(pods, &format!("Multi-Attach error for volume \"{}\" {}", self.name, self.held(node)));
        }
        let object = json!({"apiVersion": "storage.k8s.io/v1", "kind": "VolumeAttachment", "metadata": {"name": name},
            "spec": {"attacher": self.csi.driver, "nodeName": node, "source": {"persistentVolumeName": self.name}}});
        Outcome::of(vec![Action::Create { resource: Resource::ATTACHMENTS, namespace: String::new(), object }])
    }

    /// The attacher has been asked, and is waited for.
    fn follow(&self, entry: &Entry, attachment: &AttachmentFacts, pods: &[&Entry], now: Moment) -> Outcome {
        if entry.is_deleting() {
            return Outcome::default();
        }
        if entry.meta().annotations.contains_key(UNNEEDED) {
            return note(entry, None);
        }
        if attachment.is_attached {
            return Outcome::default();
        }
        if own_drivers::spec(&self.csi.driver).is_some() {
            // Nodes reach these disks themselves, each when it is its turn.
            let patch = json!({"status": {"attached": true}});
            return Outcome::of(vec![Action::Patch { target: entry.exactly(), status: true, patch }]);
        }
        let failed =
            |why: &str| self.tell(pods, &format!("AttachVolume.Attach failed for volume \"{}\" : {why}", self.name));
        if let Some(why) = &attachment.error {
            return failed(why);
        }
        let asked = entry.created();
        if let Some(left) = asked.and_then(|asked| now.until(asked, ATTACH_GRACE)) {
            return Outcome::again_in(left);
        }
        let CsiFacts { driver, handle, .. } = self.csi;
        let mut late = failed(&format!(
            "timed out waiting for external-attacher of {driver} CSI driver to attach volume {handle}"
        ));
        late.look_again(Some(ATTACH_GRACE));
        late
    }

    /// Why another node cannot have it.
    fn held(&self, node: &str) -> String {
        let others = self.users.iter().filter(|(other, _)| **other != node).flat_map(|(_, pods)| pods);
        let others: Vec<&str> = others.map(|pod| &*pod.reference.name).collect();
        match &others[..] {
            [] => "Volume is already exclusively attached to one node and can't be attached to another".to_owned(),
            pods => format!("Volume is already used by pod(s) {}", pods.join(", ")),
        }
    }

    fn tell(&self, pods: &[&Entry], message: &str) -> Outcome {
        let event = |pod: &&Entry| pod.event(COMPONENT, EventType::Warning, "FailedAttachVolume", message.to_owned());
        Outcome::of(pods.iter().map(event).map(Action::Emit).collect())
    }
}

/// Whether a driver's volumes are attached at all. They are, unless it says otherwise.
fn is_attachable(world: &World, driver: &str) -> bool {
    let installed = || {
        let driver = world.get(&ObjectRef::cluster(Resource::CSI_DRIVERS, driver))?;
        driver.object.decode::<CSIDriver>().ok().map(|driver| driver.spec)
    };
    own_drivers::spec(driver).or_else(installed).and_then(|driver| driver.attach_required).unwrap_or(true)
}

fn users<'a>(world: &'a World, entry: &Entry, volume: &VolumeFacts) -> BTreeMap<&'a str, Vec<&'a Entry>> {
    let has_it = |claim: &&Entry| {
        let ObjectRef { namespace, name, .. } = &claim.reference;
        volume.is_for(namespace, name, &claim.meta().uid) && claim.facts.claim().is_some_and(|claim| claim.is_bound)
    };
    let mut users: BTreeMap<&str, Vec<&Entry>> = BTreeMap::new();
    let claims = world.claims_of(&entry.reference.name).filter(has_it);
    for pod in claims.flat_map(|claim| world.pods_with(&claim.reference)) {
        if let Some(node) = node_with_need(pod) {
            users.entry(node).or_default().push(pod);
        }
    }
    users
}

/// Writes down that the node does not need the volume, or that it does.
fn note(entry: &Entry, unneeded: Option<&str>) -> Outcome {
    let patch = json!({"metadata": {"annotations": {UNNEEDED: unneeded}}});
    Outcome::of(vec![Action::Patch { target: entry.exactly(), status: false, patch }])
}
