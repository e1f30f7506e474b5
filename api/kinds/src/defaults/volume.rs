//! Volume defaults: a volume without a source is an `emptyDir`, and files have mode 0644.

use serde_json::{Value, json};
use xebec_model::value::{child, existing, fill, items, text};

use super::container::pull_policy;

const DEFAULT_FILE_MODE: i64 = 0o644;

pub fn defaults(volume: &mut Value) {
    let without_source =
        volume.as_object().is_some_and(|v| v.iter().all(|(key, value)| key == "name" || value.is_null()));
    if without_source {
        volume["emptyDir"] = json!({});
    }
    for source in ["secret", "configMap", "downwardAPI", "projected"] {
        if let Some(source) = existing(volume, source) {
            fill(source, "defaultMode", DEFAULT_FILE_MODE);
            downward_items(source);
        }
    }
    if let Some(host_path) = existing(volume, "hostPath") {
        fill(host_path, "type", "");
    }
    if let Some(image) = existing(volume, "image") {
        let policy = pull_policy(text(image, "/reference").unwrap_or_default());
        fill(image, "pullPolicy", policy);
    }
    let template = existing(volume, "ephemeral").and_then(|source| existing(source, "volumeClaimTemplate"));
    if let Some(spec) = template.and_then(|template| existing(template, "spec")) {
        claim_spec(spec);
    }
    if let Some(projected) = existing(volume, "projected") {
        items(projected, "sources").for_each(projected_source);
    }
}

/// Applies defaults to a per-pod claim template.
pub fn claim_template(claim: &mut Value) {
    fill(claim, "apiVersion", "v1");
    fill(claim, "kind", "PersistentVolumeClaim");
    if let Some(spec) = child(claim, "spec") {
        claim_spec(spec);
    }
    if let Some(status) = child(claim, "status") {
        fill(status, "phase", "Pending");
    }
}

/// Keeps a claim's `dataSource` and `dataSourceRef` in sync, since drivers may read either. `dataSource` cannot
/// reference another namespace.
pub fn data_sources(claim: &mut Value) {
    let Some(spec) = existing(claim, "spec") else { return };
    let named = |field: &str| spec.get(field).filter(|source| !source.is_null()).cloned();
    match (named("dataSource"), named("dataSourceRef")) {
        (Some(source), None) => spec["dataSourceRef"] = source,
        (None, Some(mut source)) if text(&source, "/namespace").unwrap_or_default().is_empty() => {
            if let Some(fields) = source.as_object_mut() {
                fields.remove("namespace");
            }
            spec["dataSource"] = source;
        }
        _ => {}
    }
}

fn claim_spec(spec: &mut Value) {
    fill(spec, "volumeMode", "Filesystem");
}

fn projected_source(source: &mut Value) {
    if let Some(token) = existing(source, "serviceAccountToken") {
        fill(token, "expirationSeconds", 3600);
    }
    if let Some(downward) = existing(source, "downwardAPI") {
        downward_items(downward);
    }
}

fn downward_items(source: &mut Value) {
    for item in items(source, "items") {
        if let Some(field) = existing(item, "fieldRef") {
            fill(field, "apiVersion", "v1");
        }
        if let Some(resource) = existing(item, "resourceFieldRef") {
            fill(resource, "divisor", "0");
        }
    }
}
