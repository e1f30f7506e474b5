//! Applies a pod's RuntimeClass: its overhead, node selector and tolerations.

use std::sync::Arc;

use serde_json::{Value, json};
use xebec_kinds::kinds::RUNTIME_CLASS;
use xebec_model::Status;
use xebec_model::value::{entries, list, text};

use crate::admission::{Admission, AdmissionRequest};
use crate::cache::Cache;

/// The `RuntimeClass` admission plugin.
pub struct RuntimeClass {
    cache: Arc<Cache>,
}

impl RuntimeClass {
    /// Looks up RuntimeClasses in `cache`.
    pub fn new(cache: Arc<Cache>) -> Self {
        Self { cache }
    }

    fn class(&self, name: &str) -> Option<Value> {
        Some(self.cache.get(&RUNTIME_CLASS, None, name)?.object.to_value())
    }
}

impl Admission for RuntimeClass {
    fn name(&self) -> &'static str {
        "RuntimeClass"
    }

    fn mutate(&self, request: &mut AdmissionRequest<'_>) -> Result<(), Status> {
        if !request.creates("pods") {
            return Ok(());
        }
        let applied = match text(request.object, "/spec/runtimeClassName") {
            None => apply(request.object, &Value::Null),
            Some(name) => match self.class(name) {
                Some(class) => apply(request.object, &class),
                None => Err(format!("RuntimeClass \"{name}\" not found")),
            },
        };
        applied.map_err(|reason| Status::forbidden(request.kind, request.name, format!("pod rejected: {reason}")))
    }
}

/// Applies the class to the pod. `class` is `Null` if the pod has none.
fn apply(pod: &mut Value, class: &Value) -> Result<(), String> {
    let fixed = class.pointer("/overhead/podFixed").filter(|fixed| !fixed.is_null());
    match (pod["spec"].get("overhead").filter(|specified| entries(specified, "").next().is_some()), fixed) {
        (Some(_), None) => return Err("pod overhead is set, but its RuntimeClass defines no overhead".to_owned()),
        (Some(specified), Some(fixed)) if specified != fixed => {
            return Err("pod overhead does not match the overhead defined by its RuntimeClass".to_owned());
        }
        (None, Some(fixed)) => pod["spec"]["overhead"] = fixed.clone(),
        _ => {}
    }
    for (key, value) in entries(class, "/scheduling/nodeSelector") {
        let specified = pod["spec"].get("nodeSelector").and_then(|specified| specified.get(key));
        if specified.is_some_and(|specified| specified != value) {
            return Err(format!("pod nodeSelector conflicts with the nodeSelector of its RuntimeClass on key {key}"));
        }
        pod["spec"]["nodeSelector"][key] = value.clone();
    }
    let tolerations = list(class, "/scheduling/tolerations");
    let specified = list(pod, "/spec/tolerations");
    let missing: Vec<Value> =
        tolerations.iter().filter(|toleration| !specified.contains(toleration)).cloned().collect();
    if !missing.is_empty() {
        let merged: Vec<Value> = specified.iter().cloned().chain(missing).collect();
        pod["spec"]["tolerations"] = json!(merged);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn class() -> Value {
        json!({
            "overhead": {"podFixed": {"memory": "64Mi"}},
            "scheduling": {"nodeSelector": {"runtime": "vm"}, "tolerations": [{"key": "vm", "operator": "Exists"}]},
        })
    }

    #[test]
    fn pod_gets_overhead_node_selector_and_tolerations() {
        let mut pod = json!({"spec": {"nodeSelector": {"zone": "a"}}});
        apply(&mut pod, &class()).unwrap();
        apply(&mut pod, &class()).unwrap();
        let spec = json!({
            "overhead": {"memory": "64Mi"}, "nodeSelector": {"zone": "a", "runtime": "vm"},
            "tolerations": [{"key": "vm", "operator": "Exists"}],
        });
        assert_eq!(pod["spec"], spec);
    }

    #[test]
    fn conflicts_with_class_are_rejected() {
        let is_rejected = |spec: Value, class: &Value| apply(&mut json!({ "spec": spec }), class).is_err();
        assert!(is_rejected(json!({"overhead": {"memory": "1Mi"}}), &class()));
        assert!(is_rejected(json!({"overhead": {"memory": "1Mi"}}), &Value::Null));
        assert!(is_rejected(json!({"nodeSelector": {"runtime": "runc"}}), &class()));
        assert!(!is_rejected(json!({"overhead": {}}), &Value::Null));
    }
}
