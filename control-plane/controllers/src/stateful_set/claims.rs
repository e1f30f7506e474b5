//! The claims of pods, one of each template. They are there before their pod, and outlive it, so that the next pod of the ordinal finds
//! its data.
//!
//! The set's retention policy may have them deleted all the same. That is left to garbage collection: a claim is given the owner with
//! whom it is to go, the set or the last pod.

use serde_json::{Map, Value, json};
use xebec_api::OwnerRef;
use xebec_api::kinds::POD;
use xebec_api::value::text;

use super::set::Set;
use crate::action::Action;
use crate::resource::{ObjectRef, Resource};
use crate::workload::owners::{owner_reference, owner_references, set_owners};
use crate::workload::pod::Replica;
use crate::world::{Entry, World};

/// `data-db-0`.
pub(super) fn name(template: &Value, pod: &str) -> String {
    format!("{}-{pod}", text(template, "/metadata/name").unwrap_or_default())
}

/// The sets that a claim of this name could be for.
pub(super) fn sets_of(claim: &str) -> impl Iterator<Item = &str> {
    let set = claim.rsplit_once('-').map_or("", |(rest, _)| rest);
    set.match_indices('-').map(move |(at, _)| &set[at + 1..])
}

/// The claims of a pod with the templates they are made of.
fn of_pod<'s>(set: &'s Set<'_>, pod: &'s str) -> impl Iterator<Item = (ObjectRef, &'s Value)> {
    let claim = move |template| (set.entry.reference.sibling(Resource::CLAIMS, &name(template, pod)), template);
    set.spec.volume_claim_templates.iter().map(claim)
}

/// What makes the claims that a pod lacks. `None` while one is on its way out: the pod has to wait for that.
pub(super) fn missing(set: &Set<'_>, pod: &str) -> Option<Vec<Action>> {
    let step = |(claim, template): (ObjectRef, &Value)| match set.world.get(&claim) {
        None => Some(Some(create(set, &claim, template, pod))),
        Some(found) if is_leaving(set.world, found) => Some(None),
        Some(_) => None,
    };
    of_pod(set, pod).filter_map(step).collect()
}

/// Whether a claim is being deleted, or will be since the pod that it was to go with has gone.
fn is_leaving(world: &World, claim: &Entry) -> bool {
    let is_gone = |owner: &OwnerRef| owner.is(&POD) && world.by_uid(&owner.uid).is_none();
    claim.is_deleting() || claim.meta().owner_references.iter().any(is_gone)
}

fn create(set: &Set<'_>, claim: &ObjectRef, template: &Value, pod: &str) -> Action {
    let of = |value: &Value, pointer: &str| value.pointer(pointer).and_then(Value::as_object).cloned();
    let mut labels: Map<String, Value> = of(template, "/metadata/labels").unwrap_or_default();
    labels.extend(of(&set.spec.selector, "/matchLabels").unwrap_or_default());
    let mut metadata = json!({"name": &*claim.name, "namespace": &*claim.namespace, "labels": labels});
    if let Some(annotations) = of(template, "/metadata/annotations") {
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
    create.followed_by(set.event("SuccessfulCreate", message))
}

/// Gives claims the owners that the policy wants, and makes those anew that went before their pod had a node.
pub(super) fn settle(set: &Set<'_>) -> Vec<Action> {
    let of_one = |(ordinal, pod): (&i64, &Replica<'_>)| -> Vec<Action> {
        let (name, owner) = (&*pod.entry.reference.name, owner(set, *ordinal, pod));
        let waits = pod.is_active() && pod.facts.node.is_none();
        let step = |(claim, template): (ObjectRef, &Value)| match set.world.get(&claim) {
            None => waits.then(|| create(set, &claim, template, name)),
            Some(claim) => own(set, claim, pod, owner),
        };
        of_pod(set, name).filter_map(step).collect()
    };
    set.pods.iter().flat_map(of_one).collect()
}

/// With whom the claims of a pod go: with it, if it is not asked for any more, or with the set, or with nobody.
fn owner<'s>(set: &'s Set<'_>, ordinal: i64, pod: &'s Replica<'_>) -> Option<&'s Entry> {
    let policy = &set.spec.persistent_volume_claim_retention_policy;
    if policy.deletes_with_pod() && !set.ordinals().contains(&ordinal) {
        return Some(pod.entry);
    }
    policy.deletes_with_set().then_some(set.entry)
}

/// A claim that somebody else controls is left alone.
fn own(set: &Set<'_>, claim: &Entry, pod: &Replica<'_>, owner: Option<&Entry>) -> Option<Action> {
    let ours = [set.entry.meta().uid.as_str(), pod.entry.meta().uid.as_str()];
    let (own, others): (Vec<&OwnerRef>, Vec<&OwnerRef>) =
        claim.meta().owner_references.iter().partition(|owner| ours.contains(&owner.uid.as_str()));
    let is_right =
        own.iter().map(|owner| (&owner.uid, owner.controller)).eq(owner.map(|owner| (&owner.meta().uid, true)));
    if is_right || claim.is_deleting() || others.iter().any(|other| other.controller) {
        return None;
    }
    let mut owners = owner_references(claim);
    owners.retain(|owner| !ours.iter().any(|uid| owner["uid"] == *uid));
    owners.extend(owner.map(owner_reference));
    Some(set_owners(claim, owners))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_claims_name_ends_with_its_pods() {
        assert_eq!(sets_of("data-my-db-0").collect::<Vec<_>>(), ["my-db", "db"]);
        assert_eq!(sets_of("data").count(), 0);
    }
}
