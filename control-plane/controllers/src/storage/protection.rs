//! Storage object in use protection: blocks the deletion of claims that pods use, of bound volumes, and of
//! VolumeAttributesClasses that are in use.
//!
//! Admission adds a finalizer to each object on creation. This controller removes it once the object is being deleted
//! and no longer used, and restores it if something else removed it.

use std::collections::BTreeSet;

use xebec_model::storage::{ATTRIBUTES_CLASS_PROTECTION, CLAIM_PROTECTION, VOLUME_PROTECTION};

use crate::action::Outcome;
use crate::key::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::state::{ClusterState, Entry, PodInfo, Transition, attributes_classes};

/// Returns the protection finalizer for a resource, if it has one.
pub fn finalizer(resource: Resource) -> Option<&'static str> {
    match resource {
        Resource::CLAIMS => Some(CLAIM_PROTECTION),
        Resource::VOLUMES => Some(VOLUME_PROTECTION),
        Resource::ATTRIBUTES_CLASSES => Some(ATTRIBUTES_CLASS_PROTECTION),
        _ => None,
    }
}

pub(crate) fn interest(state: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let mut enqueue = |object: ObjectRef| {
        keys.insert(Key::new(Controller::StorageProtection, object));
    };
    let is_deleting = |object: &ObjectRef| state.get(object).is_some_and(Entry::is_deleting);
    if change.after.is_some() && finalizer(change.object.resource).is_some() {
        enqueue(change.object.clone());
    }
    match change.object.resource {
        Resource::CLAIMS | Resource::VOLUMES => {
            let classes = change.sides().flat_map(attributes_classes);
            let classes = classes.map(|name| ObjectRef::cluster(Resource::ATTRIBUTES_CLASSES, name));
            classes.filter(is_deleting).for_each(enqueue);
        }
        Resource::PODS => {
            let pods = change.sides().filter_map(|pod| pod.facts.pod());
            let claims = pods.flat_map(PodInfo::claims).map(|name| change.object.sibling(Resource::CLAIMS, name));
            claims.filter(is_deleting).for_each(enqueue);
        }
        _ => {}
    }
}

pub(crate) fn reconcile(state: &ClusterState, object: &ObjectRef) -> Outcome {
    let Some((entry, finalizer)) = state.get(object).zip(finalizer(object.resource)) else { return Outcome::default() };
    let has_finalizer = entry.meta().finalizers.iter().any(|name| name == finalizer);
    let action = match (entry.is_deleting(), has_finalizer) {
        (true, true) if !is_used(state, entry) => entry.without_finalizer(finalizer),
        (false, false) => entry.with_finalizer(finalizer),
        _ => return Outcome::default(),
    };
    Outcome::of(vec![action])
}

/// A claim is in use while any scheduled pod refers to it, even a terminated one; a volume while it is bound; a class
/// while a claim or volume refers to it.
fn is_used(state: &ClusterState, entry: &Entry) -> bool {
    if entry.reference.resource == Resource::ATTRIBUTES_CLASSES {
        return state.has_attributes(&entry.reference.name);
    }
    if let Some(volume) = entry.facts.volume() {
        return volume.phase == "Bound";
    }
    let mut pods = state.pods_using(&entry.reference).filter_map(|pod| pod.facts.pod());
    pods.any(|pod| pod.node.is_some())
}
