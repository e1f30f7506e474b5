//! Keeps claims that pods use, volumes that claims are bound to, and classes whose attributes volumes have from going before they are free.
//!
//! Admission puts a finalizer on each when it is created; here it is taken off once the object is deleted and nobody uses it any more.
//! An object that lost it by another's hand gets it again.

use std::collections::BTreeSet;

use crate::action::Outcome;
use crate::controller::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::world::{Entry, PodFacts, Transition, World};

/// What holds objects of this resource until they are free; most are not held.
pub fn finalizer(resource: Resource) -> Option<&'static str> {
    match resource {
        Resource::CLAIMS => Some("kubernetes.io/pvc-protection"),
        Resource::VOLUMES => Some("kubernetes.io/pv-protection"),
        Resource::ATTRIBUTES_CLASSES => Some("kubernetes.io/vac-protection"),
        _ => None,
    }
}

pub(crate) fn interest(world: &World, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let mut look_at = |object: ObjectRef| {
        keys.insert(Key::new(Controller::StorageProtection, object));
    };
    let is_going = |object: &ObjectRef| world.get(object).is_some_and(Entry::is_deleting);
    if change.after.is_some() && finalizer(change.object.resource).is_some() {
        look_at(change.object.clone());
    }
    match change.object.resource {
        Resource::CLAIMS | Resource::VOLUMES => {
            let classes = change.sides().flat_map(attributes);
            let classes = classes.map(|name| ObjectRef::cluster(Resource::ATTRIBUTES_CLASSES, name));
            classes.filter(is_going).for_each(look_at);
        }
        Resource::PODS => {
            let pods = change.sides().filter_map(|pod| pod.facts.pod());
            let claims = pods.flat_map(PodFacts::claims).map(|name| change.object.sibling(Resource::CLAIMS, name));
            claims.filter(is_going).for_each(look_at);
        }
        _ => {}
    }
}

/// The classes of attributes that a claim or a volume names.
pub(crate) fn attributes(entry: &Entry) -> Vec<&str> {
    let of_claim = entry.facts.claim().into_iter();
    let of_claim = of_claim.flat_map(|claim| std::iter::once(&claim.attributes).chain(&claim.applied_attributes));
    let all = of_claim.chain(entry.facts.volume().map(|volume| &volume.attributes));
    all.map(String::as_str).filter(|name| !name.is_empty()).collect()
}

pub(crate) fn reconcile(world: &World, object: &ObjectRef) -> Outcome {
    let Some((entry, finalizer)) = world.get(object).zip(finalizer(object.resource)) else { return Outcome::default() };
    let held = entry.meta().finalizers.iter().any(|name| name == finalizer);
    let action = match (entry.is_deleting(), held) {
        (true, true) if !is_used(world, entry) => entry.without_finalizer(finalizer),
        (false, false) => entry.with_finalizer(finalizer),
        _ => return Outcome::default(),
    };
    Outcome::of(vec![action])
}

/// A claim is used as long as there is a pod with it that has a node, even one that has ended; a volume as long as it is bound; a class as
/// long as a claim or a volume names it.
fn is_used(world: &World, entry: &Entry) -> bool {
    if entry.reference.resource == Resource::ATTRIBUTES_CLASSES {
        return world.has_attributes(&entry.reference.name);
    }
    if let Some(volume) = entry.facts.volume() {
        return volume.phase == "Bound";
    }
    let mut pods = world.pods_with(&entry.reference).filter_map(|pod| pod.facts.pod());
    pods.any(|pod| pod.node.is_some())
}
