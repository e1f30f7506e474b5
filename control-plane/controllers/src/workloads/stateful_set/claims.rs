//! Manages each pod's PersistentVolumeClaims, one per claim template. They are created before the pod and outlive it,
//! so that the next pod with that ordinal finds its data.
//!
//! The retention policy may require their deletion. That is left to the garbage collector: the claim gets an owner
//! reference to the StatefulSet or to its last pod.

use serde_json::{Map, Value, json};
use xebec_model::OwnerRef;
use xebec_model::kinds::POD;
use xebec_model::value::text;

use super::set::StatefulSetContext;
use crate::action::Action;
use crate::resource::{ObjectRef, Resource};
use crate::state::owners::{owner_reference, owner_references, set_owners};
use crate::state::replica::Replica;
use crate::state::{ClusterState, Entry};

/// Returns the claim name, such as `data-db-0`.
pub(super) fn name(template: &Value, pod: &str) -> String {
    format!("{}-{pod}", text(template, "/metadata/name").unwrap_or_default())
}

/// Returns the names of the StatefulSets that a claim with this name could belong to.
pub(super) fn sets_of(claim: &str) -> impl Iterator<Item = &str> {
    let set = claim.rsplit_once('-').map_or("", |(rest, _)| rest);
    set.match_indices('-').map(move |(index, _)| &set[index + 1..])
}

/// Returns a pod's claims, each with its template.
fn of_pod<'s>(set: &'s StatefulSetContext<'_>, pod: &'s str) -> impl Iterator<Item = (ObjectRef, &'s Value)> {
    let claim = move |template| (set.entry.reference.sibling(Resource::CLAIMS, &name(template, pod)), template);
    set.spec.volume_claim_templates.iter().map(claim)
}

/// Returns the actions that create a pod's missing claims, or `None` while a claim is being deleted and the pod must
/// wait.
pub(super) fn missing(set: &StatefulSetContext<'_>, pod: &str) -> Option<Vec<Action>> {
    let step = |(claim, template): (ObjectRef, &Value)| match set.state.get(&claim) {
        None => Some(Some(create(set, &claim, template, pod))),
        Some(found) if is_being_deleted(set.state, found) => Some(None),
        Some(_) => None,
    };
    of_pod(set, pod).filter_map(step).collect()
}

/// Whether a claim is being deleted, or will be because the pod that owns it no longer exists.
fn is_being_deleted(state: &ClusterState, claim: &Entry) -> bool {
    let is_deleted_pod = |owner: &OwnerRef| owner.is(&POD) && state.by_uid(&owner.uid).is_none();
    claim.is_deleting() || claim.meta().owner_references.iter().any(is_deleted_pod)
}

fn create(set: &StatefulSetContext<'_>, claim: &ObjectRef, template: &Value, pod: &str) -> Action {
    let object_at = |value: &Value, pointer: &str| value.pointer(pointer).and_then(Value::as_object).cloned();
    let mut labels: Map<String, Value> = object_at(template, "/metadata/labels").unwrap_or_default();
    labels.extend(object_at(&set.spec.selector, "/matchLabels").unwrap_or_default());
    let mut metadata = json!({"name": &*claim.name, "namespace": &*claim.namespace, "labels": labels});
    if let Some(annotations) = object_at(template, "/metadata/annotations") {
        metadata["annotations"] = Value::Object(annotations);
    }
    if set.spec.persistent_volume_claim_retention_policy.deletes_with_set() {
        metadata["ownerReferences"] = json!([owner_reference(set.entry)]);
    }
    let object = json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": template["spec"],
    });
    let message = format!("create Claim {} Pod {pod} in StatefulSet {} success", claim.name, set.entry.reference.name);
    let create = Action::Create { resource: Resource::CLAIMS, namespace: claim.namespace.to_string(), object };
    create.with_event(set.event("SuccessfulCreate", message))
}

/// Sets the claims' owners according to the retention policy, and recreates claims that were deleted before their pod
/// was scheduled.
pub(super) fn reconcile_claims(set: &StatefulSetContext<'_>) -> Vec<Action> {
    let actions_for_pod = |(ordinal, pod): (&i64, &Replica<'_>)| -> Vec<Action> {
        let (name, owner) = (&*pod.entry.reference.name, owner(set, *ordinal, pod));
        let is_unscheduled = pod.is_active() && pod.info.node.is_none();
        let step = |(claim, template): (ObjectRef, &Value)| match set.state.get(&claim) {
            None => is_unscheduled.then(|| create(set, &claim, template, name)),
            Some(claim) => sync_owner(set, claim, pod, owner),
        };
        of_pod(set, name).filter_map(step).collect()
    };
    set.pods.iter().flat_map(actions_for_pod).collect()
}

/// Returns the desired owner of a pod's claims under the retention policy: the pod if it is being scaled down, the
/// StatefulSet, or none.
fn owner<'s>(set: &'s StatefulSetContext<'_>, ordinal: i64, pod: &'s Replica<'_>) -> Option<&'s Entry> {
    let policy = &set.spec.persistent_volume_claim_retention_policy;
    if policy.deletes_with_pod() && !set.ordinals().contains(&ordinal) {
        return Some(pod.entry);
    }
    policy.deletes_with_set().then_some(set.entry)
}

/// Patches a claim's owner references. A claim that has another controller is left alone.
fn sync_owner(set: &StatefulSetContext<'_>, claim: &Entry, pod: &Replica<'_>, owner: Option<&Entry>) -> Option<Action> {
    let managed_uids = [set.entry.meta().uid.as_str(), pod.entry.meta().uid.as_str()];
    let (managed, others): (Vec<&OwnerRef>, Vec<&OwnerRef>) =
        claim.meta().owner_references.iter().partition(|owner| managed_uids.contains(&owner.uid.as_str()));
    let is_current =
        managed.iter().map(|owner| (&owner.uid, owner.controller)).eq(owner.map(|owner| (&owner.meta().uid, true)));
    if is_current || claim.is_deleting() || others.iter().any(|other| other.controller) {
        return None;
    }
    let mut owners = owner_references(claim);
    owners.retain(|owner| !managed_uids.iter().any(|uid| owner["uid"] == *uid));
    owners.extend(owner.map(owner_reference));
    Some(set_owners(claim, owners))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn set_names_are_derived_from_the_claim_name() {
        assert_eq!(sets_of("data-my-db-0").collect::<Vec<_>>(), ["my-db", "db"]);
        assert_eq!(sets_of("data").count(), 0);
    }
}
