//! StatefulSets: pods with numbers, claims of their own, one after another.

use serde_json::Value;

use super::*;

fn db() -> ObjectRef {
    ObjectRef::new(Resource::STATEFUL_SETS, "default", "db")
}

fn template(image: &str) -> Value {
    json!({"metadata": {"labels": {"app": "db"}}, "spec": {"containers": [{"name": "main", "image": image}]}})
}

fn database(replicas: i64, image: &str, more: Value) -> Value {
    let set = json!({
        "apiVersion": "apps/v1", "kind": "StatefulSet",
        "metadata": {"name": "db", "namespace": "default", "uid": "uid-of-db"},
        "spec": {
            "replicas": replicas, "serviceName": "db", "selector": {"matchLabels": {"app": "db"}},
            "template": template(image),
        },
    });
    with(set, more)
}

fn revision(number: i64, image: &str) -> Value {
    let revision = json!({
        "apiVersion": "apps/v1", "kind": "ControllerRevision",
        "metadata": {"name": format!("db-r{number}"), "namespace": "default", "labels": {"app": "db"}},
        "revision": number, "data": {"spec": {"template": with(template(image), json!({"$patch": "replace"}))}},
    });
    with(revision, owned_by("StatefulSet", "db", "uid-of-db"))
}

/// A pod of the set that is ready.
fn member(ordinal: i64, revision: i64, more: Value) -> Value {
    let name = format!("db-{ordinal}");
    let labels = json!({
        "controller-revision-hash": format!("db-r{revision}"), "statefulset.kubernetes.io/pod-name": name,
    });
    let of_set = with(owned_by("StatefulSet", "db", "uid-of-db"), json!({"metadata": {"labels": labels}}));
    with(with(with(pod(&name, "db", json!({})), running("n1", "10.42.0.1")), of_set), more)
}

fn not_ready() -> Value {
    json!({"status": {"conditions": []}})
}

fn claim(pod: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim",
        "metadata": {"name": format!("data-{pod}"), "namespace": "default"}, "spec": {"accessModes": ["ReadWriteOnce"]},
    })
}

fn with_claims() -> Value {
    json!({"spec": {"volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": {"accessModes": ["ReadWriteOnce"]}}]}})
}

fn would(objects: impl IntoIterator<Item = Value>, wanted: Expect) {
    check(&Cluster::of(objects), Controller::StatefulSet, &db(), wanted);
}

