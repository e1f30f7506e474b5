//! The ResourceClaim controller: creates claims from pods' templates, and removes consumers that no longer need a
//! claim.
//!
//! ```text
//!  pod with a template ─▶ create.rs: the ResourceClaim, and its name in the pod's status
//!  ResourceClaim ───────▶ release.rs: its consumers, deallocation when unused, deletion after its pod
//! ```
//!
//! The scheduler allocates a claim's devices and reserves the claim for a pod just before it binds the pod.

mod create;
mod release;

use std::collections::BTreeSet;

use xebec_model::kinds::POD;
use xebec_model::pod::PodClaim;

use crate::action::Outcome;
use crate::key::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::state::{ClusterState, Entry, Transition};

pub(crate) fn interest(state: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let mut enqueue = |object: ObjectRef| {
        keys.insert(Key::new(Controller::DeviceClaim, object));
    };
    match change.object.resource {
        Resource::PODS if change.before.and_then(claims_and_phase) != change.after.and_then(claims_and_phase) => {
            let pods = change.sides().filter_map(|pod| pod.facts.pod());
            let names =
                pods.flat_map(|pod| pod.device_claims.iter()).filter_map(|pod_claim| pod_claim.claim.as_deref());
            names.for_each(|name| enqueue(change.object.sibling(Resource::DEVICE_CLAIMS, name)));
            change.after.into_iter().for_each(|pod| enqueue(pod.reference.clone()));
        }
        Resource::DEVICE_CLAIMS => {
            change.after.into_iter().for_each(|claim| enqueue(claim.reference.clone()));
            // Only the creation or deletion of a claim affects the pod that owns it.
            if change.before.is_none() != change.after.is_none() {
                let owners = change.sides().filter_map(|claim| claim.meta().controller());
                let pods = owners.filter(|owner| owner.is(&POD));
                pods.for_each(|pod| enqueue(change.object.sibling(Resource::PODS, &pod.name)));
            }
        }
        Resource::DEVICE_CLAIM_TEMPLATES if change.after.is_some() => {
            state.pods_using(change.object).for_each(|pod| enqueue(pod.reference.clone()));
        }
        _ => {}
    }
}

/// Returns the pod state that affects its claims: whether it is done, whether it is scheduled, and the claims. `None`
/// for pods without claims, the common case.
fn claims_and_phase(pod: &Entry) -> Option<(bool, bool, &[PodClaim])> {
    let info = pod.facts.pod().filter(|info| !info.device_claims.is_empty())?;
    Some((is_pod_done(pod), info.node.is_some(), &*info.device_claims))
}

/// Whether none of the pod's containers is running or will ever run.
fn is_pod_done(pod: &Entry) -> bool {
    let info = pod.facts.pod();
    info.is_none_or(|info| info.phase.is_final() || (pod.is_deleting() && info.node.is_none()))
}

pub(crate) fn reconcile(state: &ClusterState, object: &ObjectRef) -> Outcome {
    let Some(entry) = state.get(object) else { return Outcome::default() };
    match object.resource {
        Resource::PODS => create::reconcile(state, entry),
        _ => release::reconcile(state, entry),
    }
}
