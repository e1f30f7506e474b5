//! The Deployment controller: rolls pods from one template to the next by scaling ReplicaSets, one per template.
//!
//! One reconcile takes at most one step; the next follows once that change is observed. The order is:
//!
//! ```text
//!  adopt or release ReplicaSets ─▶ number the revisions (revision.rs) ─▶ paused or resized: scale proportionally
//!  (scale.rs) ─▶ Recreate (recreate.rs) or RollingUpdate (rolling.rs) ─▶ prune old ReplicaSets (history.rs)
//! ```
//!
//! The status is updated too (status.rs, progress.rs), unless the step patches the Deployment itself.

mod history;
mod new_set;
mod progress;
mod recreate;
mod revision;
mod rolling;
mod rollout;
mod scale;
mod status;

use std::collections::BTreeSet;

use rollout::{DeploymentSpec, Rollout};
use serde::Deserialize;
use serde_json::Value;
use xebec_model::object::SpecOf;

use crate::action::{Action, Outcome};
use crate::key::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::state::{ClusterState, Entry, Transition};
use crate::time::ClockReading;
use crate::workloads::adoption::{WorkloadKind, claim};

pub(crate) const COMPONENT: &str = "deployment-controller";

const DEPLOYMENTS: WorkloadKind = WorkloadKind { controller: Controller::Deployment, resource: Resource::DEPLOYMENTS };

pub(crate) fn interest(state: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    match change.object.resource {
        Resource::DEPLOYMENTS if change.after.is_some() => {
            keys.insert(DEPLOYMENTS.key(change.object));
        }
        Resource::REPLICA_SETS => change.sides().for_each(|set| DEPLOYMENTS.enqueue_owners(state, set, keys)),
        // The Recreate strategy waits until the last old pod is deleted.
        Resource::PODS if change.after.is_none() => change.sides().for_each(|pod| deployment_of_pod(state, pod, keys)),
        _ => {}
    }
}

fn deployment_of_pod(state: &ClusterState, pod: &Entry, keys: &mut BTreeSet<Key>) {
    let set = pod.controller_uid().and_then(|uid| state.by_uid(uid));
    if let Some(set) = set.filter(|set| set.reference.resource == Resource::REPLICA_SETS) {
        DEPLOYMENTS.enqueue_owners(state, set, keys);
    }
}

pub(crate) fn reconcile(state: &ClusterState, object: &ObjectRef, now: ClockReading) -> Outcome {
    let Some(entry) = state.get(object) else { return Outcome::default() };
    let Some(selector) = entry.facts.selector() else { return Outcome::default() };
    let claimed = claim(state, entry, selector, Resource::REPLICA_SETS);
    let Some(rollout) = Rollout::read(state, entry, &claimed.owned) else { return Outcome::default() };
    if !claimed.actions.is_empty() {
        return Outcome::of(claimed.actions);
    }
    let actions = if entry.is_deleting() { Vec::new() } else { step(&rollout) };
    let patches_deployment = actions.iter().any(|action| action.patches(object));
    let mut outcome = Outcome::of(actions);
    if !patches_deployment {
        status::report(&rollout, now, &mut outcome);
    }
    outcome
}

/// Returns the next actions, or none if the Deployment is up to date.
fn step(rollout: &Rollout<'_>) -> Vec<Action> {
    let steps: [fn(&Rollout<'_>) -> Vec<Action>; 5] =
        [revision::number, new_set::sync_min_ready_seconds, scale::resize, advance, history::clean_up];
    steps.iter().map(|step| step(rollout)).find(|actions| !actions.is_empty()).unwrap_or_default()
}

/// Returns the next step of the rollout. A paused Deployment makes no progress.
fn advance(rollout: &Rollout<'_>) -> Vec<Action> {
    if rollout.paused() {
        return Vec::new();
    }
    if rollout.recreates() { recreate::advance(rollout) } else { rolling::advance(rollout) }
}

/// Returns the surge and unavailability limits of a Deployment with this spec, or `None` while it is paused.
pub(crate) fn rollout_limits(spec: &Value) -> Option<[usize; 2]> {
    let spec = DeploymentSpec::deserialize(spec).ok().filter(|spec| !spec.paused)?;
    let max_unavailable = if spec.recreates() { spec.desired_replicas() } else { spec.max_unavailable() };
    Some([spec.max_surge(), max_unavailable].map(|pods| usize::try_from(pods).unwrap_or_default()))
}

/// Whether a Deployment's strategy allows more pods than its replicas.
pub(crate) fn may_surge(deployment: &Entry) -> bool {
    let spec = deployment.object.decode::<SpecOf<DeploymentSpec>>().ok().and_then(|deployment| deployment.spec);
    // A percentage of no replicas would be zero.
    spec.is_some_and(|spec| DeploymentSpec { replicas: spec.replicas.max(Some(1)), ..spec }.max_surge() > 0)
}
