//! The variable bindings for evaluating one policy against one request.

use std::cell::RefCell;

use xebec_model::cel::{Bindings, Budget, EvaluationError, Value};

use super::{Policy, Variable};

/// The request's variables, plus the policy's own variables derived from them.
pub struct Activation<'a> {
    policy: &'a Policy,
    /// Bindings shared by all policies.
    request: &'a dyn Bindings,
    params: Value,
    /// Cached results of the policy's variables.
    cached: RefCell<Vec<Option<Result<Value, EvaluationError>>>>,
}

impl<'a> Activation<'a> {
    /// Creates the bindings for a request. `params` comes from the policy binding, and is `null` if it has none.
    pub fn new(policy: &'a Policy, request: &'a dyn Bindings, params: Value) -> Self {
        let cached = RefCell::new(vec![None; policy.variables.len()]);
        Self { policy, request, params, cached }
    }

    pub(super) fn policy(&self) -> &'a Policy {
        self.policy
    }

    fn variable(&self, index: usize, budget: &mut Budget) -> Result<Value, EvaluationError> {
        let variable = &self.policy.variables[index];
        // Evaluate dependencies first, in order, so that evaluations never nest more than one level deep.
        if self.cached.borrow()[index].is_none() {
            variable.dependencies.iter().chain([&index]).for_each(|needed| self.evaluate_variable(*needed, budget));
        }
        let cached = self.cached.borrow()[index].clone();
        match cached {
            Some(Ok(value)) => Ok(value),
            Some(Err(EvaluationError::OutOfBudget)) | None => Err(EvaluationError::OutOfBudget),
            Some(Err(error)) => {
                Err(EvaluationError::invalid(format!("variable \"{}\" failed to evaluate: {error}", variable.name)))
            }
        }
    }

    fn evaluate_variable(&self, index: usize, budget: &mut Budget) {
        if self.cached.borrow()[index].is_some() {
            return;
        }
        let Variable { expression, .. } = &self.policy.variables[index];
        let value = expression.evaluate(self, budget);
        self.cached.borrow_mut()[index] = Some(value);
    }
}

impl Bindings for Activation<'_> {
    fn value(&self, name: &str, budget: &mut Budget) -> Result<Value, EvaluationError> {
        if let Some(short_name) = name.strip_prefix("variables.") {
            let index = self.policy.variables.iter().position(|variable| variable.name == short_name);
            let index = index.ok_or_else(|| EvaluationError::invalid(format!("no such attribute(s): {name}")))?;
            return self.variable(index, budget);
        }
        if name == "params" {
            return Ok(self.params.clone());
        }
        self.request.value(name, budget)
    }
}
