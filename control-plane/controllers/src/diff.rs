//! Computes JSON merge patches, so that a controller can build the desired state and send only the difference.

use serde_json::{Map, Value};

/// Returns the patch from `current` to `desired`, or `None` if they are equal. Fields missing from `desired` are
/// removed.
pub(crate) fn merge_diff(current: &Value, desired: &Value) -> Option<Value> {
    if current == desired {
        return None;
    }
    let (Value::Object(from), Value::Object(to)) = (current, desired) else { return Some(desired.clone()) };
    let mut patch = Map::new();
    for (key, value) in to {
        let old = from.get(key).unwrap_or(&Value::Null);
        if let Some(change) = merge_diff(old, value) {
            patch.insert(key.clone(), change);
        }
    }
    for key in from.keys().filter(|key| !to.contains_key(*key)) {
        patch.insert(key.clone(), Value::Null);
    }
    (!patch.is_empty()).then_some(Value::Object(patch))
}
