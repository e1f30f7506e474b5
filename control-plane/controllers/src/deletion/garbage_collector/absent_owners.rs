//! Handles objects whose owners no longer exist.

use xebec_model::meta::OwnerRef;

use super::{FOREGROUND, has_finalizer, propagation};
use crate::action::{Action, Propagation};
use crate::resource::{ObjectRef, Resource};
use crate::state::owners::without_owner;
use crate::state::{ClusterState, Entry};

/// Deletes the object if none of its owners exists; otherwise removes one dangling owner reference.
pub(super) fn collect(state: &ClusterState, entry: &Entry) -> Vec<Action> {
    let owners = &entry.meta().owner_references;
    if owners.is_empty() || entry.is_deleting() {
        return Vec::new();
    }
    let (absent, existing): (Vec<&OwnerRef>, Vec<&OwnerRef>) =
        owners.iter().partition(|owner| is_owner_absent(state, entry, owner));
    match (absent.first(), existing.is_empty()) {
        (None, _) => Vec::new(),
        (Some(_), true) => vec![delete(entry)],
        (Some(absent), false) => vec![without_owner(entry, &absent.uid)],
    }
}

/// Whether the owner does not exist. An owner must be cluster-scoped or in the dependent's namespace; one in another
/// namespace counts as absent.
///
/// The owner is assumed to exist if that cannot be checked: its kind is not served, it cannot be decoded, or it is
/// namespaced while the dependent is cluster-scoped, so that its namespace is unknown.
pub(super) fn is_owner_absent(state: &ClusterState, dependent: &Entry, owner: &OwnerRef) -> bool {
    let Some(kind) = state.catalogue().find_api_version(&owner.api_version, &owner.kind) else { return false };
    if kind.is_namespaced() && dependent.reference.namespace.is_empty() {
        return false;
    }
    let Some(found) = state.by_uid(&owner.uid) else {
        let namespace = if kind.is_namespaced() { &*dependent.reference.namespace } else { "" };
        return !state.is_undecodable(&ObjectRef::new(kind.into(), namespace, &owner.name));
    };
    let namespace = &found.reference.namespace;
    let in_scope = namespace.is_empty() || *namespace == dependent.reference.namespace;
    found.reference.resource != Resource::from(kind) || *found.reference.name != *owner.name || !in_scope
}

fn delete(entry: &Entry) -> Action {
    let default_policy =
        if has_finalizer(entry, FOREGROUND) { Propagation::Foreground } else { Propagation::Background };
    Action::Delete {
        target: entry.exact_target(),
        grace_seconds: None,
        propagation: Some(propagation(entry, default_policy)),
    }
}
