//! The Job controller: runs pods until enough of them have succeeded or too many have failed.
//!
//! ```text
//!  adopt or release pods ─▶ count results (tally.rs, failure_policy.rs) ─▶ has the Job succeeded or failed (verdict.rs)?
//!     not yet ─▶ create or delete pods to reach the desired number (pods.rs, back_off.rs)
//!     decided ─▶ stop the remaining pods ─▶ the Job is finished (finished.rs)
//!  always: remove the finalizer from pods recorded in the status, and update the status (status.rs)
//! ```
//!
//! # Why each pod is counted exactly once
//!
//! A Job's pod has a tracking finalizer, so it remains until the Job has recorded its result. That takes three steps,
//! each of which waits until the previous one is visible in the cluster state: the status lists the pod (in
//! `uncountedTerminatedPods`, or by its completion index); the finalizer is removed; the status counts the pod and
//! stops listing it. A new leader can resume after any step.
//!
//! A pod that is no longer needed loses its finalizer before it is deleted, and is not counted. So a running pod
//! without the finalizer has been discarded.

mod back_off;
mod context;
mod failure_policy;
mod finished;
mod pods;
mod status;
mod tally;
mod verdict;

use std::collections::BTreeSet;

use context::{JobContext, JobSpec, TRACKING_FINALIZER, is_tracked};
use serde_json::json;
use tally::Tally;
pub(super) use verdict::finished_condition;
use verdict::{JobResult, Verdict};

use crate::action::{Action, Outcome};
use crate::key::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::state::owners::controlled;
use crate::state::{ClusterState, Entry, Transition};
use crate::time::ClockReading;
use crate::workloads::adoption::{ClaimedObjects, WorkloadKind, claim};
use crate::workloads::spec_and_status::SpecAndStatus;

const COMPONENT: &str = "job-controller";
const JOBS: WorkloadKind = WorkloadKind { controller: Controller::Job, resource: Resource::JOBS };
/// Maximum number of pods created, deleted or untracked per reconcile. The rest follow once these changes are observed.
const BURST: usize = 500;

pub(crate) fn interest(state: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    match (change.object.resource, change.before, change.after) {
        (Resource::JOBS, _, Some(_)) => drop(keys.insert(JOBS.key(change.object))),
        (Resource::JOBS, Some(job), None) => {
            let pods = state.dependents(&job.meta().uid).filter(|pod| is_tracked_orphan(state, pod));
            keys.extend(pods.map(|pod| JOBS.key(&pod.reference)));
        }
        (Resource::PODS, _, after) => {
            change.sides().for_each(|pod| JOBS.enqueue_owners(state, pod, keys));
            keys.extend(after.filter(|pod| is_tracked_orphan(state, pod)).map(|pod| JOBS.key(&pod.reference)));
        }
        _ => {}
    }
}

/// Whether a pod still has the tracking finalizer although no Job controls it.
fn is_tracked_orphan(state: &ClusterState, pod: &Entry) -> bool {
    let job = || state.by_uid(pod.controller_uid()?).filter(|owner| owner.reference.resource == Resource::JOBS);
    pod.reference.resource == Resource::PODS && is_tracked(pod) && job().is_none()
}

pub(crate) fn reconcile(state: &ClusterState, object: &ObjectRef, now: ClockReading) -> Outcome {
    let Some(entry) = state.get(object) else { return Outcome::default() };
    if object.resource == Resource::PODS {
        let remove_finalizer = is_tracked_orphan(state, entry).then(|| entry.without_finalizer(TRACKING_FINALIZER));
        return Outcome::of(remove_finalizer.into_iter().collect());
    }
    let (Some(selector), Ok(job)) = (entry.facts.selector(), entry.object.decode::<SpecAndStatus<JobSpec>>()) else {
        return Outcome::default();
    };
    if verdict::finished_condition(&job.status).is_some() {
        let pods: Vec<&Entry> = controlled(state, entry, Resource::PODS).collect();
        return finished::reconcile(&JobContext::new(state, entry, job, &pods, now));
    }
    if job.spec.is_managed_externally() {
        return Outcome::default();
    }
    let claimed = claim(state, entry, selector, Resource::PODS);
    if !claimed.actions.is_empty() {
        return Outcome::of(ownership_patches(state, claimed));
    }
    let run = JobContext::new(state, entry, job, &claimed.owned, now);
    // A terminating namespace allows no replacement pods, so a pod that is held until it is replaced would block the
    // deletion.
    let is_terminating = entry.is_deleting() || state.is_namespace_terminating(&object.namespace);
    if is_terminating { Outcome::of(run.remove_all_finalizers()) } else { step(&run) }
}

/// Returns the adoption and release patches, extended to add the tracking finalizer to adopted pods and remove it from
/// released ones.
fn ownership_patches(state: &ClusterState, claimed: ClaimedObjects<'_>) -> Vec<Action> {
    let finalizers = |pod: &Entry, adopted: bool| {
        let others = pod.meta().finalizers.iter().map(String::as_str).filter(|name| *name != TRACKING_FINALIZER);
        others.chain(adopted.then_some(TRACKING_FINALIZER)).map(str::to_owned).collect::<Vec<_>>()
    };
    let with_finalizer = |action| match action {
        Action::Patch { target, status, mut patch } => {
            let adopted = claimed.adopted.contains(&target.object);
            let finalizers = state.get(&target.object).map(|pod| finalizers(pod, adopted)).unwrap_or_default();
            patch["metadata"]["finalizers"] = if finalizers.is_empty() { json!(null) } else { json!(finalizers) };
            Action::Patch { target, status, patch }
        }
        other => other,
    };
    claimed.actions.into_iter().map(with_finalizer).collect()
}

/// Computes the next actions for an unfinished Job.
fn step(run: &JobContext<'_>) -> Outcome {
    let tally = Tally::of(run);
    let new_verdict = if run.verdict.is_some() { None } else { verdict::evaluate(run, &tally) };
    let mut outcome = match (&run.verdict, &new_verdict) {
        (Some(Verdict { result: JobResult::Failure, .. }), _) => {
            Outcome::of(run.active().map(|pod| run.delete(pod.entry())).collect())
        }
        (Some(_), _) => Outcome::of(run.active().map(|pod| run.discard(pod.entry())).collect()),
        // No pod is stopped until the reason is recorded in the status.
        (None, Some(_)) => Outcome::default(),
        (None, None) => pods::reconcile_pod_count(run, &tally),
    };
    outcome.actions.truncate(BURST);
    outcome
        .actions
        .extend(tally.to_untrack.iter().take(BURST).map(|pod| pod.entry().without_finalizer(TRACKING_FINALIZER)));
    outcome.requeue_within(verdict::until_deadline(run));
    outcome.actions.extend(status::report(run, &tally, new_verdict.as_ref()));
    outcome
}
