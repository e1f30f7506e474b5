//! Many nodes of a zone fall silent at once: what becomes of their pods.

use super::*;

/// So many nodes without a zone, each with a pod that tolerates its silence for ten seconds.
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

/// Time passes in which these nodes speak, and the others are silent.
fn pass(cluster: &mut Cluster, seconds: u64, speaking: &[String]) {
    cluster.pass(seconds, |cluster| {
        for name in speaking {
            let key = cluster.world.heard(name, at(cluster.now).uptime);
            cluster.due.extend(key);
            let node = ObjectRef::cluster(Resource::NODES, name);
            // As its session does, which leaves alone what the leader has made Unknown.
            if cluster.get(&node).unwrap()["status"]["conditions"] == json!([]) {
                cluster.edit(&node, json!({"status": {"conditions": [{"type": "Ready", "status": "True"}]}}));
            }
        }
        cluster.world.check_isolation(at(cluster.now).uptime);
    });
}

fn names(objects: Vec<&serde_json::Value>, wanted: impl Fn(&serde_json::Value) -> bool) -> Vec<&str> {
    objects.into_iter().filter(|object| wanted(object)).map(|one| one["metadata"]["name"].as_str().unwrap()).collect()
}

fn evicted(cluster: &Cluster) -> Vec<&str> {
    names(cluster.all(Resource::PODS), |pod| pod["metadata"]["deletionTimestamp"].is_string())
}

/// The nodes with a taint of this effect.
fn tainted<'a>(cluster: &'a Cluster, effect: &str) -> Vec<&'a str> {
    names(cluster.all(Resource::NODES), |node| {
        node["spec"]["taints"].as_array().is_some_and(|taints| taints.iter().any(|taint| taint["effect"] == effect))
    })
}

#[test]
fn pods_wait_while_most_nodes_of_their_zone_are_silent() {
    let (names, mut cluster) = nodes_with_pods(6);
    pass(&mut cluster, 5, &names);
    pass(&mut cluster, 60, &names[..2]);
    assert_eq!(tainted(&cluster, "NoSchedule"), names[2..]);
    assert_eq!((tainted(&cluster, "NoExecute"), evicted(&cluster)), (vec![], vec![]));
    // Those that are still away when the others are back have as much time as any that are lost.
    pass(&mut cluster, 8, &names[..4]);
    assert_eq!((tainted(&cluster, "NoExecute"), evicted(&cluster)), (vec!["n05", "n06"], vec![]));
    pass(&mut cluster, 6, &names[..4]);
    assert_eq!(evicted(&cluster), ["on-n05", "on-n06"]);
}

#[test]
fn a_node_that_does_not_count_waits_for_its_zone_too() {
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
fn a_zone_without_any_ready_node_is_given_up_while_others_have_some() {
    let zone = |name: &str| json!({"metadata": {"labels": {"topology.kubernetes.io/zone": name}}});
    let (names, mut cluster) = nodes_with_pods(5);
    for (number, name) in names.iter().enumerate() {
        cluster.edit(&ObjectRef::cluster(Resource::NODES, name), zone(if number == 0 { "a" } else { "b" }));
    }
    pass(&mut cluster, 5, &names);
    pass(&mut cluster, 20, &names[..1]);
    assert_eq!(evicted(&cluster), ["on-n02"]);
    pass(&mut cluster, 30, &names[..1]);
    assert_eq!(evicted(&cluster), ["on-n03", "on-n04", "on-n05"], "the first is gone by now");
}

#[test]
fn in_a_large_zone_one_node_after_another_loses_its_pods() {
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
fn of_three_lost_nodes_one_loses_its_pods_every_ten_seconds() {
    let (names, mut cluster) = nodes_with_pods(7);
    pass(&mut cluster, 5, &names);
    pass(&mut cluster, 14, &names[..4]);
    assert_eq!(evicted(&cluster), ["on-n05"]);
    pass(&mut cluster, 9, &names[..4]);
    assert_eq!(evicted(&cluster), ["on-n05"]);
    pass(&mut cluster, 1, &names[..4]);
    assert_eq!(evicted(&cluster), ["on-n05", "on-n06"]);
    pass(&mut cluster, 30, &names);
    assert_eq!(evicted(&cluster), ["on-n05", "on-n06"], "the third was back in time");
}

#[test]
fn a_single_lost_node_does_not_wait_for_nodes_that_were_lost_long_ago() {
    let (names, mut cluster) = nodes_with_pods(7);
    pass(&mut cluster, 5, &names);
    pass(&mut cluster, 60, &names[..5]);
    pass(&mut cluster, 14, &names[..4]);
    assert_eq!(evicted(&cluster), ["on-n05"], "the pods of the others are gone by now");
}

#[test]
fn pods_stay_ready_while_all_nodes_are_silent_and_until_they_had_time_to_reconnect() {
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
    assert_eq!(unready(&cluster), 1, "the third node is really lost");
}
