//! What is refused, and in which words.

use serde_json::json;
use xebec_api::{Reason, Subresource};

use super::*;
use crate::registry::testing::{Fixture, cx, cx_of, target};

/// Whoever may read any `status` reads no Secret by it.
#[tokio::test]
async fn what_a_kind_does_not_have_cannot_be_read() {
    let f = Fixture::new().await;
    f.create(&target("secrets", Some("default"), "s"), json!({})).await.unwrap();
    let status = target("secrets", Some("default"), "s").subresource(Subresource::Status);
    assert_eq!(refused(f.registry.get(&cx(), &status).await).code, 404);
}

#[tokio::test]
async fn every_refusal_names_code_reason_and_field_and_stores_nothing() {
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
        let status = refused(f.create(&target(plural, Some("default"), name), body).await);
        assert_eq!((status.code, status.reason), (code, reason), "{plural} {name}: {status}");
        if !field.is_empty() {
            let causes = &status.details.as_ref().unwrap().causes;
            assert!(causes.iter().any(|cause| cause.field == field), "{causes:?}");
        }
    }
    assert_eq!(
        refused(f.create(&target("configmaps", Some("nowhere"), "a"), json!({})).await).reason,
        Reason::NotFound
    );
    assert_eq!(f.cache.revision(), before);
}

#[tokio::test]
async fn who_may_not_is_told_what() {
    let f = Fixture::new().await;
    let status = refused(f.registry.get(&cx_of("nobody"), &target("configmaps", Some("default"), "a")).await);
    assert_eq!(status.code, 403);
    assert!(status.message.contains(r#"User "nobody" cannot get resource "configmaps""#), "{status}");
}
