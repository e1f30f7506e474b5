//! Makes Jobs at given times.
//!
//! A time is due when it has come since the last one that was served, which the status and the Jobs themselves remember. Of several that
//! were missed only the last is made good, if it is not too old (`startingDeadlineSeconds`).
//!
//! # Why no time is served twice
//! A Job is named for the minute that it was due, so a second one of that minute meets the first. And no time is served after a later one:
//! a clock that is set back makes this controller wait until the old time has come again.

mod runs;
mod status;

use std::collections::BTreeSet;
use std::time::Duration;

use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};
use serde::Deserialize;
use serde_json::{Value, json};
use xebec_api::cron::{Schedule, time_zone};

use crate::action::{Action, EventType, ObjectEvent, Outcome, Propagation};
use crate::controller::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::spec_and_status::SpecAndStatus;
use crate::time::Moment;
use crate::workload::owners::owner_reference;
use crate::world::{Entry, Transition, World};
use runs::{Run, SCHEDULED, runs};

const COMPONENT: &str = "cronjob-controller";
/// How long a clock that was set forward may go unnoticed.
const LOOK: Duration = Duration::from_secs(60);
/// Times that may be missed before somebody should know.
const MOST_MISSED: usize = 100;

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

/// A CronJob with the Jobs that are its own.
struct CronJob<'a> {
    world: &'a World,
    entry: &'a Entry,
    spec: Spec,
    status: Value,
    runs: Vec<Run<'a>>,
    now: Moment,
}

pub(crate) fn interest(world: &World, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let key = |object: &ObjectRef| Key::new(Controller::CronJob, object.clone());
    match change.object.resource {
        Resource::CRON_JOBS if change.after.is_some() => drop(keys.insert(key(change.object))),
        Resource::JOBS => {
            let owners = change.sides().filter_map(|job| world.by_uid(job.controller_uid()?));
            let owners = owners.filter(|owner| owner.reference.resource == Resource::CRON_JOBS);
            keys.extend(owners.map(|owner| key(&owner.reference)));
        }
        _ => {}
    }
}

pub(crate) fn reconcile(world: &World, object: &ObjectRef, now: Moment) -> Outcome {
    let Some(entry) = world.get(object) else { return Outcome::default() };
    let Ok(SpecAndStatus { spec, status }) = entry.object.decode::<SpecAndStatus<Spec>>() else {
        return Outcome::default();
    };
    let cron_job = CronJob { world, entry, spec, status, runs: runs(world, entry), now };
    if entry.is_deleting() {
        return Outcome::of(status::report(&cron_job, None));
    }
    let step = if cron_job.spec.suspend == Some(true) { Step::default() } else { cron_job.next() };
    let report = status::report(&cron_job, step.serves);
    // A Job goes only when the status has all that it can tell.
    let actions = if report.is_empty() { runs::clean_up(&cron_job) } else { Vec::new() };
    let mut outcome = Outcome { actions, requeue: step.wait };
    outcome.actions.extend(step.tell.map(Action::Emit));
    match step.create.is_empty() {
        true => outcome.actions.extend(report),
        // The status says that a time was served only when it has been.
        false => outcome.actions.push(Action::InOrder(step.create.into_iter().chain(report).collect())),
    }
    outcome
}

/// What there is to do for the schedule.
#[derive(Default)]
struct Step {
    /// What serves a time that is due, one after the other.
    create: Vec<Action>,
    /// That time.
    serves: Option<Timestamp>,
    tell: Option<ObjectEvent>,
    wait: Option<Duration>,
}

