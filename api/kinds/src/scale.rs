//! The `scale` subresource: the replica count, in a form common to all scalable kinds.

use serde_json::{Value, json};
use xebec_model::field::{FieldError, FieldErrors, FieldPath};
use xebec_model::workloads::scale::Replicas;
use xebec_model::{Status, value};

use crate::Kind;
use crate::custom::JsonPath;

/// Returns the `autoscaling/v1` Scale of a scalable object.
pub fn read(kind: &Kind, object: &Value) -> Value {
    replicas(kind, object).into_scale(object)
}

fn replicas(kind: &Kind, object: &Value) -> Replicas {
    if let Some(paths) = kind.scale_paths() {
        let number = |path: &JsonPath| path.first(object).and_then(Value::as_i64);
        let selector = paths.selector.as_ref().and_then(|path| path.first(object)?.as_str());
        let selector = selector.unwrap_or_default().to_owned();
        return Replicas { desired: number(&paths.spec_replicas), current: number(&paths.status_replicas), selector };
    }
    Replicas::of_builtin(object)
}

/// Sets the object's replica count from a Scale.
pub fn write(kind: &Kind, object: &mut Value, scale: &Value) -> Result<(), Status> {
    let name = value::text(object, "/metadata/name").unwrap_or_default().to_owned();
    let path = FieldPath::new("spec.replicas");
    let invalid = |error| Status::invalid(kind, &name, &FieldErrors::from_iter([error]));
    let replicas = match scale.pointer("/spec/replicas") {
        None | Some(Value::Null) => 0,
        Some(desired) => desired
            .as_i64()
            .ok_or_else(|| invalid(FieldError::type_invalid(&path, desired.clone(), "must be an integer")))?,
    };
    if !(0..=i64::from(i32::MAX)).contains(&replicas) {
        return Err(invalid(FieldError::invalid(&path, replicas, "must be greater than or equal to 0")));
    }
    if let Some(paths) = kind.scale_paths() {
        paths.spec_replicas.set(object, json!(replicas));
    } else if let Some(spec) = value::child(object, "spec") {
        spec["replicas"] = json!(replicas);
    }
    Ok(())
}
