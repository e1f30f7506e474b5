//! Migrates field ownership from earlier commands to the next server-side apply.
//!
//! The server records client-side `kubectl apply` and `xebec create` as updates by another manager, so fields removed
//! from the manifest would remain and changed fields would conflict. `kubectl apply --server-side` takes over the
//! fields of client-side applies. Xebec does the same, and also for objects that `xebec` created, before the apply,
//! which then removes and changes those fields as its own.
//!
//! `xebec set`, `scale`, `edit` and similar commands change an object outside its manifest. Their fields become
//! unowned: a manifest that sets such a field wins, and any other leaves it unchanged.

use serde_json::{Map, Value, json};

use crate::client::{CREATE_FIELD_MANAGER, FIELD_MANAGER};
use crate::merge::{self, LAST_APPLIED};

/// An object's `managedFields`, as seen by the next apply.
struct ManagedFields<'a> {
    entries: &'a [Value],
    /// The applying field manager.
    manager: &'a str,
    /// The managers of client-side applies.
    client_side_managers: Vec<&'a Value>,
    /// A Job gets a selector and labels with its UID at creation. They are in no manifest and must be preserved.
    is_job: bool,
}

/// Returns the JSON patch that migrates ownership, so that those fields no longer conflict for `manager`; `None` if
/// there is nothing to migrate.
pub(super) fn patch(object: &Value, manager: &str) -> Option<Value> {
    let owners = ManagedFields::of(object, manager)?;
    if !owners.entries.iter().any(|entry| owners.is_taken(entry)) {
        return None;
    }
    let own_entry = owners.own_entry();
    let others = owners.entries.iter().filter(|entry| !owners.is_taken(entry) && Some(*entry) != own_entry).cloned();
    let managed: Vec<Value> = others.chain(own_entry.map(|own_entry| owners.merged_entry(own_entry))).collect();
    // Including the resourceVersion turns a concurrent write into a conflict.
    Some(json!([
        {"op": "replace", "path": "/metadata/managedFields", "value": managed},
        {"op": "replace", "path": "/metadata/resourceVersion", "value": object["metadata"]["resourceVersion"]},
    ]))
}

/// Reconstructs the previous manifest of an object that was applied client-side or created; null for any other.
pub(super) fn previous_manifest(object: &Value, manager: &str) -> Value {
    let applied = merge::last_applied(object);
    if !applied.is_null() {
        return applied;
    }
    let Some(owners) = ManagedFields::of(object, manager) else { return Value::Null };
    let own_entry = owners.own_entry().filter(|_| owners.entries.iter().any(|entry| owners.is_transferred(entry)));
    own_entry.map(|own_entry| extract(object, &owners.merged_entry(own_entry)["fieldsV1"])).unwrap_or_default()
}

/// Returns the managers whose updates do not conflict with `manager`.
pub(super) fn own_managers(manager: &str) -> [&str; 3] {
    [manager, FIELD_MANAGER, CREATE_FIELD_MANAGER]
}

