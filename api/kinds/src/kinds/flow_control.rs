//! FlowSchema and PriorityLevelConfiguration: API priority and fairness.

use serde_json::{Value, json};
use xebec_model::meta::conditions;
use xebec_model::value::{self, text};
use xebec_model::{FieldErrors, kinds as descriptors};

use crate::columns::{Column, cells};
use crate::kind::{Kind, Strategy};
use crate::validation;
use crate::validation::flow_control::{FLOW_SCHEMA_RULES, PRIORITY_LEVEL_RULES};

pub static FLOW_SCHEMA: Kind = Kind {
    generation: true,
    columns: &[
        Column::NAME,
        Column::text("PriorityLevel", "The priority level of matching requests.", |o, _| {
            cells::plain(o, "/spec/priorityLevelConfiguration/name")
        }),
        Column::number("MatchingPrecedence", "The order in which schemas are matched, lowest first.", |o, _| {
            cells::count(o, "/spec/matchingPrecedence")
        }),
        Column::text("DistinguisherMethod", "How requests are divided into flows.", |o, _| {
            cells::or_none(o, "/spec/distinguisherMethod/type")
        }),
        Column::AGE,
        Column::text("MissingPL", "Whether the referenced priority level is missing.", |o, _| {
            json!(conditions::find(o, "Dangling").and_then(|condition| text(condition, "/status")).unwrap_or("?"))
        }),
    ],
    rules: FLOW_SCHEMA_RULES,
    strategy: &FlowSchemaStrategy,
    ..Kind::new(&descriptors::FLOW_SCHEMA)
};

pub static PRIORITY_LEVEL_CONFIGURATION: Kind = Kind {
    generation: true,
    columns: &[
        Column::NAME,
        Column::text("Type", "Whether requests are limited or exempt.", |o, _| cells::plain(o, "/spec/type")),
        Column::text("NominalConcurrencyShares", "The share of the server's concurrency limit.", |o, _| {
            limited(o, "nominalConcurrencyShares")
        }),
        Column::text("Queues", "The number of queues.", |o, _| limited(o, "limitResponse/queuing/queues")),
        Column::text("HandSize", "The number of queues that a flow can be assigned to.", |o, _| {
            limited(o, "limitResponse/queuing/handSize")
        }),
        Column::text("QueueLengthLimit", "The maximum number of requests in a queue.", |o, _| {
            limited(o, "limitResponse/queuing/queueLengthLimit")
        }),
        Column::AGE,
    ],
    rules: PRIORITY_LEVEL_RULES,
    strategy: &PriorityLevelStrategy,
    ..Kind::new(&descriptors::PRIORITY_LEVEL_CONFIGURATION)
};

fn limited(level: &Value, field: &str) -> Value {
    cells::scalar(level, &format!("/spec/limited/{field}"), "<none>")
}

struct FlowSchemaStrategy;

impl Strategy for FlowSchemaStrategy {
    fn default(&self, schema: &mut Value) {
        if let Some(spec) = value::child(schema, "spec") {
            value::fill_number(spec, "matchingPrecedence", 1000);
        }
    }

    fn validate(&self, schema: &Value) -> FieldErrors {
        validation::flow_control::flow_schema(schema)
    }
}

struct PriorityLevelStrategy;

impl Strategy for PriorityLevelStrategy {
    fn default(&self, level: &mut Value) {
        let Some(spec) = value::child(level, "spec") else { return };
        let is_exempt = spec["type"] == "Exempt";
        if let Some(exempt) = Some(&mut *spec).filter(|_| is_exempt).and_then(|spec| value::child(spec, "exempt")) {
            value::fill(exempt, "nominalConcurrencyShares", 0);
            value::fill(exempt, "lendablePercent", 0);
        }
        let Some(limited) = value::existing(spec, "limited") else { return };
        value::fill(limited, "nominalConcurrencyShares", 30);
        value::fill(limited, "lendablePercent", 0);
        let Some(response) = value::existing(limited, "limitResponse") else { return };
        if let Some(queuing) = value::existing(response, "queuing") {
            [("queues", 64), ("handSize", 8), ("queueLengthLimit", 50)]
                .iter()
                .for_each(|(field, number)| value::fill_number(queuing, field, *number));
        }
    }

    fn validate(&self, level: &Value) -> FieldErrors {
        validation::flow_control::priority_level(level)
    }
}