#[test]
fn a_new_template_gets_a_revision_first() {
    would(
        [database(2, "db:1", json!({}))],
        expect![[r#"
        create controllerrevisions.apps/default/db-vt9xcx4ckl {"data":{"spec":{"template":{"$patch":"replace","metadata":{"labels":{"app":"db"}},"spec":{"containers":[{"image":"db:1","name":"main"}]}}}},"metadata":{"annotations":{},"labels":{"app":"db","controller.kubernetes.io/hash":"vt9xcx4ckl"}},"revision":1}
    "#]],
    );
}

#[test]
fn a_template_that_comes_back_takes_up_its_revision() {
    would(
        [database(2, "db:1", json!({})), revision(1, "db:1"), revision(2, "db:2")],
        expect![[r#"
        patch controllerrevisions.apps/default/db-r1@3 {"revision":3}
    "#]],
    );
}

#[test]
fn a_pod_comes_after_its_claim() {
    would(
        [database(2, "db:1", with_claims()), revision(1, "db:1")],
        expect![[r#"
        create persistentvolumeclaims/default/data-db-0 {"metadata":{"labels":{"app":"db"}},"spec":{"accessModes":["ReadWriteOnce"]}}
        then tell statefulsets.apps/default/db Normal SuccessfulCreate: create Claim data-db-0 Pod db-0 in StatefulSet db success
        and then create pods/default/db-0 {"metadata":{"labels":{"app":"db","apps.kubernetes.io/pod-index":"0","controller-revision-hash":"db-r1","statefulset.kubernetes.io/pod-name":"db-0"}},"spec":{"containers":[{"image":"db:1","name":"main"}],"hostname":"db-0","subdomain":"db","volumes":[{"name":"data","persistentVolumeClaim":{"claimName":"data-db-0"}}]}}
        then tell statefulsets.apps/default/db Normal SuccessfulCreate: create Pod db-0 in StatefulSet db successful
        patch status statefulsets.apps/default/db@2 {"status":{"availableReplicas":0,"currentRevision":"db-r1","observedGeneration":1,"replicas":0,"updateRevision":"db-r1"}}
    "#]],
    );
}

#[test]
fn a_pod_waits_for_a_claim_that_is_on_its_way_out() {
    let of_the_last_pod = json!({"metadata": {"ownerReferences": [
        {"apiVersion": "v1", "kind": "Pod", "name": "db-0", "uid": "gone", "controller": true},
    ]}});
    would(
        [database(2, "db:1", with_claims()), revision(1, "db:1"), with(claim("db-0"), of_the_last_pod)],
        expect![[r#"
        patch status statefulsets.apps/default/db@2 {"status":{"availableReplicas":0,"currentRevision":"db-r1","observedGeneration":1,"replicas":0,"updateRevision":"db-r1"}}
    "#]],
    );
}

#[test]
fn in_order_nobody_comes_before_the_one_before_is_ready() {
    would(
        [database(2, "db:1", json!({})), revision(1, "db:1"), member(0, 1, not_ready())],
        expect![[r#"
        patch status statefulsets.apps/default/db@2 {"status":{"availableReplicas":0,"currentReplicas":1,"currentRevision":"db-r1","observedGeneration":1,"replicas":1,"updateRevision":"db-r1","updatedReplicas":1}}
    "#]],
    );
}

#[test]
fn in_parallel_all_come_at_once_from_the_first_ordinal_on() {
    let parallel = json!({"spec": {"podManagementPolicy": "Parallel", "ordinals": {"start": 7}}});
    would(
        [database(2, "db:1", parallel), revision(1, "db:1")],
        expect![[r#"
        create pods/default/db-7 {"metadata":{"labels":{"app":"db","apps.kubernetes.io/pod-index":"7","controller-revision-hash":"db-r1","statefulset.kubernetes.io/pod-name":"db-7"}},"spec":{"containers":[{"image":"db:1","name":"main"}],"hostname":"db-7","subdomain":"db"}}
        then tell statefulsets.apps/default/db Normal SuccessfulCreate: create Pod db-7 in StatefulSet db successful
        create pods/default/db-8 {"metadata":{"labels":{"app":"db","apps.kubernetes.io/pod-index":"8","controller-revision-hash":"db-r1","statefulset.kubernetes.io/pod-name":"db-8"}},"spec":{"containers":[{"image":"db:1","name":"main"}],"hostname":"db-8","subdomain":"db"}}
        then tell statefulsets.apps/default/db Normal SuccessfulCreate: create Pod db-8 in StatefulSet db successful
        patch status statefulsets.apps/default/db@2 {"status":{"availableReplicas":0,"currentRevision":"db-r1","observedGeneration":1,"replicas":0,"updateRevision":"db-r1"}}
    "#]],
    );
}

/// The claim is given to the pod that goes, so that it goes with it.
#[test]
fn the_last_goes_first_and_takes_its_claim_along_if_the_policy_says_so() {
    let policy =
        json!({"spec": {"persistentVolumeClaimRetentionPolicy": {"whenScaled": "Delete", "whenDeleted": "Retain"}}});
    let mut cluster = Cluster::of([
        with(database(1, "db:1", with_claims()), policy),
        revision(1, "db:1"),
        member(0, 1, json!({})),
        member(1, 1, json!({})),
        claim("db-0"),
        claim("db-1"),
    ]);
    check(
        &cluster,
        Controller::StatefulSet,
        &db(),
        expect![[r#"
        patch persistentvolumeclaims/default/data-db-1@7 {"metadata":{"ownerReferences":[{"apiVersion":"v1","blockOwnerDeletion":true,"controller":true,"kind":"Pod","name":"db-1","uid":"uid-4"}]}}
        patch status statefulsets.apps/default/db@2 {"status":{"availableReplicas":2,"currentReplicas":2,"currentRevision":"db-r1","observedGeneration":1,"readyReplicas":2,"replicas":2,"updateRevision":"db-r1","updatedReplicas":2}}
    "#]],
    );
    let actions = cluster.look(&Key::new(Controller::StatefulSet, db())).actions;
    actions.iter().for_each(|action| cluster.act(action).unwrap());
    check(
        &cluster,
        Controller::StatefulSet,
        &db(),
        expect![[r#"
        delete pods/default/db-1@5
        then tell statefulsets.apps/default/db Normal SuccessfulDelete: delete Pod db-1 in StatefulSet db successful
    "#]],
    );
}

#[test]
fn nobody_goes_while_others_are_not_ready_either() {
    let not_ready = |ordinal| member(ordinal, 1, not_ready());
    would(
        [database(0, "db:1", json!({})), revision(1, "db:1"), not_ready(0), not_ready(1)],
        expect![[r#"
        patch status statefulsets.apps/default/db@2 {"status":{"availableReplicas":0,"currentReplicas":2,"currentRevision":"db-r1","observedGeneration":1,"replicas":2,"updateRevision":"db-r1","updatedReplicas":2}}
    "#]],
    );
}

#[test]
fn a_new_template_goes_from_the_last_pod_down_to_the_partition() {
    let rolling = json!({
        "spec": {"updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"partition": 1}}},
        "status": {"currentRevision": "db-r1"},
    });
    let objects = [database(3, "db:2", rolling), revision(1, "db:1"), revision(2, "db:2")];
    let mut cluster = Cluster::of(objects.into_iter().chain([0, 1, 2].map(|ordinal| member(ordinal, 1, json!({})))));
    check(
        &cluster,
        Controller::StatefulSet,
        &db(),
        expect![[r#"
        delete pods/default/db-2@7
        then tell statefulsets.apps/default/db Normal SuccessfulDelete: delete Pod db-2 in StatefulSet db successful
        patch status statefulsets.apps/default/db@2 {"status":{"availableReplicas":3,"currentReplicas":3,"observedGeneration":1,"readyReplicas":3,"replicas":3,"updateRevision":"db-r2"}}
    "#]],
    );
    // Below the partition a pod comes back as it was.
    cluster.remove(&ObjectRef::new(Resource::PODS, "default", "db-0"));
    check(
        &cluster,
        Controller::StatefulSet,
        &db(),
        expect![[r#"
        create pods/default/db-0 {"metadata":{"labels":{"app":"db","apps.kubernetes.io/pod-index":"0","controller-revision-hash":"db-r1","statefulset.kubernetes.io/pod-name":"db-0"}},"spec":{"containers":[{"image":"db:1","name":"main"}],"hostname":"db-0","subdomain":"db"}}
        then tell statefulsets.apps/default/db Normal SuccessfulCreate: create Pod db-0 in StatefulSet db successful
        patch status statefulsets.apps/default/db@2 {"status":{"availableReplicas":2,"currentReplicas":2,"observedGeneration":1,"readyReplicas":2,"replicas":2,"updateRevision":"db-r2"}}
    "#]],
    );
}

#[test]
fn on_delete_a_pod_gets_the_new_template_when_somebody_has_deleted_it() {
    let on_delete = json!({"spec": {"updateStrategy": {"type": "OnDelete"}}, "status": {"currentRevision": "db-r1"}});
    let objects = [database(2, "db:2", on_delete), revision(1, "db:1"), revision(2, "db:2")];
    let mut cluster = Cluster::of(objects.into_iter().chain([0, 1].map(|ordinal| member(ordinal, 1, json!({})))));
    check(
        &cluster,
        Controller::StatefulSet,
        &db(),
        expect![[r#"
        patch status statefulsets.apps/default/db@2 {"status":{"availableReplicas":2,"currentReplicas":2,"observedGeneration":1,"readyReplicas":2,"replicas":2,"updateRevision":"db-r2"}}
    "#]],
    );
    cluster.remove(&ObjectRef::new(Resource::PODS, "default", "db-1"));
    check(
        &cluster,
        Controller::StatefulSet,
        &db(),
        expect![[r#"
        create pods/default/db-1 {"metadata":{"labels":{"app":"db","apps.kubernetes.io/pod-index":"1","controller-revision-hash":"db-r2","statefulset.kubernetes.io/pod-name":"db-1"}},"spec":{"containers":[{"image":"db:2","name":"main"}],"hostname":"db-1","subdomain":"db"}}
        then tell statefulsets.apps/default/db Normal SuccessfulCreate: create Pod db-1 in StatefulSet db successful
        patch status statefulsets.apps/default/db@2 {"status":{"availableReplicas":1,"currentReplicas":1,"observedGeneration":1,"readyReplicas":1,"replicas":1,"updateRevision":"db-r2"}}
    "#]],
    );
}

#[test]
fn in_parallel_those_that_do_not_work_are_renewed_first() {
    let rolling = json!({
        "spec": {
            "podManagementPolicy": "Parallel",
            "updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": 2}},
        },
        "status": {"currentRevision": "db-r1"},
    });
    let objects = [database(3, "db:2", rolling), revision(1, "db:1"), revision(2, "db:2")];
    let pods = [member(0, 1, not_ready()), member(1, 1, json!({})), member(2, 1, json!({}))];
    would(
        objects.into_iter().chain(pods),
        expect![[r#"
        delete pods/default/db-0@5
        then tell statefulsets.apps/default/db Normal SuccessfulDelete: delete Pod db-0 in StatefulSet db successful
        delete pods/default/db-2@7
        then tell statefulsets.apps/default/db Normal SuccessfulDelete: delete Pod db-2 in StatefulSet db successful
        patch status statefulsets.apps/default/db@2 {"status":{"availableReplicas":2,"currentReplicas":3,"observedGeneration":1,"readyReplicas":2,"replicas":3,"updateRevision":"db-r2"}}
    "#]],
    );
}

#[test]
fn of_a_percentage_whole_pods_may_be_away_and_one_always_may() {
    for (most, replicas, expected) in [("50%", 3, 1), ("50%", 5, 2), ("10%", 25, 2), ("10%", 5, 1), ("100%", 5, 5)] {
        let rolling = json!({
            "spec": {"updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": most}}},
            "status": {"currentRevision": "db-r1"},
        });
        let objects = [database(replicas, "db:2", rolling), revision(1, "db:1"), revision(2, "db:2")];
        let pods = (0..replicas).map(|ordinal| member(ordinal, 1, json!({})));
        let actions = Cluster::of(objects.into_iter().chain(pods)).would(Controller::StatefulSet, &db());
        let deleted = actions.lines().filter(|line| line.starts_with("delete pods/")).count();
        assert_eq!(deleted, expected, "{most} of {replicas}: {actions}");
    }
}

#[test]
fn a_finished_pod_is_replaced_but_not_as_fast_as_it_can_fail() {
    let failed = json!({"status": {"phase": "Failed", "conditions": []}});
    let mut cluster = Cluster::of([database(2, "db:1", json!({})), revision(1, "db:1"), member(0, 1, failed)]);
    cluster.now = 1;
    check(
        &cluster,
        Controller::StatefulSet,
        &db(),
        expect![[r#"
        patch status statefulsets.apps/default/db@2 {"status":{"availableReplicas":0,"currentReplicas":1,"currentRevision":"db-r1","observedGeneration":1,"replicas":1,"updateRevision":"db-r1","updatedReplicas":1}}
        again in 2s
    "#]],
    );
    cluster.now = 3;
    check(
        &cluster,
        Controller::StatefulSet,
        &db(),
        expect![[r#"
        delete pods/default/db-0@4
        then tell statefulsets.apps/default/db Normal SuccessfulDelete: delete Pod db-0 in StatefulSet db successful
        patch status statefulsets.apps/default/db@2 {"status":{"availableReplicas":0,"currentReplicas":1,"currentRevision":"db-r1","observedGeneration":1,"replicas":1,"updateRevision":"db-r1","updatedReplicas":1}}
    "#]],
    );
}

#[test]
fn a_strangers_pod_is_neither_taken_over_nor_passed_by() {
    let stranger = pod("db-0", "other", json!({}));
    let unnumbered = pod("db-x", "db", json!({}));
    would(
        [database(1, "db:1", json!({})), revision(1, "db:1"), stranger, unnumbered],
        expect![[r#"
        tell statefulsets.apps/default/db Warning FailedCreate: Pod db-0 is not of this StatefulSet, which waits until it is gone
        patch status statefulsets.apps/default/db@2 {"status":{"availableReplicas":0,"currentRevision":"db-r1","observedGeneration":1,"replicas":0,"updateRevision":"db-r1"}}
    "#]],
    );
}

#[test]
fn orphans_of_its_name_are_adopted_and_get_their_labels() {
    let orphan = pod("db-0", "db", running("n1", "10.42.0.1"));
    let mut cluster = Cluster::of([database(1, "db:1", json!({})), revision(1, "db:1"), orphan]);
    check(
        &cluster,
        Controller::StatefulSet,
        &db(),
        expect![[r#"
        patch pods/default/db-0@4 {"metadata":{"ownerReferences":[{"apiVersion":"apps/v1","blockOwnerDeletion":true,"controller":true,"kind":"StatefulSet","name":"db","uid":"uid-of-db"}]}}
    "#]],
    );
    let actions = cluster.look(&Key::new(Controller::StatefulSet, db())).actions;
    actions.iter().for_each(|action| cluster.act(action).unwrap());
    check(
        &cluster,
        Controller::StatefulSet,
        &db(),
        expect![[r#"
        patch pods/default/db-0@5 {"metadata":{"labels":{"apps.kubernetes.io/pod-index":"0","statefulset.kubernetes.io/pod-name":"db-0"}}}
        patch status statefulsets.apps/default/db@2 {"status":{"availableReplicas":1,"currentRevision":"db-r1","observedGeneration":1,"readyReplicas":1,"replicas":1,"updateRevision":"db-r1"}}
    "#]],
    );
}

#[test]
fn the_next_pod_comes_when_the_last_has_been_ready_for_long_enough() {
    let set = database(2, "db:1", json!({"spec": {"minReadySeconds": 30}}));
    let mut cluster = Cluster::of([set, revision(1, "db:1"), member(0, 1, json!({}))]);
    cluster.now = 29;
    check(
        &cluster,
        Controller::StatefulSet,
        &db(),
        expect![[r#"
        patch status statefulsets.apps/default/db@2 {"status":{"availableReplicas":0,"currentReplicas":1,"currentRevision":"db-r1","observedGeneration":1,"readyReplicas":1,"replicas":1,"updateRevision":"db-r1","updatedReplicas":1}}
        again in 1s
    "#]],
    );
    cluster.now = 30;
    assert!(cluster.would(Controller::StatefulSet, &db()).starts_with("create pods/default/db-1 "));
}

#[test]
fn a_set_controls_the_claims_that_go_with_it() {
    let policy = json!({"spec": {"persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"}}});
    let mut merely_owned = with(claim("db-0"), owned_by("StatefulSet", "db", "uid-of-db"));
    merely_owned["metadata"]["ownerReferences"][0]["controller"] = json!(false);
    let set = with(database(1, "db:1", with_claims()), policy);
    let would = Cluster::of([set, revision(1, "db:1"), member(0, 1, json!({})), merely_owned])
        .would(Controller::StatefulSet, &db());
    assert!(
        would.starts_with("patch persistentvolumeclaims/default/data-db-0@") && would.contains(r#""controller":true"#),
        "{would}"
    );
}
