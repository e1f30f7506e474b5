//! Static cost limits for validation rules.
//!
//! A rule inside a list runs once per item, so its cost is multiplied by the maximum number of items: the limit in the
//! schema, capped at what fits into the largest request, however deeply lists are nested. String lengths are bounded
//! the same way. Rules above the limit are rejected. The runtime budget of each write covers what the estimate leaves
//! out.
//!
//! CRDs are written to pass Kubernetes' estimate, so a higher estimate here would reject CRDs that install elsewhere.

use serde_json::Value;
use xebec_model::value::{list, text};

/// Maximum estimated cost of one rule, over all its occurrences.
pub(super) const RULE_COST_LIMIT: u64 = 10_000_000;

/// Maximum estimated cost of all rules of one CRD version.
pub(super) const SCHEMA_COST_LIMIT: u64 = 100_000_000;

/// Maximum request size, in bytes.
const MAX_REQUEST_BYTES: u64 = 3 << 20;

const MAX_BYTES_PER_CHAR: u64 = 4;

/// Minimum size of a map entry excluding its value: a two-letter key, quotes, colon and comma.
const MIN_ENTRY_OVERHEAD: u64 = 6;

/// Returns how many values of this schema, each followed by a comma, fit into a request.
pub(super) fn max_cardinality(schema: &Value) -> u64 {
    MAX_REQUEST_BYTES / min_serialized_size(schema).saturating_add(1)
}

/// Returns the maximum size of a value: list items, map entries or string bytes.
pub(in crate::custom) fn max_size(schema: &Value) -> Option<u64> {
    let declared = |key: &str| schema.get(key).and_then(Value::as_u64);
    let inner = |key: &str| schema.get(key).map_or(1, min_serialized_size);
    match text(schema, "/type")? {
        "array" => declared("maxItems").or(Some(MAX_REQUEST_BYTES / inner("items").saturating_add(1))),
        "object" => declared("maxProperties")
            .or(Some(MAX_REQUEST_BYTES / inner("additionalProperties").saturating_add(MIN_ENTRY_OVERHEAD))),
        "string" if schema.get("enum").is_some() => {
            let choices = list(schema, "/enum").iter().filter_map(Value::as_str);
            choices.filter_map(|choice| u64::try_from(choice.len()).ok()).max()
        }
        "string" => {
            let character = if text(schema, "/format") == Some("byte") { 1 } else { MAX_BYTES_PER_CHAR };
            declared("maxLength").map(|characters| characters.saturating_mul(character)).or(Some(MAX_REQUEST_BYTES))
        }
        _ => None,
    }
}

/// Returns the minimum serialized size of a value, in bytes.
fn min_serialized_size(schema: &Value) -> u64 {
    match text(schema, "/type") {
        Some("object") => {
            let required = list(schema, "/required").iter().filter_map(Value::as_str);
            let size = |name: &str| {
                let field = schema.get("properties").and_then(|fields| fields.get(name)).map_or(1, min_serialized_size);
                u64::try_from(name.len()).unwrap_or(u64::MAX).saturating_add(4).saturating_add(field)
            };
            required.map(size).fold(2, u64::saturating_add)
        }
        Some("string") => match text(schema, "/format") {
            Some("date") => 12,
            Some("date-time") => 21,
            Some("duration") => 3,
            _ => 2,
        },
        Some("array") => 2,
        Some("boolean") => 4,
        _ => 1,
    }
}
