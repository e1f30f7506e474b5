//! LimitRange defaults: default limits come from `max`, and default requests from the default limits or `min`.

use serde_json::Value;
use xebec_model::value::{child, entries, fill};

/// Applies defaults to one LimitRange item.
pub fn item(item: &mut Value) {
    if item["type"] != "Container" {
        return;
    }
    copy_missing(item, "default", "max");
    copy_missing(item, "defaultRequest", "default");
    copy_missing(item, "defaultRequest", "min");
}

/// Copies the quantities that `list` lacks from `from`.
fn copy_missing(item: &mut Value, list: &str, from: &str) {
    let amounts: Vec<(String, Value)> =
        entries(item, &format!("/{from}")).map(|(name, amount)| (name.clone(), amount.clone())).collect();
    if amounts.is_empty() {
        return;
    }
    let Some(list) = child(item, list) else { return };
    amounts.into_iter().for_each(|(name, amount)| fill(list, &name, amount));
}
