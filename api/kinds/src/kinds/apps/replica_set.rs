//! ReplicaSet: maintains a number of identical pods.

use serde_json::Value;
use xebec_model::field::FieldErrors;
use xebec_model::kinds as descriptors;
use xebec_model::value::{self, number};

use crate::checks;
use crate::columns::{Column, cells};
use crate::kind::{Kind, Strategy};
use crate::{defaults, validation};

pub static REPLICA_SET: Kind = Kind {
    generation: true,
    columns: &[
        Column::NAME,
        Column::number("Desired", "The desired number of replicas.", |o, _| cells::count(o, "/spec/replicas")),
        Column::number("Current", "The current number of replicas.", |o, _| cells::count(o, "/status/replicas")),
        Column::number("Ready", "The number of ready replicas.", |o, _| cells::count(o, "/status/readyReplicas")),
        Column::AGE,
        Column::text("Containers", "The names of the containers.", cells::template_containers).wide(),
        Column::text("Images", "The images of the containers.", cells::template_images).wide(),
        Column::text("Selector", "The label selector for the pods.", cells::selector).wide(),
    ],
    selectable: |o| vec![("status.replicas", number(o, "/status/replicas").unwrap_or(0).to_string())],
    strategy: &ReplicaSetStrategy,
    ..Kind::new(&descriptors::REPLICA_SET)
};

struct ReplicaSetStrategy;

impl Strategy for ReplicaSetStrategy {
    fn default(&self, object: &mut Value) {
        let Some(spec) = value::child(object, "spec") else { return };
        value::fill(spec, "replicas", 1);
        defaults::pod::template(spec);
    }

    fn validate(&self, object: &Value) -> FieldErrors {
        checks::typed(object, validation::workload::replica_set)
    }

    fn validate_update(&self, new: &Value, old: &Value) -> FieldErrors {
        validation::workload::selector_is_immutable(new, old)
    }
}