impl<'a> ManagedFields<'a> {
    fn of(object: &'a Value, manager: &'a str) -> Option<ManagedFields<'a>> {
        let entries = object["metadata"]["managedFields"].as_array()?;
        let client_side_managers =
            entries.iter().filter(|entry| is_client_side_apply(entry)).map(|entry| &entry["manager"]).collect();
        Some(ManagedFields { entries, manager, client_side_managers, is_job: object["kind"] == "Job" })
    }

    /// Whether the entry transfers to the applier, so that fields missing from the manifest are removed. A non-default
    /// manager may apply only part of an object, so it does not take over the created fields.
    fn is_transferred(&self, entry: &Value) -> bool {
        let is_created = self.manager == FIELD_MANAGER && entry["manager"] == CREATE_FIELD_MANAGER;
        !self.is_job
            && has_operation(entry, "Update")
            && (is_created || self.client_side_managers.contains(&&entry["manager"]))
    }

    /// Whether the entry's manager loses its fields.
    fn is_taken(&self, entry: &Value) -> bool {
        let is_client = has_operation(entry, "Update") && self.client_side_managers.contains(&&entry["manager"]);
        let is_ours =
            entry["operation"] == "Update" && own_managers(self.manager).iter().any(|name| entry["manager"] == *name);
        is_client || is_ours && entry["subresource"] != "status"
    }

    /// Returns the applier's entry, or an entry that becomes it.
    fn own_entry(&self) -> Option<&'a Value> {
        let is_own = |entry: &&Value| has_operation(entry, "Apply") && entry["manager"] == self.manager;
        self.entries.iter().find(is_own).or_else(|| self.entries.iter().find(|entry| self.is_transferred(entry)))
    }

    /// Returns that entry with all transferred fields merged in.
    fn merged_entry(&self, own_entry: &Value) -> Value {
        let mut merged_entry = own_entry.clone();
        merged_entry["manager"] = json!(self.manager);
        merged_entry["operation"] = json!("Apply");
        let is_of_version = |entry: &&Value| entry["apiVersion"] == own_entry["apiVersion"];
        for entry in self.entries.iter().filter(|entry| self.is_transferred(entry)).filter(is_of_version) {
            merge_field_sets(&mut merged_entry["fieldsV1"], &entry["fieldsV1"]);
        }
        merged_entry
    }
}

/// Extracts the fields in a field set from an object. Lists are taken whole, because a merge patch replaces them whole.
fn extract(value: &Value, fields: &Value) -> Value {
    let child = |(name, fields): (&String, &Value)| {
        let name = name.strip_prefix("f:")?;
        Some((name.to_owned(), extract(value.get(name)?, fields)))
    };
    match fields.as_object() {
        Some(fields) if value.is_object() && !fields.is_empty() => fields.iter().filter_map(child).collect(),
        _ => value.clone(),
    }
}

fn has_operation(entry: &Value, operation: &str) -> bool {
    entry["operation"] == operation && entry["subresource"].as_str().unwrap_or_default().is_empty()
}

/// Whether this is a client-side apply, recognized by its ownership of the last-applied annotation.
fn is_client_side_apply(entry: &Value) -> bool {
    let annotations = &entry["fieldsV1"]["f:metadata"]["f:annotations"];
    has_operation(entry, "Update") && annotations.get(format!("f:{LAST_APPLIED}")).is_some()
}

