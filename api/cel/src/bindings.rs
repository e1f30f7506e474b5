//! The values of an expression's variables.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::{Budget, EvaluationError, Value};

/// Supplies variable values during evaluation.
pub trait Bindings {
    /// Returns the value of a declared variable. The lookup may charge the budget and may fail like an expression.
    fn value(&self, name: &str, budget: &mut Budget) -> Result<Value, EvaluationError>;
}

/// Bindings with precomputed values.
#[derive(Clone, Debug, Default)]
pub struct Variables(BTreeMap<Arc<str>, Value>);

impl Variables {
    pub fn new() -> Self {
        Self::default()
    }

    #[must_use]
    pub fn with(mut self, name: &str, value: Value) -> Self {
        self.set(name, value);
        self
    }

    pub fn set(&mut self, name: &str, value: Value) {
        self.0.insert(name.into(), value);
    }
}

impl Bindings for Variables {
    fn value(&self, name: &str, _budget: &mut Budget) -> Result<Value, EvaluationError> {
        let found = self.0.get(name).cloned();
        found.ok_or_else(|| EvaluationError::invalid(format!("no such attribute(s): {name}")))
    }
}
