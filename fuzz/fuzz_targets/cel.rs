//! CEL expressions: the input either fails to compile or is evaluated within its cost budget. Converting the result has
//! its own budget.
#![cfg_attr(not(test), no_main)]

use std::sync::LazyLock;

use libfuzzer_sys::fuzz_target;
use serde_json::json;
use xebec_model::cel::{self, Budget, Environment, Expression, Type, Value, Variables};

/// Low enough that no input runs for long.
const COST_BUDGET: u64 = 20_000;

static ENVIRONMENT: LazyLock<Environment> = LazyLock::new(|| {
    let environment = cel::environment().with("object", Type::Dyn).with("text", Type::String);
    environment.with_objects("Object")
});

fuzz_target!(|text: &str| {
    let Ok(expression) = Expression::compile(text, &ENVIRONMENT) else { return };
    let object = json!({"name": "web", "n": 3, "ports": [80, 443], "ratio": 0.5, "paused": false, "none": null,
        "labels": {"app": "shop", "tier": "front"}, "cpu": "500m", "time": "2030-01-02T03:04:05Z", "ip": "10.0.0.1"});
    let variables = Variables::new().with("object", Value::from(&object)).with("text", Value::text("hello"));
    let mut budget = Budget::new(COST_BUDGET);
    let first = expression.evaluate(&variables, &mut budget);
    let remaining = budget.remaining();
    let mut second_budget = Budget::new(COST_BUDGET);
    let second = expression.evaluate(&variables, &mut second_budget);
    assert_eq!((first.is_ok(), remaining), (second.is_ok(), second_budget.remaining()), "evaluation is deterministic");
    if let Ok(value) = first {
        drop(value.to_json(&mut Budget::new(COST_BUDGET)));
    }
});
