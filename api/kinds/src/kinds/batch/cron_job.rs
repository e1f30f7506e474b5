//! CronJob: creates Jobs on a schedule.

use jiff::Timestamp;
use serde_json::{Value, json};
use xebec_model::value::{self, list, text};
use xebec_model::{FieldErrors, kinds as descriptors};

use crate::checks::rule::FieldRule;
use crate::columns::{Column, age, cells};
use crate::defaults::FieldDefault;
use crate::kind::{Kind, Strategy};
use crate::{defaults, validation};

pub static CRON_JOB: Kind = Kind {
    generation: true,
    columns: &[
        Column::NAME,
        Column::text("Schedule", "The schedule, in cron format.", |o, _| cells::plain(o, "/spec/schedule")),
        Column::text("Timezone", "The time zone of the schedule.", |o, _| cells::or_none(o, "/spec/timeZone")),
        Column::text("Suspend", "Whether new Jobs are suspended.", |o, _| json!(suspend(o))),
        Column::number("Active", "The number of running Jobs.", |o, _| cells::length(o, "/status/active")),
        Column::text("Last Schedule", "The time since a Job was last scheduled.", last_schedule),
        Column::AGE,
        Column::text("Containers", "The names of the containers.", |o, _| containers(o, "/name")).wide(),
        Column::text("Images", "The images of the containers.", |o, _| containers(o, "/image")).wide(),
        Column::text("Selector", "The label selector for the pods.", |o, _| {
            cells::selector_at(o, "/spec/jobTemplate/spec/selector")
        })
        .wide(),
    ],
    defaults: &[
        FieldDefault::text("spec.concurrencyPolicy", "Allow"),
        FieldDefault::flag("spec.suspend", false),
        FieldDefault::number("spec.successfulJobsHistoryLimit", 3),
        FieldDefault::number("spec.failedJobsHistoryLimit", 1),
    ],
    rules: &[
        FieldRule::required("spec.schedule"),
        FieldRule::one_of("spec.concurrencyPolicy", &["Allow", "Forbid", "Replace"]),
        FieldRule::forbidden("spec.jobTemplate.spec.selector", "`selector` will be auto-generated"),
        FieldRule::labels("spec.jobTemplate.spec.template.metadata.labels"),
        FieldRule::at_least("spec.startingDeadlineSeconds", 0),
        FieldRule::at_least("spec.successfulJobsHistoryLimit", 0),
        FieldRule::at_least("spec.failedJobsHistoryLimit", 0),
    ],
    strategy: &CronJobStrategy,
    ..Kind::new(&descriptors::CRON_JOB)
};

fn suspend(cron_job: &Value) -> &'static str {
    match cron_job.pointer("/spec/suspend") {
        Some(Value::Bool(true)) => "True",
        Some(Value::Bool(false)) => "False",
        _ => "<unset>",
    }
}

fn last_schedule(cron_job: &Value, now: Timestamp) -> Value {
    match text(cron_job, "/status/lastScheduleTime") {
        Some(time) => json!(age::since(Some(time), now)),
        None => json!("<none>"),
    }
}

fn containers(cron_job: &Value, field: &str) -> Value {
    let containers = list(cron_job, "/spec/jobTemplate/spec/template/spec/containers");
    cells::join(containers.iter().filter_map(|container| text(container, field)))
}

struct CronJobStrategy;

impl Strategy for CronJobStrategy {
    /// Only the pod template is defaulted here; the Job gets its own defaults when it is created.
    fn default(&self, cron_job: &mut Value) {
        let template = value::child(cron_job, "spec").and_then(|spec| value::child(spec, "jobTemplate"));
        if let Some(spec) = template.and_then(|template| value::child(template, "spec")) {
            defaults::pod::template(spec);
        }
    }

    fn validate(&self, cron_job: &Value) -> FieldErrors {
        validation::cron_job::validate(cron_job)
    }

    fn is_ratcheted(&self, field: &str) -> bool {
        field == "spec.timeZone"
    }
}
