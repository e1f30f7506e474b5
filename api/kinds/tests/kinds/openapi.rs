//! Tests that the OpenAPI documents are complete and accurate.

use std::collections::BTreeSet;

use serde_json::Value;
use xebec_kinds::openapi;

/// Collects all `$ref` targets in a value.
fn references<'a>(value: &'a Value, out: &mut BTreeSet<&'a str>) {
    match value {
        Value::Object(map) => {
            out.extend(map.get("$ref").and_then(Value::as_str));
            map.values().for_each(|inner| references(inner, out));
        }
        Value::Array(items) => items.iter().for_each(|inner| references(inner, out)),
        _ => {}
    }
}

#[test]
fn every_reference_resolves_and_every_schema_is_referenced() {
    for (group, version) in openapi::versions() {
        let document = openapi::document(group, version).unwrap();
        let mut found = BTreeSet::new();
        references(&document, &mut found);
        let schemas = document["components"]["schemas"].as_object().unwrap();
        let defined: BTreeSet<String> = schemas.keys().map(|name| format!("#/components/schemas/{name}")).collect();
        let defined: BTreeSet<&str> = defined.iter().map(String::as_str).collect();
        assert_eq!(found, defined, "{group}/{version}");
    }
    assert_eq!(openapi::document("none", "v1"), None);
}

#[test]
fn every_kind_has_operations() {
    for kind in xebec_kinds::kinds() {
        let document = openapi::document(kind.group, kind.version).unwrap();
        let namespace = if kind.is_namespaced() { "/namespaces/{namespace}" } else { "" };
        let collection =
            format!("/{}{namespace}/{}", openapi::group_version_path(kind.group, kind.version), kind.plural);
        let path = format!("{collection}/{{name}}");
        if !kind.is_stored() {
            let reads = kind.allows("get");
            assert_eq!(document["paths"].get(&path).is_some(), reads, "{path}");
            let methods = document["paths"][&collection].as_object().unwrap().keys();
            let expected = if reads { "get" } else { "post" };
            assert_eq!(methods.filter(|key| *key != "parameters").collect::<Vec<_>>(), [expected], "{collection}");
            continue;
        }
        let patch = &document["paths"][&path]["patch"];
        assert_eq!(patch["x-kubernetes-group-version-kind"]["kind"], kind.kind, "{path}");
        assert!(patch["parameters"].to_string().contains("fieldValidation"), "{path}");
    }
}

#[test]
fn properties_include_descriptions_and_merge_extensions() {
    let document = openapi::document("", "v1").unwrap();
    let schemas = &document["components"]["schemas"];
    let containers = &schemas["io.k8s.api.core.v1.PodSpec"]["properties"]["containers"];
    let expected = serde_json::json!({
        "description": containers["description"], "type": "array",
        "items": {"$ref": "#/components/schemas/io.k8s.api.core.v1.Container"},
        "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["name"],
        "x-kubernetes-patch-strategy": "merge", "x-kubernetes-patch-merge-key": "name",
    });
    assert_eq!(*containers, expected);
    assert!(containers["description"].as_str().unwrap().starts_with("List of containers belonging to the pod."));
    let volumes = &schemas["io.k8s.api.core.v1.PodSpec"]["properties"]["volumes"];
    assert_eq!(volumes["x-kubernetes-patch-strategy"], "merge,retainKeys");
    let ports = &schemas["io.k8s.api.core.v1.ServiceSpec"]["properties"]["ports"];
    assert_eq!(ports["x-kubernetes-list-map-keys"], serde_json::json!(["port", "protocol"]));
    assert_eq!(ports["x-kubernetes-patch-merge-key"], "port");
    assert_eq!(schemas["io.k8s.api.core.v1.SecretKeySelector"]["x-kubernetes-map-type"], "atomic");
}
