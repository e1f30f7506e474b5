//! Resolves a pod's priority from its PriorityClass. Clients cannot set a different value.

use std::sync::Arc;

use serde_json::{Value, json};
use xebec_kinds::kinds::PRIORITY_CLASS;
use xebec_model::Status;
use xebec_model::value::{existing, fill, text};

use crate::admission::{Admission, AdmissionRequest, Operation};
use crate::cache::Cache;

/// The priority of a pod that names no class when there is no default class.
const DEFAULT_PRIORITY: i64 = 0;
const DEFAULT_PREEMPTION_POLICY: &str = "PreemptLowerPriority";

/// The `Priority` admission plugin.
pub struct Priority {
    cache: Arc<Cache>,
}

impl Priority {
    /// Looks up PriorityClasses in `cache`.
    pub fn new(cache: Arc<Cache>) -> Self {
        Self { cache }
    }

    fn class(&self, name: &str) -> Option<Value> {
        Some(self.cache.get(&PRIORITY_CLASS, None, name)?.object.to_value())
    }

    /// Returns the default class. If there are several, the one with the lowest value wins.
    fn default_class(&self) -> Option<Value> {
        let classes = self.cache.list(&PRIORITY_CLASS, None).into_iter().map(|stored| stored.object);
        // This runs for every new pod and usually finds nothing, so filter before decoding.
        let defaults = classes.filter(|class| class.member("globalDefault") == Some(b"true"));
        defaults.map(|class| class.to_value()).min_by_key(|class| class["value"].as_i64())
    }
}

impl Admission for Priority {
    fn name(&self) -> &'static str {
        "Priority"
    }

    fn mutate(&self, request: &mut AdmissionRequest<'_>) -> Result<(), Status> {
        if request.updates("pods") {
            preserve_resolved_fields(request.object, request.old);
        }
        if !request.creates("pods") {
            return Ok(());
        }
        let class = match text(request.object, "/spec/priorityClassName") {
            None => self.default_class(),
            Some(name) => match self.class(name) {
                Some(class) => Some(class),
                None => {
                    let reason = format!("no PriorityClass with name {name} was found");
                    return Err(Status::forbidden(request.kind, request.name, reason));
                }
            },
        };
        let resolved = resolve(request.object, class.as_ref());
        resolved.map_err(|reason| Status::forbidden(request.kind, request.name, reason))
    }

    fn validate(&self, request: &AdmissionRequest<'_>) -> Result<(), Status> {
        let is_class = *request.kind == PRIORITY_CLASS;
        if !is_class || request.operation == Operation::Delete || request.object["globalDefault"] != true {
            return Ok(());
        }
        match self.default_class() {
            Some(other) if other["metadata"]["name"] != request.name => {
                let other = text(&other, "/metadata/name").unwrap_or_default();
                let reason = format!("PriorityClass {other} is already marked as default. Only one default can exist");
                Err(Status::forbidden(request.kind, request.name, reason))
            }
            _ => Ok(()),
        }
    }
}

/// Keeps the resolved fields on update, so that a client that replaces a pod can omit them.
fn preserve_resolved_fields(pod: &mut Value, old: Option<&Value>) {
    let (Some(spec), Some(old)) = (existing(pod, "spec"), old) else { return };
    for field in ["priority", "preemptionPolicy"] {
        if let Some(before) = old["spec"].get(field) {
            fill(spec, field, before.clone());
        }
    }
}

/// Sets the pod's priority and preemption policy from the class. Fails if the pod specifies different values.
fn resolve(pod: &mut Value, class: Option<&Value>) -> Result<(), String> {
    let spec = &mut pod["spec"];
    let priority = class.map_or(Some(DEFAULT_PRIORITY), |class| class["value"].as_i64()).unwrap_or(DEFAULT_PRIORITY);
    if let Some(specified) = spec["priority"].as_i64().filter(|specified| *specified != priority) {
        return Err(format!(
            "the integer value of priority ({specified}) must not be provided in pod spec; \
             the priority of its PriorityClass is {priority}"
        ));
    }
    let policy =
        class.and_then(|class| text(class, "/preemptionPolicy")).unwrap_or(DEFAULT_PREEMPTION_POLICY).to_owned();
    if let Some(specified) = text(spec, "/preemptionPolicy").filter(|specified| *specified != policy) {
        return Err(format!(
            "the string value of PreemptionPolicy ({specified}) must not be provided in pod spec; \
             that of its PriorityClass is {policy}"
        ));
    }
    if let Some(class) = class {
        spec["priorityClassName"] = class["metadata"]["name"].clone();
    }
    spec["priority"] = json!(priority);
    spec["preemptionPolicy"] = json!(policy);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn priority_is_resolved_from_class() {
        let class = json!({"metadata": {"name": "high"}, "value": 1000, "preemptionPolicy": "Never"});
        let mut pod = json!({"spec": {"priorityClassName": "high"}});
        resolve(&mut pod, Some(&class)).unwrap();
        let spec = json!({"priorityClassName": "high", "priority": 1000, "preemptionPolicy": "Never"});
        assert_eq!(pod["spec"], spec);
        resolve(&mut pod, Some(&class)).unwrap();
    }

    #[test]
    fn priority_defaults_to_zero_without_class() {
        let mut pod = json!({"spec": {}});
        resolve(&mut pod, None).unwrap();
        assert_eq!(pod["spec"], json!({"priority": 0, "preemptionPolicy": "PreemptLowerPriority"}));
    }

    #[test]
    fn conflicting_priority_or_preemption_policy_is_rejected() {
        let mut pod = json!({"spec": {"priority": 7}});
        assert!(resolve(&mut pod, None).unwrap_err().contains("(7)"));
        let mut pod = json!({"spec": {"preemptionPolicy": "Never"}});
        assert!(resolve(&mut pod, None).unwrap_err().contains("(Never)"));
    }
}
