//! The CronJob controller: creates Jobs on a schedule.
//!
//! A scheduled time is due if it has passed and is later than the last one that ran, which is recorded in the status
//! and on the Jobs. If several times were missed, only the latest runs, provided that it is within
//! `startingDeadlineSeconds`.
//!
//! # Why no scheduled time runs twice
//! A Job is named after the minute for which it was scheduled, so a second Job for that minute collides with the first.
//! No time runs after a later one: if the clock is set back, the controller waits until the clock has caught up.

mod runs;
mod status;

use std::collections::BTreeSet;
use std::time::Duration;

use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};
use runs::{JobRun, SCHEDULED_TIME_ANNOTATION, runs};
use serde::Deserialize;
use serde_json::{Value, json};
use xebec_model::workloads::cron::{Schedule, time_zone};

use crate::action::{Action, EventType, ObjectEvent, Outcome, Propagation};
use crate::key::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::state::owners::owner_reference;
use crate::state::{ClusterState, Entry, Transition};
use crate::time::ClockReading;
use crate::workloads::spec_and_status::SpecAndStatus;

const COMPONENT: &str = "cronjob-controller";
/// The maximum requeue delay, which bounds how long a forward clock jump goes unnoticed.
const MAX_REQUEUE_DELAY: Duration = Duration::from_secs(60);
/// The number of missed start times above which a warning is emitted.
const MAX_MISSED_SCHEDULES: usize = 100;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Spec {
    schedule: String,
    time_zone: Option<String>,
    concurrency_policy: Option<String>,
    starting_deadline_seconds: Option<i64>,
    successful_jobs_history_limit: Option<usize>,
    failed_jobs_history_limit: Option<usize>,
    suspend: Option<bool>,
    #[serde(default)]
    job_template: Value,
}

/// A CronJob with the Jobs that it owns.
struct CronJob<'a> {
    state: &'a ClusterState,
    entry: &'a Entry,
    spec: Spec,
    status: Value,
    runs: Vec<JobRun<'a>>,
    now: ClockReading,
}

pub(crate) fn interest(state: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let key = |object: &ObjectRef| Key::new(Controller::CronJob, object.clone());
    match change.object.resource {
        Resource::CRON_JOBS if change.after.is_some() => drop(keys.insert(key(change.object))),
        Resource::JOBS => {
            let owners = change.sides().filter_map(|job| state.by_uid(job.controller_uid()?));
            let owners = owners.filter(|owner| owner.reference.resource == Resource::CRON_JOBS);
            keys.extend(owners.map(|owner| key(&owner.reference)));
        }
        _ => {}
    }
}

pub(crate) fn reconcile(state: &ClusterState, object: &ObjectRef, now: ClockReading) -> Outcome {
    let Some(entry) = state.get(object) else { return Outcome::default() };
    let Ok(SpecAndStatus { spec, status }) = entry.object.decode::<SpecAndStatus<Spec>>() else {
        return Outcome::default();
    };
    let cron_job = CronJob { state, entry, spec, status, runs: runs(state, entry), now };
    if entry.is_deleting() {
        return Outcome::of(status::report(&cron_job, None));
    }
    let step = if cron_job.spec.suspend == Some(true) { ScheduleStep::default() } else { cron_job.next() };
    let report = status::report(&cron_job, step.scheduled_time);
    // Delete old Jobs only once the status has recorded everything that is derived from them.
    let actions = if report.is_empty() { runs::clean_up(&cron_job) } else { Vec::new() };
    let mut outcome = Outcome { actions, requeue: step.wait };
    outcome.actions.extend(step.event.map(Action::Emit));
    match step.create.is_empty() {
        true => outcome.actions.extend(report),
        // Record the schedule time in the status only after the Job has been created.
        false => outcome.actions.push(Action::InOrder(step.create.into_iter().chain(report).collect())),
    }
    outcome
}

/// What the schedule requires now.
#[derive(Default)]
struct ScheduleStep {
    /// The actions, in order, that start the Job for a due time.
    create: Vec<Action>,
    /// The scheduled time that these actions run.
    scheduled_time: Option<Timestamp>,
    event: Option<ObjectEvent>,
    wait: Option<Duration>,
}

