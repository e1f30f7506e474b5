//! Warnings for DRA fields that the scheduler does not support. In Kubernetes these are alpha features, disabled by
//! default.

use serde_json::Value;
use xebec_model::value::list;

use crate::Kind;

/// Unsupported device fields of a ResourceSlice, each with its warning.
const DEVICE_FIELDS: [(&str, &str); 4] = [
    ("taints", NOT_ALLOCATED),
    ("consumesCounters", NOT_ALLOCATED),
    ("bindingConditions", NOT_ALLOCATED),
    ("allowMultipleAllocations", "is not supported; the device is allocated to one claim at a time"),
];
const NOT_ALLOCATED: &str = "is not supported; the device will not be allocated to any claim";

/// Unsupported request fields of a ResourceClaim, each with its warning.
const REQUEST_FIELDS: [(&str, &str); 2] = [
    ("tolerations", "field has no effect; tainted devices are never allocated"),
    ("capacity", "is not supported; pods that use the claim will not start. Select devices by device.capacity instead"),
];

/// Returns the warnings for an object, omitting those that `old` already had.
pub(super) fn for_object(kind: &Kind, object: &Value, old: Option<&Value>) -> Vec<String> {
    let warnings = all_warnings(kind, object);
    let before = old.filter(|_| !warnings.is_empty()).map(|old| all_warnings(kind, old)).unwrap_or_default();
    warnings.into_iter().filter(|warning| !before.contains(warning)).collect()
}

fn all_warnings(kind: &Kind, object: &Value) -> Vec<String> {
    if kind.group != "resource.k8s.io" {
        return Vec::new();
    }
    match kind.plural {
        "resourceslices" => field_warnings("spec.devices[]", list(object, "/spec/devices").iter(), &DEVICE_FIELDS),
        "resourceclaims" => request_warnings(object, "spec.devices.requests[]"),
        "resourceclaimtemplates" => request_warnings(object, "spec.spec.devices.requests[]"),
        _ => Vec::new(),
    }
}

fn request_warnings(object: &Value, path: &str) -> Vec<String> {
    let requests = list(object, &format!("/{}", path.trim_end_matches("[]").replace('.', "/")));
    let exactly = requests.iter().filter_map(|request| request.get("exactly"));
    let first = requests.iter().flat_map(|request| list(request, "/firstAvailable"));
    let exactly = field_warnings(&format!("{path}.exactly"), exactly, &REQUEST_FIELDS);
    exactly.into_iter().chain(field_warnings(&format!("{path}.firstAvailable[]"), first, &REQUEST_FIELDS)).collect()
}

/// Returns one warning per field, however many values set it.
fn field_warnings<'a>(path: &str, values: impl Iterator<Item = &'a Value>, fields: &[(&str, &str)]) -> Vec<String> {
    let values: Vec<&Value> = values.collect();
    let is_set = |field: &str| {
        values.iter().any(|value| !matches!(value.get(field), None | Some(Value::Null | Value::Bool(false))))
    };
    let set = fields.iter().filter(|(field, _)| is_set(field));
    set.map(|(field, message)| format!("{path}.{field}: {message}")).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::kinds::{RESOURCE_CLAIM, RESOURCE_SLICE};

    #[test]
    fn warns_about_unallocatable_devices() {
        let taints = json!([{"key": "broken", "effect": "NoSchedule"}]);
        let slice = json!({"spec": {"devices": [{"name": "a"}, {"name": "b", "taints": taints}, {"name": "c", "taints": taints}]}});
        let expect = ["spec.devices[].taints: is not supported; the device will not be allocated to any claim"];
        assert_eq!(for_object(&RESOURCE_SLICE, &slice, None), expect);
        assert!(for_object(&RESOURCE_SLICE, &slice, Some(&slice)).is_empty(), "already warned about");
    }

    #[test]
    fn warns_about_unsupported_request_fields() {
        let request = json!({"deviceClassName": "gpu", "capacity": {"requests": {"memory": "1Gi"}}});
        let claim = json!({"spec": {"devices": {"requests": [{"name": "a", "exactly": request}]}}});
        let warnings = for_object(&RESOURCE_CLAIM, &claim, None);
        assert!(warnings[0].starts_with("spec.devices.requests[].exactly.capacity: is not supported"), "{warnings:?}");
        assert_eq!(warnings.len(), 1);
    }
}
