//! CEL for Kubernetes: the language from `xebec-cel` plus the Kubernetes function libraries.
//!
//! [`environment`] is the base for all expressions in API objects: CRD validation rules, webhook match conditions and
//! admission policies. Each adds its own variables.

pub mod devices;
mod formats;
mod quantities;
pub mod string_formats;

use std::sync::LazyLock;

use xebec_cel::EnvironmentBuilder;
pub use xebec_cel::{
    Bindings, Budget, CompileError, Environment, EvaluationError, Expression, Field, GoRegex, ItemIdentity, Items, Key,
    MAX_LEVELS, Map, ObjectType, Size, Type, Value, Variables, parse_duration, parse_semver,
};

use crate::field::{FieldError, FieldErrors, FieldPath};

/// Cost limit for one expression, in [`Budget`] units.
pub const PER_EXPRESSION_COST_LIMIT: u64 = 1_000_000;

/// Cost limit for all expressions of one policy, or all validation rules of one object.
pub const PER_OBJECT_COST_LIMIT: u64 = 10_000_000;

/// Cost limit for all match conditions of one webhook or policy.
pub const MATCH_CONDITIONS_COST_LIMIT: u64 = PER_OBJECT_COST_LIMIT / 4;

/// Returns the base environment: no variables, and all functions except the admission ones.
pub fn environment() -> Environment {
    static BASE: LazyLock<Environment> = LazyLock::new(|| builder().build());
    BASE.clone()
}

/// Returns a builder with the functions of [`environment`], for environments that add more.
pub fn builder() -> EnvironmentBuilder {
    EnvironmentBuilder::standard().library(quantities::LIBRARY).library(formats::LIBRARY)
}

/// Maximum length of a message expression's result, in bytes.
const MAX_MESSAGE: usize = 5 << 10;

/// Evaluates a message expression. Returns `None` unless the result is a non-empty single line within the length limit.
pub fn message(expression: &Expression, bindings: &dyn Bindings, shared_budget: &mut Budget) -> Option<String> {
    let value = evaluate(expression, bindings, shared_budget).ok()?;
    let text = value.as_str()?.trim();
    (!text.is_empty() && text.len() <= MAX_MESSAGE && !text.contains('\n')).then(|| text.to_owned())
}

/// Compiles an expression with the given result type. On failure, appends to `errors` and returns `None`.
pub fn compile(
    source: &str,
    result_type: &Type,
    environment: &Environment,
    at: &FieldPath,
    errors: &mut FieldErrors,
) -> Option<Expression> {
    let to_field_error = |error| FieldError::invalid(at, source, format!("compilation failed: {error}"));
    Expression::compile_to(source, result_type, environment).map_err(|error| errors.push(to_field_error(error))).ok()
}

/// Evaluates an expression within the per-expression limit and charges its cost to the shared budget.
pub fn evaluate(
    expression: &Expression,
    bindings: &dyn Bindings,
    shared_budget: &mut Budget,
) -> Result<Value, EvaluationError> {
    let mut expression_budget = shared_budget.sub_budget(PER_EXPRESSION_COST_LIMIT);
    let value = expression.evaluate(bindings, &mut expression_budget);
    shared_budget.settle(PER_EXPRESSION_COST_LIMIT, &expression_budget);
    value
}
