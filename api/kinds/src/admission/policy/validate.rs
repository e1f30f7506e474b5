//! Evaluates a policy's validations and audit annotations for a request.

use xebec_model::cel::{self, Budget, PER_OBJECT_COST_LIMIT, Value};

use super::{Activation, Annotation, Validation};

/// Maximum length of an audit annotation value, in bytes.
const MAX_AUDIT_VALUE_LEN: usize = 10 << 10;

/// A failed validation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ValidationFailure {
    /// The index of the validation in the policy.
    pub index: usize,
    /// The message for the client.
    pub message: String,
    /// The Status reason of the rejection.
    pub reason: String,
}

/// An audit annotation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditAnnotation {
    /// The key, without the policy name prefix.
    pub key: String,
    pub value: String,
}

impl Activation<'_> {
    /// Returns all failed validations and all audit annotations. An evaluation error counts as a failure if the policy
    /// fails closed.
    pub fn validate(&self) -> (Vec<ValidationFailure>, Vec<AuditAnnotation>) {
        let policy = self.policy();
        let mut budget = Budget::new(PER_OBJECT_COST_LIMIT);
        let checked = policy.validations.iter().enumerate();
        let mut failures: Vec<ValidationFailure> =
            checked.filter_map(|(index, validation)| self.failure(index, validation, &mut budget)).collect();
        let mut audit_annotations = Vec::new();
        for annotation in &policy.annotations {
            match self.audit_annotation(annotation, &mut budget) {
                Ok(audit_annotation) => audit_annotations.extend(audit_annotation),
                Err(reason) if policy.fails_closed => failures.push(invalid(policy.validations.len(), reason)),
                Err(_) => {}
            }
        }
        (failures, audit_annotations)
    }

    fn failure(&self, index: usize, validation: &Validation, budget: &mut Budget) -> Option<ValidationFailure> {
        let source = validation.expression.text();
        let failed = |reason: String| {
            let failure = || invalid(index, format!("expression '{source}' resulted in error: {reason}"));
            self.policy().fails_closed.then(failure)
        };
        match cel::evaluate(&validation.expression, self, budget) {
            Ok(Value::Bool(true)) => None,
            Ok(Value::Bool(false)) => {
                let message = self.message(validation, budget);
                Some(ValidationFailure { index, message, reason: validation.reason.clone() })
            }
            Ok(other) => failed(format!("the result is {}, not bool", other.type_name())),
            Err(error) => failed(error.to_string()),
        }
    }

    /// Returns the result of `messageExpression`, falling back to `message` and then to the expression text.
    fn message(&self, validation: &Validation, budget: &mut Budget) -> String {
        let expression = validation.message_expression.as_ref();
        let computed = expression.and_then(|expression| cel::message(expression, self, budget));
        let configured = computed.or_else(|| validation.message.clone());
        configured.unwrap_or_else(|| format!("failed expression: {}", validation.expression.text().trim()))
    }

    fn audit_annotation(
        &self,
        annotation: &Annotation,
        budget: &mut Budget,
    ) -> Result<Option<AuditAnnotation>, String> {
        let failed =
            |reason: String| format!("valueExpression '{}' resulted in error: {reason}", annotation.expression.text());
        match cel::evaluate(&annotation.expression, self, budget) {
            Ok(Value::Null) => Ok(None),
            Ok(Value::String(text)) if text.trim().is_empty() => Ok(None),
            Ok(Value::String(text)) => {
                let value = text[..text.floor_char_boundary(MAX_AUDIT_VALUE_LEN)].trim().to_owned();
                Ok(Some(AuditAnnotation { key: annotation.key.clone(), value }))
            }
            Ok(other) => Err(failed(format!("the result is {}, not string or null", other.type_name()))),
            Err(error) => Err(failed(error.to_string())),
        }
    }
}

fn invalid(index: usize, message: String) -> ValidationFailure {
    ValidationFailure { index, message, reason: "Invalid".to_owned() }
}
