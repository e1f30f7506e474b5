//! The replica counts of a workload, and their form in the `scale` subresource.

use serde_json::{Value, json};

use crate::selectors::LabelSelector;
use crate::value;

/// The desired and current replica counts, and the pod selector.
#[derive(Debug)]
pub struct Replicas {
    pub desired: Option<i64>,
    pub current: Option<i64>,
    pub selector: String,
}

impl Replicas {
    /// Reads the counts from an object of a built-in kind.
    pub fn of_builtin(object: &Value) -> Self {
        let selector = object.pointer("/spec/selector").and_then(selector);
        Self {
            desired: value::number(object, "/spec/replicas"),
            current: value::number(object, "/status/replicas"),
            selector: selector.map(|s| s.to_string()).unwrap_or_default(),
        }
    }

    /// Returns the `autoscaling/v1` Scale of the object that has these counts.
    pub fn into_scale(self, object: &Value) -> Value {
        let Self { desired, current, selector } = self;
        let mut metadata = json!({});
        for key in ["name", "namespace", "uid", "resourceVersion", "creationTimestamp"] {
            if let Some(found) = object.pointer(&format!("/metadata/{key}")) {
                metadata[key] = found.clone();
            }
        }
        json!({
            "apiVersion": "autoscaling/v1", "kind": "Scale", "metadata": metadata,
            "spec": { "replicas": desired.unwrap_or(0) },
            "status": { "replicas": current.unwrap_or(0), "selector": selector },
        })
    }
}

/// Parses a label selector, or the plain label map of a ReplicationController.
fn selector(value: &Value) -> Option<LabelSelector> {
    let is_plain = value::entries(value, "").all(|(_, value)| value.is_string());
    if !is_plain {
        return LabelSelector::from_json(value).ok();
    }
    let labels = value::entries(value, "").filter_map(|(key, value)| Some((key.clone(), value.as_str()?.to_owned())));
    Some(LabelSelector::from_map(&labels.collect()))
}
