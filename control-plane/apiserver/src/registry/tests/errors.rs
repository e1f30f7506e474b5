//! Tests of rejected requests and their error statuses.

use serde_json::json;
use xebec_model::{Reason, Subresource};

use super::*;
use crate::testing::{Fixture, cx, cx_of, target};

/// Permission to read any `status` subresource must not expose a Secret.
#[tokio::test]
async fn unsupported_subresource_is_not_found() {
    let f = Fixture::new().await;
    f.create(&target("secrets", Some("default"), "s"), json!({})).await.unwrap();
    let status = target("secrets", Some("default"), "s").subresource(Subresource::Status);
    assert_eq!(expect_error(f.registry.get(&cx(), &status).await).code, 404);
}

#[tokio::test]
async fn rejected_create_reports_code_reason_and_field_and_stores_nothing() {
    let f = Fixture::new().await;
    f.config_map("there", "x").await.unwrap();
    let before = f.cache.revision();
    let unknown_field = json!({"spec": {"containers": [{"name": "app", "image": "i", "immage": "x"}]}});
    let wrong_type = json!({"spec": {"containers": "none"}});
    let mismatch = json!({"kind": "Secret"});
    let cases = [
        ("configmaps", "Not_A_Label", json!({}), 422, Reason::Invalid, "metadata.name"),
        ("configmaps", "", json!({}), 422, Reason::Invalid, "metadata.name"),
        ("configmaps", "there", json!({}), 409, Reason::AlreadyExists, ""),
        ("configmaps", "a", mismatch, 400, Reason::BadRequest, ""),
        ("configmaps", "a", json!([]), 400, Reason::BadRequest, ""),
        ("configmaps", "a", json!({"metadata": {"resourceVersion": "4"}}), 400, Reason::BadRequest, ""),
        ("configmaps", "a", json!({"metadata": {"namespace": "other"}}), 400, Reason::BadRequest, ""),
        ("pods", "a", json!({"spec": {}}), 422, Reason::Invalid, "spec.containers"),
        ("pods", "a", json!({"metadata": {"resourceVersion": "4"}}), 422, Reason::Invalid, "spec.containers"),
        ("pods", "a", unknown_field, 400, Reason::BadRequest, ""),
        ("pods", "a", wrong_type, 400, Reason::BadRequest, ""),
    ];
    for (plural, name, body, code, reason, field) in cases {
        let status = expect_error(f.create(&target(plural, Some("default"), name), body).await);
        assert_eq!((status.code, status.reason), (code, reason), "{plural} {name}: {status}");
        if !field.is_empty() {
            let causes = &status.details.as_ref().unwrap().causes;
            assert!(causes.iter().any(|cause| cause.field == field), "{causes:?}");
        }
    }
    assert_eq!(
        expect_error(f.create(&target("configmaps", Some("nowhere"), "a"), json!({})).await).reason,
        Reason::NotFound
    );
    assert_eq!(f.cache.revision(), before);
}

#[tokio::test]
async fn forbidden_error_names_user_verb_and_resource() {
    let f = Fixture::new().await;
    let status = expect_error(f.registry.get(&cx_of("denied-user"), &target("configmaps", Some("default"), "a")).await);
    assert_eq!(status.code, 403);
    assert!(status.message.contains(r#"User "denied-user" cannot get resource "configmaps""#), "{status}");
}
