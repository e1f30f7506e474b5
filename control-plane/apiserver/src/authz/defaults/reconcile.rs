//! Restores missing rules and subjects in a default role or binding. Additions are preserved.

use k8s_openapi::api::rbac::v1::PolicyRule;
use serde_json::{Value, json};
use xebec_model::value::{entries, list};

use super::super::escalation;

/// The annotation with which a cluster opts a default object out of reconciliation.
pub const AUTO_UPDATE: &str = "rbac.authorization.kubernetes.io/autoupdate";

/// Returns the repaired object, or `None` if nothing is missing or auto-update is disabled.
pub fn reconciled(present: &Value, desired: &Value) -> Option<Value> {
    let auto_update = |object: &Value| object["metadata"]["annotations"][AUTO_UPDATE].as_str().map(str::to_owned);
    if auto_update(present).as_deref() == Some("false") {
        return None;
    }
    let mut object = present.clone();
    for field in ["labels", "annotations"] {
        for (key, value) in entries(desired, &format!("/metadata/{field}")) {
            object["metadata"][field][key] = value.clone();
        }
    }
    match desired["kind"].as_str() {
        Some("ClusterRole" | "Role") => add_rules(&mut object, desired),
        _ => add_missing(&mut object, desired, "subjects"),
    }
    (object != *present).then_some(object)
}

/// An aggregated role gets its rules from its source roles, so only its selectors are reconciled.
fn add_rules(role: &mut Value, desired: &Value) {
    if desired.get("aggregationRule").is_some() {
        let rule = &mut role["aggregationRule"];
        return add_missing(rule, &desired["aggregationRule"], "clusterRoleSelectors");
    }
    let read = |rules: &Value| serde_json::from_value::<Vec<PolicyRule>>(rules.clone()).unwrap_or_default();
    let held = read(&role["rules"]);
    let held: Vec<&PolicyRule> = held.iter().collect();
    let is_missing = |rule: &&Value| escalation::first_uncovered(&held, &read(&json!([rule]))).is_some();
    let missing: Vec<Value> = list(desired, "/rules").iter().filter(is_missing).cloned().collect();
    append(role, "rules", missing);
}

fn add_missing(object: &mut Value, desired: &Value, field: &str) {
    let pointer = format!("/{field}");
    let missing: Vec<Value> =
        list(desired, &pointer).iter().filter(|item| !list(object, &pointer).contains(item)).cloned().collect();
    append(object, field, missing);
}

fn append(object: &mut Value, field: &str, more: Vec<Value>) {
    if more.is_empty() {
        return;
    }
    let merged: Vec<Value> = list(object, &format!("/{field}")).iter().cloned().chain(more).collect();
    object[field] = json!(merged);
}

#[cfg(test)]
mod tests {
    use super::super::{binding, role, rule};
    use super::*;

    #[test]
    fn missing_rules_are_restored_and_additions_preserved() {
        let desired = role("r", &[rule("", &["pods"], &["get", "list"]), rule("apps", &["deployments"], &["get"])]);
        assert_eq!(reconciled(&desired, &desired), None);
        let mut present = desired.clone();
        present["rules"] = json!([rule("", &["pods", "secrets"], &["get", "list", "watch"])]);
        let rules = reconciled(&present, &desired).unwrap()["rules"].clone();
        assert_eq!(rules, json!([present["rules"][0], desired["rules"][1]]));
    }

    #[test]
    fn missing_subjects_are_restored() {
        let desired = binding("b", "Group", &["a", "b"]);
        let mut present = desired.clone();
        present["subjects"] = json!([desired["subjects"][1], {"kind": "User", "name": "jane"}]);
        let subjects = reconciled(&present, &desired).unwrap()["subjects"].clone();
        assert_eq!(subjects.as_array().unwrap().len(), 3);
    }

    #[test]
    fn autoupdate_false_disables_reconciliation() {
        let desired = role("r", &[rule("", &["pods"], &["get"])]);
        let mut present = desired.clone();
        present["rules"] = json!([]);
        present["metadata"]["annotations"][AUTO_UPDATE] = json!("false");
        assert_eq!(reconciled(&present, &desired), None);
    }
}
