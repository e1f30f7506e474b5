//! Binding defaults: users, groups and roles are in the RBAC API group, service accounts in the core group.

use serde_json::Value;
use xebec_model::value::{existing, fill, items, text};

/// The RBAC API group.
pub const GROUP: &str = "rbac.authorization.k8s.io";

/// Applies defaults to a RoleBinding or ClusterRoleBinding.
pub fn binding(binding: &mut Value) {
    if let Some(role) = existing(binding, "roleRef") {
        fill(role, "apiGroup", GROUP);
    }
    for subject in items(binding, "subjects") {
        if matches!(text(subject, "/kind"), Some("User" | "Group")) {
            fill(subject, "apiGroup", GROUP);
        }
    }
}
