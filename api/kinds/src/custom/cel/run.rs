//! Evaluates the validation rules of a schema against an object.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::Value as Json;
use xebec_model::cel::{self, Budget, EvaluationError, Value, Variables};
use xebec_model::field::{FieldError, FieldErrors, FieldPath};

use super::convert::convert;
use super::declare::NodeRole;
use super::{RuleReason, ValidationRule};
use crate::custom::structural::{ListType, Structural};
use crate::custom::validate::type_of;
use crate::schema::Path;

/// Returns the rule violations of an object that passed schema validation. `old` is `None` on create.
pub(in crate::custom) fn run(root: &Structural, object: &Json, old: Option<&Json>) -> FieldErrors {
    run_with_budget(Budget::new(cel::PER_OBJECT_COST_LIMIT), root, (object, old))
}

fn run_with_budget(budget: Budget, root: &Structural, (object, old): NewAndOld<'_>) -> FieldErrors {
    let mut errors = FieldErrors::new();
    let mut runner = Runner { budget, stopped: false, errors: &mut errors };
    runner.visit(root, (object, old), &Path::Root, NodeRole::Object);
    errors
}

struct Runner<'a> {
    budget: Budget,
    /// Set once the budget is exhausted and that has been reported.
    stopped: bool,
    errors: &'a mut FieldErrors,
}

/// A value and its old value, if any.
type NewAndOld<'a> = (&'a Json, Option<&'a Json>);

impl Runner<'_> {
    fn visit(&mut self, schema: &Structural, (new, old): NewAndOld<'_>, path: &Path<'_>, root: NodeRole) {
        if !schema.cel.has_rules || self.stopped {
            return;
        }
        self.rules(schema, (new, old), path, root);
        match new {
            Json::Object(fields) => {
                for (name, value, field) in fields.iter().filter_map(|(n, v)| Some((n, v, schema.field(n)?))) {
                    let old = old.and_then(|old| old.get(name));
                    self.visit(field, (value, old), &child_path(schema, path, name), NodeRole::Nested);
                }
            }
            Json::Array(items) => {
                let Some(item) = schema.items.as_deref().filter(|item| item.cel.has_rules) else { return };
                let before = OldItems::new(&schema.list, old);
                for (index, value) in items.iter().enumerate() {
                    let old = before.get(value);
                    self.visit(item, (value, old), &Path::Index(path, index), NodeRole::Nested);
                }
            }
            _ => {}
        }
    }

    fn rules(&mut self, schema: &Structural, (new, old): NewAndOld<'_>, path: &Path<'_>, root: NodeRole) {
        if schema.cel.rules.is_empty() {
            return;
        }
        let unchanged = old == Some(new);
        let applicable = |rule: &&Arc<ValidationRule>| match (rule.transition, old) {
            (true, None) => rule.optional_old,
            (true, Some(_)) => true,
            (false, _) => !unchanged,
        };
        let applicable: Vec<_> = schema.cel.rules.iter().filter(applicable).collect();
        if applicable.is_empty() {
            return;
        }
        // Only transition rules need the old value.
        let before =
            old.filter(|_| applicable.iter().any(|rule| rule.transition)).map(|old| convert(schema, old, root));
        let variables = Variables::new().with("self", convert(schema, new, root));
        for rule in applicable {
            let variables = match (&before, rule.optional_old) {
                (Some(old), true) => variables.clone().with("oldSelf", Value::some(old.clone())),
                (None, true) => variables.clone().with("oldSelf", Value::Optional(None)),
                (Some(old), false) => variables.clone().with("oldSelf", old.clone()),
                (None, false) => variables.clone(),
            };
            self.rule(rule, &variables, new, path);
        }
    }

    fn rule(&mut self, rule: &ValidationRule, variables: &Variables, new: &Json, path: &Path<'_>) {
        if self.stopped {
            return;
        }
        let type_name = type_of(new);
        match cel::evaluate(&rule.expression, variables, &mut self.budget) {
            Ok(Value::Bool(true)) => {}
            Ok(Value::Bool(false)) => {
                let message = self.message(rule, variables);
                let path = error_path(path, rule.field.as_deref());
                self.errors.push(rule_error(rule.reason, &path, (new, type_name), message));
            }
            Ok(other) => self.errors.push(FieldError::invalid(
                &path.field_path(),
                type_name,
                format!("rule evaluated to {}, not bool", other.type_name()),
            )),
            Err(EvaluationError::OutOfBudget) if self.budget.is_exhausted() => {
                self.stopped = true;
                let detail =
                    "validation failed due to running out of cost budget, no further validation rules will be run";
                self.errors.push(FieldError::invalid(&path.field_path(), type_name, detail));
            }
            Err(error) => {
                let name = rule.message.as_deref().unwrap_or_else(|| rule.expression.text());
                let detail = format!("{error} evaluating rule: {name}");
                self.errors.push(FieldError::invalid(&path.field_path(), type_name, detail));
            }
        }
    }

    /// Returns the result of `messageExpression`, falling back to `message` and then to the rule text.
    fn message(&mut self, rule: &ValidationRule, variables: &Variables) -> String {
        let expression = rule.message_expression.as_ref();
        let computed = expression.and_then(|expression| cel::message(expression, variables, &mut self.budget));
        computed
            .or_else(|| rule.message.clone())
            .unwrap_or_else(|| format!("failed rule: {}", rule.expression.text().trim()))
    }
}

