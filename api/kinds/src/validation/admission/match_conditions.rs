//! Validation of webhook match conditions.

use serde_json::Value;
use xebec_model::field::{FieldErrors, FieldPath};
use xebec_model::value::text;

use crate::admission::match_conditions;
use crate::admission::policy::MatchConditions;
use crate::checks::Unique;

/// Checks that each condition has a unique name and a boolean expression.
pub fn validate(listed: &[Value], path: &FieldPath, errors: &mut FieldErrors) {
    if listed.is_empty() {
        return;
    }
    let mut names = Unique::default();
    for (index, condition) in listed.iter().enumerate() {
        names.add(errors, &path.index(index).child("name"), text(condition, "/name").unwrap_or_default());
    }
    MatchConditions::compile(listed, &match_conditions(), path, errors);
}
