//! Handles an owner that is being deleted with the `orphan` or `foregroundDeletion` finalizer.

use std::collections::BTreeSet;

use super::absent_owners::is_owner_absent;
use super::{FOREGROUND, ORPHAN, has_finalizer, propagation};
use crate::action::{Action, Propagation};
use crate::state::owners::without_owner;
use crate::state::{ClusterState, Entry};

/// Maximum number of dependents handled per reconcile. The next batch follows once these changes are observed.
const BATCH: usize = 500;

/// Orphans or deletes the dependents, and removes the finalizer once no dependent blocks the owner.
pub(super) fn finalize(state: &ClusterState, owner: &Entry) -> Vec<Action> {
    if has_finalizer(owner, ORPHAN) { orphan(state, owner) } else { delete_dependents(state, owner) }
}

fn orphan(state: &ClusterState, owner: &Entry) -> Vec<Action> {
    let uid = &owner.meta().uid;
    let orphaned: Vec<Action> = state.dependents(uid).take(BATCH).map(|entry| without_owner(entry, uid)).collect();
    if orphaned.is_empty() { vec![owner.without_finalizer(ORPHAN)] } else { orphaned }
}

fn delete_dependents(state: &ClusterState, owner: &Entry) -> Vec<Action> {
    let uid = &owner.meta().uid;
    let waiting_owners = owners_waiting_for(state, owner);
    let blocks = |entry: &Entry| is_blocked_by(owner, entry) && !waiting_owners.contains(&*entry.meta().uid);
    if !state.dependents(uid).any(blocks) {
        return vec![owner.without_finalizer(FOREGROUND)];
    }
    let remaining = state.dependents(uid).filter(|entry| !entry.is_deleting());
    remaining.take(BATCH).map(|entry| delete_or_disown(state, entry, uid)).collect()
}

/// Whether this dependent blocks the owner's foreground deletion.
fn is_blocked_by(owner: &Entry, dependent: &Entry) -> bool {
    dependent.meta().owner_references.iter().any(|o| o.uid == owner.meta().uid && o.block_owner_deletion)
}

/// Returns the UIDs of the owners that directly or transitively wait for this object's deletion. If the object is among
/// them, the references form a cycle, and one member must be deleted first.
fn owners_waiting_for<'a>(state: &'a ClusterState, entry: &'a Entry) -> BTreeSet<&'a str> {
    let mut found = BTreeSet::new();
    let mut to_visit = vec![entry];
    while let Some(entry) = to_visit.pop() {
        let owners = entry.meta().owner_references.iter().filter(|owner| owner.block_owner_deletion);
        let waiting = owners.filter_map(|owner| state.by_uid(&owner.uid)).filter(|owner| is_deleting_dependents(owner));
        to_visit.extend(waiting.filter(|owner| found.insert(owner.meta().uid.as_str())));
    }
    found
}

fn is_deleting_dependents(owner: &Entry) -> bool {
    owner.is_deleting() && has_finalizer(owner, FOREGROUND)
}

/// Deletes a dependent. If it has another owner that may exist and is not deleting its dependents, only removes the
/// reference to this owner.
fn delete_or_disown(state: &ClusterState, dependent: &Entry, uid: &str) -> Action {
    let mut others = dependent.meta().owner_references.iter().filter(|owner| owner.uid != uid);
    let has_other_owner = others.any(|owner| {
        !is_owner_absent(state, dependent, owner) && !state.by_uid(&owner.uid).is_some_and(is_deleting_dependents)
    });
    if has_other_owner {
        return without_owner(dependent, uid);
    }
    let propagation = Some(propagation(dependent, Propagation::Foreground));
    Action::Delete { target: dependent.uid_target(), grace_seconds: None, propagation }
}
