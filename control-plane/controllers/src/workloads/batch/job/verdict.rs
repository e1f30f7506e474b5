//! Decides whether a Job has succeeded or failed, and why. The result is recorded as a condition before the controller
//! acts on it.

use std::time::Duration;

use k8s_openapi::api::batch::v1::SuccessPolicyRule;
use serde_json::Value;
use xebec_model::value::{list, text};
use xebec_model::workloads::indexes::Indexes;

use super::context::{JobContext, PodStage};
use super::failure_policy::FailureAction;
use super::tally::Tally;

/// The default `backoffLimit`.
const DEFAULT_BACKOFF_LIMIT: usize = 6;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum JobResult {
    Success,
    Failure,
}

/// The result that a Job will have once its pods have terminated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Verdict {
    pub(super) result: JobResult,
    pub(super) reason: String,
    pub(super) message: String,
}

impl Verdict {
    fn success(reason: &str, message: &str) -> Self {
        Self { result: JobResult::Success, reason: reason.to_owned(), message: message.to_owned() }
    }

    fn failure(reason: &str, message: &str) -> Self {
        Self { result: JobResult::Failure, reason: reason.to_owned(), message: message.to_owned() }
    }
}

fn condition<'a>(status: &'a Value, condition_type: &str) -> Option<&'a Value> {
    list(status, "/conditions")
        .iter()
        .find(|condition| condition["type"] == condition_type && condition["status"] == "True")
}

/// Returns the Job's `Complete` or `Failed` condition, if it has finished.
pub(in crate::workloads::batch) fn finished_condition(status: &Value) -> Option<&Value> {
    condition(status, "Complete").or_else(|| condition(status, "Failed"))
}

/// Returns the verdict already recorded in the status. Success takes precedence over any later failure.
pub(super) fn recorded(status: &Value) -> Option<Verdict> {
    let read = |name: &str, result: JobResult| {
        let condition = condition(status, name)?;
        let field = |pointer| text(condition, pointer).unwrap_or_default().to_owned();
        Some(Verdict { result, reason: field("/reason"), message: field("/message") })
    };
    read("SuccessCriteriaMet", JobResult::Success).or_else(|| read("FailureTarget", JobResult::Failure))
}

/// One criterion that can decide a Job's result.
type VerdictCheck = fn(&JobContext<'_>, &Tally<'_>) -> Option<Verdict>;

/// The first check that returns a verdict wins.
const CHECKS: [VerdictCheck; 6] =
    [by_failure_policy, by_backoff_limit, by_deadline, by_failed_indexes, by_success_policy, by_completions];

/// Derives a verdict from the pod results.
pub(super) fn evaluate(run: &JobContext<'_>, tally: &Tally<'_>) -> Option<Verdict> {
    CHECKS.iter().find_map(|check| check(run, tally))
}

fn by_failure_policy(_: &JobContext<'_>, tally: &Tally<'_>) -> Option<Verdict> {
    let mut failures = tally.failures.iter().chain(tally.held.values());
    failures.find_map(|failure| match &failure.action {
        FailureAction::FailJob(message) => Some(Verdict::failure("PodFailurePolicy", message)),
        _ => None,
    })
}

fn by_backoff_limit(run: &JobContext<'_>, tally: &Tally<'_>) -> Option<Verdict> {
    let limit = run.spec.backoff_limit.unwrap_or(DEFAULT_BACKOFF_LIMIT);
    let is_exceeded = tally.failed > limit || restarts(run).is_some_and(|restarts| restarts >= limit.max(1));
    is_exceeded.then(|| Verdict::failure("BackoffLimitExceeded", "Job has reached the specified backoff limit"))
}

/// Returns the total container restart count if `restartPolicy` is `OnFailure`.
fn restarts(run: &JobContext<'_>) -> Option<usize> {
    text(&run.spec.template, "/spec/restartPolicy").filter(|policy| *policy == "OnFailure")?;
    let pods = run.pods.iter().filter(|pod| matches!(pod.stage, PodStage::Active | PodStage::Terminating));
    Some(pods.filter_map(|pod| usize::try_from(pod.replica.info.all_restarts).ok()).sum())
}

fn deadline(run: &JobContext<'_>) -> Option<Option<Duration>> {
    let seconds = run.spec.active_deadline_seconds.filter(|_| !run.spec.is_suspended())?;
    let start = run.reported.start_time.as_ref()?.0;
    Some(run.now.until(start, Duration::from_secs(seconds)))
}

/// Returns the time left until `activeDeadlineSeconds` expires for an undecided Job.
pub(super) fn until_deadline(run: &JobContext<'_>) -> Option<Duration> {
    deadline(run).flatten().filter(|_| run.verdict.is_none())
}

fn by_deadline(run: &JobContext<'_>, _: &Tally<'_>) -> Option<Verdict> {
    deadline(run)?.is_none().then(|| {
        let message = "Job was active longer than specified deadline";
        Verdict::failure("DeadlineExceeded", message)
    })
}

fn by_failed_indexes(run: &JobContext<'_>, tally: &Tally<'_>) -> Option<Verdict> {
    let failed = tally.failed_indexes.len();
    if run.spec.max_failed_indexes.is_some_and(|max| failed > max) {
        let message = "Job has exceeded the specified maximal number of failed indexes";
        return Some(Verdict::failure("MaxFailedIndexesExceeded", message));
    }
    let all_tried = failed > 0 && failed + tally.succeeded >= run.spec.completions.unwrap_or(0);
    all_tried.then(|| Verdict::failure("FailedIndexes", "Job has failed indexes"))
}

fn by_success_policy(run: &JobContext<'_>, tally: &Tally<'_>) -> Option<Verdict> {
    let rules = &run.spec.success_policy.as_ref()?.rules;
    let index = rules.iter().position(|rule| is_met(rule, &tally.completed))?;
    Some(Verdict::success("SuccessPolicy", &format!("Matched rules at index {index}")))
}

/// Whether `succeededCount` of the listed indexes have completed (of all indexes, if none are listed). Without a count,
/// all listed indexes must have completed.
fn is_met(rule: &SuccessPolicyRule, completed: &Indexes) -> bool {
    let count = rule.succeeded_count.and_then(|count| usize::try_from(count).ok());
    let listed = rule.succeeded_indexes.as_deref().and_then(|text| Indexes::parse(text).ok());
    match (listed, count) {
        (Some(listed), count) => completed.intersection_len(&listed) >= count.unwrap_or(listed.len()).max(1),
        (None, Some(count)) => rule.succeeded_indexes.is_none() && completed.len() >= count,
        (None, None) => false,
    }
}

/// Without `completions`, one success is enough, but active pods may finish their work.
fn by_completions(run: &JobContext<'_>, tally: &Tally<'_>) -> Option<Verdict> {
    let is_complete = tally.succeeded >= run.spec.completions.unwrap_or(1) && run.active().next().is_none();
    is_complete.then(|| Verdict::success("CompletionsReached", "Reached expected number of succeeded pods"))
}
