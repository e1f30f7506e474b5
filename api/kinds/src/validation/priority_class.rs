//! Validation of a PriorityClass.

use serde_json::Value;
use xebec_model::field::{FieldError, FieldErrors, FieldPath};
use xebec_model::value::{number, text};

/// Higher priorities are reserved for the system.
const MAX_USER_PRIORITY: i64 = 1_000_000_000;
/// The system priority classes and their values.
pub const SYSTEM: [(&str, i64); 2] =
    [("system-cluster-critical", 2_000_000_000), ("system-node-critical", 2_000_001_000)];

/// Validates a PriorityClass, in addition to the per-field rules in the kind table.
pub fn validate(class: &Value) -> FieldErrors {
    let mut errors = FieldErrors::new();
    let name = text(class, "/metadata/name").unwrap_or_default();
    let value = number(class, "/value").unwrap_or_default();
    if name.starts_with("system-") {
        errors.require(SYSTEM.contains(&(name, value)), || {
            let detail = "priority class names with 'system-' prefix are reserved for system use only";
            FieldError::forbidden(&FieldPath::new("metadata.name"), detail)
        });
    } else if value > MAX_USER_PRIORITY {
        let detail = format!("maximum allowed value of a user defined priority is {MAX_USER_PRIORITY}");
        errors.push(FieldError::forbidden(&FieldPath::new("value"), detail));
    }
    errors
}
