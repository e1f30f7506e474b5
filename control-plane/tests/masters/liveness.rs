//! Node liveness when a node cannot reach the leader and has a session with a follower only.

use std::time::Duration;

use serde_json::Value;
use tempfile::TempDir;
use xebec_control_plane::server::Master;
use xebec_proto::v1::{ClusterStatusRequest, TransferLeaderRequest};

use crate::fake_node::{FakeNode, Ports};
use crate::support::*;

async fn readiness(master: &Master) -> Value {
    let (_, node) = get(master, &admin(master), "/api/v1/nodes/n1").await;
    let mut conditions = node["status"]["conditions"].as_array().into_iter().flatten();
    conditions.find(|condition| condition["type"] == "Ready").map_or(Value::Null, |ready| ready["status"].clone())
}

/// Starts a cluster in which `m2` is the leader and `n1` has a session with `m1` only.
async fn unreachable_leader(dirs: &[TempDir; 2]) -> ([Master; 2], FakeNode) {
    let m1 = Master::start(init_config(dirs[0].path(), "m1")).await.unwrap();
    let m2 = Master::start(joining_config(dirs[1].path(), "m2", &m1, token(&m1.join_commands().unwrap().server)))
        .await
        .unwrap();
    ready(&m2).await;
    let node = FakeNode::join(&m1, "n1", Ports::new()).await;
    cluster(&m1).await.transfer_leader(TransferLeaderRequest { to: "m2".to_owned() }).await.unwrap();
    ([m1, m2], node)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_connected_only_to_a_follower_stays_ready_until_heartbeats_stop() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let ([m1, m2], node) = unreachable_leader(&dirs).await;
    eventually("the node is ready", async || (readiness(&m1).await == "True").then_some(())).await;
    // Longer than the node monitor grace period.
    tokio::time::sleep(Duration::from_secs(6)).await;
    eventually("the node is still ready", async || (readiness(&m1).await == "True").then_some(())).await;
    let status = cluster(&m1).await.status(ClusterStatusRequest {}).await.unwrap().into_inner();
    let node_counts: Vec<_> =
        status.heard_nodes.iter().map(|entry| (entry.master.as_str(), entry.heard, entry.registered)).collect();
    assert_eq!(node_counts, [("m1", 1, 1), ("m2", 0, 1)]);
    drop(node);
    eventually("the Ready condition is Unknown", async || (readiness(&m1).await == "Unknown").then_some(())).await;
    m2.shutdown().await;
    m1.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_no_node_reaches_transfers_leadership() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let ([m1, m2], _node) = unreachable_leader(&dirs).await;
    // The time that a leader waits for nodes to connect.
    tokio::time::sleep(Duration::from_secs(30)).await;
    eventually("m1 is the leader", async || {
        let status = cluster(&m1).await.status(ClusterStatusRequest {}).await.ok()?.into_inner();
        let leader = status.members.into_iter().find(|entry| entry.leader)?.member?;
        (leader.name == "m1").then_some(())
    })
    .await;
    m2.shutdown().await;
    m1.shutdown().await;
}
