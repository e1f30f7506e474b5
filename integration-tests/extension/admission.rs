//! Admission webhooks. The mutating webhook labels every new object; the validating webhook denies objects without that
//! label and objects whose `cargo` is `gunpowder`.

use anyhow::{Context, Result};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use crate::reply::Reply;
use crate::request::Request;

const SEEN_BY_LABEL: &str = "seen-by";

/// Labels the object with the name of this pod.
pub(crate) fn mutate(request: &Request) -> Result<Reply> {
    let admission_request = admission_request(request)?;
    let mut labels = admission_request["object"]["metadata"]["labels"].clone();
    if !labels.is_object() {
        labels = json!({});
    }
    labels[SEEN_BY_LABEL] = json!(pod_name());
    let patch = json!([{"op": "add", "path": "/metadata/labels", "value": labels}]).to_string();
    Ok(review_reply(json!({
        "uid": admission_request["uid"], "allowed": true, "patchType": "JSONPatch", "patch": STANDARD.encode(patch)})))
}

/// Denies objects that lack the label or whose `cargo` is `gunpowder`.
pub(crate) fn validate(request: &Request) -> Result<Reply> {
    let admission_request = admission_request(request)?;
    let denial = denial_reason(&admission_request["object"]);
    let mut response = json!({"uid": admission_request["uid"], "allowed": denial.is_none()});
    if let Some(message) = denial {
        response["status"] = json!({"code": 403, "reason": "Forbidden", "message": message});
    }
    Ok(review_reply(response))
}

fn denial_reason(object: &Value) -> Option<&'static str> {
    if object["metadata"]["labels"][SEEN_BY_LABEL].is_null() {
        return Some("the seen-by label is missing");
    }
    (object["data"]["cargo"] == "gunpowder").then_some("gunpowder stays ashore")
}

fn admission_request(request: &Request) -> Result<Value> {
    let mut review: Value = serde_json::from_slice(&request.body).context("parse the AdmissionReview")?;
    Ok(review["request"].take())
}

fn review_reply(response: Value) -> Reply {
    Reply::json(&json!({"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "response": response}))
}

fn pod_name() -> String {
    std::env::var("HOSTNAME").unwrap_or_default()
}
