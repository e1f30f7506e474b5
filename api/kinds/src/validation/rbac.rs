//! Validation of RBAC roles and role bindings.

use k8s_openapi::api::rbac::v1::{PolicyRule, RoleRef, Subject};
use serde_json::Value;
use xebec_model::field::{FieldError, FieldErrors, FieldPath};
use xebec_model::names;

use crate::checks::{named, one_of, required};
use crate::defaults::rbac::GROUP;

/// Validates the rules of a role. `cluster_scoped` is true for a ClusterRole, which may also name non-resource URLs.
pub fn rules(rules: &[PolicyRule], cluster_scoped: bool, errors: &mut FieldErrors) {
    for (index, rule) in rules.iter().enumerate() {
        let path = FieldPath::new("rules").index(index);
        errors.require(!rule.verbs.is_empty(), || {
            FieldError::required(&path.child("verbs"), "verbs must contain at least one value")
        });
        let non_empty = |list: &Option<Vec<String>>| list.as_ref().is_some_and(|l| !l.is_empty());
        let resources = non_empty(&rule.resources) || non_empty(&rule.api_groups) || non_empty(&rule.resource_names);
        if non_empty(&rule.non_resource_urls) {
            let path = path.child("nonResourceURLs");
            errors.require(cluster_scoped, || {
                FieldError::invalid(
                    &path,
                    rule.non_resource_urls.clone().unwrap_or_default(),
                    "namespaced rules cannot apply to non-resource URLs",
                )
            });
            errors.require(!resources, || {
                FieldError::invalid(
                    &path,
                    rule.non_resource_urls.clone().unwrap_or_default(),
                    "rules cannot apply to both regular resources and non-resource URLs",
                )
            });
            continue;
        }
        errors.require(non_empty(&rule.api_groups), || {
            FieldError::required(&path.child("apiGroups"), "resource rules must supply at least one api group")
        });
        errors.require(non_empty(&rule.resources), || {
            FieldError::required(&path.child("resources"), "resource rules must supply at least one resource")
        });
    }
}

/// Validates a binding. `role_kinds` lists the kinds of role that it may refer to. In a RoleBinding, a ServiceAccount
/// subject without a namespace is in the binding's namespace.
pub fn binding(role: &RoleRef, subjects: &[Subject], role_kinds: &[&str], errors: &mut FieldErrors) {
    let path = FieldPath::new("roleRef");
    one_of(errors, &path.child("apiGroup"), Some(&role.api_group), &[GROUP]);
    one_of(errors, &path.child("kind"), Some(&role.kind), role_kinds);
    if required(errors, &path.child("name"), &role.name) {
        named(errors, &path.child("name"), &role.name, names::path_segment);
    }
    for (index, entry) in subjects.iter().enumerate() {
        subject(entry, role_kinds.contains(&"Role"), &FieldPath::new("subjects").index(index), errors);
    }
}

fn subject(entry: &Subject, namespaced: bool, path: &FieldPath, errors: &mut FieldErrors) {
    required(errors, &path.child("name"), &entry.name);
    let group = entry.api_group.as_deref().unwrap_or_default();
    match entry.kind.as_str() {
        "ServiceAccount" => {
            one_of(errors, &path.child("apiGroup"), Some(group), &[""]);
            let namespace = entry.namespace.as_deref().unwrap_or_default();
            errors.require(namespaced || !namespace.is_empty(), || FieldError::required(&path.child("namespace"), ""));
            if !entry.name.is_empty() {
                named(errors, &path.child("name"), &entry.name, names::dns_subdomain);
            }
        }
        "User" | "Group" => one_of(errors, &path.child("apiGroup"), Some(group), &[GROUP]),
        other => {
            let kinds = ["Group", "ServiceAccount", "User"];
            errors.push(FieldError::not_supported(&path.child("kind"), other, &kinds));
        }
    }
}

/// Rejects a change of `roleRef`, so that permission to edit the subjects is not permission to grant a different role.
pub fn role_is_immutable(new: &Value, old: &Value) -> FieldErrors {
    let mut errors = FieldErrors::new();
    errors.require(new.get("roleRef") == old.get("roleRef"), || {
        let value = new.get("roleRef").cloned().unwrap_or_default();
        FieldError::invalid(&FieldPath::new("roleRef"), value, "cannot change roleRef")
    });
    errors
}
