//! Namespace: a scope for object names, whose contents are deleted with it.

use serde_json::{Value, json};
use xebec_model::kinds as descriptors;
use xebec_model::kinds::Subresource;
use xebec_model::names::{self, NameResult};
use xebec_model::value::{self, text};

use crate::checks::rule::FieldRule;
use crate::columns::{Column, cells};
use crate::kind::{Kind, Strategy};

pub static NAMESPACE: Kind = Kind {
    name_rule: names::dns_label,
    columns: &[
        Column::NAME,
        Column::text("Status", "Whether the namespace is active or terminating.", |o, _| {
            cells::or_none(o, "/status/phase")
        }),
        Column::AGE,
    ],
    selectable: |o| vec![("status.phase", text(o, "/status/phase").unwrap_or_default().to_owned())],
    rules: &[FieldRule::named("spec.finalizers[]", finalizer)],
    strategy: &NamespaceStrategy,
    ..Kind::new(&descriptors::NAMESPACE)
};

fn finalizer(text: &str) -> NameResult {
    names::qualified_or(
        text,
        ["kubernetes", "orphan"],
        "name is neither a standard finalizer name nor is it fully qualified",
    )
}

/// The `kubernetes` finalizer keeps a namespace until its contents are deleted. Each namespace is labelled with its own
/// name.
struct NamespaceStrategy;

impl Strategy for NamespaceStrategy {
    fn default(&self, object: &mut Value) {
        let name = text(object, "/metadata/name").map(str::to_owned);
        let labels = value::child(object, "metadata").and_then(|metadata| value::child(metadata, "labels"));
        if let (Some(name), Some(labels)) = (name, labels) {
            labels["kubernetes.io/metadata.name"] = json!(name);
        }
        if let Some(status) = value::child(object, "status") {
            value::fill(status, "phase", "Active");
        }
    }

    fn prepare_create(&self, object: &mut Value) {
        object["status"] = json!({ "phase": "Active" });
        if let Some(spec) = value::child(object, "spec") {
            let finalizers = spec["finalizers"].as_array().cloned().unwrap_or_default();
            let has_finalizer = finalizers.iter().any(|f| f == "kubernetes");
            spec["finalizers"] =
                if has_finalizer { json!(finalizers) } else { [finalizers, vec![json!("kubernetes")]].concat().into() };
        }
    }

    fn take_part(&self, subresource: Subresource, namespace: &mut Value, proposed: &Value) {
        if subresource == Subresource::Finalize {
            let wanted = value::list(proposed, "/spec/finalizers").to_vec();
            if let Some(spec) = value::child(namespace, "spec") {
                spec["finalizers"] = wanted.into();
            }
        }
    }

    fn prepare_update(&self, new: &mut Value, old: &Value) {
        let finalizers = retained_finalizers(new, old);
        if let Some(spec) = old.get("spec") {
            new["spec"] = spec.clone();
            new["spec"]["finalizers"] = finalizers;
        }
    }
}

/// Returns the finalizers of `old`. They can be removed only while the namespace is being deleted.
fn retained_finalizers(new: &Value, old: &Value) -> Value {
    let deleting = text(old, "/metadata/deletionTimestamp").is_some();
    let wanted = value::list(new, "/spec/finalizers");
    let keep = |finalizer: &&Value| !deleting || wanted.contains(finalizer);
    value::list(old, "/spec/finalizers").iter().filter(keep).cloned().collect()
}