/// Returns the path of an object field or map entry.
fn child_path<'a>(schema: &Structural, path: &'a Path<'a>, name: &'a str) -> Path<'a> {
    if schema.properties.contains_key(name) { Path::Key(path, name) } else { Path::Entry(path, name) }
}

fn error_path(path: &Path<'_>, field: Option<&str>) -> FieldPath {
    let path = path.field_path();
    match field {
        None => path,
        Some(field) if field.starts_with('[') => FieldPath::new(format!("{path}{field}")),
        Some(field) => path.child(field),
    }
}

fn rule_error(reason: RuleReason, path: &FieldPath, (value, type_name): (&Json, &str), message: String) -> FieldError {
    match reason {
        RuleReason::Invalid => FieldError::invalid(path, type_name, message),
        RuleReason::Forbidden => FieldError::forbidden(path, message),
        RuleReason::Required => FieldError::required(path, message),
        RuleReason::Duplicate => FieldError { detail: message, ..FieldError::duplicate(path, value.clone()) },
    }
}

/// The old items of a list, indexed by their keys.
struct OldItems<'a> {
    keys: &'a [String],
    old: BTreeMap<Identity, &'a Json>,
}

/// The key values of an item, as strings.
type Identity = Vec<Option<String>>;

impl<'a> OldItems<'a> {
    /// If several items have the same keys, the first is used.
    fn new(list: &'a ListType, old: Option<&'a Json>) -> Self {
        let ListType::Map(keys) = list else { return Self { keys: &[], old: BTreeMap::new() } };
        let items = old.and_then(Json::as_array).into_iter().flatten();
        Self { keys, old: items.rev().map(|item| (identity(keys, item), item)).collect() }
    }

    fn get(&self, item: &Json) -> Option<&'a Json> {
        if self.old.is_empty() { None } else { self.old.get(&identity(self.keys, item)).copied() }
    }
}

fn identity(keys: &[String], item: &Json) -> Identity {
    keys.iter().map(|key| item.get(key).map(Json::to_string)).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::custom::read::read;

    /// Regression test: a rule that passed using the last unit of budget must not cause later rules to be skipped
    /// silently.
    #[test]
    fn invalid_object_is_rejected_with_any_budget() {
        let rules = json!([{"rule": "self.a == 1"}, {"rule": "self.a == 2"}]);
        let schema =
            json!({"type": "object", "properties": {"a": {"type": "integer"}}, "x-kubernetes-validations": rules});
        let root = read(&schema, &FieldPath::default()).unwrap_or_else(|errors| panic!("{errors}"));
        for units in 0..50 {
            let errors = run_with_budget(Budget::new(units), &root, (&json!({"a": 1}), None));
            assert!(!errors.is_empty(), "the object was accepted with a budget of {units}");
        }
    }
}
