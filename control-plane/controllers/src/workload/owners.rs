//! Which objects belong to a workload: those its controller reference names, and the orphans its selector matches.
//!
//! An orphan that matches is adopted (a controller reference is added), one of ours that no longer matches is released
//! (the reference is removed). Both carry the object's revision, so two workloads that want the same orphan cannot both
//! get it. Nothing is adopted by a workload that is being deleted, and nothing that is being deleted is adopted.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use xebec_api::selectors::LabelSelector;

use crate::action::Action;
use crate::controller::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::world::{Entry, World};

/// Whether there are workloads that adopt objects of this resource.
pub(crate) fn are_adopted(resource: Resource) -> bool {
    matches!(resource, Resource::PODS | Resource::REPLICA_SETS | Resource::CONTROLLER_REVISIONS)
}

/// The workloads of one kind.
#[derive(Clone, Copy)]
pub(crate) struct Workloads {
    /// Who looks after them.
    pub(crate) controller: Controller,
    /// Their resource.
    pub(crate) resource: Resource,
}

impl Workloads {
    /// The key of one of them.
    pub(crate) fn key(&self, object: &ObjectRef) -> Key {
        Key::new(self.controller, object.clone())
    }

    /// Those whom a change of this object concerns: the one that controls it, or all that may want to adopt it.
    pub(crate) fn of_owned(&self, world: &World, owned: &Entry, keys: &mut BTreeSet<Key>) {
        if let Some(uid) = owned.controller_uid() {
            let owner = world.by_uid(uid).filter(|owner| owner.reference.resource == self.resource);
            keys.extend(owner.map(|owner| self.key(&owner.reference)));
            return;
        }
        keys.extend(world.selecting(self.resource, owned).map(|entry| self.key(&entry.reference)));
    }
}

/// What belongs to a workload now, and the changes that settle it.
pub(crate) struct ClaimedObjects<'a> {
    /// Ours, the adopted included.
    pub(crate) owned: Vec<&'a Entry>,
    /// The adopted: an action changes each already, so no other may in the same outcome.
    pub(crate) adopted: BTreeSet<&'a ObjectRef>,
    /// Adoptions and releases.
    pub(crate) actions: Vec<Action>,
}

/// Settles which objects of a resource belong to `owner`.
pub(crate) fn claim<'a>(
    world: &'a World,
    owner: &Entry,
    selector: &LabelSelector,
    resource: Resource,
) -> ClaimedObjects<'a> {
    claim_among(world, owner, selector, resource, controlled(world, owner, resource), |_| true)
}

/// The same for an owner that needs a look at only some of those that it controls, or goes by more than its selector.
pub(crate) fn claim_among<'a>(
    world: &'a World,
    owner: &Entry,
    selector: &LabelSelector,
    resource: Resource,
    controlled: impl Iterator<Item = &'a Entry>,
    suits: impl Fn(&Entry) -> bool,
) -> ClaimedObjects<'a> {
    let mut claimed = ClaimedObjects { owned: Vec::new(), adopted: BTreeSet::new(), actions: Vec::new() };
    for entry in controlled {
        if selector.matches(&entry.meta().labels) && suits(entry) {
            claimed.owned.push(entry);
        } else if !owner.is_deleting() && !entry.is_deleting() {
            claimed.actions.push(release(entry, owner));
        }
    }
    if owner.is_deleting() {
        return claimed;
    }
    for entry in world.orphans_selected(resource, &owner.reference.namespace, selector) {
        if !entry.is_deleting() && is_live(entry) && suits(entry) {
            claimed.actions.push(adopt(entry, owner));
            claimed.adopted.insert(&entry.reference);
            claimed.owned.push(entry);
        }
    }
    claimed
}

/// The objects of a resource that `owner` controls.
pub(crate) fn controlled<'a>(world: &'a World, owner: &Entry, resource: Resource) -> impl Iterator<Item = &'a Entry> {
    let uid = &owner.meta().uid;
    world.dependents_of(uid, resource).filter(move |entry| entry.controller_uid() == Some(uid))
}

/// A finished pod is nobody's replica, so it stays as it is.
fn is_live(entry: &Entry) -> bool {
    entry.facts.pod().is_none_or(|pod| !pod.phase.is_final())
}

/// The controller reference to `owner`.
pub(crate) fn owner_reference(owner: &Entry) -> Value {
    let meta = owner.meta();
    json!({
        "apiVersion": meta.api_version, "kind": meta.kind, "name": meta.name, "uid": meta.uid,
        "controller": true, "blockOwnerDeletion": true,
    })
}

fn adopt(entry: &Entry, owner: &Entry) -> Action {
    let mut owners = owner_references(entry);
    owners.push(owner_reference(owner));
    set_owners(entry, owners)
}

fn release(entry: &Entry, owner: &Entry) -> Action {
    without_owner(entry, &owner.meta().uid)
}

/// Removes one owner's reference.
pub(crate) fn without_owner(entry: &Entry, uid: &str) -> Action {
    let mut owners = owner_references(entry);
    owners.retain(|reference| reference["uid"] != uid);
    set_owners(entry, owners)
}

/// All owners of an object, as it has them.
pub(crate) fn owner_references(entry: &Entry) -> Vec<Value> {
    let value = entry.object.to_value();
    value.pointer("/metadata/ownerReferences").and_then(Value::as_array).cloned().unwrap_or_default()
}

/// Gives an object these owners in place of those that it has.
pub(crate) fn set_owners(entry: &Entry, owners: Vec<Value>) -> Action {
    let owners = if owners.is_empty() { Value::Null } else { Value::Array(owners) };
    Action::Patch { target: entry.exactly(), status: false, patch: json!({"metadata": {"ownerReferences": owners}}) }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use xebec_api::Object;

    use super::*;
    use crate::time::Moment;
    use crate::world::{ObjectChange, Settings};

    #[test]
    fn revisions_are_adopted_as_pods_are() {
        let cluster_cidr = "10.42.0.0/16".parse().unwrap();
        let settings = Settings { cluster_cidr, node_monitor_grace: Duration::ZERO, serving_ca: String::new() };
        let mut world = World::new(settings);
        let now = Moment { wall: "2030-01-01T00:00:00Z".parse().unwrap(), uptime: Duration::ZERO };
        let mut add = |resource, value: Value| {
            let object = ObjectRef::new(resource, "shop", value["metadata"]["name"].as_str().unwrap());
            let current = Some(Object::from_value(value).unwrap());
            world.apply(ObjectChange { object: object.clone(), current, revision: 1 }, now);
            object
        };
        let set = json!({"apiVersion": "apps/v1", "kind": "ReplicaSet",
            "metadata": {"name": "web", "uid": "u1"}, "spec": {"selector": {"matchLabels": {"app": "web"}}}});
        let revision = json!({"apiVersion": "apps/v1", "kind": "ControllerRevision",
            "metadata": {"name": "web-1", "uid": "u2", "labels": {"app": "web"}}, "revision": 1});
        let set = add(Resource::REPLICA_SETS, set);
        let revision = add(Resource::CONTROLLER_REVISIONS, revision);
        let owner = world.get(&set).unwrap();
        let claimed = claim(&world, owner, owner.facts.selector().unwrap(), Resource::CONTROLLER_REVISIONS);
        assert_eq!(claimed.owned.len(), 1);
        assert!(claimed.actions.iter().any(|action| action.patches(&revision)));
    }
}
