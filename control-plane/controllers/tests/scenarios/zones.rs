//! Eviction rate limits when many nodes of a zone become unreachable at once.

use super::*;

/// Returns `count` nodes without a zone, each with a pod that tolerates the unreachable taint for ten seconds.
fn nodes_with_pods(count: usize) -> (Vec<String>, Cluster) {
    let names: Vec<String> = (1..=count).map(|number| format!("n{number:02}")).collect();
    let nodes = names.iter().map(|name| node(name, "True"));
    let pods = names.iter().map(|name| {
        let toleration =
            json!({"key": "node.kubernetes.io/unreachable", "operator": "Exists", "tolerationSeconds": 10});
        pod(&format!("on-{name}"), "web", json!({"spec": {"nodeName": name, "tolerations": [toleration]}}))
    });
    let cluster = Cluster::of(nodes.chain(pods));
    (names, cluster)
}

/// Advances time while only the `alive` nodes send heartbeats.
fn pass(cluster: &mut Cluster, seconds: u64, alive: &[String]) {
    cluster.advance_time(seconds, |cluster| {
        for name in alive {
            let key = cluster.state.record_heartbeat(name, at(cluster.now).uptime);
            cluster.due.extend(key);
            let node = ObjectRef::cluster(Resource::NODES, name);
            // Mimics the node's session, which leaves the leader's Unknown conditions alone.
            if cluster.get(&node).unwrap()["status"]["conditions"] == json!([]) {
                cluster.edit(&node, json!({"status": {"conditions": [{"type": "Ready", "status": "True"}]}}));
            }
        }
        cluster.state.check_isolation(at(cluster.now).uptime);
    });
}

fn names(objects: Vec<&serde_json::Value>, predicate: impl Fn(&serde_json::Value) -> bool) -> Vec<&str> {
    objects
        .into_iter()
        .filter(|object| predicate(object))
        .map(|object| object["metadata"]["name"].as_str().unwrap())
        .collect()
}

fn evicted(cluster: &Cluster) -> Vec<&str> {
    names(cluster.all(Resource::PODS), |pod| pod["metadata"]["deletionTimestamp"].is_string())
}

/// Returns the nodes that have a taint with this effect.
fn tainted<'a>(cluster: &'a Cluster, effect: &str) -> Vec<&'a str> {
    names(cluster.all(Resource::NODES), |node| {
        node["spec"]["taints"].as_array().is_some_and(|taints| taints.iter().any(|taint| taint["effect"] == effect))
    })
}

#[test]
fn no_eviction_while_most_nodes_of_a_zone_are_unreachable() {
    let (names, mut cluster) = nodes_with_pods(6);
    pass(&mut cluster, 5, &names);
    pass(&mut cluster, 60, &names[..2]);
    assert_eq!(tainted(&cluster, "NoSchedule"), names[2..]);
    assert_eq!((tainted(&cluster, "NoExecute"), evicted(&cluster)), (vec![], vec![]));
    // Nodes that are still unreachable when the others recover get the full toleration time.
    pass(&mut cluster, 8, &names[..4]);
    assert_eq!((tainted(&cluster, "NoExecute"), evicted(&cluster)), (vec!["n05", "n06"], vec![]));
    pass(&mut cluster, 6, &names[..4]);
    assert_eq!(evicted(&cluster), ["on-n05", "on-n06"]);
}

#[test]
fn zone_rate_limit_also_applies_to_excluded_nodes() {
    let (names, mut cluster) = nodes_with_pods(7);
    let label = json!({"metadata": {"labels": {"node.kubernetes.io/exclude-disruption": "yes"}}});
    cluster.edit(&ObjectRef::cluster(Resource::NODES, &names[6]), label);
    pass(&mut cluster, 5, &names);
    pass(&mut cluster, 60, &names[..2]);
    assert_eq!((tainted(&cluster, "NoExecute"), evicted(&cluster)), (vec![], vec![]));
    pass(&mut cluster, 8, &names[..5]);
    assert_eq!(tainted(&cluster, "NoExecute"), ["n06", "n07"]);
}

