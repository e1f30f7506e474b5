//! Validation of pod updates.
//!
//! A node has already acted on a pod's spec, so almost none of it may change. The exceptions are images (the containers
//! are restarted), a shorter deadline, additional tolerations, removed scheduling gates, and a grace period with a
//! legacy invalid value. While a scheduling gate remains, no node has seen the pod, so its placement can still be
//! narrowed; queueing systems hold pods for that purpose.

use serde_json::{Map, Value};
use xebec_model::field::{FieldError, FieldErrors, FieldPath};
use xebec_model::pod::mirror;
use xebec_model::value::{entries, items, list, number};

const TERMS: &str = "requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms";

/// Validates an update of a pod.
pub fn validate(new: &Value, old: &Value) -> FieldErrors {
    let path = FieldPath::new("spec");
    let mut errors = FieldErrors::new();
    errors.extend(validate_mirror(new, old));
    if new["spec"] == old["spec"] {
        return errors;
    }
    deadline(new, old, &path, &mut errors);
    tolerations(new, old, &path, &mut errors);
    gates(new, old, &path, &mut errors);
    let mut allowed = new["spec"].clone();
    let before = &old["spec"];
    restore_images(&mut allowed, before);
    for key in ["activeDeadlineSeconds", "tolerations", "schedulingGates"] {
        restore(&mut allowed, before, key);
    }
    if !list(old, "/spec/schedulingGates").is_empty() {
        node_selector(new, old, &path, &mut errors);
        node_affinity(new, old, &path, &mut errors);
        restore(&mut allowed, before, "nodeSelector");
        restore_node_affinity(&mut allowed, before);
    }
    if allowed != *before {
        let detail = "pod updates may only change the images of containers and init containers, \
                      `activeDeadlineSeconds`, `tolerations` (additions) and `schedulingGates` (removals)";
        errors.push(FieldError::forbidden(&path, detail));
    }
    errors
}

/// A pod's mirror annotation is fixed at creation, and a mirror pod's spec changes only with its manifest file.
fn validate_mirror(new: &Value, old: &Value) -> FieldErrors {
    let mut errors = FieldErrors::new();
    errors.require(mirror::mark(new) == mirror::mark(old), || {
        let path = FieldPath::new("metadata.annotations").key(mirror::MIRROR);
        FieldError::forbidden(&path, "may not add, update or remove mirror pod annotation")
    });
    errors.require(!mirror::is_mirror(old) || new["spec"] == old["spec"], || {
        FieldError::forbidden(
            &FieldPath::new("spec"),
            "a static pod can only be changed through its manifest file on the node",
        )
    });
    errors
}

/// Restores a field to its old value.
fn restore(spec: &mut Value, before: &Value, key: &str) {
    let Some(spec) = spec.as_object_mut() else { return };
    match before.get(key) {
        Some(value) => drop(spec.insert(key.to_owned(), value.clone())),
        None => drop(spec.remove(key)),
    }
}

/// Restores only the node affinity, so that a change to pod affinity is still detected.
fn restore_node_affinity(spec: &mut Value, before: &Value) {
    let mut affinity = spec.get("affinity").cloned().unwrap_or_else(|| Map::new().into());
    restore(&mut affinity, before.get("affinity").unwrap_or(&Value::Null), "nodeAffinity");
    let is_empty = |affinity: &Value| affinity.as_object().is_none_or(Map::is_empty);
    if is_empty(&affinity) && before.get("affinity").is_none_or(is_empty) {
        return restore(spec, before, "affinity");
    }
    spec["affinity"] = affinity;
}

fn restore_images(spec: &mut Value, before: &Value) {
    for field in ["containers", "initContainers"] {
        let old = list(before, &format!("/{field}"));
        for (container, old) in items(spec, field).zip(old) {
            if let (Some(image), Some(map)) = (old.get("image"), container.as_object_mut()) {
                map.insert("image".to_owned(), image.clone());
            }
        }
    }
}

fn deadline(new: &Value, old: &Value, path: &FieldPath, errors: &mut FieldErrors) {
    let path = path.child("activeDeadlineSeconds");
    let at = "/spec/activeDeadlineSeconds";
    match (number(old, at), number(new, at)) {
        (Some(before), Some(after)) if after > before => {
            errors.push(FieldError::invalid(&path, after, "must be less than or equal to the previous value"));
        }
        (Some(_), None) => errors.push(FieldError::invalid(&path, Value::Null, "must not be removed once it is set")),
        _ => {}
    }
}

fn tolerations(new: &Value, old: &Value, path: &FieldPath, errors: &mut FieldErrors) {
    let after = list(new, "/spec/tolerations");
    // `tolerationSeconds` may change; the other fields may not.
    let same_toleration =
        |a: &Value, b: &Value| ["key", "operator", "value", "effect"].iter().all(|k| a.get(k) == b.get(k));
    let all_retained =
        list(old, "/spec/tolerations").iter().all(|before| after.iter().any(|t| same_toleration(t, before)));
    errors.require(all_retained, || {
        FieldError::forbidden(
            &path.child("tolerations"),
            "existing tolerations may not be removed or modified, except for tolerationSeconds",
        )
    });
}

fn node_selector(new: &Value, old: &Value, path: &FieldPath, errors: &mut FieldErrors) {
    let after = new.pointer("/spec/nodeSelector").unwrap_or(&Value::Null);
    let is_retained = entries(old, "/spec/nodeSelector").all(|(key, value)| after.get(key) == Some(value));
    errors.require(is_retained, || {
        let detail = "only additions to spec.nodeSelector are allowed (no mutations or deletions)";
        FieldError::invalid(&path.child("nodeSelector"), after.clone(), detail)
    });
}

/// Terms are alternatives: adding a term would widen the selection, while adding a requirement to a term narrows it.
fn node_affinity(new: &Value, old: &Value, path: &FieldPath, errors: &mut FieldErrors) {
    let at = format!("/spec/affinity/nodeAffinity/{}", TERMS.replace('.', "/"));
    let (before, after) = (list(old, &at), list(new, &at));
    let path = path.child("affinity").child("nodeAffinity").child(TERMS);
    if !before.is_empty() && before.len() != after.len() {
        let detail = "no additions/deletions to non-empty NodeSelectorTerms list are allowed";
        errors.push(FieldError::invalid(&path, after.to_vec(), detail));
        return;
    }
    for (index, (before, after)) in before.iter().zip(after).enumerate() {
        errors.require(is_narrower(after, before), || {
            let detail = "only additions are allowed (no mutations or deletions)";
            FieldError::invalid(&path.index(index), after.clone(), detail)
        });
    }
}

fn is_narrower(after: &Value, before: &Value) -> bool {
    let parts = ["/matchExpressions", "/matchFields"];
    // An empty term matches no node, and must stay empty.
    let is_empty = |term: &Value| parts.iter().all(|part| list(term, part).is_empty());
    parts.iter().all(|part| list(after, part).starts_with(list(before, part))) && (!is_empty(before) || is_empty(after))
}

fn gates(new: &Value, old: &Value, path: &FieldPath, errors: &mut FieldErrors) {
    let before = list(old, "/spec/schedulingGates");
    let added = list(new, "/spec/schedulingGates").iter().any(|gate| !before.contains(gate));
    errors.require(!added, || {
        FieldError::forbidden(&path.child("schedulingGates"), "scheduling gates may only be removed, not added")
    });
}
