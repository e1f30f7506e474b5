//! HorizontalPodAutoscaler: scales a workload with its load. `v2` is the storage version; `v1` has fields only for CPU
//! and carries the rest in annotations.

mod cells;
mod v1;

use serde_json::Value;
use xebec_model::{FieldErrors, kinds as descriptors, names};

use crate::checks;
use crate::checks::rule::FieldRule;
use crate::columns::Column;
use crate::defaults::FieldDefault;
use crate::kind::{Kind, StoredAs, Strategy};
use crate::{defaults, validation};

pub static HORIZONTAL_POD_AUTOSCALER: Kind = Kind {
    columns: &[
        Column::NAME,
        Column::text("Reference", "The workload that is scaled.", |o, _| cells::reference(o)),
        Column::text("Targets", "The current and target values of the metrics.", |o, _| cells::targets(o)),
        Column::text("MinPods", "The minimum number of replicas.", |o, _| {
            crate::columns::cells::scalar(o, "/spec/minReplicas", "<unset>")
        }),
        Column::number("MaxPods", "The maximum number of replicas.", |o, _| {
            crate::columns::cells::count(o, "/spec/maxReplicas")
        }),
        Column::number("Replicas", "The current number of replicas.", |o, _| {
            crate::columns::cells::count(o, "/status/currentReplicas")
        }),
        Column::AGE,
    ],
    defaults: &[FieldDefault::number("spec.minReplicas", 1)],
    rules: &[
        FieldRule::required("spec.scaleTargetRef.kind"),
        FieldRule::named("spec.scaleTargetRef.kind", names::path_segment),
        FieldRule::required("spec.scaleTargetRef.name"),
        FieldRule::named("spec.scaleTargetRef.name", names::path_segment),
        FieldRule::required("spec.scaleTargetRef"),
        FieldRule::required("spec.metrics[].object.describedObject"),
        FieldRule::required("spec.metrics[].object.describedObject.kind"),
        FieldRule::named("spec.metrics[].object.describedObject.kind", names::path_segment),
        FieldRule::required("spec.metrics[].object.describedObject.name"),
        FieldRule::named("spec.metrics[].object.describedObject.name", names::path_segment),
        FieldRule::amount("spec.behavior.scaleDown.tolerance"),
        FieldRule::amount("spec.behavior.scaleUp.tolerance"),
        FieldRule::at_least("spec.minReplicas", 1),
        FieldRule::at_least("spec.maxReplicas", 1),
        FieldRule::one_of("spec.metrics[].type", &validation::autoscaler::METRIC_TYPES),
    ],
    strategy: &AutoscalerStrategy,
    ..Kind::new(&descriptors::HORIZONTAL_POD_AUTOSCALER)
};

pub static HORIZONTAL_POD_AUTOSCALER_V1: Kind = Kind {
    kept_as: Some(&StoredAs { kind: &HORIZONTAL_POD_AUTOSCALER, read: v1::from_v2, write: v1::to_v2 }),
    ..Kind::new(&descriptors::HORIZONTAL_POD_AUTOSCALER_V1)
};

struct AutoscalerStrategy;

impl Strategy for AutoscalerStrategy {
    fn default(&self, autoscaler: &mut Value) {
        defaults::autoscaler::apply_defaults(autoscaler);
    }

    fn validate(&self, autoscaler: &Value) -> FieldErrors {
        checks::typed(autoscaler, validation::autoscaler::validate)
    }
}