impl CronJob<'_> {
    fn next(&self) -> ScheduleStep {
        let name = self.spec.time_zone.as_deref();
        let Some(zone) = time_zone(name) else {
            let message = format!("invalid timeZone: {:?}: unknown time zone", name.unwrap_or_default());
            return self.event_only(EventType::Warning, "UnknownTimeZone", message);
        };
        match Schedule::parse(&self.spec.schedule) {
            Ok(schedule) => self.run_schedule(&schedule, &zone),
            Err(error) => {
                let message = format!("unparseable schedule: {:?} : {error}", self.spec.schedule);
                self.event_only(EventType::Warning, "UnparseableSchedule", message)
            }
        }
    }

    fn event_only(&self, kind: EventType, reason: &'static str, message: String) -> ScheduleStep {
        ScheduleStep { event: Some(self.event(kind, reason, message)), ..ScheduleStep::default() }
    }

    fn run_schedule(&self, schedule: &Schedule, zone: &TimeZone) -> ScheduleStep {
        let now = self.now.whole_seconds();
        let until_next = schedule.next(now, zone).and_then(|next| self.now.until(next, Duration::ZERO));
        let (due, too_many_missed) = schedule.last(self.earliest_time(now), now, zone, MAX_MISSED_SCHEDULES);
        let Some(due) = due.filter(|due| !self.job_exists(*due)) else {
            return ScheduleStep {
                wait: until_next.map(|until_next| until_next.min(MAX_REQUEUE_DELAY)),
                ..ScheduleStep::default()
            };
        };
        let forbids = self.spec.concurrency_policy.as_deref() == Some("Forbid");
        if forbids && self.active().next().is_some() {
            let message =
                "Not starting job because prior execution is running and concurrency policy is Forbid".to_owned();
            let step = self.event_only(EventType::Normal, "JobAlreadyActive", message);
            // The event is emitted once per scheduled time. The end of the active Job triggers another reconciliation.
            return ScheduleStep { wait: until_next, ..step };
        }
        let message = "too many missed start times. Set or decrease .spec.startingDeadlineSeconds or check clock skew";
        let event = too_many_missed.then(|| self.event(EventType::Warning, "TooManyMissedTimes", message.to_owned()));
        let create = self.delete_replaced().chain([self.create(due, zone)]).collect();
        ScheduleStep {
            create,
            scheduled_time: Some(due),
            event,
            wait: until_next.map(|until_next| until_next.min(MAX_REQUEUE_DELAY)),
        }
    }

    /// Returns the time after which scheduled times are due: the last one that ran, or the starting deadline if that is
    /// later.
    fn earliest_time(&self, now: Timestamp) -> Timestamp {
        let created = self.entry.created();
        let last_run = status::last_schedule_time(self).or(created).unwrap_or(now);
        let deadline = self.spec.starting_deadline_seconds.and_then(|seconds| {
            // A time that is exactly as old as the deadline is still due.
            now.checked_sub(SignedDuration::from_secs(seconds.saturating_add(1))).ok()
        });
        deadline.map_or(last_run, |deadline| deadline.max(last_run))
    }

    fn job_name(&self, due: Timestamp) -> String {
        format!("{}-{}", self.entry.reference.name, due.as_second() / 60)
    }

    fn job_exists(&self, due: Timestamp) -> bool {
        self.state.get(&self.entry.reference.sibling(Resource::JOBS, &self.job_name(due))).is_some()
    }

    /// Returns the scheduled Jobs that have not finished.
    fn active(&self) -> impl Iterator<Item = &JobRun<'_>> {
        self.runs.iter().filter(|run| run.scheduled.is_some() && run.end.is_none())
    }

    /// Returns the deletions of the active Jobs that the next Job replaces.
    fn delete_replaced(&self) -> impl Iterator<Item = Action> {
        let replaces = self.spec.concurrency_policy.as_deref() == Some("Replace");
        let active = self.active().filter(move |run| replaces && !run.entry.is_deleting());
        active.map(move |run| self.delete(run))
    }

    fn delete(&self, run: &JobRun<'_>) -> Action {
        let propagation = Some(Propagation::Background);
        let delete = Action::Delete { target: run.entry.uid_target(), grace_seconds: None, propagation };
        let message = format!("Deleted job {}", run.entry.reference.name);
        delete.with_event(self.event(EventType::Normal, "SuccessfulDelete", message))
    }

    fn create(&self, due: Timestamp, zone: &TimeZone) -> Action {
        let (name, namespace) = (self.job_name(due), self.entry.reference.namespace.to_string());
        let template = &self.spec.job_template;
        let offset = zone.to_offset(due);
        let time = if offset.seconds() == 0 { due.to_string() } else { due.display_with_offset(offset).to_string() };
        let mut metadata =
            json!({"name": name, "namespace": namespace, "ownerReferences": [owner_reference(self.entry)]});
        for field in ["labels", "annotations"] {
            if let Some(value) = template.pointer(&format!("/metadata/{field}")) {
                metadata[field] = value.clone();
            }
        }
        metadata["annotations"][SCHEDULED_TIME_ANNOTATION] = json!(time);
        let object = json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": template["spec"]});
        let create = Action::Create { resource: Resource::JOBS, namespace, object };
        create.with_event(self.event(EventType::Normal, "SuccessfulCreate", format!("Created job {name}")))
    }

    fn event(&self, kind: EventType, reason: &'static str, message: String) -> ObjectEvent {
        self.entry.event(COMPONENT, kind, reason, message)
    }
}
