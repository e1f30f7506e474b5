//! Tests of access reviews, which are not stored.

use serde_json::json;
use xebec_model::Reason;

use super::*;
use crate::testing::{Fixture, cx, target};

#[tokio::test]
async fn reviews_are_evaluated_and_not_stored() {
    let f = Fixture::new().await;
    let review = target("selfsubjectaccessreviews", None, "");
    let before = f.cache.revision();
    let pods = json!({"resourceAttributes": {"verb": "get", "resource": "pods", "namespace": "default"}});
    let answered = f.create(&review, json!({"spec": pods.clone()})).await.unwrap();
    assert_eq!(answered.object.to_value()["status"], json!({"allowed": true}));
    assert!(!String::from_utf8_lossy(&answered.to_json()).contains("resourceVersion"));
    assert_eq!(expect_error(f.create(&review, json!({"spec": {}})).await).reason, Reason::Invalid);
    let local = target("localsubjectaccessreviews", Some("default"), "");
    let review_of = |user: &str| json!({"spec": {"user": user, "resourceAttributes": pods["resourceAttributes"]}});
    for (user, allowed) in [("allowed-user", true), ("denied-user", false)] {
        let answered = f.create(&local, review_of(user)).await.unwrap();
        assert_eq!(answered.object.to_value()["status"]["allowed"], allowed, "{user}");
    }
    let other_namespace = target("localsubjectaccessreviews", Some("shop"), "");
    assert!(
        expect_error(f.create(&other_namespace, review_of("denied-user")).await)
            .message
            .contains("must match metadata.namespace")
    );
    assert_eq!(expect_error(f.registry.get(&cx(), &review).await).reason, Reason::MethodNotAllowed);
    assert_eq!(f.cache.revision(), before);
}
