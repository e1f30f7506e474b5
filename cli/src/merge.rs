//! The three-way merge of client-side `apply`, as a JSON merge patch (RFC 7386).
//!
//! Fields in the manifest are set where they differ from the live object. Fields that were applied last time but are no
//! longer in the manifest are removed. All other fields belong to others (defaults, controllers, other users) and are
//! preserved. A list that differs is replaced as a whole. The last applied configuration is stored in the same
//! annotation as kubectl's, so the two tools can be used alternately.

use serde_json::{Map, Value};

/// The annotation with the last applied configuration.
pub(crate) const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// Returns the patch that makes `current` match `wanted`, or `None` if it already does.
pub(crate) fn three_way(last: &Value, wanted: &Value, current: &Value) -> Option<Value> {
    let mut patch = object_patch(as_map(last), as_map(wanted), as_map(current));
    // The defaults of a rolling update were never applied, but exclude the new strategy.
    let strategy = patch
        .get_mut("spec")
        .and_then(|spec| spec.get_mut("strategy"))
        .filter(|strategy| strategy["type"] == "Recreate");
    if let Some(Value::Object(strategy)) = strategy.filter(|_| wanted["apiVersion"] == "apps/v1") {
        strategy.entry("rollingUpdate").or_insert(Value::Null);
    }
    (!patch.is_empty()).then_some(Value::Object(patch))
}

fn as_map(value: &Value) -> &Map<String, Value> {
    static EMPTY: std::sync::LazyLock<Map<String, Value>> = std::sync::LazyLock::new(Map::new);
    value.as_object().unwrap_or(&EMPTY)
}

fn object_patch(
    last: &Map<String, Value>,
    wanted: &Map<String, Value>,
    current: &Map<String, Value>,
) -> Map<String, Value> {
    let removed = last.keys().filter(|key| !wanted.contains_key(*key) && current.contains_key(*key));
    let removed = removed.map(|key| (key.clone(), Value::Null));
    let updated = wanted
        .iter()
        .filter_map(|(key, value)| Some((key.clone(), value_patch(last.get(key), value, current.get(key))?)));
    removed.chain(updated).collect()
}

fn value_patch(last: Option<&Value>, wanted: &Value, current: Option<&Value>) -> Option<Value> {
    match (wanted, current) {
        (Value::Object(_), Some(current @ Value::Object(_))) => {
            three_way(last.unwrap_or(&Value::Null), wanted, current)
        }
        // `key: null` in a manifest means that the key must be absent.
        (Value::Null, None) => None,
        (wanted, Some(current)) if wanted == current => None,
        _ => Some(wanted.clone()),
    }
}

/// Returns the paths of the patched fields that have been modified since the last apply.
pub(crate) fn modified_since_apply(last: &Value, current: &Value, patch: &Value) -> Vec<String> {
    let within = |(field, value): (&String, &Value)| {
        let (last, current) = (&last[field], &current[field]);
        match value {
            _ if field == LAST_APPLIED => Vec::new(),
            Value::Object(_) if current.is_object() => modified_since_apply(last, current, value)
                .into_iter()
                .map(|subpath| format!("{field}.{subpath}"))
                .collect(),
            _ if last == current => Vec::new(),
            _ => vec![field.clone()],
        }
    };
    as_map(patch).iter().flat_map(within).collect()
}

/// Returns the object's last applied configuration, or null if it was never applied.
pub(crate) fn last_applied(current: &Value) -> Value {
    let annotation = current["metadata"]["annotations"][LAST_APPLIED].as_str();
    annotation.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
}

/// Returns `wanted` with itself recorded in the last-applied annotation.
pub(crate) fn with_last_applied(wanted: &Value) -> Value {
    let mut plain = wanted.clone();
    if let Some(annotations) = plain.pointer_mut("/metadata/annotations").and_then(Value::as_object_mut) {
        annotations.remove(LAST_APPLIED);
    }
    let mut annotated = plain.clone();
    let metadata = &mut annotated["metadata"];
    if !metadata["annotations"].is_object() {
        metadata["annotations"] = Value::Object(Map::new());
    }
    metadata["annotations"][LAST_APPLIED] = Value::String(format!("{plain}\n"));
    annotated
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn check(last: &Value, wanted: &Value, current: &Value, expected: Option<Value>) {
        assert_eq!(three_way(last, wanted, current), expected);
    }

    #[test]
    fn differing_fields_are_set_and_others_preserved() {
        let current = json!({"spec": {"replicas": 2, "strategy": "defaulted"}, "status": {"ready": 2}});
        check(&Value::Null, &json!({"spec": {"replicas": 3}}), &current, Some(json!({"spec": {"replicas": 3}})));
    }

    #[test]
    fn field_dropped_from_the_manifest_is_removed_if_present() {
        let last = json!({"data": {"a": "1", "b": "2", "c": "3"}});
        let current = json!({"data": {"a": "1", "b": "2", "other": "x"}});
        check(&last, &json!({"data": {"a": "1"}}), &current, Some(json!({"data": {"b": null}})));
    }

    #[test]
    fn unchanged_object_yields_no_patch() {
        let wanted = json!({"spec": {"list": [1, 2], "gone": null}});
        check(&wanted, &wanted, &json!({"spec": {"list": [1, 2]}, "status": {}}), None);
    }

    #[test]
    fn lists_are_replaced_whole() {
        check(&Value::Null, &json!({"list": [1]}), &json!({"list": [1, 2]}), Some(json!({"list": [1]})));
    }

    #[test]
    fn fields_modified_since_the_last_apply_are_listed() {
        let last = json!({"spec": {"replicas": 1, "paused": true, "list": [1]}});
        let current = json!({
            "metadata": {"annotations": {LAST_APPLIED: "old"}},
            "spec": {"replicas": 5, "paused": true, "list": [1], "gone": 1},
        });
        let found = |wanted: Value| {
            let patch = three_way(&last, &with_last_applied(&wanted), &current).expect("a non-empty patch");
            modified_since_apply(&last, &current, &patch)
        };
        assert_eq!(found(json!({"spec": {"replicas": 3, "paused": false, "list": [2]}})), ["spec.replicas"]);
        assert_eq!(
            found(json!({"spec": {"paused": true, "list": [1], "new": 1}})),
            ["spec.replicas"],
            "the field is removed"
        );
        assert_eq!(
            found(json!({"spec": {"replicas": 5, "paused": true, "list": [1]}})),
            [""; 0],
            "the manifest matches the live value"
        );
    }

    #[test]
    fn last_applied_annotation_round_trips_without_nesting() {
        let wanted = json!({"kind": "Pod", "metadata": {"name": "a", "annotations": {"x": "y"}}});
        let twice = with_last_applied(&with_last_applied(&wanted));
        assert_eq!(last_applied(&twice), wanted);
        assert_eq!(twice["metadata"]["annotations"]["x"], "y");
        let bare = json!({"kind": "Pod", "metadata": {"name": "a"}});
        assert_eq!(last_applied(&with_last_applied(&bare)), bare);
    }
}
