//! Keeps a claim's `reservedFor` up to date. Deallocates its devices when the last consumer is done, so that others can
//! use them, and deletes a claim that was created for a pod once that pod is done.

use k8s_openapi::api::resource::v1::ResourceClaimConsumerReference;
use serde_json::json;
use xebec_model::devices::{DELETE_PROTECTION, MAX_CONSUMERS, consumer, deallocation, finalizers};

use super::is_pod_done;
use crate::action::{Action, Outcome};
use crate::resource::Resource;
use crate::state::{ClusterState, Entry};

pub(super) fn reconcile(state: &ClusterState, claim: &Entry) -> Outcome {
    let Some(info) = claim.object.device_claim() else { return Outcome::default() };
    let (has_devices, reserved_for) = (info.allocation.is_some(), &info.reserved_for);
    let mut consumers: Vec<_> = reserved_for.iter().filter(|user| is_valid(state, claim, user)).cloned().collect();
    if has_devices && !claim.is_deleting() {
        consumers.extend(unreserved_consumers(state, claim, reserved_for));
        consumers.truncate(MAX_CONSUMERS);
    }
    let is_protected = claim.meta().finalizers.iter().any(|name| name == DELETE_PROTECTION);
    let is_released = consumers.is_empty() && (!reserved_for.is_empty() || claim.is_deleting());
    let patch = if is_released && (has_devices || is_protected) {
        deallocation(&claim.object.to_value())
    } else if consumers != *reserved_for {
        json!({"status": {"reservedFor": consumers}})
    } else if has_devices && !is_protected && !claim.is_deleting() {
        json!({"metadata": {"finalizers": finalizers(&claim.object.to_value(), true)}})
    } else if consumers.is_empty() && is_owner_done(state, claim) {
        return Outcome::of(vec![Action::Delete {
            target: claim.uid_target(),
            grace_seconds: None,
            propagation: None,
        }]);
    } else {
        return Outcome::default();
    };
    Outcome::of(vec![Action::Patch { target: claim.exact_target(), status: true, patch }])
}

/// Whether a consumer still needs the claim. Consumers other than pods cannot be checked and count as valid.
fn is_valid(state: &ClusterState, claim: &Entry, user: &ResourceClaimConsumerReference) -> bool {
    if user.api_group.is_some() || user.resource != "pods" {
        return true;
    }
    let pod = state.get(&claim.reference.sibling(Resource::PODS, &user.name));
    pod.is_some_and(|pod| pod.meta().uid == user.uid && !is_pod_done(pod))
}

/// Returns pods that use the claim but are missing from `reservedFor` because they bypassed the scheduler.
fn unreserved_consumers(
    state: &ClusterState,
    claim: &Entry,
    reserved_for: &[ResourceClaimConsumerReference],
) -> Vec<ResourceClaimConsumerReference> {
    let is_reserved = |pod: &Entry| reserved_for.iter().any(|user| user.uid == pod.meta().uid);
    let may_use = |pod: &Entry| claim.controller_uid().is_none_or(|owner| owner == pod.meta().uid);
    let runs = |pod: &Entry| pod.facts.pod().is_some_and(|info| info.node.is_some()) && !is_pod_done(pod);
    let pods = state.pods_using(&claim.reference).filter(|pod| runs(pod) && may_use(pod) && !is_reserved(pod));
    pods.map(|pod| consumer(&pod.reference.name, &pod.meta().uid)).collect()
}

/// Whether the claim was created for a pod that is done. If the pod is deleted, the garbage collector deletes the
/// claim.
fn is_owner_done(state: &ClusterState, claim: &Entry) -> bool {
    let owner = claim.controller_uid().and_then(|uid| state.by_uid(uid));
    let is_done = owner.is_some_and(|owner| owner.reference.resource == Resource::PODS && is_pod_done(owner));
    is_done && !claim.is_deleting()
}
