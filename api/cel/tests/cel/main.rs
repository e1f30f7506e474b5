//! Black-box tests of the CEL crate: evaluation results, compile errors, and resource limits on user expressions.

mod bounds;
mod functions;
mod language;
mod types;

use xebec_cel::{Bindings, Budget, Environment, EnvironmentBuilder, Expression, Type, Value, Variables};

/// The value of the `object` variable, which has type `dyn`.
const OBJECT: &str = r#"{"name": "web", "spec": {"replicas": 3, "ports": [80, 443], "ratio": 0.5, "paused": false, "none": null},
    "labels": {"app": "shop", "tier": "front"}}"#;

pub(crate) fn environment() -> Environment {
    EnvironmentBuilder::standard().build().with("object", Type::Dyn).with("text", Type::String)
}

pub(crate) fn variables() -> Variables {
    let object: serde_json::Value = serde_json::from_str(OBJECT).expect("the input is valid JSON");
    Variables::new().with("object", Value::from(&object)).with("text", Value::text("hello"))
}

/// Returns the result or error of an expression as a string, for table tests.
pub(crate) fn outcome(text: &str) -> String {
    let variables = variables();
    outcome_with(text, &environment(), &variables)
}

pub(crate) fn outcome_with(text: &str, environment: &Environment, bindings: &dyn Bindings) -> String {
    let expression = match Expression::compile(text, environment) {
        Ok(expression) => expression,
        Err(error) => return format!("refused: {}", error.message),
    };
    match expression.evaluate(bindings, &mut Budget::new(1_000_000)) {
        Ok(Value::Optional(None)) => "optional.none()".to_owned(),
        Ok(value) => value
            .to_json(&mut Budget::new(1_000_000))
            .map_or_else(|_| format!("a {}", value.type_name()), |json| json.to_string()),
        Err(error) => format!("failed: {error}"),
    }
}

/// Asserts that each expression has the expected outcome.
pub(crate) fn check(table: &[(&str, &str)]) {
    let mismatches: Vec<String> = table
        .iter()
        .filter_map(|(text, expected)| {
            let found = outcome(text);
            (found != *expected).then(|| format!("{text}\n  expected {expected}\n  found    {found}"))
        })
        .collect();
    assert!(mismatches.is_empty(), "{} wrong:\n{}", mismatches.len(), mismatches.join("\n"));
}
