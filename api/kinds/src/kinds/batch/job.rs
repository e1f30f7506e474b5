//! Job: runs pods until enough of them have succeeded.

use jiff::Timestamp;
use serde_json::{Value, json};
use xebec_model::meta::conditions;
use xebec_model::value::{self, number, text};
use xebec_model::{FieldErrors, kinds as descriptors};

use crate::checks;
use crate::columns::{Column, age, cells};
use crate::kind::{Kind, Strategy};
use crate::validation::job::RULES;
use crate::{defaults, validation};

pub static JOB: Kind = Kind {
    orphans: true,
    generation: true,
    columns: &[
        Column::NAME,
        Column::text("Status", "The status of the Job.", |o, _| json!(status(o))),
        Column::text("Completions", "The number of succeeded pods out of the required number.", |o, _| {
            json!(completions(o))
        }),
        Column::text("Duration", "How long the Job ran, or has been running.", duration),
        Column::AGE,
        Column::text("Containers", "The names of the containers.", cells::template_containers).wide(),
        Column::text("Images", "The images of the containers.", cells::template_images).wide(),
        Column::text("Selector", "The label selector for the pods.", cells::selector).wide(),
    ],
    selectable: |o| vec![("status.successful", number(o, "/status/succeeded").unwrap_or(0).to_string())],
    rules: RULES,
    strategy: &JobStrategy,
    ..Kind::new(&descriptors::JOB)
};

fn status(job: &Value) -> &'static str {
    let is = |condition| conditions::is_true(job, condition);
    match () {
        () if is("Complete") => "Complete",
        () if is("Failed") => "Failed",
        () if text(job, "/metadata/deletionTimestamp").is_some() => "Terminating",
        () if is("Suspended") => "Suspended",
        () if is("FailureTarget") => "FailureTarget",
        () if is("SuccessCriteriaMet") => "SuccessCriteriaMet",
        () => "Running",
    }
}

fn completions(job: &Value) -> String {
    let succeeded = number(job, "/status/succeeded").unwrap_or(0);
    let parallelism = number(job, "/spec/parallelism").unwrap_or(0);
    match number(job, "/spec/completions") {
        Some(wanted) => format!("{succeeded}/{wanted}"),
        None if parallelism > 1 => format!("{succeeded}/1 of {parallelism}"),
        None => format!("{succeeded}/1"),
    }
}

fn duration(job: &Value, now: Timestamp) -> Value {
    let time = |pointer| text(job, pointer).and_then(|time| time.parse::<Timestamp>().ok());
    let Some(start) = time("/status/startTime") else { return json!("") };
    let end = time("/status/completionTime").unwrap_or(now);
    json!(age::human(end.as_second() - start.as_second()))
}

/// A Job selects its pods by its UID, which cannot be guessed in advance.
struct JobStrategy;

impl Strategy for JobStrategy {
    fn default(&self, job: &mut Value) {
        if let Some(spec) = value::child(job, "spec") {
            defaults::job::spec(spec);
        }
        defaults::job::labels(job);
    }

    fn prepare_create(&self, job: &mut Value) {
        if job.pointer("/spec/manualSelector") != Some(&Value::Bool(true)) {
            defaults::job::select_by_uid(job);
            defaults::job::labels(job);
        }
    }

    fn validate(&self, job: &Value) -> FieldErrors {
        checks::typed(job, validation::job::validate)
    }

    fn validate_update(&self, new: &Value, old: &Value) -> FieldErrors {
        validation::job::validate_update(new, old)
    }
}
