//! The garbage collector: deletes objects whose owners no longer exist, and carries out foreground and orphan deletion.
//!
//! * Background: the owner is deleted first; `absent_owners.rs` deletes its dependents.
//! * Foreground: the owner has the `foregroundDeletion` finalizer; its dependents are deleted first (`finalizers.rs`).
//! * Orphan: the owner has the `orphan` finalizer; its dependents' references to it are removed first
//!   (`finalizers.rs`).
//!
//! The cluster state holds all objects at one revision, so an owner that is missing from it does not exist: a reference
//! needs the owner's UID, and is therefore written after the owner was created. The exceptions are kinds that the
//! masters do not store and objects that they cannot decode: such an owner is assumed to exist.

mod absent_owners;
mod finalizers;

use std::collections::BTreeSet;

use crate::action::{Outcome, Propagation};
use crate::key::{Controller, Key};
use crate::resource::ObjectRef;
use crate::state::{ClusterState, Entry, Transition};

const FOREGROUND: &str = "foregroundDeletion";
const ORPHAN: &str = "orphan";

pub(crate) fn interest(state: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let mut add = |entry: &Entry| keys.insert(Key::new(Controller::GarbageCollector, entry.reference.clone()));
    if let Some(after) = change.after {
        let owners_changed = change.before.map(|b| &b.meta().owner_references) != Some(&after.meta().owner_references);
        if (owners_changed && !after.meta().owner_references.is_empty()) || waits_for_dependents(after) {
            add(after);
        }
    }
    let Some(before) = change.before else { return };
    let replaced = change.after.is_none_or(|after| after.meta().uid != before.meta().uid);
    if replaced {
        state.dependents(&before.meta().uid).for_each(|dependent| {
            add(dependent);
        });
    }
    for owner in &before.meta().owner_references {
        state.by_uid(&owner.uid).filter(|owner| waits_for_dependents(owner)).map(&mut add);
    }
}

/// Whether the object is being deleted and its dependents must be deleted or orphaned first.
fn waits_for_dependents(entry: &Entry) -> bool {
    entry.is_deleting() && (has_finalizer(entry, FOREGROUND) || has_finalizer(entry, ORPHAN))
}

fn has_finalizer(entry: &Entry, name: &str) -> bool {
    entry.meta().finalizers.iter().any(|finalizer| finalizer == name)
}

/// Returns the propagation policy for deleting a dependent. One with the `orphan` finalizer gets `Orphan`: any other
/// policy would remove the finalizer and delete the objects that it protects.
fn propagation(dependent: &Entry, default_policy: Propagation) -> Propagation {
    if has_finalizer(dependent, ORPHAN) { Propagation::Orphan } else { default_policy }
}

pub(crate) fn reconcile(state: &ClusterState, object: &ObjectRef) -> Outcome {
    let Some(entry) = state.get(object) else { return Outcome::default() };
    let actions = if waits_for_dependents(entry) {
        finalizers::finalize(state, entry)
    } else {
        absent_owners::collect(state, entry)
    };
    Outcome::of(actions)
}
