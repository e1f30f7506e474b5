//! PriorityClass: a named pod priority.

use serde_json::Value;
use xebec_model::{FieldErrors, kinds as descriptors};

use crate::checks::rule::FieldRule;
use crate::columns::{Column, cells};
use crate::defaults::FieldDefault;
use crate::kind::{Kind, Strategy};
use crate::validation;

pub static PRIORITY_CLASS: Kind = Kind {
    generation: true,
    columns: &[
        Column::NAME,
        Column::number("Value", "The priority value.", |o, _| cells::count(o, "/value")),
        Column::text("Global-Default", "Whether this is the default for pods without a priority class.", |o, _| {
            cells::flag(o, "/globalDefault")
        })
        .boolean(),
        Column::AGE,
        Column::text("PreemptionPolicy", "Whether pods of this class may preempt lower-priority pods.", |o, _| {
            cells::plain(o, "/preemptionPolicy")
        }),
    ],
    defaults: &[FieldDefault::text("preemptionPolicy", "PreemptLowerPriority")],
    rules: &[
        FieldRule::one_of("preemptionPolicy", &["Never", "PreemptLowerPriority"]),
        FieldRule::immutable("value"),
        FieldRule::immutable("preemptionPolicy"),
    ],
    strategy: &PriorityClassStrategy,
    ..Kind::new(&descriptors::PRIORITY_CLASS)
};

struct PriorityClassStrategy;

impl Strategy for PriorityClassStrategy {
    fn validate(&self, class: &Value) -> FieldErrors {
        validation::priority_class::validate(class)
    }
}
