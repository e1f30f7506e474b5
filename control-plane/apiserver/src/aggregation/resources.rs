//! Converts a server's legacy discovery response to aggregated discovery format.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};
use xebec_model::value;

/// Converts the resources of an APIResourceList. Returns `None` if `list` is not an APIResourceList.
pub fn from_resource_list(list: &Value, group: &str, version: &str) -> Option<Vec<Value>> {
    if value::text(list, "/kind")? != "APIResourceList" {
        return None;
    }
    let entries = value::list(list, "/resources");
    let mut subresources: BTreeMap<&str, Vec<Value>> = BTreeMap::new();
    for resource in entries {
        if let Some((parent, name)) = name(resource).split_once('/') {
            let mut entry = common_fields(resource, group, version);
            entry.insert("subresource".into(), json!(name));
            subresources.entry(parent).or_default().push(entry.into());
        }
    }
    let resources = entries.iter().filter(|resource| !name(resource).is_empty() && !name(resource).contains('/'));
    let resources = resources.map(|resource| {
        let mut entry = resource_entry(resource, group, version);
        if let Some(children) = subresources.get(name(resource)) {
            entry.insert("subresources".into(), json!(children));
        }
        entry.into()
    });
    Some(resources.collect())
}

fn name(resource: &Value) -> &str {
    value::text(resource, "/name").unwrap_or_default()
}

fn resource_entry(resource: &Value, group: &str, version: &str) -> Map<String, Value> {
    let mut entry = common_fields(resource, group, version);
    let scope = if resource["namespaced"] == true { "Namespaced" } else { "Cluster" };
    entry.insert("resource".into(), json!(name(resource)));
    entry.insert("scope".into(), json!(scope));
    entry.insert("singularResource".into(), json!(value::text(resource, "/singularName").unwrap_or_default()));
    for field in ["shortNames", "categories"] {
        let items = value::list(resource, &format!("/{field}"));
        if !items.is_empty() {
            entry.insert(field.into(), json!(items));
        }
    }
    entry
}

fn common_fields(resource: &Value, group: &str, version: &str) -> Map<String, Value> {
    let field_or = |field: &str, default: &str| {
        let explicit = value::text(resource, &format!("/{field}")).filter(|text| !text.is_empty());
        explicit.unwrap_or(default).to_owned()
    };
    let kind = json!({"group": field_or("group", group), "version": field_or("version", version), "kind": field_or("kind", "")});
    Map::from_iter([("responseKind".to_owned(), kind), ("verbs".to_owned(), json!(value::list(resource, "/verbs")))])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subresources_are_nested_under_their_resource() {
        let list = json!({"kind": "APIResourceList", "resources": [
            {"name": "nodes", "singularName": "", "namespaced": false, "kind": "NodeMetrics", "verbs": ["get", "list"]},
            {"name": "nodes/scale", "namespaced": false, "group": "autoscaling", "version": "v1", "kind": "Scale", "verbs": ["get"]},
            {"name": "pods", "namespaced": true, "kind": "PodMetrics", "verbs": ["get"], "shortNames": ["pm"]},
        ]});
        let scale = json!({"group": "autoscaling", "version": "v1", "kind": "Scale"});
        let response_kind = |kind: &str| json!({"group": "metrics.k8s.io", "version": "v1beta1", "kind": kind});
        let expected = [
            json!({
                "resource": "nodes", "scope": "Cluster", "singularResource": "", "responseKind": response_kind("NodeMetrics"),
                "verbs": ["get", "list"],
                "subresources": [{"subresource": "scale", "responseKind": scale, "verbs": ["get"]}],
            }),
            json!({
                "resource": "pods", "scope": "Namespaced", "singularResource": "", "responseKind": response_kind("PodMetrics"),
                "verbs": ["get"], "shortNames": ["pm"],
            }),
        ];
        assert_eq!(from_resource_list(&list, "metrics.k8s.io", "v1beta1").unwrap(), expected);
        assert_eq!(from_resource_list(&json!({"kind": "Status"}), "a", "b"), None);
    }
}
