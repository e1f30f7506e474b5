//! The PersistentVolume controller: binds claims to volumes, triggers provisioning for claims without a matching
//! volume, and applies the reclaim policy to volumes whose claim was deleted.
//!
//! ```text
//!  claim  ── claim.rs ──▶ matching volume? ──▶ set the volume's claimRef ──▶ set the claim's volumeName ── bound.rs ──▶ Bound
//!                           │ none
//!                           └─ provision.rs ──▶ a directory on a node (local_path.rs), or an external provisioner
//!  volume ── volume.rs ──▶ Available, Bound, Released, Failed; deleted if it is local-path with reclaim policy Delete
//! ```
//!
//! Each side of a binding can be derived from the other, so an interrupted binding resumes from the stored state. The
//! scheduler chooses the node for which a volume is provisioned, unless the pod sets its node itself.

mod bound;
mod claim;
mod local_path;
mod provision;
mod usage;
mod volume;

use std::collections::BTreeSet;
use std::time::Duration;

use crate::action::{Action, EventType, ObjectEvent, Outcome};
use crate::key::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::state::{ClusterState, Entry, ObjectInfo, PodInfo, Transition, VolumeInfo};
use crate::time::ClockReading;

const COMPONENT: &str = "persistentvolume-controller";
/// How often the event that explains a waiting claim is repeated; events expire after an hour.
const EVENT_REPEAT_INTERVAL: Duration = Duration::from_secs(1800);

pub(crate) fn interest(state: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let mut enqueue = |object: &ObjectRef| {
        keys.insert(Key::new(Controller::VolumeBinding, object.clone()));
    };
    let object = change.object;
    match object.resource {
        Resource::CLAIMS => {
            change.after.iter().for_each(|claim| enqueue(&claim.reference));
            state.volumes_for(object).for_each(|(volume, _)| enqueue(&volume.reference));
        }
        Resource::VOLUMES => {
            change.after.iter().for_each(|volume| enqueue(&volume.reference));
            state.claims_of(&object.name).for_each(|claim| enqueue(&claim.reference));
            let claims = change.sides().filter_map(|volume| claim_of(volume.facts.volume()?));
            claims.filter(|claim| state.get(claim).is_some()).for_each(|claim| enqueue(&claim));
            matching_pending_claims(state, change.after).for_each(|claim| enqueue(&claim.reference));
        }
        Resource::PODS => {
            let has_node = |pod: &Entry| node_of(pod).is_some();
            let is_new_or_scheduled =
                |pod: &&Entry| change.before.is_none_or(|before| has_node(pod) && !has_node(before));
            let pod = change.after.filter(is_new_or_scheduled).and_then(|pod| pod.facts.pod());
            let claims = pod.into_iter().flat_map(PodInfo::claims).map(|name| object.sibling(Resource::CLAIMS, name));
            claims.filter(|claim| is_waiting(state, claim)).for_each(|claim| enqueue(&claim));
            for volume in usage::newly_used(state, change) {
                enqueue(&volume);
            }
        }
        Resource::STORAGE_CLASSES => {
            let waiting = [Some(&*object.name), None].into_iter().flat_map(|class| state.waiting_claims(class));
            waiting.for_each(|claim| enqueue(&claim.reference));
        }
        Resource::NODES if change.after.is_none() => {
            state.local_volumes_on(&object.name).for_each(|volume| enqueue(&volume.reference));
        }
        _ => {}
    }
}

fn is_waiting(state: &ClusterState, claim: &ObjectRef) -> bool {
    state.get(claim).and_then(|claim| claim.facts.claim()).is_some_and(|claim| !claim.is_bound)
}

fn node_of(pod: &Entry) -> Option<&str> {
    pod.facts.pod()?.node.as_deref()
}

/// Returns the claim that a volume's `claimRef` refers to.
fn claim_of(volume: &VolumeInfo) -> Option<ObjectRef> {
    let claim = volume.claim.as_ref()?;
    Some(ObjectRef::new(Resource::CLAIMS, &claim.namespace, &claim.name))
}

fn matching_pending_claims<'a>(state: &'a ClusterState, volume: Option<&'a Entry>) -> impl Iterator<Item = &'a Entry> {
    let volume = volume.filter(|entry| !entry.is_deleting()).and_then(|entry| entry.facts.volume());
    volume.into_iter().flat_map(move |volume| {
        let no_class = Some(None).filter(|_| volume.class.is_empty());
        let classes = [Some(Some(volume.class.as_str())), no_class].into_iter().flatten();
        let waiting = classes.flat_map(move |class| state.waiting_claims(class));
        waiting.filter(move |claim| claim.facts.claim().is_some_and(|claim| volume.is_available_for(claim)))
    })
}

pub(crate) fn reconcile(state: &ClusterState, object: &ObjectRef, now: ClockReading) -> Outcome {
    let Some(entry) = state.get(object) else { return Outcome::default() };
    match &entry.facts {
        ObjectInfo::Claim(claim) if claim.is_bound => bound::reconcile(state, entry, claim),
        ObjectInfo::Claim(claim) if !entry.is_deleting() => claim::reconcile(state, entry, claim),
        ObjectInfo::Volume(volume) => volume::reconcile(state, entry, volume, now),
        _ => Outcome::default(),
    }
}

fn event(entry: &Entry, kind: EventType, reason: &'static str, message: impl Into<String>) -> ObjectEvent {
    entry.event(COMPONENT, kind, reason, message)
}

/// Emits an event that explains why the object is waiting, and requeues to repeat it.
fn waiting(entry: &Entry, kind: EventType, reason: &'static str, message: impl Into<String>) -> Outcome {
    Outcome { actions: vec![Action::Emit(event(entry, kind, reason, message))], requeue: Some(EVENT_REPEAT_INTERVAL) }
}

fn patch(entry: &Entry, patch: serde_json::Value) -> Action {
    Action::Patch { target: entry.exact_target(), status: false, patch }
}

fn patch_status(entry: &Entry, status: &serde_json::Value) -> Action {
    Action::Patch { target: entry.exact_target(), status: true, patch: serde_json::json!({"status": status}) }
}
