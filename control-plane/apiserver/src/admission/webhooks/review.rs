//! Builds the AdmissionReview that is sent to a webhook. Pure functions over JSON.

use serde_json::{Value, json};
use xebec_kinds::Kind;

use super::attributes::{AdmissionAttributes, VersionedObjects};
use super::response::GROUP;

/// Builds an AdmissionReview in `version` from a request and its objects.
pub(super) fn document(mut request: Value, versioned: &VersionedObjects<'_>, version: &str) -> Value {
    request["object"] = json!(versioned.object.as_deref());
    request["oldObject"] = json!(versioned.old.as_deref());
    json!({"kind": "AdmissionReview", "apiVersion": format!("{GROUP}/{version}"), "request": request})
}

/// Builds the `request` field of a review for objects of `kind`, without the objects.
pub(in crate::admission) fn request(attrs: &AdmissionAttributes<'_>, kind: &Kind, uid: &str) -> Value {
    let (target, user) = (attrs.target, &attrs.cx.user);
    let resource = |kind: &Kind| json!({"group": kind.group, "version": kind.version, "resource": kind.plural});
    let mut request = json!({
        "uid": uid,
        "kind": attrs.group_version_kind(kind), "resource": resource(kind),
        "requestKind": attrs.group_version_kind(target.kind), "requestResource": resource(target.kind),
        "operation": attrs.operation.as_str(),
        "userInfo": {"username": user.name, "groups": user.groups},
        "dryRun": attrs.dry_run, "options": attrs.options,
    });
    let is_namespace = target.kind.group.is_empty() && target.kind.plural == "namespaces";
    let namespace = if is_namespace { Some(target.name.as_str()) } else { target.namespace.as_deref() };
    let subresource = attrs.subresource();
    let optional_fields = [
        ("name", target.name.as_str()),
        ("namespace", namespace.unwrap_or_default()),
        ("subResource", subresource),
        ("requestSubResource", subresource),
    ];
    for (field, text) in optional_fields.into_iter().filter(|(_, text)| !text.is_empty()) {
        request[field] = json!(text);
    }
    if let Some(uid) = &user.uid {
        request["userInfo"]["uid"] = json!(uid);
    }
    if !user.extra.is_empty() {
        request["userInfo"]["extra"] = json!(user.extra);
    }
    request
}
