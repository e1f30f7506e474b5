//! PodDisruptionBudget: limits how many pods of an application may be voluntarily disrupted at once.

use serde_json::Value;
use xebec_model::{FieldErrors, kinds as descriptors};

use crate::checks;
use crate::checks::rule::FieldRule;
use crate::columns::{Column, cells};
use crate::kind::{Kind, Strategy};
use crate::validation;

pub static POD_DISRUPTION_BUDGET: Kind = Kind {
    generation: true,
    needs_version: true,
    columns: &[
        Column::NAME,
        Column::text("Min Available", "The minimum number of pods that must stay available.", |o, _| {
            cells::scalar(o, "/spec/minAvailable", "N/A")
        }),
        Column::text("Max Unavailable", "The maximum number of pods that may be unavailable.", |o, _| {
            cells::scalar(o, "/spec/maxUnavailable", "N/A")
        }),
        Column::number("Allowed Disruptions", "The number of pods that may currently be disrupted.", |o, _| {
            cells::count(o, "/status/disruptionsAllowed")
        }),
        Column::AGE,
    ],
    rules: &[
        FieldRule::selector("spec.selector"),
        FieldRule::one_of("spec.unhealthyPodEvictionPolicy", &["AlwaysAllow", "IfHealthyBudget"]),
    ],
    strategy: &BudgetStrategy,
    ..Kind::new(&descriptors::POD_DISRUPTION_BUDGET)
};

struct BudgetStrategy;

impl Strategy for BudgetStrategy {
    fn validate(&self, budget: &Value) -> FieldErrors {
        checks::typed(budget, validation::budget::validate)
    }
}
