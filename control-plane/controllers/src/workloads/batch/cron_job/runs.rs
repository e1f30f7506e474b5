//! The Jobs of a CronJob, and the history limits for finished Jobs.

use jiff::Timestamp;
use serde::Deserialize;
use serde_json::Value;
use xebec_model::value::text;

use super::CronJob;
use crate::action::Action;
use crate::resource::Resource;
use crate::state::owners::controlled;
use crate::state::{ClusterState, Entry};
use crate::time::parse;
use crate::workloads::batch::job::finished_condition;

/// The annotation with a Job's scheduled time. Jobs created manually (`kubectl create job --from`) do not have it.
pub(super) const SCHEDULED_TIME_ANNOTATION: &str = "batch.kubernetes.io/cronjob-scheduled-timestamp";

/// How a Job finished.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum JobResult {
    Complete,
    Failed,
}

impl JobResult {
    pub(super) fn as_str(self) -> &'static str {
        match self {
            Self::Complete => "Complete",
            Self::Failed => "Failed",
        }
    }
}

/// A Job owned by a CronJob.
pub(super) struct JobRun<'a> {
    pub(super) entry: &'a Entry,
    pub(super) scheduled: Option<Timestamp>,
    pub(super) end: Option<JobResult>,
    /// When the Job succeeded.
    pub(super) completed: Option<Timestamp>,
    started: Option<Timestamp>,
}

#[derive(Deserialize)]
struct Job {
    #[serde(default)]
    status: Value,
}

/// Returns the Jobs that a CronJob controls.
pub(super) fn runs<'a>(state: &'a ClusterState, cron_job: &Entry) -> Vec<JobRun<'a>> {
    controlled(state, cron_job, Resource::JOBS).filter_map(read).collect()
}

fn read(entry: &Entry) -> Option<JobRun<'_>> {
    let Job { status } = entry.object.decode().ok()?;
    let condition = finished_condition(&status);
    let end =
        condition.map(|finished| if finished["type"] == "Complete" { JobResult::Complete } else { JobResult::Failed });
    let time = |pointer| text(&status, pointer).and_then(parse);
    let scheduled = entry.meta().annotations.get(SCHEDULED_TIME_ANNOTATION).and_then(|time| parse(time));
    Some(JobRun { entry, scheduled, end, completed: time("/completionTime"), started: time("/startTime") })
}

/// Deletes the oldest finished Jobs that exceed the history limits for successful and failed Jobs.
pub(super) fn clean_up(cron_job: &CronJob<'_>) -> Vec<Action> {
    let limits = [
        (JobResult::Complete, cron_job.spec.successful_jobs_history_limit),
        (JobResult::Failed, cron_job.spec.failed_jobs_history_limit),
    ];
    let surplus = limits.into_iter().filter_map(|(end, limit)| Some(surplus(cron_job, end, limit?)));
    surplus.flatten().map(|run| cron_job.delete(run)).collect()
}

fn surplus<'a>(cron_job: &'a CronJob<'a>, end: JobResult, limit: usize) -> Vec<&'a JobRun<'a>> {
    let ended = cron_job.runs.iter().filter(|run| run.end == Some(end) && !run.entry.is_deleting());
    let mut ended: Vec<&JobRun<'_>> = ended.collect();
    ended.sort_by_key(|run| (run.started, &run.entry.reference.name));
    ended.truncate(ended.len().saturating_sub(limit));
    ended
}
