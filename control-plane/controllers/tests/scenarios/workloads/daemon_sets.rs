//! DaemonSets: one pod on each eligible node, and rolling updates.

use serde_json::Value;

use super::*;

fn daemon_set_ref() -> ObjectRef {
    ObjectRef::new(Resource::DAEMON_SETS, "default", "log")
}

fn template(image: &str) -> Value {
    json!({"metadata": {"labels": {"app": "log"}}, "spec": {"containers": [{"name": "main", "image": image}]}})
}

fn daemon_set(image: &str, overrides: Value) -> Value {
    let set = json!({
        "apiVersion": "apps/v1", "kind": "DaemonSet",
        "metadata": {"name": "log", "namespace": "default", "uid": "uid-of-log"},
        "spec": {"selector": {"matchLabels": {"app": "log"}}, "template": template(image)},
    });
    with(set, overrides)
}

fn revision(number: i64, image: &str) -> Value {
    let revision = json!({
        "apiVersion": "apps/v1", "kind": "ControllerRevision",
        "metadata": {"name": format!("log-r{number}"), "namespace": "default", "labels": {"app": "log"}},
        "revision": number, "data": {"spec": {"template": with(template(image), json!({"$patch": "replace"}))}},
    });
    with(revision, owned_by("DaemonSet", "log", "uid-of-log"))
}

/// Returns a ready pod of the DaemonSet.
fn daemon_pod(name: &str, node: &str, revision: i64, overrides: Value) -> Value {
    let labels = json!({"metadata": {"labels": {"controller-revision-hash": format!("r{revision}")}}});
    let of_set = with(owned_by("DaemonSet", "log", "uid-of-log"), labels);
    with(with(with(pod(name, "log", json!({})), running(node, "10.42.0.1")), of_set), overrides)
}

fn tainted(name: &str, effect: &str) -> Value {
    with(node(name, "True"), json!({"spec": {"taints": [{"key": "dedicated", "effect": effect}]}}))
}

fn check_reconcile(objects: impl IntoIterator<Item = Value>, expected: Expect) {
    check(&Cluster::of(objects), Controller::DaemonSet, &daemon_set_ref(), expected);
}

#[test]
fn each_eligible_node_gets_a_pod_pinned_to_it() {
    let disk_pressure =
        json!({"spec": {"taints": [{"key": "node.kubernetes.io/disk-pressure", "effect": "NoSchedule"}]}});
    check_reconcile(
        [
            daemon_set("log:1", json!({})),
            revision(1, "log:1"),
            with(node("n1", "True"), disk_pressure),
            tainted("n2", "NoSchedule"),
        ],
        expect![[r#"
        create pods/default/log-dcsnq {"metadata":{"labels":{"app":"log","controller-revision-hash":"r1"}},"spec":{"affinity":{"nodeAffinity":{"requiredDuringSchedulingIgnoredDuringExecution":{"nodeSelectorTerms":[{"matchFields":[{"key":"metadata.name","operator":"In","values":["n1"]}]}]}}},"containers":[{"image":"log:1","name":"main"}],"tolerations":[{"effect":"NoExecute","key":"node.kubernetes.io/not-ready","operator":"Exists"},{"effect":"NoExecute","key":"node.kubernetes.io/unreachable","operator":"Exists"},{"effect":"NoSchedule","key":"node.kubernetes.io/disk-pressure","operator":"Exists"},{"effect":"NoSchedule","key":"node.kubernetes.io/memory-pressure","operator":"Exists"},{"effect":"NoSchedule","key":"node.kubernetes.io/pid-pressure","operator":"Exists"},{"effect":"NoSchedule","key":"node.kubernetes.io/unschedulable","operator":"Exists"}]}}
        then emit event daemonsets.apps/default/log Normal SuccessfulCreate: Created pod: log-dcsnq
        patch status daemonsets.apps/default/log@2 {"status":{"currentNumberScheduled":0,"desiredNumberScheduled":1,"numberMisscheduled":0,"numberReady":0,"numberUnavailable":1,"observedGeneration":1}}
    "#]],
    );
}

#[test]
fn node_selector_and_affinity_select_the_nodes() {
    let affinity = json!({"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [
        {"matchExpressions": [{"key": "disk", "operator": "In", "values": ["ssd"]}]},
    ]}}});
    let node_constraints =
        json!({"spec": {"template": {"spec": {"nodeSelector": {"zone": "a"}, "affinity": affinity}}}});
    let labelled = |name: &str, zone: &str, disk: &str| {
        with(node(name, "True"), json!({"metadata": {"labels": {"zone": zone, "disk": disk}}}))
    };
    let set = daemon_set("log:1", node_constraints);
    let stored_template = with(set["spec"]["template"].clone(), json!({"$patch": "replace"}));
    let revision = with(revision(1, "log:1"), json!({"data": {"spec": {"template": stored_template}}}));
    let nodes = [labelled("n1", "a", "hdd"), labelled("n2", "a", "ssd"), labelled("n3", "b", "ssd")];
    let mut cluster = Cluster::of([set, revision].into_iter().chain(nodes));
    let actions = cluster.reconcile_key(&Key::new(Controller::DaemonSet, daemon_set_ref())).actions;
    actions.iter().for_each(|action| cluster.apply_action(action).unwrap());
    let pods = cluster.all(Resource::PODS);
    let node = "/spec/affinity/nodeAffinity/requiredDuringSchedulingIgnoredDuringExecution/nodeSelectorTerms/0/matchFields/0/values/0";
    assert_eq!(pods.iter().map(|pod| pod.pointer(node).unwrap()).collect::<Vec<_>>(), ["n2"]);
}

