//! Validation of a ResourceSlice.

use k8s_openapi::api::core::v1::NodeSelector;
use serde::Deserialize;
use serde_json::Value;
use xebec_model::cel::parse_semver;
use xebec_model::field::{FieldError, FieldErrors, FieldPath};
use xebec_model::value::{entries, list, text};
use xebec_model::{Quantity, names};

use super::{MAX_ITEMS, attribute_name, check_length, pool_name, taint};
use crate::checks::rule::FieldRule;
use crate::checks::{Unique, named, required};
use crate::validation::pod::scheduling;

/// Maximum number of devices in a slice.
const MAX_SLICE_DEVICES: usize = 128;
/// The lower maximum if any device has taints or consumes counters.
const MAX_COMPLEX_DEVICES: usize = 64;
/// Maximum number of taints on a device.
const MAX_TAINTS: usize = 16;
/// Maximum length of a string attribute, in bytes.
const MAX_ATTRIBUTE_LEN: usize = 64;

/// Per-field rules of a ResourceSlice.
pub const SLICE_RULES: &[FieldRule] = &[
    FieldRule::required("spec.driver"),
    FieldRule::named("spec.driver", names::csi_driver),
    FieldRule::required("spec.pool"),
    FieldRule::required("spec.pool.name"),
    FieldRule::named("spec.pool.name", pool_name),
    FieldRule::at_least("spec.pool.generation", 0),
    FieldRule::at_least("spec.pool.resourceSliceCount", 1),
    FieldRule::named("spec.nodeName", names::dns_subdomain),
    FieldRule::max_items("spec.devices", MAX_SLICE_DEVICES),
    FieldRule::required("spec.devices[].name"),
    FieldRule::named("spec.devices[].name", names::dns_label),
    FieldRule::immutable("spec.driver"),
    FieldRule::immutable("spec.pool.name"),
    FieldRule::immutable("spec.nodeName"),
];

/// Validates a slice, in addition to [`SLICE_RULES`].
pub fn slice(slice: &Value) -> FieldErrors {
    let (mut errors, path) = (FieldErrors::new(), FieldPath::new("spec"));
    let Some(spec) = slice.get("spec") else { return errors };
    node_selection(spec, &["nodeName", "nodeSelector", "allNodes", "perDeviceNodeSelection"], &path, &mut errors);
    let terms = list(spec, "/nodeSelector/nodeSelectorTerms");
    errors.require(terms.len() <= 1, || {
        let path = path.child("nodeSelector").child("nodeSelectorTerms");
        FieldError::invalid(&path, terms.to_vec(), "must have exactly one node selector term")
    });
    let (devices, path) = (list(spec, "/devices"), path.child("devices"));
    let is_complex = |device: &Value| ["taints", "consumesCounters"].iter().any(|field| device.get(*field).is_some());
    let max = if devices.iter().any(is_complex) { MAX_COMPLEX_DEVICES } else { MAX_SLICE_DEVICES };
    if !check_length(devices, max, &path, &mut errors) {
        return errors;
    }
    let mut names = Unique::default();
    let has_per_device_nodes = spec.get("perDeviceNodeSelection") == Some(&Value::Bool(true));
    for (index, item) in devices.iter().enumerate() {
        let path = path.index(index);
        names.add(&mut errors, &path.child("name"), text(item, "/name").unwrap_or_default());
        device(item, has_per_device_nodes, &path, &mut errors);
    }
    errors
}

/// Checks that exactly one of `fields` selects the nodes that can access the devices.
fn node_selection(owner: &Value, fields: &[&str], path: &FieldPath, errors: &mut FieldErrors) {
    let quoted = |fields: &[&str]| fields.iter().map(|field| format!("`{field}`")).collect::<Vec<_>>().join(", ");
    let set: Vec<&str> = fields.iter().copied().filter(|field| owner.get(*field).is_some()).collect();
    let message = format!("exactly one of {} is required", quoted(fields));
    match set.as_slice() {
        [] => errors.push(FieldError::required(path, message)),
        [field] => match &owner[*field] {
            Value::Bool(false) => {
                errors.push(FieldError::invalid(&path.child(field), false, "must be either unset or set to true"));
            }
            Value::String(name) => named(errors, &path.child(field), name, names::dns_subdomain),
            selector @ Value::Object(_) => match NodeSelector::deserialize(selector) {
                Ok(selector) => scheduling::node_selector(&selector, &path.child(field), errors),
                Err(error) => errors.push(FieldError::type_invalid(&path.child(field), Value::Null, error.to_string())),
            },
            _ => {}
        },
        several => {
            let detail = format!("{message}, but multiple fields are set");
            errors.push(FieldError::invalid(path, format!("{{{}}}", quoted(several)), detail));
        }
    }
}

