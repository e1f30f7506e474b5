//! Validation of `metadata`, common to all kinds.

use serde_json::Value;
use xebec_model::field::{FieldError, FieldErrors, FieldPath};
use xebec_model::kinds::Scope;
use xebec_model::names;
use xebec_model::value::{entries, list, text};

use crate::kind::Kind;

/// Maximum total size of an object's annotations, in bytes.
const MAX_ANNOTATIONS: usize = 256 * 1024;

/// Validates the metadata of an object.
pub fn validate(kind: &Kind, object: &Value) -> FieldErrors {
    let path = FieldPath::new("metadata");
    let mut errors = FieldErrors::new();
    name(kind, object, &path, &mut errors);
    namespace(kind, object, &path, &mut errors);
    labels(object, "/metadata/labels", &path.child("labels"), &mut errors);
    annotations(object, &path.child("annotations"), &mut errors);
    finalizers(object, &path.child("finalizers"), &mut errors);
    owners(object, &path.child("ownerReferences"), &mut errors);
    errors
}

/// Validates a change of the metadata.
pub fn validate_update(new: &Value, old: &Value) -> FieldErrors {
    let mut errors = FieldErrors::new();
    for key in ["name", "namespace", "uid", "creationTimestamp"] {
        let pointer = format!("/metadata/{key}");
        if text(new, &pointer) != text(old, &pointer) {
            let value = new.pointer(&pointer).cloned().unwrap_or(Value::Null);
            errors.push(FieldError::immutable(&FieldPath::new(format!("metadata.{key}")), value));
        }
    }
    no_new_finalizers(new, old, &mut errors);
    errors
}

/// Once deletion has started, finalizers may only be removed.
fn no_new_finalizers(new: &Value, old: &Value, errors: &mut FieldErrors) {
    if text(old, "/metadata/deletionTimestamp").is_none() {
        return;
    }
    let before = list(old, "/metadata/finalizers");
    let added: Vec<&Value> = list(new, "/metadata/finalizers").iter().filter(|f| !before.contains(f)).collect();
    if !added.is_empty() {
        let added: Vec<&str> = added.into_iter().filter_map(Value::as_str).collect();
        let detail =
            format!("no new finalizers can be added if the object is being deleted, found new finalizers {added:?}");
        errors.push(FieldError::forbidden(&FieldPath::new("metadata.finalizers"), detail));
    }
}

fn name(kind: &Kind, object: &Value, path: &FieldPath, errors: &mut FieldErrors) {
    generate_name(kind, object, &path.child("generateName"), errors);
    let path = path.child("name");
    match text(object, "/metadata/name") {
        None => errors.push(FieldError::required(&path, "name or generateName is required")),
        Some(name) => {
            if let Err(detail) = (kind.name_rule)(name) {
                errors.push(FieldError::invalid(&path, name, detail));
            }
        }
    }
}

/// `generateName` must be a valid name once a suffix is appended, so it may end with '-'.
fn generate_name(kind: &Kind, object: &Value, path: &FieldPath, errors: &mut FieldErrors) {
    let Some(base) = text(object, "/metadata/generateName") else { return };
    let sample_name = base.strip_suffix('-').map_or_else(|| base.to_owned(), |stem| format!("{stem}a"));
    if let Err(detail) = (kind.name_rule)(&sample_name) {
        errors.push(FieldError::invalid(path, base, detail));
    }
}

fn namespace(kind: &Kind, object: &Value, path: &FieldPath, errors: &mut FieldErrors) {
    let path = path.child("namespace");
    match (kind.scope, text(object, "/metadata/namespace")) {
        (Scope::Namespaced, None) => errors.push(FieldError::required(&path, "")),
        (Scope::Namespaced, Some(namespace)) => {
            if let Err(detail) = names::dns_label(namespace) {
                errors.push(FieldError::invalid(&path, namespace, detail));
            }
        }
        (Scope::Cluster, Some(_)) => errors.push(FieldError::forbidden(&path, "not allowed on this type")),
        (Scope::Cluster, None) => {}
    }
}

/// Validates the labels at a JSON pointer.
pub fn labels(object: &Value, pointer: &str, path: &FieldPath, errors: &mut FieldErrors) {
    for (key, value) in entries(object, pointer) {
        if let Err(detail) = names::qualified_name(key) {
            errors.push(FieldError::invalid(path, key.as_str(), detail));
        }
        if let Err(detail) = names::label_value(value.as_str().unwrap_or_default()) {
            errors.push(FieldError::invalid(path, value.clone(), detail));
        }
    }
}

fn annotations(object: &Value, path: &FieldPath, errors: &mut FieldErrors) {
    let mut total = 0;
    for (key, value) in entries(object, "/metadata/annotations") {
        total += key.len() + value.as_str().map_or(0, str::len);
        if let Err(detail) = names::qualified_name(&key.to_ascii_lowercase()) {
            errors.push(FieldError::invalid(path, key.as_str(), detail));
        }
    }
    errors.require(total <= MAX_ANNOTATIONS, || FieldError::too_long(path, MAX_ANNOTATIONS));
}

fn finalizers(object: &Value, path: &FieldPath, errors: &mut FieldErrors) {
    let finalizers = list(object, "/metadata/finalizers");
    for (index, finalizer) in finalizers.iter().filter_map(Value::as_str).enumerate() {
        if let Err(detail) = names::qualified_name(finalizer) {
            errors.push(FieldError::invalid(&path.index(index), finalizer, detail));
        }
    }
    let both = ["orphan", "foregroundDeletion"].iter().all(|f| finalizers.iter().any(|finalizer| finalizer == f));
    errors.require(!both, || {
        FieldError::invalid(path, finalizers.to_vec(), "finalizer orphan and foregroundDeletion cannot be both set")
    });
}

fn owners(object: &Value, path: &FieldPath, errors: &mut FieldErrors) {
    let owners = list(object, "/metadata/ownerReferences");
    for (index, owner) in owners.iter().enumerate() {
        let path = path.index(index);
        for key in ["apiVersion", "kind", "name", "uid"] {
            let missing = text(owner, &format!("/{key}")).is_none();
            errors.require(!missing, || FieldError::required(&path.child(key), "must not be empty"));
        }
    }
    let controllers = owners.iter().filter(|owner| owner["controller"] == true).count();
    errors.require(controllers <= 1, || {
        FieldError::invalid(path, owners.to_vec(), "at most one owner may be the controller")
    });
}
