//! Tests of the ResourceClaims sent to nodes, and of the cleanup after a device driver is removed.

use xebec_proto::v1::GoneDrivers;

use super::*;

fn slice(name: &str) -> Target {
    target("resourceslices", None, name)
}

#[tokio::test]
async fn resource_slices_are_deleted_with_their_driver() {
    let cluster = cluster().await;
    for (name, node, driver) in
        [("kept", "n1", "a.example.com"), ("gone", "n1", "b.example.com"), ("other", "n2", "b.example.com")]
    {
        let pool = json!({"name": node, "generation": 1, "resourceSliceCount": 1});
        let spec = json!({"driver": driver, "nodeName": node, "pool": pool, "devices": [{"name": "d"}]});
        cluster.fixture.create(&slice(name), json!({"spec": spec})).await.unwrap();
    }
    let mut agent = cluster.agent("n1").await;
    agent.sync().await;
    agent.send(Up::GoneDrivers(GoneDrivers { names: vec!["b.example.com".to_owned()] })).await;
    cluster.until(&slice("gone"), |slice| slice.is_none()).await;
    assert!(cluster.stored(&slice("kept")).is_some() && cluster.stored(&slice("other")).is_some());
}

#[tokio::test]
async fn pod_is_sent_with_its_resource_claims() {
    let cluster = cluster().await;
    let mut agent = cluster.agent("n1").await;
    agent.sync().await;
    cluster.until(&target("nodes", None, "n1"), |node| node.is_some()).await;
    let request = json!({"name": "gpu", "exactly": {"deviceClassName": "gpu"}});
    let claim = json!({"spec": {"devices": {"requests": [request]}}});
    cluster.fixture.create(&target("resourceclaims", Some("default"), "shared"), claim).await.unwrap();
    let claims = json!([{"name": "gpu", "resourceClaimName": "shared"}]);
    let spec = json!({"nodeName": "n1", "containers": [{"name": "c", "image": "i"}], "resourceClaims": claims});
    cluster.fixture.create(&pods("p"), json!({"spec": spec})).await.unwrap();
    let Down::PodAssigned(assigned) = agent.next_update().await else { panic!("no pod") };
    let claim = &assigned.device_claims[0];
    assert_eq!((claim.name.as_str(), claim.allocated, claim.reserved), ("shared", false, false));
}
