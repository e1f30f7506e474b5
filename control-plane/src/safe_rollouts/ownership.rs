//! Puts back who has specified a template, so that the next apply removes what its manifest no longer has.

use serde_json::{Value, json};
use xebec_kinds::apply::{LAST_APPLIED, owners_without_change};
use xebec_model::value;
use xebec_model::workloads::rollback::ROLLED_BACK;

use super::plan::Source;

pub(super) fn source(workload: &Value) -> Source {
    let owners = value::list(workload, "/metadata/managedFields").iter().filter_map(|entry| {
        let fields = json!({"f:spec": {"f:template": entry.pointer("/fieldsV1/f:spec/f:template")?}});
        Some(with_fields(entry, fields))
    });
    Source { owners: owners.collect(), applied: last_applied(workload)["spec"]["template"].clone() }
}

/// Also hands the mark of the rollback to those who apply the template. Their next apply removes it, even if that
/// changes nothing else.
pub(super) fn restore(workload: &mut Value, healthy: Option<&Source>) {
    let failed = source(workload);
    let healthy = healthy.unwrap_or(&failed);
    let mark = json!({"f:metadata": {"f:annotations": {format!("f:{ROLLED_BACK}"): {}}}});
    let appliers = value::list(&failed.owners, "").iter().filter(|entry| entry["operation"] == "Apply");
    let marks = appliers.map(|entry| with_fields(entry, mark.clone()));
    let wanted = value::list(&healthy.owners, "").iter().cloned().chain(marks).collect();
    let managers = &mut workload["metadata"]["managedFields"];
    *managers = owners_without_change(&wanted, &failed.owners, managers);

    let mut applied = last_applied(workload);
    if let Some(template) = applied.pointer_mut("/spec/template").filter(|_| healthy.applied.is_object()) {
        template.clone_from(&healthy.applied);
    }
    let annotations = value::child(&mut applied, "metadata").and_then(|metadata| value::child(metadata, "annotations"));
    if let Some(annotations) = annotations.and_then(Value::as_object_mut).filter(|_| failed.applied.is_object()) {
        annotations.insert(ROLLED_BACK.to_owned(), "".into());
        workload["metadata"]["annotations"][LAST_APPLIED] = format!("{applied}\n").into();
    }
}

fn with_fields(entry: &Value, fields: Value) -> Value {
    let mut entry = entry.clone();
    entry["fieldsV1"] = fields;
    entry
}

fn last_applied(workload: &Value) -> Value {
    serde_json::from_str(workload["metadata"]["annotations"][LAST_APPLIED].as_str().unwrap_or_default())
        .unwrap_or_default()
}
