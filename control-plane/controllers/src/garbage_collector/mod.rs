//! Follows owner references: what has lost all its owners goes; an owner that waits for its dependents, or wants to
//! leave them behind, is helped to.
//!
//! * Background: the owner is gone; `absent.rs` deletes its dependents.
//! * Foreground: the owner has finalizer `foregroundDeletion`; its dependents are deleted first (`waiting.rs`).
//! * Orphan: the owner has finalizer `orphan`; its dependents lose their references to it first (`waiting.rs`).
//!
//! The world is one revision of everything, so an owner that is not in it does not exist: references are made by those
//! who know the owner's uid, and so after it was created. The exceptions are kinds that the masters do not store and
//! objects that they cannot decode: such an owner counts as present.

mod absent;
mod waiting;

use std::collections::BTreeSet;

use crate::action::{Outcome, Propagation};
use crate::controller::{Controller, Key};
use crate::resource::ObjectRef;
use crate::world::{Entry, Transition, World};

const FOREGROUND: &str = "foregroundDeletion";
const ORPHAN: &str = "orphan";

pub(crate) fn interest(world: &World, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let mut add = |entry: &Entry| keys.insert(Key::new(Controller::GarbageCollector, entry.reference.clone()));
    if let Some(after) = change.after {
        let owners_changed = change.before.map(|b| &b.meta().owner_references) != Some(&after.meta().owner_references);
        if (owners_changed && !after.meta().owner_references.is_empty()) || waits(after) {
            add(after);
        }
    }
    let Some(before) = change.before else { return };
    let replaced = change.after.is_none_or(|after| after.meta().uid != before.meta().uid);
    if replaced {
        world.dependents(&before.meta().uid).for_each(|dependent| {
            add(dependent);
        });
    }
    for owner in &before.meta().owner_references {
        world.by_uid(&owner.uid).filter(|owner| waits(owner)).map(&mut add);
    }
}

/// Whether it is being deleted and something must become of its dependents first.
fn waits(entry: &Entry) -> bool {
    entry.is_deleting() && (has_finalizer(entry, FOREGROUND) || has_finalizer(entry, ORPHAN))
}

fn has_finalizer(entry: &Entry, name: &str) -> bool {
    entry.meta().finalizers.iter().any(|finalizer| finalizer == name)
}

/// How a dependent is deleted. Any other policy would remove its `orphan` finalizer, and then delete what that was to keep.
fn propagation(dependent: &Entry, usual: Propagation) -> Propagation {
    if has_finalizer(dependent, ORPHAN) { Propagation::Orphan } else { usual }
}

pub(crate) fn reconcile(world: &World, object: &ObjectRef) -> Outcome {
    let Some(entry) = world.get(object) else { return Outcome::default() };
    let actions = if waits(entry) { waiting::help(world, entry) } else { absent::collect(world, entry) };
    Outcome::of(actions)
}
