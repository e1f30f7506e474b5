//! Authorizes requests by sending a SubjectAccessReview to the control plane.

use anyhow::Result;
use serde_json::{Value, json};

use crate::api_client::ApiClient;
use crate::authentication::User;
use crate::metrics::{VERSION, parse_path};
use crate::request::Request;

const ACCESS_REVIEWS: &str = "/apis/authorization.k8s.io/v1/subjectaccessreviews";

/// Returns why the request is denied, or `None` if it is allowed.
pub(crate) fn denial_reason(masters: &ApiClient, user: &User, request: &Request) -> Result<Option<String>> {
    let review = json!({
        "apiVersion": "authorization.k8s.io/v1", "kind": "SubjectAccessReview", "spec": spec(user, request)});
    let status = &masters.review(ACCESS_REVIEWS, &review)?["status"];
    let message = || format!("user {:?} cannot {} {}: {}", user.name, request.method, request.path(), status["reason"]);
    Ok((status["allowed"] != true).then(message))
}

fn spec(user: &User, request: &Request) -> Value {
    let mut spec = json!({"user": user.name, "uid": user.uid, "groups": user.groups, "extra": user.extra});
    let (key, attributes) = attributes(request);
    spec[key] = attributes;
    spec
}

/// Returns the name and value of the review's attributes field for the request.
fn attributes(request: &Request) -> (&'static str, Value) {
    let is_read = request.method == "GET";
    let Some(path) = parse_path(request.path()) else {
        let verb = request.method.to_ascii_lowercase();
        return ("nonResourceAttributes", json!({"path": request.path(), "verb": verb}));
    };
    let verb = match (is_read, path.name.is_empty()) {
        (true, true) => "list",
        (true, false) => "get",
        (false, _) => "update",
    };
    let attributes = json!({
        "group": path.group, "version": VERSION, "resource": path.resource, "namespace": path.namespace,
        "name": path.name, "verb": verb,
    });
    ("resourceAttributes", attributes)
}