#[test]
fn no_execute_taint_deletes_the_pod_and_no_schedule_does_not() {
    check_reconcile(
        [
            daemon_set("log:1", json!({})),
            revision(1, "log:1"),
            tainted("n1", "NoExecute"),
            tainted("n2", "NoSchedule"),
            daemon_pod("log-a", "n1", 1, json!({})),
            daemon_pod("log-b", "n2", 1, json!({})),
        ],
        expect![[r#"
        delete pods/default/log-a@6
        then emit event daemonsets.apps/default/log Normal SuccessfulDelete: Deleted pod: log-a
        patch status daemonsets.apps/default/log@2 {"status":{"currentNumberScheduled":0,"desiredNumberScheduled":0,"numberMisscheduled":2,"numberReady":0,"observedGeneration":1}}
    "#]],
    );
}

/// Returns three nodes and a DaemonSet whose template has just changed.
fn rolling(strategy: Value, pods: impl IntoIterator<Item = Value>) -> Vec<Value> {
    let strategy = json!({"spec": {"updateStrategy": {"type": "RollingUpdate", "rollingUpdate": strategy}}});
    let set = [daemon_set("log:2", strategy), revision(1, "log:1"), revision(2, "log:2")];
    let nodes = ["n1", "n2", "n3"].map(|name| node(name, "True"));
    set.into_iter().chain(nodes).chain(pods).collect()
}

#[test]
fn rolling_update_respects_max_unavailable() {
    let pods = [("log-a", "n1"), ("log-b", "n2"), ("log-c", "n3")].map(|(name, on)| daemon_pod(name, on, 1, json!({})));
    check_reconcile(
        rolling(json!({"maxUnavailable": "50%"}), pods),
        expect![[r#"
        delete pods/default/log-a@8
        then emit event daemonsets.apps/default/log Normal SuccessfulDelete: Deleted pod: log-a
        delete pods/default/log-b@9
        then emit event daemonsets.apps/default/log Normal SuccessfulDelete: Deleted pod: log-b
        patch status daemonsets.apps/default/log@2 {"status":{"currentNumberScheduled":3,"desiredNumberScheduled":3,"numberAvailable":3,"numberMisscheduled":0,"numberReady":3,"observedGeneration":1}}
    "#]],
    );
}

#[test]
fn rolling_update_waits_for_min_ready_seconds() {
    let ready = json!({"type": "Ready", "status": "True", "lastTransitionTime": at(100).rfc3339()});
    let recently_ready = json!({"status": {"conditions": [ready]}});
    let pods = [
        daemon_pod("log-a", "n1", 2, recently_ready),
        daemon_pod("log-b", "n2", 1, json!({})),
        daemon_pod("log-c", "n3", 2, json!({})),
    ];
    let mut cluster = Cluster::of(rolling(json!({"maxUnavailable": 1}), pods));
    cluster.edit(&daemon_set_ref(), json!({"spec": {"minReadySeconds": 30}}));
    cluster.now = 129;
    check(
        &cluster,
        Controller::DaemonSet,
        &daemon_set_ref(),
        expect![[r#"
        patch status daemonsets.apps/default/log@11 {"status":{"currentNumberScheduled":3,"desiredNumberScheduled":3,"numberAvailable":2,"numberMisscheduled":0,"numberReady":3,"numberUnavailable":1,"observedGeneration":2,"updatedNumberScheduled":2}}
        again in 1s
    "#]],
    );
    cluster.now = 130;
    check(
        &cluster,
        Controller::DaemonSet,
        &daemon_set_ref(),
        expect![[r#"
        delete pods/default/log-b@9
        then emit event daemonsets.apps/default/log Normal SuccessfulDelete: Deleted pod: log-b
        patch status daemonsets.apps/default/log@11 {"status":{"currentNumberScheduled":3,"desiredNumberScheduled":3,"numberAvailable":3,"numberMisscheduled":0,"numberReady":3,"observedGeneration":2,"updatedNumberScheduled":2}}
    "#]],
    );
}

#[test]
fn oldest_unused_revisions_are_pruned() {
    let set = daemon_set("log:4", json!({"spec": {"revisionHistoryLimit": 1, "updateStrategy": {"type": "OnDelete"}}}));
    let revisions = (1..=4).map(|number| revision(number, &format!("log:{number}")));
    check_reconcile(
        [set, node("n1", "True"), daemon_pod("log-a", "n1", 1, json!({}))].into_iter().chain(revisions),
        expect![[r#"
        delete controllerrevisions.apps/default/log-r2@6 Background
        patch status daemonsets.apps/default/log@2 {"status":{"currentNumberScheduled":1,"desiredNumberScheduled":1,"numberAvailable":1,"numberMisscheduled":0,"numberReady":1,"observedGeneration":1}}
    "#]],
    );
}

#[test]
fn revision_name_collision_leads_to_a_new_name() {
    let mut cluster = Cluster::of([daemon_set("log:1", json!({}))]);
    let name = |cluster: &Cluster| {
        cluster.describe_reconcile(Controller::DaemonSet, &daemon_set_ref()).split(' ').nth(1).unwrap().to_owned()
    };
    let first = name(&cluster);
    let metadata = json!({"name": first.rsplit('/').next(), "labels": null, "ownerReferences": null});
    cluster.create(with(revision(1, "other:1"), json!({ "metadata": metadata }))).unwrap();
    let actions = cluster.reconcile_key(&Key::new(Controller::DaemonSet, daemon_set_ref())).actions;
    actions.iter().for_each(|action| cluster.apply_action(action).unwrap());
    assert_eq!(cluster.get(&daemon_set_ref()).unwrap()["status"]["collisionCount"], 1);
    let second = name(&cluster);
    assert!(second.starts_with("controllerrevisions.apps/default/log-") && second != first, "{first}, {second}");
}

#[test]
fn pod_that_no_longer_matches_the_selector_is_released() {
    let stray = daemon_pod("log-a", "n1", 1, json!({"metadata": {"labels": {"app": "other"}}}));
    check_reconcile(
        [daemon_set("log:1", json!({})), revision(1, "log:1"), node("n1", "True"), stray],
        expect![[r#"
        patch pods/default/log-a@5 {"metadata":{"ownerReferences":null}}
    "#]],
    );
}

#[test]
fn on_delete_strategy_updates_only_deleted_pods() {
    let on_delete = json!({"spec": {"updateStrategy": {"type": "OnDelete"}}});
    let mut cluster = Cluster::of([
        daemon_set("log:2", on_delete),
        revision(1, "log:1"),
        revision(2, "log:2"),
        node("n1", "True"),
        node("n2", "True"),
        daemon_pod("log-a", "n1", 1, json!({})),
        daemon_pod("log-b", "n2", 1, json!({})),
    ]);
    check(
        &cluster,
        Controller::DaemonSet,
        &daemon_set_ref(),
        expect![[r#"
        patch status daemonsets.apps/default/log@2 {"status":{"currentNumberScheduled":2,"desiredNumberScheduled":2,"numberAvailable":2,"numberMisscheduled":0,"numberReady":2,"observedGeneration":1}}
    "#]],
    );
    cluster.remove(&ObjectRef::new(Resource::PODS, "default", "log-b"));
    let actions = cluster.reconcile_key(&Key::new(Controller::DaemonSet, daemon_set_ref())).actions;
    actions.iter().for_each(|action| cluster.apply_action(action).unwrap());
    let mut pods = cluster.all(Resource::PODS);
    pods.retain(|pod| pod["metadata"]["name"] != "log-a");
    let summary: Vec<_> =
        pods.iter().map(|pod| (&pod["spec"]["containers"][0]["image"], &pod["spec"]["nodeName"])).collect();
    assert_eq!(summary, [(&json!("log:2"), &Value::Null)], "one new pod, not scheduled yet");
    assert_eq!(pods[0]["metadata"]["labels"]["controller-revision-hash"], "r2");
}

#[test]
fn unready_pods_are_updated_first() {
    let pods = [
        daemon_pod("log-a", "n1", 1, json!({})),
        daemon_pod("log-b", "n2", 1, json!({"status": {"conditions": []}})),
        daemon_pod("log-c", "n3", 2, json!({})),
    ];
    check_reconcile(
        rolling(json!({"maxUnavailable": 1}), pods),
        expect![[r#"
        delete pods/default/log-b@9
        then emit event daemonsets.apps/default/log Normal SuccessfulDelete: Deleted pod: log-b
        patch status daemonsets.apps/default/log@2 {"status":{"currentNumberScheduled":3,"desiredNumberScheduled":3,"numberAvailable":2,"numberMisscheduled":0,"numberReady":2,"numberUnavailable":1,"observedGeneration":1,"updatedNumberScheduled":1}}
    "#]],
    );
}

#[test]
fn surge_deletes_the_old_pod_once_the_new_one_is_available() {
    let pods = [
        daemon_pod("log-a", "n1", 1, json!({})),
        daemon_pod("log-b", "n1", 2, json!({})),
        daemon_pod("log-c", "n2", 1, json!({})),
        daemon_pod("log-d", "n2", 2, json!({"status": {"conditions": []}})),
        daemon_pod("log-e", "n3", 1, json!({})),
    ];
    check_reconcile(
        rolling(json!({"maxUnavailable": 0, "maxSurge": 2}), pods),
        expect![[r#"
        delete pods/default/log-a@8
        then emit event daemonsets.apps/default/log Normal SuccessfulDelete: Deleted pod: log-a
        patch status daemonsets.apps/default/log@2 {"status":{"currentNumberScheduled":3,"desiredNumberScheduled":3,"numberAvailable":3,"numberMisscheduled":0,"numberReady":3,"observedGeneration":1}}
    "#]],
    );
}

/// On a node that accepts no new pods, the old pod is deleted without a replacement.
#[test]
fn outdated_pod_on_a_no_schedule_node_is_deleted() {
    let pods = [("log-a", "n1", 2), ("log-b", "n2", 2), ("log-c", "n3", 2), ("log-d", "n4", 1)];
    let pods = pods.map(|(name, on, revision)| daemon_pod(name, on, revision, json!({})));
    check_reconcile(
        rolling(json!({"maxUnavailable": 1}), [tainted("n4", "NoSchedule")].into_iter().chain(pods)),
        expect![[r#"
        delete pods/default/log-d@12
        then emit event daemonsets.apps/default/log Normal SuccessfulDelete: Deleted pod: log-d
        patch status daemonsets.apps/default/log@2 {"status":{"currentNumberScheduled":3,"desiredNumberScheduled":3,"numberAvailable":3,"numberMisscheduled":1,"numberReady":3,"observedGeneration":1,"updatedNumberScheduled":3}}
    "#]],
    );
}

#[test]
fn surge_retains_outdated_pod_on_a_no_schedule_node_until_enough_are_available() {
    let pods = [
        tainted("n4", "NoSchedule"),
        daemon_pod("log-a", "n1", 2, json!({"status": {"conditions": []}})),
        daemon_pod("log-b", "n2", 2, json!({})),
        daemon_pod("log-c", "n3", 2, json!({})),
        daemon_pod("log-d", "n4", 1, json!({})),
    ];
    let mut cluster = Cluster::of(rolling(json!({"maxUnavailable": 0, "maxSurge": 1}), pods));
    check(
        &cluster,
        Controller::DaemonSet,
        &daemon_set_ref(),
        expect![[r#"
        patch status daemonsets.apps/default/log@2 {"status":{"currentNumberScheduled":3,"desiredNumberScheduled":3,"numberAvailable":2,"numberMisscheduled":1,"numberReady":2,"numberUnavailable":1,"observedGeneration":1,"updatedNumberScheduled":3}}
    "#]],
    );
    cluster.edit(&ObjectRef::new(Resource::PODS, "default", "log-a"), running("n1", "10.42.0.1"));
    check(
        &cluster,
        Controller::DaemonSet,
        &daemon_set_ref(),
        expect![[r#"
        delete pods/default/log-d@12
        then emit event daemonsets.apps/default/log Normal SuccessfulDelete: Deleted pod: log-d
        patch status daemonsets.apps/default/log@2 {"status":{"currentNumberScheduled":3,"desiredNumberScheduled":3,"numberAvailable":3,"numberMisscheduled":1,"numberReady":3,"observedGeneration":1,"updatedNumberScheduled":3}}
    "#]],
    );
}

#[test]
fn failing_pod_is_replaced_with_exponential_backoff() {
    let failed = json!({
        "metadata": {"annotations": {"daemonset.xebec.dev/failures": "3"}},
        "status": {"phase": "Failed", "conditions": []},
    });
    let mut cluster = Cluster::of([
        daemon_set("log:1", json!({})),
        revision(1, "log:1"),
        node("n1", "True"),
        daemon_pod("log-w4qxm", "n1", 1, failed),
    ]);
    cluster.now = 1;
    check(
        &cluster,
        Controller::DaemonSet,
        &daemon_set_ref(),
        expect![[r#"
        patch status daemonsets.apps/default/log@2 {"status":{"currentNumberScheduled":0,"desiredNumberScheduled":1,"numberMisscheduled":0,"numberReady":0,"numberUnavailable":1,"observedGeneration":1}}
        again in 3s
    "#]],
    );
    cluster.now = 4;
    let actions = cluster.reconcile_key(&Key::new(Controller::DaemonSet, daemon_set_ref())).actions;
    actions.iter().for_each(|action| cluster.apply_action(action).unwrap());
    let next = cluster
        .get(&ObjectRef::new(Resource::PODS, "default", "log-dqkqn"))
        .expect("the replacement has a different name");
    assert_eq!(next["metadata"]["annotations"]["daemonset.xebec.dev/failures"], "4");
}

#[test]
fn unscheduled_pod_for_a_deleted_node_is_deleted() {
    let affinity = json!({"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [
        {"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["gone"]}]},
    ]}});
    let waiting = json!({"spec": {"nodeName": null, "affinity": {"nodeAffinity": affinity}}, "status": {"phase": "Pending", "conditions": []}});
    check_reconcile(
        [daemon_set("log:1", json!({})), revision(1, "log:1"), daemon_pod("log-a", "gone", 1, waiting)],
        expect![[r#"
        delete pods/default/log-a@4
        then emit event daemonsets.apps/default/log Normal SuccessfulDelete: Deleted pod: log-a
        patch status daemonsets.apps/default/log@2 {"status":{"currentNumberScheduled":0,"desiredNumberScheduled":0,"numberMisscheduled":0,"numberReady":0,"observedGeneration":1}}
    "#]],
    );
}
