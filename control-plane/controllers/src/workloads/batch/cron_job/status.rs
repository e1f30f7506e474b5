//! CronJob status: the active Jobs, the last schedule time and the last successful time.

use jiff::Timestamp;
use serde_json::{Value, json};
use xebec_model::value::{list, text};

use super::CronJob;
use crate::action::{Action, EventType};
use crate::state::Entry;
use crate::time::parse;
use crate::workloads::status;

fn time(cron_job: &CronJob<'_>, pointer: &str) -> Option<Timestamp> {
    text(&cron_job.status, pointer).and_then(parse)
}

/// Returns the latest schedule time for which a Job was created. Also checks the Jobs, because the status may lag
/// behind them.
pub(super) fn last_schedule_time(cron_job: &CronJob<'_>) -> Option<Timestamp> {
    let latest_job_time = cron_job.runs.iter().filter_map(|run| run.scheduled).max();
    latest_job_time.max(time(cron_job, "/lastScheduleTime"))
}

/// Returns the status patch, if anything changed, and events for Jobs that are no longer active. `current_schedule` is
/// the schedule time that is being handled now.
pub(super) fn report(cron_job: &CronJob<'_>, current_schedule: Option<Timestamp>) -> Vec<Action> {
    let mut desired = cron_job.status.as_object().cloned().unwrap_or_default();
    let succeeded = cron_job.runs.iter().filter_map(|run| run.completed).max();
    let times = [
        ("lastScheduleTime", current_schedule.max(last_schedule_time(cron_job))),
        ("lastSuccessfulTime", succeeded.max(time(cron_job, "/lastSuccessfulTime"))),
    ];
    for (field, timestamp) in times {
        desired.extend(timestamp.map(|timestamp| (field.to_owned(), json!(timestamp.to_string()))));
    }
    let active: Vec<Value> = cron_job.active().map(|run| reference(run.entry)).collect();
    match active.is_empty() {
        true => drop(desired.remove("active")),
        false => drop(desired.insert("active".to_owned(), Value::Array(active))),
    }
    let patch = status::report(cron_job.entry, &cron_job.status, &Value::Object(desired));
    patch.into_iter().chain(inactive_job_events(cron_job)).collect()
}

fn reference(job: &Entry) -> Value {
    let meta = job.meta();
    json!({"apiVersion": "batch/v1", "kind": "Job", "name": meta.name, "namespace": meta.namespace, "uid": meta.uid})
}

/// Returns events for the Jobs in `status.active` that have finished or no longer exist.
fn inactive_job_events(cron_job: &CronJob<'_>) -> impl Iterator<Item = Action> {
    list(&cron_job.status, "/active").iter().filter_map(move |reference| {
        let name = text(reference, "/name").unwrap_or_default();
        let run = cron_job.runs.iter().find(|run| reference["uid"] == run.entry.meta().uid);
        let (reason, message) = match run.map(|run| run.end) {
            None => ("MissingJob", format!("Active job went missing: {name}")),
            Some(Some(end)) => ("SawCompletedJob", format!("Saw completed job: {name}, condition: {}", end.as_str())),
            Some(None) => return None,
        };
        Some(Action::Emit(cron_job.event(EventType::Normal, reason, message)))
    })
}
