//! Handles a finished Job: stops its leftover pods and deletes it after `ttlSecondsAfterFinished`.

use std::time::Duration;

use xebec_model::value::text;

use super::context::{JobContext, JobPod, PodStage, TRACKING_FINALIZER, is_tracked};
use super::{BURST, verdict};
use crate::action::{Action, Outcome, Propagation};
use crate::time::parse;

pub(super) fn reconcile(run: &JobContext<'_>) -> Outcome {
    let mut outcome = Outcome::default();
    if !run.spec.is_managed_externally() {
        // A pod that was being created when the Job's result was decided may appear afterwards.
        let stop_late_pods = run.active().map(|pod| run.discard(pod.entry()));
        let inactive = run.pods.iter().filter(|pod| pod.stage != PodStage::Active).map(JobPod::entry);
        let remove_finalizers =
            inactive.filter(|pod| is_tracked(pod)).map(|pod| pod.without_finalizer(TRACKING_FINALIZER));
        outcome.actions.extend(stop_late_pods.chain(remove_finalizers).take(BURST));
    }
    expire(run, &mut outcome);
    outcome
}

/// Deletes the Job and its pods if the TTL has expired; otherwise requeues the Job for that time.
fn expire(run: &JobContext<'_>, outcome: &mut Outcome) {
    let Some(seconds) = run.spec.ttl_seconds_after_finished.filter(|_| !run.entry.is_deleting()) else { return };
    let finished_at =
        verdict::finished_condition(&run.status).and_then(|condition| text(condition, "/lastTransitionTime"));
    let Some(finished_at) = finished_at.and_then(parse) else { return };
    match run.now.until(finished_at, Duration::from_secs(seconds)) {
        Some(remaining) => outcome.requeue_within(Some(remaining)),
        None => outcome.actions.push(Action::Delete {
            target: run.entry.exact_target(),
            grace_seconds: None,
            propagation: Some(Propagation::Foreground),
        }),
    }
}