/// Merges two `FieldsV1` sets. An empty object stands for the field itself, and `.` for a field that also has children.
fn merge_field_sets(target: &mut Value, other: &Value) {
    let (Some(fields), Some(more)) = (target.as_object_mut(), other.as_object()) else { return };
    if fields.is_empty() != more.is_empty() {
        fields.insert(".".to_owned(), Value::Object(Map::new()));
    }
    for (name, children) in more {
        match fields.get_mut(name) {
            Some(known) => merge_field_sets(known, children),
            None => {
                fields.insert(name.clone(), children.clone());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(manager: &str, operation: &str, fields: Value) -> Value {
        json!({"manager": manager, "operation": operation, "apiVersion": "v1", "fieldsType": "FieldsV1", "fieldsV1": fields})
    }

    fn annotated(data: Value) -> Value {
        json!({"f:data": data, "f:metadata": {"f:annotations": {".": {}, format!("f:{LAST_APPLIED}"): {}}}})
    }

    fn managed(entries: &[Value]) -> Option<Value> {
        let object = json!({"metadata": {"resourceVersion": "7", "managedFields": entries}});
        let mut patch = patch(&object, "xebec")?;
        assert_eq!(patch[1]["value"], "7");
        Some(patch[0]["value"].take())
    }

    #[test]
    fn client_side_applied_fields_are_taken_over() {
        let kubectl = entry("kubectl-client-side-apply", "Update", annotated(json!({".": {}, "f:debug": {}})));
        let other = entry("kubectl-edit", "Update", json!({"f:data": {"f:by-hand": {}}}));
        let own_entry = entry("xebec", "Apply", annotated(json!({".": {}, "f:debug": {}})));
        assert_eq!(managed(&[kubectl, other.clone()]), Some(json!([other, own_entry])));
    }

    #[test]
    fn already_owned_fields_are_preserved() {
        let kubectl = entry("kubectl-client-side-apply", "Update", annotated(json!({"f:a": {}})));
        let own_entry = entry("xebec", "Apply", json!({"f:data": {"f:b": {}}}));
        let both = entry("xebec", "Apply", annotated(json!({"f:a": {}, "f:b": {}})));
        assert_eq!(managed(&[kubectl, own_entry]), Some(json!([both])));
    }

    #[test]
    fn without_client_side_applies_nothing_is_taken() {
        let edit = entry("kubectl-edit", "Update", json!({"f:data": {}}));
        let server_side = entry("kubectl", "Apply", annotated(json!({"f:a": {}})));
        assert_eq!(managed(&[edit, server_side]), None);
        assert_eq!(patch(&json!({"metadata": {}}), "xebec"), None);
    }

    #[test]
    fn created_fields_are_taken_over_and_updated_fields_become_unowned() {
        let created = entry("xebec-create", "Update", json!({"f:data": {".": {}, "f:a": {}}}));
        let mut scaled = entry("xebec", "Update", json!({"f:spec": {"f:replicas": {}}}));
        scaled["subresource"] = json!("scale");
        let labelled = entry("xebec", "Update", json!({"f:metadata": {"f:labels": {"f:by": {}}}}));
        let other = entry("autoscaler", "Update", json!({"f:spec": {"f:paused": {}}}));
        let own_entry = entry("xebec", "Apply", json!({"f:data": {".": {}, "f:a": {}}}));
        let all_entries = [created, scaled.clone(), labelled.clone(), other.clone()];
        assert_eq!(managed(&all_entries), Some(json!([other, own_entry])));
        assert_eq!(managed(&[scaled, own_entry.clone()]), Some(json!([own_entry])));
        assert_eq!(managed(&[labelled]), Some(json!([])));
    }

    #[test]
    fn other_field_manager_does_not_take_over_created_fields() {
        let created = entry("xebec-create", "Update", json!({"f:data": {"f:a": {}}}));
        let object = json!({"metadata": {"resourceVersion": "7", "managedFields": [created]}, "data": {"a": "b"}});
        assert_eq!(patch(&object, "ci").expect("ownership is migrated")[0]["value"], json!([]));
        assert_eq!(
            (previous_manifest(&object, "ci"), previous_manifest(&object, "xebec")),
            (Value::Null, json!({"data": {"a": "b"}}))
        );
    }

    #[test]
    fn generated_job_fields_are_preserved() {
        let created = entry("xebec-create", "Update", json!({"f:spec": {"f:selector": {}}}));
        let job = json!({"kind": "Job", "metadata": {"resourceVersion": "7", "managedFields": [created]}, "spec": {"selector": {}}});
        assert_eq!(patch(&job, "xebec").expect("ownership is migrated")[0]["value"], json!([]));
        assert!(previous_manifest(&job, "xebec").is_null());
    }

    #[test]
    fn lists_are_extracted_whole() {
        let object =
            json!({"metadata": {"name": "a"}, "spec": {"paused": true, "list": [{"name": "x", "image": "y"}]}});
        let fields = json!({"f:spec": {".": {}, "f:list": {r#"k:{"name":"x"}"#: {"f:name": {}}}, "f:gone": {}}});
        assert_eq!(extract(&object, &fields), json!({"spec": {"list": [{"name": "x", "image": "y"}]}}));
    }

    #[test]
    fn merge_keeps_a_field_and_its_children() {
        let mut fields = json!({"f:a": {}});
        merge_field_sets(&mut fields, &json!({"f:a": {"f:b": {}}}));
        assert_eq!(fields, json!({"f:a": {".": {}, "f:b": {}}}));
    }
}
