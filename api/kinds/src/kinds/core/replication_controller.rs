//! ReplicationController: maintains a number of identical pods. Superseded by ReplicaSet.

use serde_json::Value;
use xebec_model::value::{self, entries, number};
use xebec_model::{FieldErrors, kinds as descriptors};

use crate::checks;
use crate::checks::rule::FieldRule;
use crate::columns::{Column, cells};
use crate::defaults::FieldDefault;
use crate::kind::{Kind, Strategy};
use crate::{defaults, validation};

pub static REPLICATION_CONTROLLER: Kind = Kind {
    orphans: true,
    generation: true,
    columns: &[
        Column::NAME,
        Column::number("Desired", "The desired number of replicas.", |o, _| cells::count(o, "/spec/replicas")),
        Column::number("Current", "The current number of replicas.", |o, _| cells::count(o, "/status/replicas")),
        Column::number("Ready", "The number of ready replicas.", |o, _| cells::count(o, "/status/readyReplicas")),
        Column::AGE,
        Column::text("Containers", "The names of the containers.", cells::template_containers).wide(),
        Column::text("Images", "The images of the containers.", cells::template_images).wide(),
        Column::text("Selector", "The label selector for the pods.", |o, _| cells::map(o, "/spec/selector")).wide(),
    ],
    selectable: |o| vec![("status.replicas", number(o, "/status/replicas").unwrap_or(0).to_string())],
    defaults: &[FieldDefault::number("spec.replicas", 1)],
    rules: &[FieldRule::at_least("spec.replicas", 0), FieldRule::at_least("spec.minReadySeconds", 0)],
    strategy: &ReplicationControllerStrategy,
    ..Kind::new(&descriptors::REPLICATION_CONTROLLER)
};

struct ReplicationControllerStrategy;

impl Strategy for ReplicationControllerStrategy {
    /// The labels and the selector default to the labels of the pod template.
    fn default(&self, object: &mut Value) {
        let labels =
            object.pointer("/spec/template/metadata/labels").cloned().filter(|l| entries(l, "").next().is_some());
        if let Some(labels) = labels {
            let unlabelled = entries(object, "/metadata/labels").next().is_none();
            if let Some(metadata) = value::child(object, "metadata").filter(|_| unlabelled) {
                metadata["labels"] = labels.clone();
            }
            let has_no_selector = entries(object, "/spec/selector").next().is_none();
            if let Some(spec) = value::child(object, "spec").filter(|_| has_no_selector) {
                spec["selector"] = labels;
            }
        }
        if let Some(spec) = value::child(object, "spec") {
            defaults::pod::template(spec);
        }
    }

    fn validate(&self, object: &Value) -> FieldErrors {
        checks::typed(object, validation::workload::replication_controller)
    }
}
