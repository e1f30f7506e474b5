//! Deployment: replicated pods with rolling updates.

use serde_json::{Value, json};
use xebec_model::field::FieldErrors;
use xebec_model::kinds as descriptors;
use xebec_model::value::{self, number};

use crate::checks;
use crate::columns::{Column, cells};
use crate::kind::{Kind, Strategy};
use crate::{defaults, validation};

pub static DEPLOYMENT: Kind = Kind {
    generation: true,
    columns: &[
        Column::NAME,
        Column::text("Ready", "The number of ready replicas out of the desired number.", |o, _| ready(o)),
        Column::number("Up-to-date", "The number of replicas with the latest pod template.", |o, _| {
            cells::count(o, "/status/updatedReplicas")
        }),
        Column::number("Available", "The number of replicas that have been ready for minReadySeconds.", |o, _| {
            cells::count(o, "/status/availableReplicas")
        }),
        Column::AGE,
        Column::text("Containers", "The names of the containers.", cells::template_containers).wide(),
        Column::text("Images", "The images of the containers.", cells::template_images).wide(),
        Column::text("Selector", "The label selector for the pods.", cells::selector).wide(),
    ],
    strategy: &DeploymentStrategy,
    ..Kind::new(&descriptors::DEPLOYMENT)
};

fn ready(deployment: &Value) -> Value {
    let ready = number(deployment, "/status/readyReplicas").unwrap_or(0);
    json!(format!("{ready}/{}", number(deployment, "/spec/replicas").unwrap_or(0)))
}

struct DeploymentStrategy;

impl Strategy for DeploymentStrategy {
    fn default(&self, object: &mut Value) {
        let Some(spec) = value::child(object, "spec") else { return };
        value::fill(spec, "replicas", 1);
        rollout_defaults(spec);
        defaults::pod::template(spec);
    }

    fn validate(&self, object: &Value) -> FieldErrors {
        checks::typed(object, validation::workload::deployment)
    }

    fn validate_update(&self, new: &Value, old: &Value) -> FieldErrors {
        validation::workload::selector_is_immutable(new, old)
    }
}

/// By default, a rollout replaces 25% of the pods at a time and fails after ten minutes without progress.
fn rollout_defaults(spec: &mut Value) {
    value::fill(spec, "revisionHistoryLimit", 10);
    value::fill(spec, "progressDeadlineSeconds", 600);
    let Some(strategy) = value::child(spec, "strategy") else { return };
    value::fill(strategy, "type", "RollingUpdate");
    if strategy["type"] != "RollingUpdate" {
        return;
    }
    if let Some(rolling) = value::child(strategy, "rollingUpdate") {
        value::fill(rolling, "maxUnavailable", "25%");
        value::fill(rolling, "maxSurge", "25%");
    }
}