fn device(device: &Value, has_per_device_nodes: bool, path: &FieldPath, errors: &mut FieldErrors) {
    let fields = ["nodeName", "nodeSelector", "allNodes"];
    if has_per_device_nodes {
        node_selection(device, &fields, path, errors);
    } else if fields.iter().any(|field| device.get(*field).is_some()) {
        let detail = "`nodeName`, `nodeSelector` and `allNodes` can only be set if `perDeviceNodeSelection` is set to \
                   true in the ResourceSlice spec";
        errors.push(FieldError::invalid(path, Value::Null, detail));
    }
    let count = entries(device, "/attributes").count() + entries(device, "/capacity").count();
    if count > MAX_ITEMS {
        let detail = format!("the total number of attributes and capacities must not exceed {MAX_ITEMS}");
        return errors.push(FieldError::invalid(path, count, detail));
    }
    for (name, value) in entries(device, "/attributes") {
        let path = path.child("attributes").key(name);
        named(errors, &path, name, attribute_name);
        attribute(value, &path, errors);
    }
    for (name, capacity) in entries(device, "/capacity") {
        let path = path.child("capacity").key(name);
        named(errors, &path, name, attribute_name);
        let value = text(capacity, "/value").unwrap_or_default();
        if let Err(error) = Quantity::parse(value) {
            errors.push(FieldError::invalid(&path.child("value"), value, error.to_string()));
        }
    }
    taints(list(device, "/taints"), &path.child("taints"), errors);
}

fn attribute(attribute: &Value, path: &FieldPath, errors: &mut FieldErrors) {
    let set = ["bool", "int", "string", "version"].iter().filter(|field| attribute.get(**field).is_some()).count();
    errors.require(set == 1, || FieldError::invalid(path, attribute.clone(), "exactly one value must be specified"));
    for field in ["string", "version"] {
        let length = text(attribute, &format!("/{field}")).map_or(0, str::len);
        errors.require(length <= MAX_ATTRIBUTE_LEN, || FieldError::too_long(&path.child(field), MAX_ATTRIBUTE_LEN));
    }
    if let Some(version) = attribute.get("version").and_then(Value::as_str) {
        errors.require(parse_semver(version).is_some(), || {
            let detail = "must be a string compatible with semver.org spec 2.0.0";
            FieldError::invalid(&path.child("version"), version, detail)
        });
    }
}

fn taints(taints: &[Value], path: &FieldPath, errors: &mut FieldErrors) {
    if !check_length(taints, MAX_TAINTS, path, errors) {
        return;
    }
    for (index, item) in taints.iter().enumerate() {
        let path = path.index(index);
        for field in ["key", "effect"] {
            required(errors, &path.child(field), text(item, &format!("/{field}")).unwrap_or_default());
        }
        taint(item, &path, errors);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn check(spec: Value, expect: &[&str]) {
        let errors = slice(&json!({ "spec": spec }));
        assert_eq!(errors.iter().map(ToString::to_string).collect::<Vec<_>>(), expect);
    }

    #[test]
    fn slice_needs_exactly_one_node_selection() {
        let expected_error =
            "exactly one of `nodeName`, `nodeSelector`, `allNodes`, `perDeviceNodeSelection` is required";
        check(json!({"nodeName": "n1"}), &[]);
        check(json!({"allNodes": true}), &[]);
        check(json!({}), &[&format!("spec: Required value: {expected_error}")]);
        let several =
            format!("Invalid value: \"{{`nodeName`, `allNodes`}}\": {expected_error}, but multiple fields are set");
        check(json!({"nodeName": "n1", "allNodes": true}), &[&format!("spec: {several}")]);
        check(json!({"perDeviceNodeSelection": true, "devices": [{"name": "a", "nodeName": "n1"}]}), &[]);
        let single = "exactly one of `nodeName`, `nodeSelector`, `allNodes` is required";
        let no_node_selection = json!({"perDeviceNodeSelection": true, "devices": [{"name": "a"}]});
        check(no_node_selection, &[&format!("spec.devices[0]: Required value: {single}")]);
    }

    #[test]
    fn attributes_need_valid_name_and_one_value() {
        let device =
            |attributes: Value| json!({"nodeName": "n1", "devices": [{"name": "a", "attributes": attributes}]});
        check(device(json!({"model": {"string": "a100"}, "d.example.com/numa": {"int": 1}})), &[]);
        let at = "spec.devices[0].attributes";
        check(
            device(json!({"x-y": {"bool": true}})),
            &[&format!(
                "{at}[x-y]: Invalid value: \"x-y\": must be a C identifier of at most 32 bytes, such as memorySize"
            )],
        );
        check(
            device(json!({"x": {}})),
            &[&format!("{at}[x]: Invalid value: {{}}: exactly one value must be specified")],
        );
        let detail = "must be a string compatible with semver.org spec 2.0.0";
        check(
            device(json!({"x": {"version": "1.2"}})),
            &[&format!("{at}[x].version: Invalid value: \"1.2\": {detail}")],
        );
    }
}
