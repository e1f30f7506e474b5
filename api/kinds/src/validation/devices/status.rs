//! Validation of a ResourceClaim's status: the allocation, which cannot be modified, and the consumers.

use std::collections::BTreeSet;

use serde_json::Value;
use xebec_model::devices::{MAX_CONSUMERS, MAX_DEVICES};
use xebec_model::field::{FieldError, FieldErrors, FieldPath};
use xebec_model::value::{list, text};

use super::claim::RequestNames;
use super::{MAX_ITEMS, check_length, configuration, device_names};
use crate::checks::{Unique, one_of, required};

/// Validates an update of a claim's status.
pub fn status(new: &Value, old: &Value) -> FieldErrors {
    let (mut errors, path) = (FieldErrors::new(), FieldPath::new("status"));
    consumers(new, old, &path.child("reservedFor"), &mut errors);
    let [before, after] = [old, new].map(|claim| claim.pointer("/status/allocation"));
    let at = path.child("allocation");
    match (before, after) {
        (Some(before), Some(after)) => {
            errors.require(before == after, || FieldError::immutable(&at, after.clone()));
        }
        (None, Some(after)) => {
            let names = RequestNames::of(new.pointer("/spec/devices").unwrap_or(&Value::Null));
            allocation(after, &names, &at, &mut errors);
        }
        _ => {}
    }
    let allocated: BTreeSet<DeviceId<'_>> =
        list(new, "/status/allocation/devices/results").iter().map(device).collect();
    for (index, item) in list(new, "/status/devices").iter().enumerate() {
        let path = path.child("devices").index(index);
        errors.require(allocated.contains(&device(item)), || {
            let name = text(item, "/device").unwrap_or_default();
            FieldError::invalid(&path, name, "must be an allocated device in the claim")
        });
    }
    errors
}

/// Driver, pool and name.
type DeviceId<'a> = [&'a str; 3];

fn device(entry: &Value) -> DeviceId<'_> {
    ["/driver", "/pool", "/device"].map(|field| text(entry, field).unwrap_or_default())
}

/// Drops the status entries of devices that are no longer allocated to the claim.
pub(crate) fn drop_deallocated_devices(new: &mut Value, old: &Value) {
    let allocated: BTreeSet<DeviceId<'_>> =
        list(new, "/status/allocation/devices/results").iter().map(device).collect();
    let deallocated =
        list(old, "/status/allocation/devices/results").iter().map(device).filter(|item| !allocated.contains(item));
    let deallocated: BTreeSet<DeviceId<'_>> = deallocated.collect();
    let remaining: Vec<Value> =
        list(new, "/status/devices").iter().filter(|item| !deallocated.contains(&device(item))).cloned().collect();
    let Some(status) = new.get_mut("status").and_then(Value::as_object_mut) else { return };
    match remaining.is_empty() {
        true => drop(status.remove("devices")),
        false => drop(status.insert("devices".to_owned(), Value::Array(remaining))),
    }
}

fn consumers(new: &Value, old: &Value, path: &FieldPath, errors: &mut FieldErrors) {
    let (after, before) = (list(new, "/status/reservedFor"), list(old, "/status/reservedFor"));
    if !check_length(after, MAX_CONSUMERS, path, errors) || after.is_empty() {
        return;
    }
    let mut seen = Unique::default();
    for (index, item) in after.iter().enumerate() {
        let path = path.index(index);
        for field in ["resource", "name", "uid"] {
            required(errors, &path.child(field), text(item, &format!("/{field}")).unwrap_or_default());
        }
        seen.add(errors, &path, text(item, "/uid").unwrap_or_default());
    }
    errors.require(new.pointer("/status/allocation").is_some(), || {
        FieldError::forbidden(path, "may not be specified when `allocated` is not set")
    });
    let is_deleting = text(new, "/metadata/deletionTimestamp").is_some();
    errors.require(!is_deleting || after.iter().all(|item| before.contains(item)), || {
        FieldError::forbidden(path, "new entries may not be added while `deletionTimestamp` is set")
    });
}

fn allocation(allocation: &Value, names: &RequestNames, path: &FieldPath, errors: &mut FieldErrors) {
    let path = path.child("devices");
    let (results, at) = (list(allocation, "/devices/results"), path.child("results"));
    if check_length(results, MAX_DEVICES, &at, errors) {
        for (index, result) in results.iter().enumerate() {
            let path = at.index(index);
            names.check(text(result, "/request").unwrap_or_default(), &path.child("request"), errors);
            device_names(result, &path, errors);
        }
    }
    // Up to the maximum from the classes, and as many from the claim.
    let (configurations, at) = (list(allocation, "/devices/config"), path.child("config"));
    if check_length(configurations, 2 * MAX_ITEMS, &at, errors) {
        for (index, item) in configurations.iter().enumerate() {
            let path = at.index(index);
            one_of(errors, &path.child("source"), text(item, "/source"), &["FromClaim", "FromClass"]);
            names.check_all(list(item, "/requests"), &path.child("requests"), errors);
            configuration(item, &path, errors);
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn claim(status: Value) -> Value {
        json!({"spec": {"devices": {"requests": [{"name": "gpu"}]}}, "status": status})
    }

    fn allocated(device: &str) -> Value {
        let result = json!({"request": "gpu", "driver": "d.example.com", "pool": "n1", "device": device});
        json!({"devices": {"results": [result]}})
    }

    fn check(new: Value, old: Value, expect: &[&str]) {
        let errors = status(&claim(new), &claim(old));
        assert_eq!(errors.iter().map(ToString::to_string).collect::<Vec<_>>(), expect);
    }

    #[test]
    fn allocation_can_be_set_and_cleared_but_not_changed() {
        let user = json!([{"resource": "pods", "name": "web", "uid": "u"}]);
        check(json!({"allocation": allocated("a"), "reservedFor": user}), json!({}), &[]);
        check(json!({}), json!({"allocation": allocated("a")}), &[]);
        let changed =
            status(&claim(json!({"allocation": allocated("b")})), &claim(json!({"allocation": allocated("a")})));
        assert!(changed.to_string().ends_with("field is immutable"), "{changed}");
        let unallocated = "status.reservedFor: Forbidden: may not be specified when `allocated` is not set";
        check(json!({"reservedFor": user}), json!({}), &[unallocated]);
        let mut unknown_request = allocated("a");
        unknown_request["devices"]["results"][0]["request"] = json!("disk");
        let at = "status.allocation.devices.results[0].request";
        check(
            json!({"allocation": unknown_request}),
            json!({}),
            &[&format!("{at}: Invalid value: \"disk\": {REFERENCE}")],
        );
    }

    const REFERENCE: &str =
        "must be the name of a request in the claim or the name of a request and a subrequest separated by '/'";

    #[test]
    fn device_status_is_dropped_on_deallocation() {
        let device_status = json!([{"driver": "d.example.com", "pool": "n1", "device": "a", "data": {"x": 1}}]);
        let old = claim(json!({"allocation": allocated("a"), "devices": device_status}));
        let mut new = claim(json!({"devices": device_status}));
        drop_deallocated_devices(&mut new, &old);
        assert_eq!(new["status"], json!({}));
        let mut remaining = old.clone();
        drop_deallocated_devices(&mut remaining, &old);
        assert_eq!(remaining, old);
    }
}
