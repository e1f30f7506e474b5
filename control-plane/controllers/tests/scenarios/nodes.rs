//! Nodes: their addresses, and what becomes of pods when they fall silent.

use super::support::crash::same_end;
use super::*;

fn n1() -> ObjectRef {
    ObjectRef::cluster(Resource::NODES, "n1")
}

#[test]
fn a_node_that_is_heard_is_left_alone() {
    let mut cluster = Cluster::of([node("n1", "True")]);
    cluster.world.heard("n1", at(7).uptime);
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
fn a_silent_node_is_unknown_and_its_pods_are_not_ready() {
    let mut cluster = Cluster::of([node("n1", "True"), mine("web-a", running("n1", "10.42.0.1"))]);
    cluster.now = 4;
    check(
        &cluster,
        Controller::NodeLifecycle,
        &n1(),
        expect![[r#"
        patch status nodes/n1@2 {"status":{"conditions":[{"lastTransitionTime":"2030-01-01T00:00:04Z","message":"Kubelet stopped posting node status.","reason":"NodeStatusUnknown","status":"Unknown","type":"Ready"}]}}
        then tell nodes/n1 Normal NodeNotReady: Node n1 status is now: NodeNotReady
        patch status pods/default/web-a@3 {"status":{"conditions":[{"lastTransitionTime":"2030-01-01T00:00:04Z","message":"the node is not ready","observedGeneration":1,"reason":"NodeNotReady","status":"False","type":"Ready"}]}}
    "#]],
    );
}

#[test]
fn a_node_that_is_heard_says_itself_how_its_pods_are() {
    let mut cluster = Cluster::of([node("n1", "False"), node("n2", "True"), mine("web-a", running("n1", "10.42.0.1"))]);
    cluster.world.heard("n1", at(7).uptime);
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
fn a_node_that_joins_evicts_nobody_yet() {
    let taint = json!({"key": "node.kubernetes.io/not-ready", "effect": "NoSchedule"});
    let joined = with(node("n1", "False"), json!({"spec": {"taints": [taint]}}));
    let mut cluster = Cluster::of([joined, node("n2", "True")]);
    cluster.world.heard("n1", at(1).uptime);
    cluster.now = 2;
    check(
        &cluster,
        Controller::NodeLifecycle,
        &n1(),
        expect![[r#"
        again in 3s
    "#]],
    );
    cluster.world.heard("n1", at(5).uptime);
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
fn a_node_whose_creation_is_still_to_come_has_no_more_time() {
    let ahead = with(node("n1", "False"), json!({"metadata": {"creationTimestamp": "2030-01-01T01:00:00Z"}}));
    let mut cluster = Cluster::of([ahead, node("n2", "True")]);
    cluster.world.heard("n1", at(1).uptime);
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
fn a_new_leader_listens_before_it_judges_a_lost_node() {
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
fn a_lost_node_that_the_leader_hears_may_speak_for_itself_again() {
    let mut cluster = Cluster::of([unreachable_since_the_start()]);
    assert_eq!(cluster.world.heard("n1", at(20).uptime).map(|key| key.object), Some(n1()));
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
    let mut unsaid = unreachable_since_the_start();
    unsaid["status"]["conditions"] = json!([]);
    let mut cluster = Cluster::of([unsaid, node("n2", "True")]);
    cluster.world.heard("n1", at(20).uptime);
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
    let mut lost = with(node("n1", "Unknown"), json!({"spec": {"taints": [taint("NoSchedule"), taint("NoExecute")]}}));
    lost["status"]["conditions"][0]["reason"] = json!("NodeStatusUnknown");
    lost
}

fn tolerating(seconds: i64) -> serde_json::Value {
    let toleration = json!({
        "key": "node.kubernetes.io/unreachable", "operator": "Exists", "effect": "NoExecute",
        "tolerationSeconds": seconds,
    });
    json!({"spec": {"nodeName": "n1", "tolerations": [toleration]}})
}

#[test]
fn pods_are_evicted_when_they_tolerate_it_no_longer() {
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
        then tell pods/default/after-ten Normal TaintManagerEviction: Marking for deletion Pod default/after-ten
        patch status pods/default/at-once@4 {"status":{"conditions":[{"lastTransitionTime":"2030-01-01T00:00:12Z","message":"Taint manager: deleting due to NoExecute taint","observedGeneration":1,"reason":"DeletionByTaintManager","status":"True","type":"DisruptionTarget"}]}}
        and then delete pods/default/at-once
        then tell pods/default/at-once Normal TaintManagerEviction: Marking for deletion Pod default/at-once
        again in 48s
    "#]],
    );
}

#[test]
fn a_taint_is_tolerated_from_when_it_is_seen_or_the_pod_has_come() {
    let maintenance = json!({"spec": {"taints": [{"key": "maintenance", "effect": "NoExecute"}]}});
    let toleration = json!({"key": "maintenance", "operator": "Exists", "tolerationSeconds": 60});
    let bears = json!({"spec": {"nodeName": "n1", "tolerations": [toleration]}});
    let mut cluster = Cluster::of([with(node("n1", "True"), maintenance), pod("early", "web", bears.clone())]);
    cluster.now = 50;
    cluster.create(pod("late", "web", bears)).unwrap();
    let mut goes = |now: u64| {
        cluster.world.heard("n1", at(now).uptime);
        cluster.now = now;
        let said = cluster.would(Controller::NodeLifecycle, &n1());
        ["early", "late"].map(|name| said.contains(&format!("delete pods/default/{name}\n")))
    };
    assert_eq!(goes(59), [false, false]);
    assert_eq!(goes(60), [true, false]);
    assert_eq!(goes(110), [true, true]);
}

#[test]
fn nobody_is_evicted_while_no_node_is_ready() {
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
    let heard = with(node("n1", "False"), json!({"spec": {"taints": [taint("NoSchedule"), taint("NoExecute")]}}));
    let mut cluster = Cluster::of([heard, pod("a", "web", json!({"spec": {"nodeName": "n1"}}))]);
    cluster.world.heard("n1", at(100).uptime);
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
fn a_node_that_is_back_loses_its_taints_and_keeps_others_and_its_pods() {
    let own = json!({"key": "dedicated", "value": "shop", "effect": "NoSchedule"});
    let mut back = with(unreachable_since_the_start(), node("n1", "True"));
    back["spec"]["taints"].as_array_mut().unwrap().push(own);
    let mut cluster = Cluster::of([back, pod("a", "web", tolerating(10))]);
    cluster.world.heard("n1", at(20).uptime);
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
fn a_cordoned_node_and_one_in_trouble_are_tainted() {
    let pressed = json!([{"type": "Ready", "status": "True"}, {"type": "DiskPressure", "status": "True"}]);
    let cluster = Cluster::of([with(
        node("n1", "True"),
        json!({"spec": {"unschedulable": true}, "status": {"conditions": pressed}}),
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
fn nodes_get_the_lowest_free_ranges() {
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
fn a_node_for_which_no_range_is_left_is_told_so() {
    let has = |number| {
        with(node(&format!("n{number}"), "True"), json!({"spec": {"podCIDR": format!("10.42.{number}.0/24")}}))
    };
    let cluster = Cluster::of((0..256).map(has).chain([node("late", "True")]));
    check(
        &cluster,
        Controller::NodeIpam,
        &ObjectRef::cluster(Resource::NODES, ""),
        expect![[r#"
        tell nodes/late Warning CIDRNotAvailable: Node late has no pod address range: the cluster's are all given
    "#]],
    );
}

/// They are served 500 at a time, and nothing else may happen that reminds of the rest.
#[test]
fn all_of_many_nodes_that_wait_get_their_ranges() {
    let mut cluster = Cluster::of((0..510).map(|number| node(&format!("n{number}"), "True")));
    let cluster_cidr = "10.0.0.0/14".parse().unwrap();
    xebec_controllers::choose(&mut cluster.world, xebec_controllers::Settings { cluster_cidr, ..support::settings() });
    cluster.settle();
    assert_eq!(cluster.all(Resource::NODES).iter().filter(|node| node["spec"]["podCIDR"].is_null()).count(), 0);
}

/// If one of a thousand that join were refused its range, all others would wait with it.
#[test]
fn a_node_that_changes_meanwhile_gets_its_range_all_the_same() {
    let mut cluster = Cluster::of([node("n1", "Unknown")]);
    let key = xebec_controllers::Key::new(Controller::NodeIpam, ObjectRef::cluster(Resource::NODES, ""));
    let decided = reconcile(&cluster.world, &key, at(0));
    let joined = with(cluster.get(&n1()).unwrap().clone(), json!({"metadata": {"labels": {"zone": "a"}}}));
    cluster.put(n1(), joined);
    decided.actions.iter().for_each(|action| cluster.act(action).unwrap());
    assert_eq!(cluster.get(&n1()).unwrap()["spec"]["podCIDR"], "10.42.0.0/24");
}

#[test]
fn the_lease_of_a_node_is_renewed_once_a_minute_while_it_is_heard() {
    let mut cluster = Cluster::of([namespace("kube-node-lease"), node("n1", "True")]);
    let mut look = |now: u64, is_heard: bool| {
        cluster.now = now;
        if is_heard {
            cluster.world.heard("n1", at(now).uptime);
        }
        let outcome = cluster.look(&Key::new(Controller::NodeLease, n1()));
        outcome.actions.iter().for_each(|action| cluster.act(action).unwrap());
        let lease = cluster.get(&ObjectRef::new(Resource::LEASES, "kube-node-lease", "n1"));
        (outcome.requeue.unwrap().as_secs(), lease.map(|lease| lease["spec"]["renewTime"].as_str().unwrap().to_owned()))
    };
    let renewed = |time: &str| Some(format!("2030-01-01T{time}Z"));
    assert_eq!(look(1, false), (5, None));
    assert_eq!(look(6, true), (60, renewed("00:00:06")));
    assert_eq!(look(30, true), (36, renewed("00:00:06")));
    assert_eq!(look(66, true), (60, renewed("00:01:06")));
    assert_eq!(look(126, false), (5, renewed("00:01:06")), "it is silent");
    let lease = cluster.get(&ObjectRef::new(Resource::LEASES, "kube-node-lease", "n1")).unwrap();
    assert_eq!(lease["metadata"]["ownerReferences"][0]["uid"], cluster.get(&n1()).unwrap()["metadata"]["uid"]);
    assert_eq!((&lease["spec"]["holderIdentity"], &lease["spec"]["leaseDurationSeconds"]), (&json!("n1"), &json!(120)));
}

#[test]
fn a_lease_names_its_node() {
    let mut cluster = Cluster::of([namespace("kube-node-lease"), node("n1", "True")]);
    cluster.now = 6;
    cluster.world.heard("n1", at(6).uptime);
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
fn whoever_takes_over_renews_leases_when_they_are_due() {
    let objects = || vec![namespace("kube-node-lease"), node("n1", "True")];
    let actions = same_end(&[Resource::LEASES], &objects, &|cluster| {
        cluster.pass(125, |cluster| {
            let key = cluster.world.heard("n1", at(cluster.now).uptime);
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
fn a_jump_of_the_wall_clock_loses_no_node() {
    let cluster = Cluster::of([node("n1", "True")]);
    let key = xebec_controllers::Key::new(Controller::NodeLifecycle, n1());
    let jumped = Moment { wall: "2040-01-01T00:00:00Z".parse().unwrap(), uptime: at(1).uptime };
    assert!(reconcile(&cluster.world, &key, jumped).actions.is_empty());
}
