//! Records on a local volume that a pod has had it. A node that was reinstalled, or has lost its disk, then knows that
//! data is missing.

use serde_json::json;
use xebec_model::storage::USED;

use super::{claim_of, patch};
use crate::action::Action;
use crate::resource::{ObjectRef, Resource};
use crate::state::{ClusterState, Entry, PodInfo, Transition, VolumeInfo};

/// A node gives a pod its address after it has set up the volumes.
fn has_had_volumes(pod: &Entry) -> bool {
    pod.facts.pod().is_some_and(|info| !info.addresses.is_empty())
}

/// Returns the volumes of a pod that has just received them.
pub(super) fn newly_used(state: &ClusterState, change: &Transition<'_>) -> Vec<ObjectRef> {
    let pod = change.after.filter(|pod| has_had_volumes(pod) && !change.before.is_some_and(has_had_volumes));
    let names = pod.and_then(|pod| pod.facts.pod()).into_iter().flat_map(PodInfo::claims);
    let claims = names.filter_map(|name| state.get(&change.object.sibling(Resource::CLAIMS, name))?.facts.claim());
    claims.filter_map(|claim| Some(ObjectRef::cluster(Resource::VOLUMES, claim.volume.as_deref()?))).collect()
}

pub(super) fn mark_used(state: &ClusterState, entry: &Entry, volume: &VolumeInfo) -> Option<Action> {
    let mark = entry.meta().annotations.get(USED);
    if mark.is_some_and(|mark| mark == "true") || entry.is_deleting() {
        return None;
    }
    let pods: Vec<&Entry> = state.pods_using(&claim_of(volume)?).collect();
    // Earlier releases kept no record, but provisioned a volume only for a pod that was about to start.
    let is_provisioned =
        volume.is_local_path() && *entry.reference.name == format!("pvc-{}", volume.claim.as_ref()?.uid);
    let is_used = (mark.is_none() && is_provisioned && pods.is_empty())
        || (volume.phase == "Bound" && pods.iter().any(|pod| has_had_volumes(pod)));
    let is_local = || entry.object.to_value().pointer("/spec/local").is_some();
    (is_used && is_local()).then(|| patch(entry, json!({"metadata": {"annotations": {USED: "true"}}})))
}
