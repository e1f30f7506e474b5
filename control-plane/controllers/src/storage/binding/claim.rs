//! Binds an unbound claim to the volume that it names, the volume reserved for it, or the smallest matching volume.

use serde_json::json;
use xebec_model::provisioning::StorageClassInfo;
use xebec_model::storage::{BIND_COMPLETED, BOUND_BY_CONTROLLER, ClaimInfo};

use super::{event, node_of, patch, provision, waiting};
use crate::action::{Action, EventType, Outcome};
use crate::resource::{ObjectRef, Resource};
use crate::state::{ClusterState, Entry, VolumeInfo};

const FAILED_BINDING: &str = "FailedBinding";

pub(super) fn reconcile(state: &ClusterState, entry: &Entry, claim: &ClaimInfo) -> Outcome {
    if let Some(name) = &claim.volume {
        return bind_named(state, entry, claim, name);
    }
    let class = class(state, claim);
    let is_delayed = class.as_ref().is_some_and(|class| class.is_delayed);
    let consumer_node = if is_delayed { consumer_node(state, entry) } else { None };
    let free = || if is_delayed && consumer_node.is_none() { None } else { smallest(state, claim, consumer_node) };
    match reserved(state, entry, claim).or_else(free) {
        Some((volume_entry, volume)) => bind(entry, claim, volume_entry, volume),
        None => provision::provision(state, entry, claim, class.as_ref()),
    }
}

/// Returns the node of a pod that uses the claim. The scheduler binds no pod before its claims are bound, so such a pod
/// has set its node itself.
pub(super) fn consumer_node<'a>(state: &'a ClusterState, claim: &Entry) -> Option<&'a Entry> {
    let node = state.pods_using(&claim.reference).find_map(node_of)?;
    state.get(&ObjectRef::cluster(Resource::NODES, node))
}

/// Returns the claim's StorageClass, if it exists.
fn class(state: &ClusterState, claim: &ClaimInfo) -> Option<StorageClassInfo> {
    let class = state.get(&ObjectRef::cluster(Resource::STORAGE_CLASSES, claim.class.as_deref()?))?;
    StorageClassInfo::read(&class.object).ok()
}

/// Binds a claim that names a specific volume, or waits for that volume to be created.
fn bind_named(state: &ClusterState, entry: &Entry, claim: &ClaimInfo, name: &str) -> Outcome {
    let volume_entry = state.get(&ObjectRef::cluster(Resource::VOLUMES, name));
    let Some((volume_entry, volume)) = volume_entry.and_then(|entry| Some((entry, entry.facts.volume()?))) else {
        let message = format!("waiting for the requested volume \"{name}\" to be created");
        return waiting(entry, EventType::Normal, FAILED_BINDING, message);
    };
    if is_reserved_for(volume, entry) {
        return bind(entry, claim, volume_entry, volume);
    }
    if volume.claim.is_some() {
        let message = format!("volume \"{name}\" already bound to a different claim.");
        return waiting(entry, EventType::Warning, FAILED_BINDING, message);
    }
    let deleting = volume_entry.is_deleting().then_some("the volume is marked for deletion");
    match deleting.or_else(|| claim.mismatch(volume)) {
        Some(message) => {
            let message = format!("Cannot bind to requested volume \"{name}\": {message}");
            waiting(entry, EventType::Warning, "VolumeMismatch", message)
        }
        None => bind(entry, claim, volume_entry, volume),
    }
}

pub(super) fn is_reserved_for(volume: &VolumeInfo, claim: &Entry) -> bool {
    volume.is_reserved_for(&claim.reference.namespace, &claim.reference.name, &claim.meta().uid)
}

/// Returns the volume that is pre-bound to the claim, by a user or by its provisioner.
fn reserved<'a>(state: &'a ClusterState, entry: &Entry, claim: &ClaimInfo) -> Option<(&'a Entry, &'a VolumeInfo)> {
    let mut volumes = state.volumes_for(&entry.reference);
    volumes.find(|(volume_entry, volume)| {
        !volume_entry.is_deleting() && is_reserved_for(volume, entry) && claim.mismatch_ignoring_class(volume).is_none()
    })
}

/// Returns the smallest matching volume that is accessible from the consumer's node. Ties go to the first by name.
fn smallest<'a>(
    state: &'a ClusterState,
    claim: &ClaimInfo,
    consumer_node: Option<&Entry>,
) -> Option<(&'a Entry, &'a VolumeInfo)> {
    let is_accessible = |volume: &VolumeInfo| consumer_node.is_none_or(|node| volume.is_accessible_from(node.meta()));
    let free = state.free_volumes(claim.class_name());
    let fitting = free.filter(|(volume_entry, volume)| {
        !volume_entry.is_deleting() && is_accessible(volume) && volume.is_available_for(claim)
    });
    fitting.min_by(|(_, left), (_, right)| left.size.cmp(&right.size))
}

/// Binds in two steps: first the volume's `claimRef`, then the claim's `volumeName`.
fn bind(entry: &Entry, claim: &ClaimInfo, volume_entry: &Entry, volume: &VolumeInfo) -> Outcome {
    let mut change = json!({"metadata": {"annotations": {BIND_COMPLETED: "yes"}}});
    if claim.volume.is_none() {
        change["metadata"]["annotations"][BOUND_BY_CONTROLLER] = json!("yes");
        change["spec"] = json!({"volumeName": &*volume_entry.reference.name});
    }
    let accept = patch(entry, change);
    let action = match reserve(entry, volume_entry, volume) {
        Some(reserve) => Action::InOrder(vec![reserve, accept]),
        None => accept,
    };
    Outcome::of(vec![action])
}

/// Sets the volume's `claimRef`, including the claim's UID. Returns `None` if that is already done.
pub(super) fn reserve(claim: &Entry, volume_entry: &Entry, volume: &VolumeInfo) -> Option<Action> {
    if volume.claim.as_ref().is_some_and(|claim| !claim.uid.is_empty()) {
        return None;
    }
    let ObjectRef { namespace, name, .. } = &claim.reference;
    let reference = json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "namespace": &**namespace,
        "name": &**name, "uid": claim.meta().uid});
    let mut change = json!({"spec": {"claimRef": reference}});
    if volume.claim.is_none() {
        change["metadata"] = json!({"annotations": {BOUND_BY_CONTROLLER: "yes"}});
    }
    Some(patch(volume_entry, change))
}

/// Sets the claim's phase to `Lost`.
pub(super) fn mark_lost(entry: &Entry, claim: &ClaimInfo, reason: &'static str, message: &str) -> Outcome {
    if claim.phase == "Lost" {
        return Outcome::default();
    }
    let mark_lost = super::patch_status(entry, &json!({"phase": "Lost"}));
    Outcome::of(vec![mark_lost.with_event(event(entry, EventType::Warning, reason, message))])
}
