//! Match conditions: whether a webhook or policy applies to a request.

use serde_json::Value as Json;
use xebec_model::cel::{self, Bindings, Budget, Environment, Expression, MATCH_CONDITIONS_COST_LIMIT, Type, Value};
use xebec_model::field::{FieldError, FieldErrors, FieldPath};
use xebec_model::value::text;

/// Compiled match conditions, all of which must be true.
#[derive(Debug, Default)]
pub struct MatchConditions(Vec<Condition>);

#[derive(Debug)]
struct Condition {
    name: String,
    expression: Expression,
}

impl MatchConditions {
    /// Compiles the `matchConditions` list at `path`. Conditions that do not compile are reported in `errors` and
    /// skipped.
    pub fn compile(listed: &[Json], environment: &Environment, path: &FieldPath, errors: &mut FieldErrors) -> Self {
        let compiled = listed.iter().enumerate().filter_map(|(index, condition)| {
            let at = path.index(index).child("expression");
            let expression = expression(text(condition, "/expression")?, &Type::Bool, environment, &at, errors)?;
            Some(Condition { name: text(condition, "/name").unwrap_or_default().to_owned(), expression })
        });
        Self(compiled.collect())
    }

    /// Like [`Self::compile`], but fails if any condition does not compile.
    pub fn try_compile(listed: &[Json], environment: &Environment) -> Result<Self, FieldErrors> {
        let mut errors = FieldErrors::new();
        let compiled = Self::compile(listed, environment, &FieldPath::new("matchConditions"), &mut errors);
        if errors.is_empty() { Ok(compiled) } else { Err(errors) }
    }

    /// Whether there are no conditions, so that every request matches.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether all conditions are true. A false condition takes precedence over errors in others; otherwise the first
    /// error is returned.
    pub fn matches(&self, bindings: &dyn Bindings) -> Result<bool, String> {
        let mut budget = Budget::new(MATCH_CONDITIONS_COST_LIMIT);
        let mut first_error = None;
        for Condition { name, expression } in &self.0 {
            match cel::evaluate(expression, bindings, &mut budget) {
                Ok(Value::Bool(true)) => {}
                Ok(Value::Bool(false)) => return Ok(false),
                Ok(_) => {
                    first_error.get_or_insert(format!("match condition '{name}' did not evaluate to a boolean"));
                }
                Err(error) => drop(first_error.get_or_insert(format!("match condition '{name}': {error}"))),
            }
        }
        first_error.map_or(Ok(true), Err)
    }
}

/// Compiles a non-empty expression with the given result type. On failure, appends to `errors` and returns `None`.
pub(super) fn expression(
    source: &str,
    result_type: &Type,
    environment: &Environment,
    at: &FieldPath,
    errors: &mut FieldErrors,
) -> Option<Expression> {
    if source.trim().is_empty() {
        errors.push(FieldError::required(at, "must not be empty"));
        return None;
    }
    cel::compile(source, result_type, environment, at, errors)
}
