//! DaemonSets: a pod on each node that fits.

use serde_json::Value;

use super::*;

fn log() -> ObjectRef {
    ObjectRef::new(Resource::DAEMON_SETS, "default", "log")
}

fn template(image: &str) -> Value {
    json!({"metadata": {"labels": {"app": "log"}}, "spec": {"containers": [{"name": "main", "image": image}]}})
}

fn logger(image: &str, more: Value) -> Value {
    let set = json!({
        "apiVersion": "apps/v1", "kind": "DaemonSet",
        "metadata": {"name": "log", "namespace": "default", "uid": "uid-of-log"},
        "spec": {"selector": {"matchLabels": {"app": "log"}}, "template": template(image)},
    });
    with(set, more)
}

fn revision(number: i64, image: &str) -> Value {
    let revision = json!({
        "apiVersion": "apps/v1", "kind": "ControllerRevision",
        "metadata": {"name": format!("log-r{number}"), "namespace": "default", "labels": {"app": "log"}},
        "revision": number, "data": {"spec": {"template": with(template(image), json!({"$patch": "replace"}))}},
    });
    with(revision, owned_by("DaemonSet", "log", "uid-of-log"))
}

/// A pod of the set that is ready.
fn daemon(name: &str, node: &str, revision: i64, more: Value) -> Value {
    let labels = json!({"metadata": {"labels": {"controller-revision-hash": format!("r{revision}")}}});
    let of_set = with(owned_by("DaemonSet", "log", "uid-of-log"), labels);
    with(with(with(pod(name, "log", json!({})), running(node, "10.42.0.1")), of_set), more)
}

fn tainted(name: &str, effect: &str) -> Value {
    with(node(name, "True"), json!({"spec": {"taints": [{"key": "dedicated", "effect": effect}]}}))
}

fn would(objects: impl IntoIterator<Item = Value>, wanted: Expect) {
    check(&Cluster::of(objects), Controller::DaemonSet, &log(), wanted);
}

#[test]
fn each_node_that_fits_gets_a_pod_that_goes_nowhere_else() {
    let pressed = json!({"spec": {"taints": [{"key": "node.kubernetes.io/disk-pressure", "effect": "NoSchedule"}]}});
    would(
        [
            logger("log:1", json!({})),
            revision(1, "log:1"),
            with(node("n1", "True"), pressed),
            tainted("n2", "NoSchedule"),
        ],
        expect![[r#"
        create pods/default/log-dcsnq {"metadata":{"labels":{"app":"log","controller-revision-hash":"r1"}},"spec":{"affinity":{"nodeAffinity":{"requiredDuringSchedulingIgnoredDuringExecution":{"nodeSelectorTerms":[{"matchFields":[{"key":"metadata.name","operator":"In","values":["n1"]}]}]}}},"containers":[{"image":"log:1","name":"main"}],"tolerations":[{"effect":"NoExecute","key":"node.kubernetes.io/not-ready","operator":"Exists"},{"effect":"NoExecute","key":"node.kubernetes.io/unreachable","operator":"Exists"},{"effect":"NoSchedule","key":"node.kubernetes.io/disk-pressure","operator":"Exists"},{"effect":"NoSchedule","key":"node.kubernetes.io/memory-pressure","operator":"Exists"},{"effect":"NoSchedule","key":"node.kubernetes.io/pid-pressure","operator":"Exists"},{"effect":"NoSchedule","key":"node.kubernetes.io/unschedulable","operator":"Exists"}]}}
        then tell daemonsets.apps/default/log Normal SuccessfulCreate: Created pod: log-dcsnq
        patch status daemonsets.apps/default/log@2 {"status":{"currentNumberScheduled":0,"desiredNumberScheduled":1,"numberMisscheduled":0,"numberReady":0,"numberUnavailable":1,"observedGeneration":1}}
    "#]],
    );
}

#[test]
fn labels_and_affinity_choose_the_nodes() {
    let affinity = json!({"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [
        {"matchExpressions": [{"key": "disk", "operator": "In", "values": ["ssd"]}]},
    ]}}});
    let choosy = json!({"spec": {"template": {"spec": {"nodeSelector": {"zone": "a"}, "affinity": affinity}}}});
    let labelled = |name: &str, zone: &str, disk: &str| {
        with(node(name, "True"), json!({"metadata": {"labels": {"zone": zone, "disk": disk}}}))
    };
    let set = logger("log:1", choosy);
    let kept = with(set["spec"]["template"].clone(), json!({"$patch": "replace"}));
    let revision = with(revision(1, "log:1"), json!({"data": {"spec": {"template": kept}}}));
    let nodes = [labelled("n1", "a", "hdd"), labelled("n2", "a", "ssd"), labelled("n3", "b", "ssd")];
    let mut cluster = Cluster::of([set, revision].into_iter().chain(nodes));
    let actions = cluster.look(&Key::new(Controller::DaemonSet, log())).actions;
    actions.iter().for_each(|action| cluster.act(action).unwrap());
    let pods = cluster.all(Resource::PODS);
    let node = "/spec/affinity/nodeAffinity/requiredDuringSchedulingIgnoredDuringExecution/nodeSelectorTerms/0/matchFields/0/values/0";
    assert_eq!(pods.iter().map(|pod| pod.pointer(node).unwrap()).collect::<Vec<_>>(), ["n2"]);
}

