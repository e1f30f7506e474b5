//! An owner that is being deleted and waits for something to become of its dependents.

use std::collections::BTreeSet;

use super::absent::is_gone;
use super::{FOREGROUND, ORPHAN, has_finalizer, propagation};
use crate::action::{Action, Propagation};
use crate::workload::owners::without_owner;
use crate::world::{Entry, World};

/// Dependents dealt with in one look; the next follows when these show in the world.
const BATCH: usize = 500;

/// Deals with the dependents, or, when none is left that matters, takes off the finalizer.
pub(super) fn help(world: &World, owner: &Entry) -> Vec<Action> {
    if has_finalizer(owner, ORPHAN) { orphan(world, owner) } else { delete_first(world, owner) }
}

fn orphan(world: &World, owner: &Entry) -> Vec<Action> {
    let uid = &owner.meta().uid;
    let orphaned: Vec<Action> = world.dependents(uid).take(BATCH).map(|entry| without_owner(entry, uid)).collect();
    if orphaned.is_empty() { vec![owner.without_finalizer(ORPHAN)] } else { orphaned }
}

fn delete_first(world: &World, owner: &Entry) -> Vec<Action> {
    let uid = &owner.meta().uid;
    let ring = waiting_for(world, owner);
    let blocks = |entry: &Entry| is_blocked_by(owner, entry) && !ring.contains(&*entry.meta().uid);
    if !world.dependents(uid).any(blocks) {
        return vec![owner.without_finalizer(FOREGROUND)];
    }
    let present = world.dependents(uid).filter(|entry| !entry.is_deleting());
    present.take(BATCH).map(|entry| delete_or_disown(world, entry, uid)).collect()
}

/// Whether an owner that goes in the foreground waits for this dependent.
fn is_blocked_by(owner: &Entry, dependent: &Entry) -> bool {
    dependent.meta().owner_references.iter().any(|o| o.uid == owner.meta().uid && o.block_owner_deletion)
}

/// The uids of those who wait until this object is gone, and of those who wait for them. An object that is among its own
/// is in a ring, in which somebody has to go first.
fn waiting_for<'a>(world: &'a World, entry: &'a Entry) -> BTreeSet<&'a str> {
    let mut found = BTreeSet::new();
    let mut unseen = vec![entry];
    while let Some(entry) = unseen.pop() {
        let owners = entry.meta().owner_references.iter().filter(|owner| owner.block_owner_deletion);
        let waiting = owners.filter_map(|owner| world.by_uid(&owner.uid)).filter(|owner| goes_last(owner));
        unseen.extend(waiting.filter(|owner| found.insert(owner.meta().uid.as_str())));
    }
    found
}

fn goes_last(owner: &Entry) -> bool {
    owner.is_deleting() && has_finalizer(owner, FOREGROUND)
}

/// Deletes a dependent, unless it has another owner that may exist and is not deleting its dependents: then it only loses this one.
fn delete_or_disown(world: &World, dependent: &Entry, uid: &str) -> Action {
    let mut others = dependent.meta().owner_references.iter().filter(|owner| owner.uid != uid);
    let stays =
        others.any(|owner| !is_gone(world, dependent, owner) && !world.by_uid(&owner.uid).is_some_and(goes_last));
    if stays {
        return without_owner(dependent, uid);
    }
    let propagation = Some(propagation(dependent, Propagation::Foreground));
    Action::Delete { target: dependent.anyhow(), grace_seconds: None, propagation }
}