#[test]
fn fully_down_zone_is_evicted_while_other_zones_have_ready_nodes() {
    let zone = |name: &str| json!({"metadata": {"labels": {"topology.kubernetes.io/zone": name}}});
    let (names, mut cluster) = nodes_with_pods(5);
    for (number, name) in names.iter().enumerate() {
        cluster.edit(&ObjectRef::cluster(Resource::NODES, name), zone(if number == 0 { "a" } else { "b" }));
    }
    pass(&mut cluster, 5, &names);
    pass(&mut cluster, 20, &names[..1]);
    assert_eq!(evicted(&cluster), ["on-n02"]);
    pass(&mut cluster, 30, &names[..1]);
    assert_eq!(evicted(&cluster), ["on-n03", "on-n04", "on-n05"], "the first evicted pod has been removed by now");
}

#[test]
fn large_unhealthy_zone_evicts_at_the_secondary_rate() {
    let (names, mut cluster) = nodes_with_pods(60);
    pass(&mut cluster, 5, &names);
    pass(&mut cluster, 25, &names[..20]);
    assert_eq!((tainted(&cluster, "NoExecute"), evicted(&cluster)), (vec!["n21"], vec!["on-n21"]));
    pass(&mut cluster, 100, &names[..20]);
    assert_eq!(tainted(&cluster, "NoExecute"), ["n21", "n22"]);
    pass(&mut cluster, 100, &names[..20]);
    assert_eq!(tainted(&cluster, "NoExecute"), ["n21", "n22", "n23"]);
}

#[test]
fn three_unreachable_nodes_are_evicted_ten_seconds_apart() {
    let (names, mut cluster) = nodes_with_pods(7);
    pass(&mut cluster, 5, &names);
    pass(&mut cluster, 14, &names[..4]);
    assert_eq!(evicted(&cluster), ["on-n05"]);
    pass(&mut cluster, 9, &names[..4]);
    assert_eq!(evicted(&cluster), ["on-n05"]);
    pass(&mut cluster, 1, &names[..4]);
    assert_eq!(evicted(&cluster), ["on-n05", "on-n06"]);
    pass(&mut cluster, 30, &names);
    assert_eq!(evicted(&cluster), ["on-n05", "on-n06"], "the third node recovered in time");
}

#[test]
fn newly_unreachable_node_does_not_queue_behind_long_lost_nodes() {
    let (names, mut cluster) = nodes_with_pods(7);
    pass(&mut cluster, 5, &names);
    pass(&mut cluster, 60, &names[..5]);
    pass(&mut cluster, 14, &names[..4]);
    assert_eq!(evicted(&cluster), ["on-n05"], "the other nodes' pods have been removed by now");
}

#[test]
fn pods_stay_ready_during_a_total_partition_and_the_reconnect_grace() {
    let (names, mut cluster) = nodes_with_pods(3);
    for name in &names {
        cluster.edit(&ObjectRef::new(Resource::PODS, "default", &format!("on-{name}")), running(name, "10.42.0.1"));
    }
    let unready = |cluster: &Cluster| {
        let pods = cluster.all(Resource::PODS);
        pods.iter().filter(|pod| pod["status"]["conditions"][0]["status"] != "True").count()
    };
    pass(&mut cluster, 5, &names);
    pass(&mut cluster, 1, &names[..1]);
    pass(&mut cluster, 60, &[]);
    assert_eq!((tainted(&cluster, "NoSchedule").len(), unready(&cluster)), (3, 0));
    pass(&mut cluster, 5, &names[..1]);
    pass(&mut cluster, 4, &names[..2]);
    assert_eq!(unready(&cluster), 0);
    pass(&mut cluster, 3, &names[..2]);
    assert_eq!(unready(&cluster), 1, "the third node is still unreachable");
}
