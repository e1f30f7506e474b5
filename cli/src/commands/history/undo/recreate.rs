//! Turns the last state of a deleted object into one that can be created.

use serde_json::Value;
use xebec_model::storage::{BIND_COMPLETED, BOUND_BY_CONTROLLER, SELECTED_NODE};
use xebec_model::value;

const IDENTITY: [&str; 5] =
    ["uid", "creationTimestamp", "generation", "deletionTimestamp", "deletionGracePeriodSeconds"];
const JOB_LABELS: [&str; 2] = ["batch.kubernetes.io/controller-uid", "controller-uid"];

/// Drops what the cluster had assigned to the old object.
pub(super) fn manifest(deleted: &Value) -> Value {
    let mut object = deleted.clone();
    let mut remove = |pointer: &str, names: &[&str]| {
        if let Some(fields) = object.pointer_mut(pointer).and_then(Value::as_object_mut) {
            fields.retain(|name, _| !names.contains(&name.as_str()));
        }
    };
    if !xebec_kinds::apply::is_status_data(&deleted["metadata"]["managedFields"]) {
        remove("", &["status"]);
    }
    remove("/metadata", &IDENTITY);
    let is_set_by_user = |field: &str| {
        value::list(deleted, "/metadata/managedFields")
            .iter()
            .any(|entry| entry["fieldsV1"]["f:spec"][format!("f:{field}")].is_object())
    };
    match ["/apiVersion", "/kind"].map(|field| value::text(deleted, field).unwrap_or_default()) {
        ["v1", "Pod"] if is_set_by_user("nodeName") => remove("/spec", &["ephemeralContainers", "priority"]),
        ["v1", "Pod"] => remove("/spec", &["ephemeralContainers", "priority", "nodeName"]),
        ["v1", "Node"] => remove("/spec", &["podCIDR", "podCIDRs"]),
        ["v1", "Secret"] if deleted["type"] == "kubernetes.io/service-account-token" => {
            remove("/data", &["token"]);
            remove("/metadata/annotations", &["kubernetes.io/service-account.uid"]);
        }
        ["v1", "PersistentVolume"] => remove("/spec/claimRef", &["uid", "resourceVersion"]),
        ["v1", "PersistentVolumeClaim"] => {
            if deleted["metadata"]["annotations"][BOUND_BY_CONTROLLER].is_string() {
                remove("/spec", &["volumeName"]);
            }
            remove("/metadata/annotations", &[BIND_COMPLETED, BOUND_BY_CONTROLLER, SELECTED_NODE]);
        }
        ["batch/v1", "Job"] if deleted["spec"]["manualSelector"] != true => {
            remove("/spec", &["selector"]);
            remove("/metadata/labels", &JOB_LABELS);
            remove("/spec/template/metadata/labels", &JOB_LABELS);
        }
        _ => {}
    }
    if let Some(finalizers) = object.pointer_mut("/metadata/finalizers").and_then(Value::as_array_mut) {
        finalizers.retain(|name| name != "foregroundDeletion" && name != "orphan");
    }
    object
}
