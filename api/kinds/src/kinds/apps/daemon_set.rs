//! DaemonSet: runs a pod on each node.

use serde_json::Value;
use xebec_model::{FieldErrors, kinds as descriptors, value};

use crate::checks;
use crate::checks::rule::FieldRule;
use crate::columns::{Column, cells};
use crate::defaults::FieldDefault;
use crate::kind::{Kind, Strategy};
use crate::{defaults, validation};

pub static DAEMON_SET: Kind = Kind {
    generation: true,
    columns: &[
        Column::NAME,
        Column::number("Desired", "The number of nodes that should run the pod.", |o, _| {
            cells::count(o, "/status/desiredNumberScheduled")
        }),
        Column::number("Current", "The number of nodes that run the pod.", |o, _| {
            cells::count(o, "/status/currentNumberScheduled")
        }),
        Column::number("Ready", "The number of nodes on which the pod is ready.", |o, _| {
            cells::count(o, "/status/numberReady")
        }),
        Column::number("Up-to-date", "The number of nodes that run the latest pod template.", |o, _| {
            cells::count(o, "/status/updatedNumberScheduled")
        }),
        Column::number(
            "Available",
            "The number of nodes on which the pod has been ready for minReadySeconds.",
            |o, _| cells::count(o, "/status/numberAvailable"),
        ),
        Column::text("Node Selector", "The node selector of the pod template.", |o, _| {
            cells::map(o, "/spec/template/spec/nodeSelector")
        }),
        Column::AGE,
        Column::text("Containers", "The names of the containers.", cells::template_containers).wide(),
        Column::text("Images", "The images of the containers.", cells::template_images).wide(),
        Column::text("Selector", "The label selector for the pods.", cells::selector).wide(),
    ],
    defaults: &[
        FieldDefault::number("spec.revisionHistoryLimit", 10),
        FieldDefault::text("spec.updateStrategy.type", "RollingUpdate"),
    ],
    rules: &[
        FieldRule::at_least("spec.minReadySeconds", 0),
        FieldRule::at_least("spec.revisionHistoryLimit", 0),
        FieldRule::one_of("spec.updateStrategy.type", &["OnDelete", "RollingUpdate"]),
        FieldRule::immutable("spec.selector"),
    ],
    strategy: &DaemonSetStrategy,
    ..Kind::new(&descriptors::DAEMON_SET)
};

/// The annotation that counts template changes, for clients of the early API versions.
const TEMPLATE_GENERATION: &str = "deprecated.daemonset.template.generation";

struct DaemonSetStrategy;

fn set_template_generation(set: &mut Value, count: i64) {
    let Some(metadata) = value::child(set, "metadata") else { return };
    if let Some(annotations) = value::child(metadata, "annotations") {
        annotations[TEMPLATE_GENERATION] = count.to_string().into();
    }
}

fn template_generation(set: &Value) -> i64 {
    let text = set["metadata"]["annotations"][TEMPLATE_GENERATION].as_str();
    text.and_then(|text| text.parse().ok()).unwrap_or(1)
}

impl Strategy for DaemonSetStrategy {
    fn default(&self, set: &mut Value) {
        let Some(spec) = value::child(set, "spec") else { return };
        defaults::pod::template(spec);
        let strategy = value::existing(spec, "updateStrategy").filter(|strategy| strategy["type"] == "RollingUpdate");
        if let Some(rolling) = strategy.and_then(|strategy| value::child(strategy, "rollingUpdate")) {
            value::fill(rolling, "maxUnavailable", 1);
            value::fill(rolling, "maxSurge", 0);
        }
    }

    fn prepare_create(&self, set: &mut Value) {
        set_template_generation(set, 1);
    }

    fn prepare_update(&self, new: &mut Value, old: &Value) {
        let changed = new["spec"]["template"] != old["spec"]["template"];
        set_template_generation(new, template_generation(old) + i64::from(changed));
    }

    fn validate(&self, set: &Value) -> FieldErrors {
        checks::typed(set, validation::workload::daemon_set)
    }
}
