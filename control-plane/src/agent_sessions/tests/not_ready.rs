//! Tests of pod status on a node that is NotReady, or whose heartbeats do not reach the leader.

use super::*;

#[tokio::test]
async fn pod_status_on_a_not_ready_node_is_written_once() {
    let cluster = cluster().await;
    let pod = cluster.bound_pod("a", "n1").await;
    let mut agent = cluster.agent("n1").await;
    agent.send(condition("False")).await;
    agent.sync().await;
    let _leading = cluster.lead();
    let is_tainted = |node: Option<&Value>| node.is_some_and(|node| node["spec"]["taints"].is_array());
    cluster.until(&target("nodes", None, "n1"), is_tainted).await;

    let ready = json!([{"type": "Ready", "status": "True"}]);
    agent.send(status_of(&pod, json!({"phase": "Running", "podIP": "10.42.1.2", "conditions": ready}))).await;
    cluster.until(&pods("a"), |pod| conditions::is_true(pod.unwrap(), "Ready")).await;
    let revision = || cluster.fixture.cache.get(pods("a").kind, Some("default"), "a").unwrap().revision;
    let written = revision();
    // Once the controllers have handled a later change, they have also seen the pod.
    cluster.fixture.create(&target("namespaces", None, "later"), json!({})).await.unwrap();
    cluster.until(&target("serviceaccounts", Some("later"), "default"), |account| account.is_some()).await;
    assert_eq!(revision(), written);
}

#[tokio::test]
async fn pod_readiness_is_withheld_while_the_node_is_unknown() {
    let cluster = cluster().await;
    let pod = cluster.bound_pod("a", "n1").await;
    let mut agent = cluster.agent("n1").await;
    agent.send(condition("True")).await;
    agent.sync().await;
    let node = target("nodes", None, "n1");
    cluster.until(&node, |node| node.is_some_and(|node| conditions::is_true(node, "Ready"))).await;
    let (cx, status) = (cx(), node.clone().subresource(Subresource::Status));
    let set_conditions = async |conditions: Value| {
        let mut stored = cluster.stored(&node).unwrap();
        stored["status"]["conditions"] = conditions;
        cluster.fixture.registry.update(&cx, &status, stored, &WriteOptions::default()).await.unwrap();
    };
    set_conditions(json!([{"type": "Ready", "status": "Unknown", "reason": xebec_controllers::nodes::lifecycle::NODE_STATUS_UNKNOWN}])).await;
    cluster.until(&node, |node| node.unwrap()["status"]["conditions"][0]["status"] == "Unknown").await;

    let ready = json!([{"type": "Ready", "status": "True"}]);
    agent.send(status_of(&pod, json!({"phase": "Running", "podIP": "10.42.1.2", "conditions": ready}))).await;
    cluster.until(&pods("a"), |pod| pod.unwrap()["status"]["phase"] == "Running").await;
    assert!(!conditions::is_true(&cluster.stored(&pods("a")).unwrap(), "Ready"), "the node is still marked Unknown");
    set_conditions(json!([])).await;
    cluster.until(&pods("a"), |pod| conditions::is_true(pod.unwrap(), "Ready")).await;
}
