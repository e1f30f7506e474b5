//! Tests of the mirror pods of static pods.

use xebec_model::pod::mirror::{HASH, MIRROR};
use xebec_proto::static_pod;
use xebec_proto::v1::StaticPods;

use super::*;

fn pod(annotations: Value, container: Value) -> Value {
    let metadata = json!({"name": "web-n1", "namespace": "default", "annotations": annotations});
    json!({"metadata": metadata, "spec": {"containers": [container]}})
}

#[tokio::test]
async fn mirror_pod_is_created_and_recreated_after_deletion() {
    let cluster = cluster().await;
    let mut agent = cluster.agent("n1").await;
    agent.sync().await;
    cluster.until(&target("nodes", None, "n1"), |node| node.is_some()).await;
    let reported = pod(json!({HASH: "h1"}), json!({"name": "c", "image": "i"})).to_string();
    agent.send(Up::StaticPods(StaticPods { pods_json: vec![reported.into()] })).await;
    let mirror = agent.assigned().await;
    assert_eq!(mirror["metadata"]["uid"], static_pod::uid("n1", "h1"));
    assert_eq!(mirror["metadata"]["ownerReferences"][0]["kind"], "Node");
    assert_eq!(mirror["spec"].get("serviceAccountName"), None, "a node may read whatever its pods refer to");

    let immediately = DeleteOptions { grace_period_seconds: Some(0), ..DeleteOptions::default() };
    cluster.fixture.registry.delete(&cx(), &pods("web-n1"), &immediately).await.unwrap();
    let Down::PodRemoved(_) = agent.next_update().await else { panic!("not removed") };
    assert_eq!(agent.assigned().await["metadata"]["uid"], mirror["metadata"]["uid"]);
}

#[tokio::test]
async fn mirror_pod_may_not_reference_secrets() {
    let cluster = cluster().await;
    let container = json!({"name": "c", "image": "i", "envFrom": [{"secretRef": {"name": "key"}}]});
    let options = WriteOptions { uid: Some("u1".to_owned()), ..WriteOptions::default() };
    let create = async |mark: &str| {
        let pod = pod(json!({MIRROR: mark}), container.clone());
        cluster.fixture.registry.create(&cx(), &pods("web-n1"), pod, &options).await
    };
    let error = create("u1").await.map(drop).expect_err("the mirror pod must be rejected");
    assert!(error.message.contains("may not reference secrets"), "{error}");
    assert!(create("u2").await.is_ok(), "with a different annotation it is an ordinary pod");
}
