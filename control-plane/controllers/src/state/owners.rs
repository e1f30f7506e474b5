//! Owner references: finds the objects that an owner controls, and builds the patches that change an object's owners.

use serde_json::{Value, json};

use super::{ClusterState, Entry};
use crate::action::Action;
use crate::resource::Resource;

/// Returns the objects of a resource that `owner` controls.
pub(crate) fn controlled<'a>(
    state: &'a ClusterState,
    owner: &Entry,
    resource: Resource,
) -> impl Iterator<Item = &'a Entry> {
    let uid = &owner.meta().uid;
    state.dependents_of(uid, resource).filter(move |entry| entry.controller_uid() == Some(uid))
}

/// Builds the controller reference to `owner`.
pub(crate) fn owner_reference(owner: &Entry) -> Value {
    let meta = owner.meta();
    json!({
        "apiVersion": meta.api_version, "kind": meta.kind, "name": meta.name, "uid": meta.uid,
        "controller": true, "blockOwnerDeletion": true,
    })
}

/// Removes one owner's reference.
pub(crate) fn without_owner(entry: &Entry, uid: &str) -> Action {
    let mut owners = owner_references(entry);
    owners.retain(|reference| reference["uid"] != uid);
    set_owners(entry, owners)
}

/// Returns an object's owner references as stored.
pub(crate) fn owner_references(entry: &Entry) -> Vec<Value> {
    let value = entry.object.to_value();
    value.pointer("/metadata/ownerReferences").and_then(Value::as_array).cloned().unwrap_or_default()
}

/// Replaces an object's owner references.
pub(crate) fn set_owners(entry: &Entry, owners: Vec<Value>) -> Action {
    let owners = if owners.is_empty() { Value::Null } else { Value::Array(owners) };
    Action::Patch {
        target: entry.exact_target(),
        status: false,
        patch: json!({"metadata": {"ownerReferences": owners}}),
    }
}
