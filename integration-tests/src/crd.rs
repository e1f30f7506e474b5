//! Builds CustomResourceDefinitions for tests of components that act on custom resources.

use serde_json::{Value, json};

/// Returns a CRD with one version, `v1`, whose schema accepts any fields.
pub fn schemaless(group: &str, (plural, kind): (&str, &str), scope: &str) -> Value {
    let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
    let version =
        json!({"name": "v1", "served": true, "storage": true, "subresources": {"status": {}}, "schema": schema});
    let annotations = json!({"api-approved.kubernetes.io": "unapproved, for a test"});
    json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": format!("{plural}.{group}"), "annotations": annotations},
        "spec": {"group": group, "scope": scope, "names": {"plural": plural, "kind": kind}, "versions": [version]},
    })
}
