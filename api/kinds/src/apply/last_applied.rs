//! Upgrade from client-side apply to server-side apply.
//!
//! `kubectl apply` stores the applied configuration in an annotation and owns its fields through an Update entry. On a
//! switch to `kubectl apply --server-side`, fields in the annotation that have not changed since are not conflicts.
//! While the annotation exists it is kept up to date, so that the user can switch back.

use serde_json::Value;

use super::compare::compare;
use super::conflict::Conflict;
use super::owned::owned;
use super::type_ref::TypeRef;

pub const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";
/// The only field manager that this applies to. Clients opt out by using another name.
const MANAGER: &str = "kubectl";
/// Maximum total size of an object's annotations, in bytes.
const MAX_ANNOTATIONS: usize = 256 * 1024;

fn annotation(live: &Value) -> Option<&str> {
    live.get("metadata")?.get("annotations")?.get(LAST_APPLIED)?.as_str().filter(|text| !text.is_empty())
}

/// Drops conflicts on fields that the annotation shows were applied client-side.
pub(super) fn drop_client_side_conflicts(
    type_ref: TypeRef<'_>,
    live: &Value,
    manager: &str,
    conflicts: Vec<Conflict>,
) -> Vec<Conflict> {
    if conflicts.is_empty() {
        return conflicts;
    }
    let last = annotation(live).filter(|_| manager == MANAGER);
    let Some(last) = last.and_then(|text| serde_json::from_str::<Value>(text).ok()) else { return conflicts };
    if last.get("apiVersion") != live.get("apiVersion") {
        return conflicts;
    }
    let Ok(applied) = owned(type_ref, &last) else { return conflicts };
    let changed = compare(type_ref, &last, live);
    let applied = applied.difference(&changed.taken).difference(&changed.removed);
    conflicts.into_iter().filter(|conflict| !applied.has(&conflict.path)).collect()
}

/// Updates the annotation, if present, to the applied configuration.
pub(super) fn update_annotation(object: &mut Value, manager: &str, config: &Value) {
    if manager != MANAGER || annotation(object).is_none() {
        return;
    }
    let mut config = config.clone();
    if let Some(annotations) = config.pointer_mut("/metadata/annotations").and_then(Value::as_object_mut) {
        annotations.remove(LAST_APPLIED);
    }
    let Some(annotations) = object.pointer_mut("/metadata/annotations").and_then(Value::as_object_mut) else { return };
    annotations.insert(LAST_APPLIED.to_owned(), Value::String(format!("{config}\n")));
    let size: usize = annotations.iter().map(|(key, text)| key.len() + text.as_str().map_or(0, str::len)).sum();
    if size > MAX_ANNOTATIONS {
        annotations.remove(LAST_APPLIED);
    }
}
