//! ReplicaSets: maintaining the desired number of pods.

use super::*;

#[test]
fn creates_missing_pods_and_updates_the_status() {
    let cluster = Cluster::of([replica_set("web", "web", 2)]);
    check(
        &cluster,
        Controller::ReplicaSet,
        &replica_set_ref("web"),
        expect![[r#"
        create pods/default/web-fdfdz {"metadata":{"labels":{"app":"web"}},"spec":{"containers":[{"image":"shop","name":"main"}]}}
        then emit event replicasets.apps/default/web Normal SuccessfulCreate: Created pod: web-fdfdz
        create pods/default/web-z2w57 {"metadata":{"labels":{"app":"web"}},"spec":{"containers":[{"image":"shop","name":"main"}]}}
        then emit event replicasets.apps/default/web Normal SuccessfulCreate: Created pod: web-z2w57
        patch status replicasets.apps/default/web@2 {"status":{"availableReplicas":0,"fullyLabeledReplicas":0,"observedGeneration":1,"readyReplicas":0,"replicas":0,"terminatingReplicas":0}}
    "#]],
    );
}

#[test]
fn reconciling_the_same_state_twice_creates_no_duplicates() {
    let mut cluster = Cluster::of([replica_set("web", "web", 3)]);
    let key = xebec_controllers::Key::new(Controller::ReplicaSet, replica_set_ref("web"));
    let first = reconcile(&cluster.state, &key, at(0));
    let again = reconcile(&cluster.state, &key, at(1));
    for action in first.actions.iter().chain(&again.actions) {
        // Each repeated action is rejected: the name is taken, or the revision is stale.
        cluster.apply_action(action).ok();
    }
    assert_eq!(cluster.all(Resource::PODS).len(), 3);
}

#[test]
fn scale_down_deletes_the_lowest_ranked_pods_first() {
    let cluster = Cluster::of([
        with(replica_set("web", "web", 2), json!({"status": {"replicas": 5}})),
        replica_pod("web-ready-crowded", running("n1", "10.42.0.1")),
        replica_pod("web-ready-crowded-too", running("n1", "10.42.0.2")),
        replica_pod("web-ready-alone", running("n2", "10.42.1.1")),
        replica_pod("web-pending", json!({"spec": {"nodeName": "n2"}})),
        replica_pod("web-unbound", json!({})),
    ]);
    check(
        &cluster,
        Controller::ReplicaSet,
        &replica_set_ref("web"),
        expect![[r#"
        delete pods/default/web-unbound@7
        then emit event replicasets.apps/default/web Normal SuccessfulDelete: Deleted pod: web-unbound
        delete pods/default/web-pending@6
        then emit event replicasets.apps/default/web Normal SuccessfulDelete: Deleted pod: web-pending
        delete pods/default/web-ready-crowded@3
        then emit event replicasets.apps/default/web Normal SuccessfulDelete: Deleted pod: web-ready-crowded
        patch status replicasets.apps/default/web@2 {"status":{"availableReplicas":3,"fullyLabeledReplicas":5,"observedGeneration":1,"readyReplicas":3,"terminatingReplicas":0}}
    "#]],
    );
}

#[test]
fn adopts_orphans_that_match_and_releases_pods_that_do_not() {
    let cluster = Cluster::of([
        replica_set("web", "web", 1),
        pod("orphan", "web", json!({})),
        pod("stranger", "db", json!({})),
        replica_pod("web-relabelled", json!({"metadata": {"labels": {"app": "debug"}}})),
    ]);
    check(
        &cluster,
        Controller::ReplicaSet,
        &replica_set_ref("web"),
        expect![[r#"
        patch pods/default/web-relabelled@5 {"metadata":{"ownerReferences":null}}
        patch pods/default/orphan@3 {"metadata":{"ownerReferences":[{"apiVersion":"apps/v1","blockOwnerDeletion":true,"controller":true,"kind":"ReplicaSet","name":"web","uid":"uid-of-set-web"}]}}
        patch status replicasets.apps/default/web@2 {"status":{"availableReplicas":0,"fullyLabeledReplicas":1,"observedGeneration":1,"readyReplicas":0,"replicas":1,"terminatingReplicas":0}}
    "#]],
    );
}

#[test]
fn pod_is_available_only_after_min_ready_seconds() {
    let mut cluster = Cluster::of([
        with(replica_set("web", "web", 1), json!({"spec": {"minReadySeconds": 10}})),
        replica_pod("web-a", running("n1", "10.42.0.1")),
    ]);
    cluster.now = 4;
    check(
        &cluster,
        Controller::ReplicaSet,
        &replica_set_ref("web"),
        expect![[r#"
        patch status replicasets.apps/default/web@2 {"status":{"availableReplicas":0,"fullyLabeledReplicas":1,"observedGeneration":1,"readyReplicas":1,"replicas":1,"terminatingReplicas":0}}
        again in 6s
    "#]],
    );
    cluster.now = 10;
    check(
        &cluster,
        Controller::ReplicaSet,
        &replica_set_ref("web"),
        expect![[r#"
        patch status replicasets.apps/default/web@2 {"status":{"availableReplicas":1,"fullyLabeledReplicas":1,"observedGeneration":1,"readyReplicas":1,"replicas":1,"terminatingReplicas":0}}
    "#]],
    );
}

#[test]
fn terminated_and_terminating_pods_are_replaced() {
    let cluster = Cluster::of([
        replica_set("web", "web", 1),
        replica_pod("web-failed", json!({"spec": {"nodeName": "n1"}, "status": {"phase": "Failed"}})),
        replica_pod("web-leaving", with(running("n1", "10.42.0.1"), json!({"metadata": {"deletionTimestamp": START}}))),
    ]);
    check(
        &cluster,
        Controller::ReplicaSet,
        &replica_set_ref("web"),
        expect![[r#"
        create pods/default/web-fdfdz {"metadata":{"labels":{"app":"web"}},"spec":{"containers":[{"image":"shop","name":"main"}]}}
        then emit event replicasets.apps/default/web Normal SuccessfulCreate: Created pod: web-fdfdz
        patch status replicasets.apps/default/web@2 {"status":{"availableReplicas":0,"fullyLabeledReplicas":0,"observedGeneration":1,"readyReplicas":0,"replicas":0,"terminatingReplicas":1}}
    "#]],
    );
}

#[test]
fn replacement_pod_does_not_reuse_a_deleted_pods_name() {
    let mut cluster = Cluster::of([replica_set("web", "web", 1)]);
    let mut names = std::collections::BTreeSet::new();
    for _ in 0..3 {
        cluster.settle();
        let pod = reference(cluster.all(Resource::PODS)[0]);
        cluster.remove(&pod);
        assert!(names.insert(pod));
    }
}