impl CronJob<'_> {
    fn next(&self) -> Step {
        let name = self.spec.time_zone.as_deref();
        let Some(zone) = time_zone(name) else {
            let message = format!("invalid timeZone: {:?}: unknown time zone", name.unwrap_or_default());
            return self.only_tell(EventType::Warning, "UnknownTimeZone", message);
        };
        match Schedule::parse(&self.spec.schedule) {
            Ok(schedule) => self.serve(&schedule, &zone),
            Err(why) => {
                let message = format!("unparseable schedule: {:?} : {why}", self.spec.schedule);
                self.only_tell(EventType::Warning, "UnparseableSchedule", message)
            }
        }
    }

    fn only_tell(&self, kind: EventType, reason: &'static str, message: String) -> Step {
        Step { tell: Some(self.event(kind, reason, message)), ..Step::default() }
    }

    fn serve(&self, schedule: &Schedule, zone: &TimeZone) -> Step {
        let now = self.now.whole_seconds();
        let left = schedule.next(now, zone).and_then(|next| self.now.until(next, Duration::ZERO));
        let (due, many) = schedule.last(self.served(now), now, zone, MOST_MISSED);
        let Some(due) = due.filter(|due| !self.is_made(*due)) else {
            return Step { wait: left.map(|left| left.min(LOOK)), ..Step::default() };
        };
        let forbids = self.spec.concurrency_policy.as_deref() == Some("Forbid");
        if forbids && self.active().next().is_some() {
            let message =
                "Not starting job because prior execution is running and concurrency policy is Forbid".to_owned();
            let told = self.only_tell(EventType::Normal, "JobAlreadyActive", message);
            // It is told once for each time, and what ends the Job makes this controller look again.
            return Step { wait: left, ..told };
        }
        let message = "too many missed start times. Set or decrease .spec.startingDeadlineSeconds or check clock skew";
        let tell = many.then(|| self.event(EventType::Warning, "TooManyMissedTimes", message.to_owned()));
        let create = self.replaced().chain([self.create(due, zone)]).collect();
        Step { create, serves: Some(due), tell, wait: left.map(|left| left.min(LOOK)) }
    }

    /// The time after which others are due: the last that was served, or one before which it is too late.
    fn served(&self, now: Timestamp) -> Timestamp {
        let created = self.entry.created();
        let served = status::last_schedule_time(self).or(created).unwrap_or(now);
        let deadline = self.spec.starting_deadline_seconds.and_then(|seconds| {
            // What is as old as the deadline is still good.
            now.checked_sub(SignedDuration::from_secs(seconds.saturating_add(1))).ok()
        });
        deadline.map_or(served, |deadline| deadline.max(served))
    }

    fn name_of(&self, due: Timestamp) -> String {
        format!("{}-{}", self.entry.reference.name, due.as_second() / 60)
    }

    fn is_made(&self, due: Timestamp) -> bool {
        self.world.get(&self.entry.reference.sibling(Resource::JOBS, &self.name_of(due))).is_some()
    }

    /// Those that were made for a time and have not ended.
    fn active(&self) -> impl Iterator<Item = &Run<'_>> {
        self.runs.iter().filter(|run| run.scheduled.is_some() && run.end.is_none())
    }

    /// The deletion of what the next Job takes the place of.
    fn replaced(&self) -> impl Iterator<Item = Action> {
        let replaces = self.spec.concurrency_policy.as_deref() == Some("Replace");
        let active = self.active().filter(move |run| replaces && !run.entry.is_deleting());
        active.map(move |run| self.delete(run))
    }

    fn delete(&self, run: &Run<'_>) -> Action {
        let propagation = Some(Propagation::Background);
        let delete = Action::Delete { target: run.entry.anyhow(), grace_seconds: None, propagation };
        let message = format!("Deleted job {}", run.entry.reference.name);
        delete.followed_by(self.event(EventType::Normal, "SuccessfulDelete", message))
    }

    fn create(&self, due: Timestamp, zone: &TimeZone) -> Action {
        let (name, namespace) = (self.name_of(due), self.entry.reference.namespace.to_string());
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
        metadata["annotations"][SCHEDULED] = json!(time);
        let object = json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": template["spec"]});
        let create = Action::Create { resource: Resource::JOBS, namespace, object };
        create.followed_by(self.event(EventType::Normal, "SuccessfulCreate", format!("Created job {name}")))
    }

    fn event(&self, kind: EventType, reason: &'static str, message: String) -> ObjectEvent {
        self.entry.event(COMPONENT, kind, reason, message)
    }
}
