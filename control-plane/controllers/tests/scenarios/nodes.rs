//! Nodes: lifecycle and evictions when heartbeats stop, pod CIDRs and Leases.

use super::support::crash::assert_crash_consistent;
use super::*;

fn n1() -> ObjectRef {
    ObjectRef::cluster(Resource::NODES, "n1")
}

#[test]
fn node_with_recent_heartbeat_is_left_alone() {
    let mut cluster = Cluster::of([node("n1", "True")]);
    cluster.state.record_heartbeat("n1", at(7).uptime);
    cluster.now = 8;
    check(
        &cluster,
        Controller::NodeLifecycle,
        &n1(),
        expect![[r#"
        again in 3s
    "#]],
    );
}

#[test]
fn node_without_heartbeats_becomes_unknown_and_its_pods_not_ready() {
    let mut cluster = Cluster::of([node("n1", "True"), replica_pod("web-a", running("n1", "10.42.0.1"))]);
    cluster.now = 4;
    check(
        &cluster,
        Controller::NodeLifecycle,
        &n1(),
        expect![[r#"
        patch status nodes/n1@2 {"status":{"conditions":[{"lastTransitionTime":"2030-01-01T00:00:04Z","message":"Kubelet stopped posting node status.","reason":"NodeStatusUnknown","status":"Unknown","type":"Ready"}]}}
        then emit event nodes/n1 Normal NodeNotReady: Node n1 status is now: NodeNotReady
        patch status pods/default/web-a@3 {"status":{"conditions":[{"lastTransitionTime":"2030-01-01T00:00:04Z","message":"the node is not ready","observedGeneration":1,"reason":"NodeNotReady","status":"False","type":"Ready"}]}}
    "#]],
    );
}

#[test]
fn pod_readiness_is_untouched_while_the_node_sends_heartbeats() {
    let mut cluster =
        Cluster::of([node("n1", "False"), node("n2", "True"), replica_pod("web-a", running("n1", "10.42.0.1"))]);
    cluster.state.record_heartbeat("n1", at(7).uptime);
    cluster.now = 8;
    check(
        &cluster,
        Controller::NodeLifecycle,
        &n1(),
        expect![[r#"
        patch nodes/n1@2 {"spec":{"taints":[{"effect":"NoSchedule","key":"node.kubernetes.io/not-ready","timeAdded":"2030-01-01T00:00:08Z"},{"effect":"NoExecute","key":"node.kubernetes.io/not-ready","timeAdded":"2030-01-01T00:00:08Z"}]}}
        again in 3s
    "#]],
    );
}

#[test]
fn joining_node_gets_no_execute_taint_only_after_a_grace_period() {
    let taint = json!({"key": "node.kubernetes.io/not-ready", "effect": "NoSchedule"});
    let joined = with(node("n1", "False"), json!({"spec": {"taints": [taint]}}));
    let mut cluster = Cluster::of([joined, node("n2", "True")]);
    cluster.state.record_heartbeat("n1", at(1).uptime);
    cluster.now = 2;
    check(
        &cluster,
        Controller::NodeLifecycle,
        &n1(),
        expect![[r#"
        again in 3s
    "#]],
    );
    cluster.state.record_heartbeat("n1", at(5).uptime);
    cluster.now = 5;
    check(
        &cluster,
        Controller::NodeLifecycle,
        &n1(),
        expect![[r#"
        patch nodes/n1@2 {"spec":{"taints":[{"effect":"NoSchedule","key":"node.kubernetes.io/not-ready"},{"effect":"NoExecute","key":"node.kubernetes.io/not-ready","timeAdded":"2030-01-01T00:00:05Z"}]}}
        again in 4s
    "#]],
    );
}

#[test]
fn future_creation_timestamp_gives_no_join_grace() {
    let ahead = with(node("n1", "False"), json!({"metadata": {"creationTimestamp": "2030-01-01T01:00:00Z"}}));
    let mut cluster = Cluster::of([ahead, node("n2", "True")]);
    cluster.state.record_heartbeat("n1", at(1).uptime);
    cluster.now = 2;
    check(
        &cluster,
        Controller::NodeLifecycle,
        &n1(),
        expect![[r#"
        patch nodes/n1@2 {"spec":{"taints":[{"effect":"NoSchedule","key":"node.kubernetes.io/not-ready","timeAdded":"2030-01-01T00:00:02Z"},{"effect":"NoExecute","key":"node.kubernetes.io/not-ready","timeAdded":"2030-01-01T00:00:02Z"}]}}
        again in 3s
    "#]],
    );
}

#[test]
fn an_unknown_node_is_tainted() {
    let mut cluster = Cluster::of([node("n1", "Unknown"), node("n2", "True")]);
    cluster.now = 5;
    check(
        &cluster,
        Controller::NodeLifecycle,
        &n1(),
        expect![[r#"
        patch nodes/n1@2 {"spec":{"taints":[{"effect":"NoSchedule","key":"node.kubernetes.io/unreachable","timeAdded":"2030-01-01T00:00:05Z"},{"effect":"NoExecute","key":"node.kubernetes.io/unreachable","timeAdded":"2030-01-01T00:00:05Z"}]}}
    "#]],
    );
}

#[test]
fn new_leader_waits_for_heartbeats_before_acting_on_an_unreachable_node() {
    let mut cluster = Cluster::of([unreachable_since_the_start()]);
    cluster.now = 1;
    check(
        &cluster,
        Controller::NodeLifecycle,
        &n1(),
        expect![[r#"
            again in 1s
        "#]],
    );
}

#[test]
fn unknown_conditions_are_cleared_when_heartbeats_resume() {
    let mut cluster = Cluster::of([unreachable_since_the_start()]);
    assert_eq!(cluster.state.record_heartbeat("n1", at(20).uptime).map(|key| key.object), Some(n1()));
    cluster.now = 20;
    check(
        &cluster,
        Controller::NodeLifecycle,
        &n1(),
        expect![[r#"
            patch status nodes/n1@2 {"status":{"conditions":[]}}
            again in 4s
        "#]],
    );
    let mut without_conditions = unreachable_since_the_start();
    without_conditions["status"]["conditions"] = json!([]);
    let mut cluster = Cluster::of([without_conditions, node("n2", "True")]);
    cluster.state.record_heartbeat("n1", at(20).uptime);
    cluster.now = 20;
    check(
        &cluster,
        Controller::NodeLifecycle,
        &n1(),
        expect![[r#"
            again in 4s
        "#]],
    );
}

fn unreachable_since_the_start() -> serde_json::Value {
    let taint = |effect: &str| json!({"key": "node.kubernetes.io/unreachable", "effect": effect, "timeAdded": START});
    let mut unreachable_node =
        with(node("n1", "Unknown"), json!({"spec": {"taints": [taint("NoSchedule"), taint("NoExecute")]}}));
    unreachable_node["status"]["conditions"][0]["reason"] = json!("NodeStatusUnknown");
    unreachable_node
}

fn tolerating(seconds: i64) -> serde_json::Value {
    let toleration = json!({
        "key": "node.kubernetes.io/unreachable", "operator": "Exists", "effect": "NoExecute",
        "tolerationSeconds": seconds,
    });
    json!({"spec": {"nodeName": "n1", "tolerations": [toleration]}})
}

#[test]
fn pods_are_evicted_when_their_toleration_expires() {
    let mut cluster = Cluster::of([
        unreachable_since_the_start(),
        node("n2", "True"),
        pod("at-once", "web", json!({"spec": {"nodeName": "n1"}})),
        pod("after-ten", "web", tolerating(10)),
        pod("after-sixty", "web", tolerating(60)),
    ]);
    cluster.now = 12;
    check(
        &cluster,
        Controller::NodeLifecycle,
        &n1(),
        expect![[r#"
        patch status pods/default/after-ten@5 {"status":{"conditions":[{"lastTransitionTime":"2030-01-01T00:00:12Z","message":"Taint manager: deleting due to NoExecute taint","observedGeneration":1,"reason":"DeletionByTaintManager","status":"True","type":"DisruptionTarget"}]}}
        and then delete pods/default/after-ten
        then emit event pods/default/after-ten Normal TaintManagerEviction: Marking for deletion Pod default/after-ten
        patch status pods/default/at-once@4 {"status":{"conditions":[{"lastTransitionTime":"2030-01-01T00:00:12Z","message":"Taint manager: deleting due to NoExecute taint","observedGeneration":1,"reason":"DeletionByTaintManager","status":"True","type":"DisruptionTarget"}]}}
        and then delete pods/default/at-once
        then emit event pods/default/at-once Normal TaintManagerEviction: Marking for deletion Pod default/at-once
        again in 48s
    "#]],
    );
}

#[test]
fn toleration_starts_when_the_taint_is_observed_or_the_pod_arrives() {
    let maintenance = json!({"spec": {"taints": [{"key": "maintenance", "effect": "NoExecute"}]}});
    let toleration = json!({"key": "maintenance", "operator": "Exists", "tolerationSeconds": 60});
    let tolerant = json!({"spec": {"nodeName": "n1", "tolerations": [toleration]}});
    let mut cluster = Cluster::of([with(node("n1", "True"), maintenance), pod("early", "web", tolerant.clone())]);
    cluster.now = 50;
    cluster.create(pod("late", "web", tolerant)).unwrap();
    let mut is_evicted_at = |now: u64| {
        cluster.state.record_heartbeat("n1", at(now).uptime);
        cluster.now = now;
        let output = cluster.describe_reconcile(Controller::NodeLifecycle, &n1());
        ["early", "late"].map(|name| output.contains(&format!("delete pods/default/{name}\n")))
    };
    assert_eq!(is_evicted_at(59), [false, false]);
    assert_eq!(is_evicted_at(60), [true, false]);
    assert_eq!(is_evicted_at(110), [true, true]);
}

#[test]
fn no_pod_is_evicted_while_no_node_is_ready() {
    let mut cluster = Cluster::of([unreachable_since_the_start(), pod("a", "web", tolerating(10))]);
    cluster.now = 100;
    check(
        &cluster,
        Controller::NodeLifecycle,
        &n1(),
        expect![[r#"
        patch nodes/n1@2 {"spec":{"taints":[{"effect":"NoSchedule","key":"node.kubernetes.io/unreachable","timeAdded":"2030-01-01T00:00:00Z"}]}}
    "#]],
    );
    let taint = |effect: &str| json!({"key": "node.kubernetes.io/not-ready", "effect": effect, "timeAdded": START});
    let not_ready = with(node("n1", "False"), json!({"spec": {"taints": [taint("NoSchedule"), taint("NoExecute")]}}));
    let mut cluster = Cluster::of([not_ready, pod("a", "web", json!({"spec": {"nodeName": "n1"}}))]);
    cluster.state.record_heartbeat("n1", at(100).uptime);
    cluster.now = 100;
    check(
        &cluster,
        Controller::NodeLifecycle,
        &n1(),
        expect![[r#"
        patch nodes/n1@2 {"spec":{"taints":[{"effect":"NoSchedule","key":"node.kubernetes.io/not-ready","timeAdded":"2030-01-01T00:00:00Z"}]}}
        again in 4s
    "#]],
    );
}

#[test]
fn recovered_node_loses_only_its_state_taints_and_retains_its_pods() {
    let user_taint = json!({"key": "dedicated", "value": "shop", "effect": "NoSchedule"});
    let mut recovered = with(unreachable_since_the_start(), node("n1", "True"));
    recovered["spec"]["taints"].as_array_mut().unwrap().push(user_taint);
    let mut cluster = Cluster::of([recovered, pod("a", "web", tolerating(10))]);
    cluster.state.record_heartbeat("n1", at(20).uptime);
    cluster.now = 20;
    check(
        &cluster,
        Controller::NodeLifecycle,
        &n1(),
        expect![[r#"
        patch nodes/n1@2 {"spec":{"taints":[{"effect":"NoSchedule","key":"dedicated","value":"shop"}]}}
        again in 4s
    "#]],
    );
}

#[test]
fn cordon_and_disk_pressure_add_taints() {
    let conditions = json!([{"type": "Ready", "status": "True"}, {"type": "DiskPressure", "status": "True"}]);
    let cluster = Cluster::of([with(
        node("n1", "True"),
        json!({"spec": {"unschedulable": true}, "status": {"conditions": conditions}}),
    )]);
    check(
        &cluster,
        Controller::NodeLifecycle,
        &n1(),
        expect![[r#"
        patch nodes/n1@2 {"spec":{"taints":[{"effect":"NoSchedule","key":"node.kubernetes.io/unschedulable","timeAdded":"2030-01-01T00:00:00Z"},{"effect":"NoSchedule","key":"node.kubernetes.io/disk-pressure","timeAdded":"2030-01-01T00:00:00Z"}]}}
        again in 4s
    "#]],
    );
}

#[test]
fn nodes_get_the_lowest_free_pod_cidrs() {
    let cluster = Cluster::of([
        with(node("n1", "True"), json!({"spec": {"podCIDR": "10.42.1.0/24"}})),
        node("n2", "True"),
        node("n3", "True"),
    ]);
    check(
        &cluster,
        Controller::NodeIpam,
        &ObjectRef::cluster(Resource::NODES, ""),
        expect![[r#"
        patch nodes/n2 {"spec":{"podCIDR":"10.42.0.0/24","podCIDRs":["10.42.0.0/24"]}}
        patch nodes/n3 {"spec":{"podCIDR":"10.42.2.0/24","podCIDRs":["10.42.2.0/24"]}}
    "#]],
    );
}

#[test]
fn exhausted_cluster_cidr_is_reported_on_the_node() {
    let node_with_cidr = |number| {
        with(node(&format!("n{number}"), "True"), json!({"spec": {"podCIDR": format!("10.42.{number}.0/24")}}))
    };
    let cluster = Cluster::of((0..256).map(node_with_cidr).chain([node("late", "True")]));
    check(
        &cluster,
        Controller::NodeIpam,
        &ObjectRef::cluster(Resource::NODES, ""),
        expect![[r#"
        emit event nodes/late Warning CIDRNotAvailable: Node late has no pod CIDR: the cluster CIDR is exhausted
    "#]],
    );
}

/// Nodes are handled in batches of 500, and the next batch must not depend on an unrelated change.
#[test]
fn pod_cidrs_are_allocated_beyond_one_batch() {
    let mut cluster = Cluster::of((0..510).map(|number| node(&format!("n{number}"), "True")));
    let cluster_cidr = "10.0.0.0/14".parse().unwrap();
    xebec_controllers::update_settings(
        &mut cluster.state,
        xebec_controllers::Settings { cluster_cidr, ..support::settings() },
    );
    cluster.settle();
    assert_eq!(cluster.all(Resource::NODES).iter().filter(|node| node["spec"]["podCIDR"].is_null()).count(), 0);
}

/// If the patch for one of a thousand joining nodes were rejected, all the others would have to wait with it.
#[test]
fn pod_cidr_patch_succeeds_despite_a_concurrent_node_update() {
    let mut cluster = Cluster::of([node("n1", "Unknown")]);
    let key = xebec_controllers::Key::new(Controller::NodeIpam, ObjectRef::cluster(Resource::NODES, ""));
    let decided = reconcile(&cluster.state, &key, at(0));
    let joined = with(cluster.get(&n1()).unwrap().clone(), json!({"metadata": {"labels": {"zone": "a"}}}));
    cluster.put(n1(), joined);
    decided.actions.iter().for_each(|action| cluster.apply_action(action).unwrap());
    assert_eq!(cluster.get(&n1()).unwrap()["spec"]["podCIDR"], "10.42.0.0/24");
}

#[test]
fn node_lease_is_renewed_every_minute_while_heartbeats_arrive() {
    let mut cluster = Cluster::of([namespace("kube-node-lease"), node("n1", "True")]);
    let mut reconcile_at = |now: u64, has_heartbeat: bool| {
        cluster.now = now;
        if has_heartbeat {
            cluster.state.record_heartbeat("n1", at(now).uptime);
        }
        let outcome = cluster.reconcile_key(&Key::new(Controller::NodeLease, n1()));
        outcome.actions.iter().for_each(|action| cluster.apply_action(action).unwrap());
        let lease = cluster.get(&ObjectRef::new(Resource::LEASES, "kube-node-lease", "n1"));
        (outcome.requeue.unwrap().as_secs(), lease.map(|lease| lease["spec"]["renewTime"].as_str().unwrap().to_owned()))
    };
    let renewed = |time: &str| Some(format!("2030-01-01T{time}Z"));
    assert_eq!(reconcile_at(1, false), (5, None));
    assert_eq!(reconcile_at(6, true), (60, renewed("00:00:06")));
    assert_eq!(reconcile_at(30, true), (36, renewed("00:00:06")));
    assert_eq!(reconcile_at(66, true), (60, renewed("00:01:06")));
    assert_eq!(reconcile_at(126, false), (5, renewed("00:01:06")), "no renewal without heartbeats");
    let lease = cluster.get(&ObjectRef::new(Resource::LEASES, "kube-node-lease", "n1")).unwrap();
    assert_eq!(lease["metadata"]["ownerReferences"][0]["uid"], cluster.get(&n1()).unwrap()["metadata"]["uid"]);
    assert_eq!((&lease["spec"]["holderIdentity"], &lease["spec"]["leaseDurationSeconds"]), (&json!("n1"), &json!(120)));
}

#[test]
fn a_lease_names_its_node() {
    let mut cluster = Cluster::of([namespace("kube-node-lease"), node("n1", "True")]);
    cluster.now = 6;
    cluster.state.record_heartbeat("n1", at(6).uptime);
    check(
        &cluster,
        Controller::NodeLease,
        &n1(),
        expect![[r#"
            create leases.coordination.k8s.io/kube-node-lease/n1 {"metadata":{},"spec":{"holderIdentity":"n1","leaseDurationSeconds":120,"renewTime":"2030-01-01T00:00:06Z"}}
            again in 60s
        "#]],
    );
}

#[test]
fn leases_are_renewed_on_schedule_across_leader_changes() {
    let objects = || vec![namespace("kube-node-lease"), node("n1", "True")];
    let actions = assert_crash_consistent(&[Resource::LEASES], &objects, &|cluster| {
        cluster.advance_time(125, |cluster| {
            let key = cluster.state.record_heartbeat("n1", at(cluster.now).uptime);
            cluster.due.extend(key);
        });
    });
    expect![[r#"
        create leases.coordination.k8s.io/kube-node-lease/n1
        patch leases.coordination.k8s.io/kube-node-lease/n1
        patch leases.coordination.k8s.io/kube-node-lease/n1
    "#]]
    .assert_eq(&actions);
}

#[test]
fn wall_clock_jump_marks_no_node_unreachable() {
    let cluster = Cluster::of([node("n1", "True")]);
    let key = xebec_controllers::Key::new(Controller::NodeLifecycle, n1());
    let jumped = ClockReading { wall: "2040-01-01T00:00:00Z".parse().unwrap(), uptime: at(1).uptime };
    assert!(reconcile(&cluster.state, &key, jumped).actions.is_empty());
}
