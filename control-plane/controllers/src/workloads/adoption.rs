//! Determines which objects belong to a workload: those whose controller reference points to it, and the orphans that
//! its selector matches.
//!
//! A matching orphan is adopted (a controller reference is added), and an owned object that no longer matches is
//! released (the reference is removed). Both patches are conditional on the object's revision, so two workloads cannot
//! adopt the same orphan. A workload that is being deleted adopts nothing, and an object that is being deleted is not
//! adopted.

use std::collections::BTreeSet;

use xebec_model::selectors::LabelSelector;

use crate::action::Action;
use crate::key::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::state::owners::{controlled, owner_reference, owner_references, set_owners, without_owner};
use crate::state::{ClusterState, Entry};

/// A workload kind: its controller and its resource.
#[derive(Clone, Copy)]
pub(crate) struct WorkloadKind {
    pub(crate) controller: Controller,
    pub(crate) resource: Resource,
}

impl WorkloadKind {
    /// Returns the reconcile key of a workload.
    pub(crate) fn key(&self, object: &ObjectRef) -> Key {
        Key::new(self.controller, object.clone())
    }

    /// Adds the keys of the workloads that a change to `owned` affects: its controller, or all that may adopt it.
    pub(crate) fn enqueue_owners(&self, state: &ClusterState, owned: &Entry, keys: &mut BTreeSet<Key>) {
        if let Some(uid) = owned.controller_uid() {
            let owner = state.by_uid(uid).filter(|owner| owner.reference.resource == self.resource);
            keys.extend(owner.map(|owner| self.key(&owner.reference)));
            return;
        }
        keys.extend(state.selecting(self.resource, owned).map(|entry| self.key(&entry.reference)));
    }
}

/// The objects that belong to a workload, and the patches that record this.
pub(crate) struct ClaimedObjects<'a> {
    /// The owned objects, including those being adopted.
    pub(crate) owned: Vec<&'a Entry>,
    /// The objects being adopted. Each already has a patch, so no other action in the same outcome may change it.
    pub(crate) adopted: BTreeSet<&'a ObjectRef>,
    /// Adoptions and releases.
    pub(crate) actions: Vec<Action>,
}

/// Adopts and releases objects of a resource for `owner`.
pub(crate) fn claim<'a>(
    state: &'a ClusterState,
    owner: &Entry,
    selector: &LabelSelector,
    resource: Resource,
) -> ClaimedObjects<'a> {
    claim_among(state, owner, selector, resource, controlled(state, owner, resource), |_| true)
}

/// Like [`claim`], but checks only the given controlled objects, and applies the filter `accepts` in addition to the
/// selector.
pub(crate) fn claim_among<'a>(
    state: &'a ClusterState,
    owner: &Entry,
    selector: &LabelSelector,
    resource: Resource,
    controlled: impl Iterator<Item = &'a Entry>,
    accepts: impl Fn(&Entry) -> bool,
) -> ClaimedObjects<'a> {
    let mut claimed = ClaimedObjects { owned: Vec::new(), adopted: BTreeSet::new(), actions: Vec::new() };
    for entry in controlled {
        if selector.matches(&entry.meta().labels) && accepts(entry) {
            claimed.owned.push(entry);
        } else if !owner.is_deleting() && !entry.is_deleting() {
            claimed.actions.push(release(entry, owner));
        }
    }
    if owner.is_deleting() {
        return claimed;
    }
    for entry in state.orphans_selected(resource, &owner.reference.namespace, selector) {
        if !entry.is_deleting() && is_live(entry) && accepts(entry) {
            claimed.actions.push(adopt(entry, owner));
            claimed.adopted.insert(&entry.reference);
            claimed.owned.push(entry);
        }
    }
    claimed
}

/// A terminated pod counts as a replica of no workload, so it is not adopted.
fn is_live(entry: &Entry) -> bool {
    entry.facts.pod().is_none_or(|pod| !pod.phase.is_final())
}

fn adopt(entry: &Entry, owner: &Entry) -> Action {
    let mut owners = owner_references(entry);
    owners.push(owner_reference(owner));
    set_owners(entry, owners)
}

fn release(entry: &Entry, owner: &Entry) -> Action {
    without_owner(entry, &owner.meta().uid)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use serde_json::{Value, json};
    use xebec_model::Object;

    use super::*;
    use crate::state::{ObjectChange, Settings};
    use crate::time::ClockReading;

    #[test]
    fn controller_revisions_are_adopted_like_pods() {
        let cluster_cidr = "10.42.0.0/16".parse().unwrap();
        let settings = Settings { cluster_cidr, node_monitor_grace: Duration::ZERO, serving_ca: String::new() };
        let mut state = ClusterState::with_catalogue(settings, Box::new(xebec_kinds::Catalogue::default()));
        let now = ClockReading { wall: "2030-01-01T00:00:00Z".parse().unwrap(), uptime: Duration::ZERO };
        let mut add = |resource, value: Value| {
            let object = ObjectRef::new(resource, "shop", value["metadata"]["name"].as_str().unwrap());
            let current = Some(Object::from_value(value).unwrap());
            state.apply(ObjectChange { object: object.clone(), current, revision: 1 }, now);
            object
        };
        let set = json!({"apiVersion": "apps/v1", "kind": "ReplicaSet",
            "metadata": {"name": "web", "uid": "u1"}, "spec": {"selector": {"matchLabels": {"app": "web"}}}});
        let revision = json!({"apiVersion": "apps/v1", "kind": "ControllerRevision",
            "metadata": {"name": "web-1", "uid": "u2", "labels": {"app": "web"}}, "revision": 1});
        let set = add(Resource::REPLICA_SETS, set);
        let revision = add(Resource::CONTROLLER_REVISIONS, revision);
        let owner = state.get(&set).unwrap();
        let claimed = claim(&state, owner, owner.facts.selector().unwrap(), Resource::CONTROLLER_REVISIONS);
        assert_eq!(claimed.owned.len(), 1);
        assert!(claimed.actions.iter().any(|action| action.patches(&revision)));
    }
}
