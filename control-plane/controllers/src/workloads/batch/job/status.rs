//! Job status: pod counts, uncounted terminated pods and conditions.

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};
use xebec_model::meta::conditions::{self, Condition};

use super::context::{JobContext, JobPod, event, is_tracked};
use super::tally::Tally;
use super::verdict::{JobResult, Verdict};
use crate::action::{Action, EventType, ObjectEvent};
use crate::workloads::status;

/// Maximum number of pods in `uncountedTerminatedPods`, to keep the status small.
const MAX_UNCOUNTED_PODS: usize = 500;

/// Failure reasons that are used unchanged as event reasons.
const FAILURE_REASONS: [&str; 5] =
    ["BackoffLimitExceeded", "DeadlineExceeded", "FailedIndexes", "MaxFailedIndexesExceeded", "PodFailurePolicy"];

/// Returns the status patch, if anything changed. `new_verdict` is the result decided in this reconcile.
pub(super) fn report(run: &JobContext<'_>, tally: &Tally<'_>, new_verdict: Option<&Verdict>) -> Option<Action> {
    let mut status = run.status.as_object().cloned().unwrap_or_default();
    set_counts(run, tally, &mut status);
    let mut object = json!({ "status": status });
    let event = set_conditions(run, new_verdict, &mut object);
    let patch = status::report(run.entry, &run.status, &object["status"])?;
    Some(match event {
        Some(event) => patch.with_event(event),
        None => patch,
    })
}

fn set_counts(run: &JobContext<'_>, tally: &Tally<'_>, status: &mut Map<String, Value>) {
    let active = run.active().count();
    let ready = run.active().filter(|pod| pod.replica.info.ready).count();
    status.insert("ready".into(), json!(ready));
    status.insert("terminating".into(), json!(run.terminating().count()));
    let UncountedPods { succeeded, failed, counted } = UncountedPods::next(run, tally);
    let total = |before: i64, more: usize| usize::try_from(before).unwrap_or(0) + more;
    let done = if run.spec.is_indexed() { tally.completed.len() } else { total(run.reported.succeeded, counted[0]) };
    let failures = total(run.reported.failed, counted[1]);
    for (field, number) in [("active", active), ("succeeded", done), ("failed", failures)] {
        set_or_remove(status, field, (number > 0).then(|| json!(number)));
    }
    let lists = [("succeeded", succeeded), ("failed", failed)].into_iter().filter(|(_, uids)| !uids.is_empty());
    let uncounted: Map<String, Value> = lists.map(|(field, uids)| (field.to_owned(), json!(uids))).collect();
    set_or_remove(status, "uncountedTerminatedPods", (!uncounted.is_empty()).then_some(Value::Object(uncounted)));
    let completed = Some(&tally.completed).filter(|indexes| !indexes.is_empty());
    set_or_remove(status, "completedIndexes", completed.map(|indexes| json!(indexes.to_string())));
    let failed_indexes = run.spec.backoff_limit_per_index.map(|_| json!(tally.failed_indexes.to_string()));
    set_or_remove(status, "failedIndexes", failed_indexes);
}

/// Sets a field, or removes it for `None`, because the API omits empty values.
fn set_or_remove(status: &mut Map<String, Value>, field: &str, value: Option<Value>) {
    match value {
        Some(value) => drop(status.insert(field.to_owned(), value)),
        None => drop(status.remove(field)),
    }
}

/// The next value of `uncountedTerminatedPods`.
struct UncountedPods<'a> {
    succeeded: BTreeSet<&'a str>,
    failed: BTreeSet<&'a str>,
    /// How many previously listed pods have lost their finalizer and now move to the counters: `[succeeded, failed]`.
    counted: [usize; 2],
}

impl<'a> UncountedPods<'a> {
    fn next(run: &'a JobContext<'_>, tally: &'a Tally<'_>) -> Self {
        let tracked = run.pods.iter().filter(|pod| is_tracked(pod.entry()));
        let tracked: BTreeSet<&str> = tracked.map(JobPod::uid).collect();
        let before = &run.reported.uncounted_terminated_pods;
        let [mut succeeded, mut failed] = [&before.succeeded, &before.failed]
            .map(|uids| uids.iter().map(String::as_str).filter(|uid| tracked.contains(uid)).collect::<BTreeSet<_>>());
        let counted = [before.succeeded.len() - succeeded.len(), before.failed.len() - failed.len()];
        let free_slots = |listed: usize| MAX_UNCOUNTED_PODS.saturating_sub(listed);
        succeeded.extend(tally.successes.iter().take(free_slots(succeeded.len() + failed.len())).map(JobPod::uid));
        failed.extend(
            tally.failures.iter().take(free_slots(succeeded.len() + failed.len())).map(|failure| failure.pod.uid()),
        );
        Self { succeeded, failed, counted }
    }
}

/// Sets the conditions and returns the event for the transition, if any.
fn set_conditions(run: &JobContext<'_>, new_verdict: Option<&Verdict>, object: &mut Value) -> Option<ObjectEvent> {
    let now = run.now.rfc3339();
    let mut set = |condition_type, verdict: &Verdict| {
        let Verdict { reason, message, .. } = verdict;
        conditions::set(object, Condition { condition_type, status: "True", reason, message }, &now);
    };
    match (new_verdict, &run.verdict) {
        (Some(verdict), _) => {
            set(if verdict.result == JobResult::Success { "SuccessCriteriaMet" } else { "FailureTarget" }, verdict);
            set_start_time(run, false, object);
            None
        }
        (None, Some(verdict)) if has_stopped(run) => {
            set(if verdict.result == JobResult::Success { "Complete" } else { "Failed" }, verdict);
            if verdict.result == JobResult::Success {
                object["status"]["completionTime"] = json!(now);
            }
            Some(finished_event(run, verdict))
        }
        (None, Some(_)) => None,
        (None, None) => suspend_or_resume(run, object),
    }
}

/// Whether no pod is active, terminating or still has the tracking finalizer.
fn has_stopped(run: &JobContext<'_>) -> bool {
    run.active().chain(run.terminating()).next().is_none() && !run.pods.iter().any(|pod| is_tracked(pod.entry()))
}

fn finished_event(run: &JobContext<'_>, verdict: &Verdict) -> ObjectEvent {
    if verdict.result == JobResult::Success {
        return run.event("Completed", "Job completed".to_owned());
    }
    let reason = FAILURE_REASONS.iter().find(|reason| **reason == verdict.reason).copied().unwrap_or("Failed");
    event(run.entry, EventType::Warning, reason, verdict.message.clone())
}

/// Sets `startTime`. Resuming a Job resets it.
fn set_start_time(run: &JobContext<'_>, reset: bool, object: &mut Value) {
    if reset || run.reported.start_time.is_none() && !run.spec.is_suspended() {
        object["status"]["startTime"] = json!(run.now.rfc3339());
    }
}

fn suspend_or_resume(run: &JobContext<'_>, object: &mut Value) -> Option<ObjectEvent> {
    let (was_suspended, is_suspended) = (conditions::is_true(object, "Suspended"), run.spec.is_suspended());
    set_start_time(run, was_suspended && !is_suspended, object);
    if was_suspended == is_suspended {
        return None;
    }
    let (status, reason, message, event_reason) = match is_suspended {
        true => ("True", "JobSuspended", "Job suspended", "Suspended"),
        false => ("False", "JobResumed", "Job resumed", "Resumed"),
    };
    conditions::set(object, Condition { condition_type: "Suspended", status, reason, message }, &run.now.rfc3339());
    Some(run.event(event_reason, message.to_owned()))
}
