//! Implements `xebec set subject`: adds users, groups and ServiceAccounts to a role binding.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use super::{ObjectPatch, change};
use crate::args::{Connection, SetSubjectArguments};
use crate::commands::basic::create::{merge_subjects, subjects};

pub(super) async fn run(connection: &Connection, arguments: &SetSubjectArguments) -> Result<()> {
    let more = subjects(&arguments.subjects)?;
    ensure!(!more.is_empty(), "you must specify at least one value of user, group or serviceaccount");
    let patch = |object: &Value| patch(object, &more);
    change(connection, &arguments.bindings, &ObjectPatch { done: "subjects updated", patch: &patch }).await
}

fn patch(binding: &Value, more: &[Value]) -> Result<Value> {
    let is_binding = matches!(binding["kind"].as_str(), Some("RoleBinding" | "ClusterRoleBinding"));
    ensure!(is_binding, "setting subjects is only supported for RoleBinding/ClusterRoleBinding");
    Ok(json!({ "subjects": merge_subjects(&binding["subjects"], more) }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn existing_subject_is_not_duplicated() {
        let subject = |name: &str| json!({"kind": "User", "name": name});
        let binding = json!({"kind": "RoleBinding", "subjects": [subject("jane")]});
        let patch = patch(&binding, &[subject("jane"), subject("joe")]).unwrap();
        assert_eq!(patch, json!({"subjects": [subject("jane"), subject("joe")]}));
        assert!(super::patch(&json!({"kind": "Role"}), &[]).is_err());
    }
}