#[test]
fn pods_leave_nodes_that_refuse_them_and_stay_on_those_that_only_take_no_more() {
    would(
        [
            logger("log:1", json!({})),
            revision(1, "log:1"),
            tainted("n1", "NoExecute"),
            tainted("n2", "NoSchedule"),
            daemon("log-a", "n1", 1, json!({})),
            daemon("log-b", "n2", 1, json!({})),
        ],
        expect![[r#"
        delete pods/default/log-a@6
        then tell daemonsets.apps/default/log Normal SuccessfulDelete: Deleted pod: log-a
        patch status daemonsets.apps/default/log@2 {"status":{"currentNumberScheduled":0,"desiredNumberScheduled":0,"numberMisscheduled":2,"numberReady":0,"observedGeneration":1}}
    "#]],
    );
}

/// A set with a new template on three nodes.
fn rolling(strategy: Value, pods: impl IntoIterator<Item = Value>) -> Vec<Value> {
    let strategy = json!({"spec": {"updateStrategy": {"type": "RollingUpdate", "rollingUpdate": strategy}}});
    let set = [logger("log:2", strategy), revision(1, "log:1"), revision(2, "log:2")];
    let nodes = ["n1", "n2", "n3"].map(|name| node(name, "True"));
    set.into_iter().chain(nodes).chain(pods).collect()
}

#[test]
fn as_many_pods_are_renewed_as_may_be_away() {
    let pods = [("log-a", "n1"), ("log-b", "n2"), ("log-c", "n3")].map(|(name, on)| daemon(name, on, 1, json!({})));
    would(
        rolling(json!({"maxUnavailable": "50%"}), pods),
        expect![[r#"
        delete pods/default/log-a@8
        then tell daemonsets.apps/default/log Normal SuccessfulDelete: Deleted pod: log-a
        delete pods/default/log-b@9
        then tell daemonsets.apps/default/log Normal SuccessfulDelete: Deleted pod: log-b
        patch status daemonsets.apps/default/log@2 {"status":{"currentNumberScheduled":3,"desiredNumberScheduled":3,"numberAvailable":3,"numberMisscheduled":0,"numberReady":3,"observedGeneration":1}}
    "#]],
    );
}

#[test]
fn the_next_pod_is_renewed_when_the_last_has_been_ready_for_long_enough() {
    let ready = json!({"type": "Ready", "status": "True", "lastTransitionTime": at(100).stamp()});
    let young = json!({"status": {"conditions": [ready]}});
    let pods =
        [daemon("log-a", "n1", 2, young), daemon("log-b", "n2", 1, json!({})), daemon("log-c", "n3", 2, json!({}))];
    let mut cluster = Cluster::of(rolling(json!({"maxUnavailable": 1}), pods));
    cluster.edit(&log(), json!({"spec": {"minReadySeconds": 30}}));
    cluster.now = 129;
    check(
        &cluster,
        Controller::DaemonSet,
        &log(),
        expect![[r#"
        patch status daemonsets.apps/default/log@11 {"status":{"currentNumberScheduled":3,"desiredNumberScheduled":3,"numberAvailable":2,"numberMisscheduled":0,"numberReady":3,"numberUnavailable":1,"observedGeneration":2,"updatedNumberScheduled":2}}
        again in 1s
    "#]],
    );
    cluster.now = 130;
    check(
        &cluster,
        Controller::DaemonSet,
        &log(),
        expect![[r#"
        delete pods/default/log-b@9
        then tell daemonsets.apps/default/log Normal SuccessfulDelete: Deleted pod: log-b
        patch status daemonsets.apps/default/log@11 {"status":{"currentNumberScheduled":3,"desiredNumberScheduled":3,"numberAvailable":3,"numberMisscheduled":0,"numberReady":3,"observedGeneration":2,"updatedNumberScheduled":2}}
    "#]],
    );
}

#[test]
fn the_oldest_revisions_go_that_no_pod_is_made_of() {
    let set = logger("log:4", json!({"spec": {"revisionHistoryLimit": 1, "updateStrategy": {"type": "OnDelete"}}}));
    let revisions = (1..=4).map(|number| revision(number, &format!("log:{number}")));
    would(
        [set, node("n1", "True"), daemon("log-a", "n1", 1, json!({}))].into_iter().chain(revisions),
        expect![[r#"
        delete controllerrevisions.apps/default/log-r2@6 Background
        patch status daemonsets.apps/default/log@2 {"status":{"currentNumberScheduled":1,"desiredNumberScheduled":1,"numberAvailable":1,"numberMisscheduled":0,"numberReady":1,"observedGeneration":1}}
    "#]],
    );
}

#[test]
fn a_revision_whose_name_is_taken_gets_another() {
    let mut cluster = Cluster::of([logger("log:1", json!({}))]);
    let name = |cluster: &Cluster| cluster.would(Controller::DaemonSet, &log()).split(' ').nth(1).unwrap().to_owned();
    let first = name(&cluster);
    let metadata = json!({"name": first.rsplit('/').next(), "labels": null, "ownerReferences": null});
    cluster.create(with(revision(1, "other:1"), json!({ "metadata": metadata }))).unwrap();
    let actions = cluster.look(&Key::new(Controller::DaemonSet, log())).actions;
    actions.iter().for_each(|action| cluster.act(action).unwrap());
    assert_eq!(cluster.get(&log()).unwrap()["status"]["collisionCount"], 1);
    let second = name(&cluster);
    assert!(second.starts_with("controllerrevisions.apps/default/log-") && second != first, "{first}, {second}");
}

#[test]
fn a_pod_that_the_selector_means_no_more_is_released() {
    let stray = daemon("log-a", "n1", 1, json!({"metadata": {"labels": {"app": "other"}}}));
    would(
        [logger("log:1", json!({})), revision(1, "log:1"), node("n1", "True"), stray],
        expect![[r#"
        patch pods/default/log-a@5 {"metadata":{"ownerReferences":null}}
    "#]],
    );
}

#[test]
fn on_delete_a_pod_gets_the_new_template_when_somebody_has_deleted_it() {
    let on_delete = json!({"spec": {"updateStrategy": {"type": "OnDelete"}}});
    let mut cluster = Cluster::of([
        logger("log:2", on_delete),
        revision(1, "log:1"),
        revision(2, "log:2"),
        node("n1", "True"),
        node("n2", "True"),
        daemon("log-a", "n1", 1, json!({})),
        daemon("log-b", "n2", 1, json!({})),
    ]);
    check(
        &cluster,
        Controller::DaemonSet,
        &log(),
        expect![[r#"
        patch status daemonsets.apps/default/log@2 {"status":{"currentNumberScheduled":2,"desiredNumberScheduled":2,"numberAvailable":2,"numberMisscheduled":0,"numberReady":2,"observedGeneration":1}}
    "#]],
    );
    cluster.remove(&ObjectRef::new(Resource::PODS, "default", "log-b"));
    let actions = cluster.look(&Key::new(Controller::DaemonSet, log())).actions;
    actions.iter().for_each(|action| cluster.act(action).unwrap());
    let mut pods = cluster.all(Resource::PODS);
    pods.retain(|pod| pod["metadata"]["name"] != "log-a");
    let told: Vec<_> =
        pods.iter().map(|pod| (&pod["spec"]["containers"][0]["image"], &pod["spec"]["nodeName"])).collect();
    assert_eq!(told, [(&json!("log:2"), &Value::Null)], "one comes, which is not bound yet");
    assert_eq!(pods[0]["metadata"]["labels"]["controller-revision-hash"], "r2");
}

#[test]
fn those_that_do_not_work_are_renewed_first() {
    let pods = [
        daemon("log-a", "n1", 1, json!({})),
        daemon("log-b", "n2", 1, json!({"status": {"conditions": []}})),
        daemon("log-c", "n3", 2, json!({})),
    ];
    would(
        rolling(json!({"maxUnavailable": 1}), pods),
        expect![[r#"
        delete pods/default/log-b@9
        then tell daemonsets.apps/default/log Normal SuccessfulDelete: Deleted pod: log-b
        patch status daemonsets.apps/default/log@2 {"status":{"currentNumberScheduled":3,"desiredNumberScheduled":3,"numberAvailable":2,"numberMisscheduled":0,"numberReady":2,"numberUnavailable":1,"observedGeneration":1,"updatedNumberScheduled":1}}
    "#]],
    );
}

#[test]
fn with_surge_the_old_pod_goes_when_the_new_one_works() {
    let pods = [
        daemon("log-a", "n1", 1, json!({})),
        daemon("log-b", "n1", 2, json!({})),
        daemon("log-c", "n2", 1, json!({})),
        daemon("log-d", "n2", 2, json!({"status": {"conditions": []}})),
        daemon("log-e", "n3", 1, json!({})),
    ];
    would(
        rolling(json!({"maxUnavailable": 0, "maxSurge": 2}), pods),
        expect![[r#"
        delete pods/default/log-a@8
        then tell daemonsets.apps/default/log Normal SuccessfulDelete: Deleted pod: log-a
        patch status daemonsets.apps/default/log@2 {"status":{"currentNumberScheduled":3,"desiredNumberScheduled":3,"numberAvailable":3,"numberMisscheduled":0,"numberReady":3,"observedGeneration":1}}
    "#]],
    );
}

/// Where no new pods may come, the old one goes for good.
#[test]
fn a_node_that_takes_no_pods_does_not_keep_an_old_template() {
    let pods = [("log-a", "n1", 2), ("log-b", "n2", 2), ("log-c", "n3", 2), ("log-d", "n4", 1)];
    let pods = pods.map(|(name, on, revision)| daemon(name, on, revision, json!({})));
    would(
        rolling(json!({"maxUnavailable": 1}), [tainted("n4", "NoSchedule")].into_iter().chain(pods)),
        expect![[r#"
        delete pods/default/log-d@12
        then tell daemonsets.apps/default/log Normal SuccessfulDelete: Deleted pod: log-d
        patch status daemonsets.apps/default/log@2 {"status":{"currentNumberScheduled":3,"desiredNumberScheduled":3,"numberAvailable":3,"numberMisscheduled":1,"numberReady":3,"observedGeneration":1,"updatedNumberScheduled":3}}
    "#]],
    );
}

#[test]
fn with_surge_it_keeps_it_until_enough_others_work() {
    let pods = [
        tainted("n4", "NoSchedule"),
        daemon("log-a", "n1", 2, json!({"status": {"conditions": []}})),
        daemon("log-b", "n2", 2, json!({})),
        daemon("log-c", "n3", 2, json!({})),
        daemon("log-d", "n4", 1, json!({})),
    ];
    let mut cluster = Cluster::of(rolling(json!({"maxUnavailable": 0, "maxSurge": 1}), pods));
    check(
        &cluster,
        Controller::DaemonSet,
        &log(),
        expect![[r#"
        patch status daemonsets.apps/default/log@2 {"status":{"currentNumberScheduled":3,"desiredNumberScheduled":3,"numberAvailable":2,"numberMisscheduled":1,"numberReady":2,"numberUnavailable":1,"observedGeneration":1,"updatedNumberScheduled":3}}
    "#]],
    );
    cluster.edit(&ObjectRef::new(Resource::PODS, "default", "log-a"), running("n1", "10.42.0.1"));
    check(
        &cluster,
        Controller::DaemonSet,
        &log(),
        expect![[r#"
        delete pods/default/log-d@12
        then tell daemonsets.apps/default/log Normal SuccessfulDelete: Deleted pod: log-d
        patch status daemonsets.apps/default/log@2 {"status":{"currentNumberScheduled":3,"desiredNumberScheduled":3,"numberAvailable":3,"numberMisscheduled":1,"numberReady":3,"observedGeneration":1,"updatedNumberScheduled":3}}
    "#]],
    );
}

#[test]
fn a_pod_that_keeps_failing_is_replaced_ever_more_slowly() {
    let failed = json!({
        "metadata": {"annotations": {"daemonset.xebec.dev/failures": "3"}},
        "status": {"phase": "Failed", "conditions": []},
    });
    let mut cluster = Cluster::of([
        logger("log:1", json!({})),
        revision(1, "log:1"),
        node("n1", "True"),
        daemon("log-w4qxm", "n1", 1, failed),
    ]);
    cluster.now = 1;
    check(
        &cluster,
        Controller::DaemonSet,
        &log(),
        expect![[r#"
        patch status daemonsets.apps/default/log@2 {"status":{"currentNumberScheduled":0,"desiredNumberScheduled":1,"numberMisscheduled":0,"numberReady":0,"numberUnavailable":1,"observedGeneration":1}}
        again in 3s
    "#]],
    );
    cluster.now = 4;
    let actions = cluster.look(&Key::new(Controller::DaemonSet, log())).actions;
    actions.iter().for_each(|action| cluster.act(action).unwrap());
    let next = cluster.get(&ObjectRef::new(Resource::PODS, "default", "log-dqkqn")).expect("another name");
    assert_eq!(next["metadata"]["annotations"]["daemonset.xebec.dev/failures"], "4");
}

#[test]
fn pods_made_for_a_node_that_is_gone_go_too() {
    let affinity = json!({"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [
        {"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["gone"]}]},
    ]}});
    let waiting = json!({"spec": {"nodeName": null, "affinity": {"nodeAffinity": affinity}}, "status": {"phase": "Pending", "conditions": []}});
    would(
        [logger("log:1", json!({})), revision(1, "log:1"), daemon("log-a", "gone", 1, waiting)],
        expect![[r#"
        delete pods/default/log-a@4
        then tell daemonsets.apps/default/log Normal SuccessfulDelete: Deleted pod: log-a
        patch status daemonsets.apps/default/log@2 {"status":{"currentNumberScheduled":0,"desiredNumberScheduled":0,"numberMisscheduled":0,"numberReady":0,"observedGeneration":1}}
    "#]],
    );
}
