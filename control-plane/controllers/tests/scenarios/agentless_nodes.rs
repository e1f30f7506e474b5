//! Nodes without an agent, which live by their Lease or their status.

use serde_json::Value;

use super::*;

fn n1() -> ObjectRef {
    ObjectRef::cluster(Resource::NODES, "n1")
}

fn lease_of_n1() -> ObjectRef {
    ObjectRef::new(Resource::LEASES, "kube-node-lease", "n1")
}

/// The clock of the Lease's holder is years behind.
fn lease(manager: &str) -> Value {
    let writer = json!({"manager": manager, "fieldsV1": {"f:spec": {"f:renewTime": {}}}});
    json!({
        "apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
        "metadata": {"name": "n1", "namespace": "kube-node-lease", "managedFields": [writer]},
        "spec": {"holderIdentity": "n1", "leaseDurationSeconds": 120, "renewTime": "2020-01-01T00:00:00.000000Z"},
    })
}

/// Returns the first second from now at which the node would be marked Unknown.
fn lost_at(cluster: &Cluster) -> u64 {
    let key = Key::new(Controller::NodeLifecycle, n1());
    let is_lost = |second: &u64| {
        let actions = reconcile(&cluster.state, &key, at(*second)).actions;
        actions.iter().any(|action| support::describe(action).contains("NodeStatusUnknown"))
    };
    (cluster.now..1_000).find(is_lost).unwrap()
}

#[test]
fn node_lives_for_fifty_seconds_after_each_renewal_of_its_lease() {
    let mut cluster = Cluster::of([node("n1", "True"), lease("kwok")]);
    assert_eq!(lost_at(&cluster), 50, "a new leader grants the full time");
    cluster.now = 30;
    cluster.edit(&lease_of_n1(), json!({"spec": {"renewTime": "2020-01-01T00:00:30.000000Z"}}));
    assert_eq!(lost_at(&cluster), 80);
    cluster.now = 40;
    cluster.edit(&lease_of_n1(), json!({"metadata": {"labels": {"a": "b"}}}));
    assert_eq!(lost_at(&cluster), 80, "only a renewal counts");
    cluster.remove(&lease_of_n1());
    assert_eq!(lost_at(&cluster), 80);
}

#[test]
fn lease_that_an_earlier_leader_renewed_does_not_delay_the_loss_of_an_agent() {
    assert_eq!(lost_at(&Cluster::of([node("n1", "True"), lease("kube-controller-manager")])), 4);
}

#[test]
fn foreign_lease_does_not_hide_the_loss_of_an_agent() {
    let mut cluster = Cluster::of([node("n1", "True"), lease("kwok")]);
    cluster.state.record_heartbeat("n1", at(1).uptime);
    assert_eq!(lost_at(&cluster), 5);
}

#[test]
fn new_node_has_a_minute_to_start_and_then_lives_by_its_status() {
    let mut cluster = Cluster::of([node("n1", "True")]);
    cluster.state.record_heartbeat("n1", at(1).uptime);
    cluster.now = 100;
    cluster.remove(&n1());
    cluster.create(node("n1", "True")).unwrap();
    assert_eq!(lost_at(&cluster), 160, "the heartbeats of the deleted node do not count");
    cluster.now = 150;
    let ready = json!({"type": "Ready", "status": "True", "lastHeartbeatTime": "2020-01-01T00:00:00Z"});
    cluster.edit(&n1(), json!({"status": {"conditions": [ready]}}));
    assert_eq!(lost_at(&cluster), 200);
}

#[test]
fn new_leader_waits_for_a_node_that_runs_another_kubelet() {
    let running =
        |version: &str| with(node("n1", "True"), json!({"status": {"nodeInfo": {"kubeletVersion": version}}}));
    assert_eq!(lost_at(&Cluster::of([running("v1.35.0-vk")])), 60);
    assert_eq!(lost_at(&Cluster::of([running(xebec_model::GIT_VERSION)])), 4);
}

#[test]
fn pods_of_a_lost_node_become_not_ready_in_a_cluster_without_agents() {
    let pod = replica_pod("web-a", running("n1", "10.42.0.1"));
    let mut cluster = Cluster::of([node("n1", "True"), node("n2", "True"), lease("kwok"), pod]);
    cluster.now = 50;
    cluster.state.check_isolation(at(50).uptime);
    let described = cluster.describe_reconcile(Controller::NodeLifecycle, &n1());
    assert!(described.contains("patch status pods/default/web-a"), "{described}");
}

#[test]
fn leader_leaves_the_lease_and_the_unknown_conditions_to_the_node() {
    let unknown = json!({"type": "Ready", "status": "Unknown", "reason": "NodeStatusUnknown"});
    let lost = with(node("n1", "Unknown"), json!({"status": {"conditions": [unknown]}}));
    let mut cluster = Cluster::of([namespace("kube-node-lease"), lost, lease("kwok")]);
    cluster.now = 10;
    assert!(cluster.reconcile_key(&Key::new(Controller::NodeLease, n1())).actions.is_empty());
    let described = cluster.describe_reconcile(Controller::NodeLifecycle, &n1());
    assert!(!described.contains("patch status"), "{described}");
}
