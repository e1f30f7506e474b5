//! Tests of pod binding and of unique pod CIDRs.

use serde_json::{Value, json};
use xebec_model::{Reason, Subresource};

use super::*;
use crate::testing::{Fixture, cx, target};

fn pod_body() -> Value {
    json!({"spec": {"containers": [{"name": "app", "image": "shop:1"}]}})
}

#[tokio::test]
async fn pod_is_bound_once_and_terminates_gracefully() {
    let f = Fixture::new().await;
    let t = target("pods", Some("default"), "p");
    let pod = f.create(&t, pod_body()).await.unwrap().to_value();
    assert_eq!(pod["spec"]["serviceAccountName"], "default");
    let zone = json!({"topology.kubernetes.io/zone": "a"});
    f.create(&target("nodes", None, "n1"), json!({"metadata": {"labels": zone}})).await.unwrap();
    let binding = json!({"metadata": {"labels": {"by": "us"}}, "target": {"kind": "Node", "name": "n1"}});
    let bind = t.clone().subresource(Subresource::Binding);
    f.create(&bind, binding.clone()).await.unwrap();
    let again = expect_error(f.create(&bind, binding).await);
    assert_eq!(again.reason, Reason::Conflict);
    let bound = f.registry.get(&cx(), &t).await.unwrap().to_value();
    assert!(xebec_model::meta::conditions::is_true(&bound, "PodScheduled"), "{bound}");
    let labels = &bound["metadata"]["labels"];
    assert_eq!((&labels["by"], &labels["topology.kubernetes.io/zone"]), (&json!("us"), &json!("a")));
    assert_eq!(f.cache.pods_on_node("n1").len(), 1);

    let terminating = f.registry.delete(&cx(), &t, &DeleteOptions::default()).await.unwrap();
    assert!(matches!(terminating, DeleteOutcome::Terminating(_)));
    let meta = terminating.stored().object.meta().clone();
    let options = DeleteOptions {
        grace_period_seconds: Some(0),
        preconditions: Preconditions { uid: Some("another".into()), resource_version: None },
        ..DeleteOptions::default()
    };
    assert_eq!(f.registry.delete(&cx(), &t, &options).await.unwrap_err().reason, Reason::Conflict);
    let options =
        DeleteOptions { preconditions: Preconditions { uid: Some(meta.uid), resource_version: None }, ..options };
    assert!(matches!(f.registry.delete(&cx(), &t, &options).await.unwrap(), DeleteOutcome::Removed(_)));
    assert_eq!(f.cache.pods_on_node("n1").len(), 0);
}

#[tokio::test]
async fn two_nodes_never_have_the_same_pod_cidr() {
    let f = Fixture::new().await;
    let node = |name: &str| target("nodes", None, name);
    let range = json!({"spec": {"podCIDR": "10.42.7.0/24", "podCIDRs": ["10.42.7.0/24"]}});
    for name in ["n1", "n2"] {
        f.create(&node(name), json!({})).await.unwrap();
    }
    let give = async |name: &str| {
        let patch = Patch { kind: PatchKind::Merge, body: range.clone() };
        f.registry.patch(&cx(), &node(name), &patch, &WriteOptions::default()).await
    };
    give("n1").await.unwrap();
    give("n1").await.unwrap();
    assert_eq!(expect_error(give("n2").await).reason, Reason::Conflict);
    f.registry.delete(&cx(), &node("n1"), &DeleteOptions::default()).await.unwrap();
    give("n2").await.unwrap();
}
