//! Converts a selector in `-l` syntax to a LabelSelector object.

use anyhow::{Result, bail};
use serde_json::{Map, Value, json};
use xebec_model::LabelSelector;
use xebec_model::selectors::Operator;

/// Converts a selector such as `app=web,tier in (a,b)` to `matchLabels` and `matchExpressions`.
pub(super) fn selector_of(text: &str) -> Result<Value> {
    let (mut labels, mut expressions) = (Map::new(), Vec::new());
    for requirement in LabelSelector::parse(text)?.requirements() {
        let key = &requirement.key;
        let (operator, values) = match &requirement.operator {
            Operator::In(values) if values.len() == 1 => {
                labels.extend(values.iter().map(|value| (key.clone(), json!(value))));
                continue;
            }
            Operator::In(values) => ("In", Some(values)),
            Operator::NotIn(values) => ("NotIn", Some(values)),
            Operator::Exists => ("Exists", None),
            Operator::DoesNotExist => ("DoesNotExist", None),
            Operator::GreaterThan(_) | Operator::LessThan(_) => {
                bail!("{key}: the < and > operators are not supported in an object's selector")
            }
        };
        let mut expression = json!({ "key": key, "operator": operator });
        if let Some(values) = values {
            expression["values"] = json!(values);
        }
        expressions.push(expression);
    }
    let mut selector = json!({});
    if !labels.is_empty() {
        selector["matchLabels"] = Value::Object(labels);
    }
    if !expressions.is_empty() {
        selector["matchExpressions"] = Value::Array(expressions);
    }
    Ok(selector)
}
