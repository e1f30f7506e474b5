//! Validation of a Node.

use k8s_openapi::api::core::v1::Node;
use serde_json::Value;
use xebec_model::field::{FieldError, FieldErrors, FieldPath};
use xebec_model::names;
use xebec_model::value::{list, text};

use super::pod::resources;
use crate::checks::{Unique, named, one_of, required_name};

/// Validates a node.
pub fn validate(node: &Node, errors: &mut FieldErrors) {
    let status = node.status.iter();
    let lists = status.flat_map(|status| [("capacity", &status.capacity), ("allocatable", &status.allocatable)]);
    for (field, list) in lists {
        let path = FieldPath::new("status").child(field);
        for (name, quantity) in list.iter().flatten() {
            resources::resource_quantity(name, quantity, &path.key(name), errors);
        }
    }
    let Some(spec) = &node.spec else { return };
    let path = FieldPath::new("spec");
    let mut taints = Unique::default();
    for (index, taint) in spec.taints.iter().flatten().enumerate() {
        let path = path.child("taints").index(index);
        required_name(errors, &path.child("key"), &taint.key, names::qualified_name);
        named(errors, &path.child("value"), taint.value.as_deref().unwrap_or_default(), names::label_value);
        one_of(errors, &path.child("effect"), Some(&taint.effect), &["NoExecute", "NoSchedule", "PreferNoSchedule"]);
        taints.add(errors, &path, format!("{}:{}", taint.key, taint.effect));
    }
    for (index, cidr) in spec.pod_cidrs.iter().flatten().enumerate() {
        let well_formed = cidr.contains('/') && cidr.parse::<ipnetwork::IpNetwork>().is_ok();
        errors.require(well_formed, || {
            FieldError::invalid(&path.child("podCIDRs").index(index), cidr.as_str(), "must be a valid CIDR value")
        });
    }
}

/// Validates an update: the pod CIDRs and provider ID are immutable once set. A CIDR for a second family may be added.
pub fn validate_update(new: &Value, old: &Value) -> FieldErrors {
    let mut errors = FieldErrors::new();
    for key in ["podCIDR", "providerID"] {
        let pointer = format!("/spec/{key}");
        let (before, after) = (text(old, &pointer), text(new, &pointer));
        errors.require(before.is_none() || before == after, || {
            let path = FieldPath::new("spec").child(key);
            FieldError::forbidden(&path, "may not be changed once it is set")
        });
    }
    let [before, after] = [old, new].map(|node| list(node, "/spec/podCIDRs"));
    errors.require(after.starts_with(before), || {
        let path = FieldPath::new("spec").child("podCIDRs");
        FieldError::forbidden(&path, "a CIDR may be added, but existing ones may not be changed or removed")
    });
    errors
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn pod_cidrs_can_only_be_appended() {
        let node = |ranges: &[&str]| json!({"spec": {"podCIDR": ranges.first(), "podCIDRs": ranges}});
        let [v4, v6, other] = ["10.42.1.0/24", "fd00:42:0:1::/64", "fd00:42:0:2::/64"];
        let is_allowed = |old: &[&str], new: &[&str]| validate_update(&node(new), &node(old)).is_empty();
        assert!(is_allowed(&[], &[v4]) && is_allowed(&[v4], &[v4, v6]) && is_allowed(&[v4, v6], &[v4, v6]));
        assert!(!is_allowed(&[v4, v6], &[v4, other]) && !is_allowed(&[v4, v6], &[v4]) && !is_allowed(&[v4], &[v6]));
    }
}
