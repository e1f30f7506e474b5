//! StatefulSets: ordinals, per-pod claims, and ordered scaling and updates.

use serde_json::Value;

use super::*;

fn db() -> ObjectRef {
    ObjectRef::new(Resource::STATEFUL_SETS, "default", "db")
}

fn template(image: &str) -> Value {
    json!({"metadata": {"labels": {"app": "db"}}, "spec": {"containers": [{"name": "main", "image": image}]}})
}

fn stateful_set(replicas: i64, image: &str, overrides: Value) -> Value {
    let set = json!({
        "apiVersion": "apps/v1", "kind": "StatefulSet",
        "metadata": {"name": "db", "namespace": "default", "uid": "uid-of-db"},
        "spec": {
            "replicas": replicas, "serviceName": "db", "selector": {"matchLabels": {"app": "db"}},
            "template": template(image),
        },
    });
    with(set, overrides)
}

fn revision(number: i64, image: &str) -> Value {
    let revision = json!({
        "apiVersion": "apps/v1", "kind": "ControllerRevision",
        "metadata": {"name": format!("db-r{number}"), "namespace": "default", "labels": {"app": "db"}},
        "revision": number, "data": {"spec": {"template": with(template(image), json!({"$patch": "replace"}))}},
    });
    with(revision, owned_by("StatefulSet", "db", "uid-of-db"))
}

/// Returns a ready pod of the StatefulSet.
fn set_pod(ordinal: i64, revision: i64, overrides: Value) -> Value {
    let name = format!("db-{ordinal}");
    let labels = json!({
        "controller-revision-hash": format!("db-r{revision}"), "statefulset.kubernetes.io/pod-name": name,
    });
    let of_set = with(owned_by("StatefulSet", "db", "uid-of-db"), json!({"metadata": {"labels": labels}}));
    with(with(with(pod(&name, "db", json!({})), running("n1", "10.42.0.1")), of_set), overrides)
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

fn check_reconcile(objects: impl IntoIterator<Item = Value>, expected: Expect) {
    check(&Cluster::of(objects), Controller::StatefulSet, &db(), expected);
}

#[test]
fn a_new_template_gets_a_revision_first() {
    check_reconcile(
        [stateful_set(2, "db:1", json!({}))],
        expect![[r#"
        create controllerrevisions.apps/default/db-vt9xcx4ckl {"data":{"spec":{"template":{"$patch":"replace","metadata":{"labels":{"app":"db"}},"spec":{"containers":[{"image":"db:1","name":"main"}]}}}},"metadata":{"annotations":{},"labels":{"app":"db","controller.kubernetes.io/hash":"vt9xcx4ckl"}},"revision":1}
    "#]],
    );
}

#[test]
fn restored_template_reuses_its_revision() {
    check_reconcile(
        [stateful_set(2, "db:1", json!({})), revision(1, "db:1"), revision(2, "db:2")],
        expect![[r#"
        patch controllerrevisions.apps/default/db-r1@3 {"revision":3}
    "#]],
    );
}

#[test]
fn claim_is_created_before_its_pod() {
    check_reconcile(
        [stateful_set(2, "db:1", with_claims()), revision(1, "db:1")],
        expect![[r#"
        create persistentvolumeclaims/default/data-db-0 {"metadata":{"labels":{"app":"db"}},"spec":{"accessModes":["ReadWriteOnce"]}}
        then emit event statefulsets.apps/default/db Normal SuccessfulCreate: create Claim data-db-0 Pod db-0 in StatefulSet db success
        and then create pods/default/db-0 {"metadata":{"labels":{"app":"db","apps.kubernetes.io/pod-index":"0","controller-revision-hash":"db-r1","statefulset.kubernetes.io/pod-name":"db-0"}},"spec":{"containers":[{"image":"db:1","name":"main"}],"hostname":"db-0","subdomain":"db","volumes":[{"name":"data","persistentVolumeClaim":{"claimName":"data-db-0"}}]}}
        then emit event statefulsets.apps/default/db Normal SuccessfulCreate: create Pod db-0 in StatefulSet db successful
        patch status statefulsets.apps/default/db@2 {"status":{"availableReplicas":0,"currentRevision":"db-r1","observedGeneration":1,"replicas":0,"updateRevision":"db-r1"}}
    "#]],
    );
}

#[test]
fn pod_waits_for_a_claim_that_is_being_deleted() {
    let of_the_last_pod = json!({"metadata": {"ownerReferences": [
        {"apiVersion": "v1", "kind": "Pod", "name": "db-0", "uid": "gone", "controller": true},
    ]}});
    check_reconcile(
        [stateful_set(2, "db:1", with_claims()), revision(1, "db:1"), with(claim("db-0"), of_the_last_pod)],
        expect![[r#"
        patch status statefulsets.apps/default/db@2 {"status":{"availableReplicas":0,"currentRevision":"db-r1","observedGeneration":1,"replicas":0,"updateRevision":"db-r1"}}
    "#]],
    );
}

#[test]
fn ordered_scale_up_waits_for_the_previous_pod() {
    check_reconcile(
        [stateful_set(2, "db:1", json!({})), revision(1, "db:1"), set_pod(0, 1, not_ready())],
        expect![[r#"
        patch status statefulsets.apps/default/db@2 {"status":{"availableReplicas":0,"currentReplicas":1,"currentRevision":"db-r1","observedGeneration":1,"replicas":1,"updateRevision":"db-r1","updatedReplicas":1}}
    "#]],
    );
}

#[test]
fn parallel_scale_up_creates_all_pods_from_the_start_ordinal() {
    let parallel = json!({"spec": {"podManagementPolicy": "Parallel", "ordinals": {"start": 7}}});
    check_reconcile(
        [stateful_set(2, "db:1", parallel), revision(1, "db:1")],
        expect![[r#"
        create pods/default/db-7 {"metadata":{"labels":{"app":"db","apps.kubernetes.io/pod-index":"7","controller-revision-hash":"db-r1","statefulset.kubernetes.io/pod-name":"db-7"}},"spec":{"containers":[{"image":"db:1","name":"main"}],"hostname":"db-7","subdomain":"db"}}
        then emit event statefulsets.apps/default/db Normal SuccessfulCreate: create Pod db-7 in StatefulSet db successful
        create pods/default/db-8 {"metadata":{"labels":{"app":"db","apps.kubernetes.io/pod-index":"8","controller-revision-hash":"db-r1","statefulset.kubernetes.io/pod-name":"db-8"}},"spec":{"containers":[{"image":"db:1","name":"main"}],"hostname":"db-8","subdomain":"db"}}
        then emit event statefulsets.apps/default/db Normal SuccessfulCreate: create Pod db-8 in StatefulSet db successful
        patch status statefulsets.apps/default/db@2 {"status":{"availableReplicas":0,"currentRevision":"db-r1","observedGeneration":1,"replicas":0,"updateRevision":"db-r1"}}
    "#]],
    );
}

/// The pod that is scaled down becomes the owner of its claim, so the claim is deleted with it.
#[test]
fn scale_down_deletes_the_highest_ordinal_and_its_claim_per_retention_policy() {
    let policy =
        json!({"spec": {"persistentVolumeClaimRetentionPolicy": {"whenScaled": "Delete", "whenDeleted": "Retain"}}});
    let mut cluster = Cluster::of([
        with(stateful_set(1, "db:1", with_claims()), policy),
        revision(1, "db:1"),
        set_pod(0, 1, json!({})),
        set_pod(1, 1, json!({})),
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
    let actions = cluster.reconcile_key(&Key::new(Controller::StatefulSet, db())).actions;
    actions.iter().for_each(|action| cluster.apply_action(action).unwrap());
    check(
        &cluster,
        Controller::StatefulSet,
        &db(),
        expect![[r#"
        delete pods/default/db-1@5
        then emit event statefulsets.apps/default/db Normal SuccessfulDelete: delete Pod db-1 in StatefulSet db successful
    "#]],
    );
}

#[test]
fn ordered_scale_down_waits_while_several_pods_are_unready() {
    let not_ready = |ordinal| set_pod(ordinal, 1, not_ready());
    check_reconcile(
        [stateful_set(0, "db:1", json!({})), revision(1, "db:1"), not_ready(0), not_ready(1)],
        expect![[r#"
        patch status statefulsets.apps/default/db@2 {"status":{"availableReplicas":0,"currentReplicas":2,"currentRevision":"db-r1","observedGeneration":1,"replicas":2,"updateRevision":"db-r1","updatedReplicas":2}}
    "#]],
    );
}

#[test]
fn rolling_update_runs_from_the_highest_ordinal_to_the_partition() {
    let rolling = json!({
        "spec": {"updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"partition": 1}}},
        "status": {"currentRevision": "db-r1"},
    });
    let objects = [stateful_set(3, "db:2", rolling), revision(1, "db:1"), revision(2, "db:2")];
    let mut cluster = Cluster::of(objects.into_iter().chain([0, 1, 2].map(|ordinal| set_pod(ordinal, 1, json!({})))));
    check(
        &cluster,
        Controller::StatefulSet,
        &db(),
        expect![[r#"
        delete pods/default/db-2@7
        then emit event statefulsets.apps/default/db Normal SuccessfulDelete: delete Pod db-2 in StatefulSet db successful
        patch status statefulsets.apps/default/db@2 {"status":{"availableReplicas":3,"currentReplicas":3,"observedGeneration":1,"readyReplicas":3,"replicas":3,"updateRevision":"db-r2"}}
    "#]],
    );
    // Below the partition, a pod is recreated from the old revision.
    cluster.remove(&ObjectRef::new(Resource::PODS, "default", "db-0"));
    check(
        &cluster,
        Controller::StatefulSet,
        &db(),
        expect![[r#"
        create pods/default/db-0 {"metadata":{"labels":{"app":"db","apps.kubernetes.io/pod-index":"0","controller-revision-hash":"db-r1","statefulset.kubernetes.io/pod-name":"db-0"}},"spec":{"containers":[{"image":"db:1","name":"main"}],"hostname":"db-0","subdomain":"db"}}
        then emit event statefulsets.apps/default/db Normal SuccessfulCreate: create Pod db-0 in StatefulSet db successful
        patch status statefulsets.apps/default/db@2 {"status":{"availableReplicas":2,"currentReplicas":2,"observedGeneration":1,"readyReplicas":2,"replicas":2,"updateRevision":"db-r2"}}
    "#]],
    );
}

#[test]
fn on_delete_strategy_updates_only_deleted_pods() {
    let on_delete = json!({"spec": {"updateStrategy": {"type": "OnDelete"}}, "status": {"currentRevision": "db-r1"}});
    let objects = [stateful_set(2, "db:2", on_delete), revision(1, "db:1"), revision(2, "db:2")];
    let mut cluster = Cluster::of(objects.into_iter().chain([0, 1].map(|ordinal| set_pod(ordinal, 1, json!({})))));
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
        then emit event statefulsets.apps/default/db Normal SuccessfulCreate: create Pod db-1 in StatefulSet db successful
        patch status statefulsets.apps/default/db@2 {"status":{"availableReplicas":1,"currentReplicas":1,"observedGeneration":1,"readyReplicas":1,"replicas":1,"updateRevision":"db-r2"}}
    "#]],
    );
}

#[test]
fn parallel_update_replaces_unready_pods_first() {
    let rolling = json!({
        "spec": {
            "podManagementPolicy": "Parallel",
            "updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": 2}},
        },
        "status": {"currentRevision": "db-r1"},
    });
    let objects = [stateful_set(3, "db:2", rolling), revision(1, "db:1"), revision(2, "db:2")];
    let pods = [set_pod(0, 1, not_ready()), set_pod(1, 1, json!({})), set_pod(2, 1, json!({}))];
    check_reconcile(
        objects.into_iter().chain(pods),
        expect![[r#"
        delete pods/default/db-0@5
        then emit event statefulsets.apps/default/db Normal SuccessfulDelete: delete Pod db-0 in StatefulSet db successful
        delete pods/default/db-2@7
        then emit event statefulsets.apps/default/db Normal SuccessfulDelete: delete Pod db-2 in StatefulSet db successful
        patch status statefulsets.apps/default/db@2 {"status":{"availableReplicas":2,"currentReplicas":3,"observedGeneration":1,"readyReplicas":2,"replicas":3,"updateRevision":"db-r2"}}
    "#]],
    );
}

#[test]
fn parallel_update_replaces_unready_pods_with_data_one_at_a_time() {
    let recovering = with(not_ready(), json!({"spec": {"volumes": [{"name": "data", "emptyDir": {}}]}}));
    let pending = with(recovering.clone(), json!({"status": {"phase": "Pending"}}));
    for (state, last_revision, deleted) in [(&recovering, 1, 1), (&recovering, 2, 0), (&pending, 1, 3)] {
        let parallel = json!({"spec": {"podManagementPolicy": "Parallel"}, "status": {"currentRevision": "db-r1"}});
        let objects = [stateful_set(3, "db:2", parallel), revision(1, "db:1"), revision(2, "db:2")];
        let pods =
            [(0, 1), (1, 1), (2, last_revision)].map(|(ordinal, revision)| set_pod(ordinal, revision, state.clone()));
        let actions = Cluster::of(objects.into_iter().chain(pods)).describe_reconcile(Controller::StatefulSet, &db());
        assert_eq!(actions.matches("delete pods/").count(), deleted, "{actions}");
    }
}

#[test]
fn max_unavailable_percentage_rounds_down_to_at_least_one() {
    for (max_unavailable, replicas, expected) in
        [("50%", 3, 1), ("50%", 5, 2), ("10%", 25, 2), ("10%", 5, 1), ("100%", 5, 5)]
    {
        let rolling = json!({
            "spec": {"updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": max_unavailable}}},
            "status": {"currentRevision": "db-r1"},
        });
        let objects = [stateful_set(replicas, "db:2", rolling), revision(1, "db:1"), revision(2, "db:2")];
        let pods = (0..replicas).map(|ordinal| set_pod(ordinal, 1, json!({})));
        let actions = Cluster::of(objects.into_iter().chain(pods)).describe_reconcile(Controller::StatefulSet, &db());
        let deleted = actions.lines().filter(|line| line.starts_with("delete pods/")).count();
        assert_eq!(deleted, expected, "{max_unavailable} of {replicas}: {actions}");
    }
}

#[test]
fn terminated_pod_is_replaced_after_a_minimum_lifetime() {
    let failed = json!({"status": {"phase": "Failed", "conditions": []}});
    let mut cluster = Cluster::of([stateful_set(2, "db:1", json!({})), revision(1, "db:1"), set_pod(0, 1, failed)]);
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
        then emit event statefulsets.apps/default/db Normal SuccessfulDelete: delete Pod db-0 in StatefulSet db successful
        patch status statefulsets.apps/default/db@2 {"status":{"availableReplicas":0,"currentReplicas":1,"currentRevision":"db-r1","observedGeneration":1,"replicas":1,"updateRevision":"db-r1","updatedReplicas":1}}
    "#]],
    );
}

#[test]
fn foreign_pod_with_the_same_name_is_not_adopted_and_blocks_its_ordinal() {
    let foreign = pod("db-0", "other", json!({}));
    let unnumbered = pod("db-x", "db", json!({}));
    check_reconcile(
        [stateful_set(1, "db:1", json!({})), revision(1, "db:1"), foreign, unnumbered],
        expect![[r#"
        emit event statefulsets.apps/default/db Warning FailedCreate: Pod db-0 already exists and is not owned by this StatefulSet; waiting for it to be deleted
        patch status statefulsets.apps/default/db@2 {"status":{"availableReplicas":0,"currentRevision":"db-r1","observedGeneration":1,"replicas":0,"updateRevision":"db-r1"}}
    "#]],
    );
}

#[test]
fn orphans_with_a_matching_name_are_adopted_and_labelled() {
    let orphan = pod("db-0", "db", running("n1", "10.42.0.1"));
    let mut cluster = Cluster::of([stateful_set(1, "db:1", json!({})), revision(1, "db:1"), orphan]);
    check(
        &cluster,
        Controller::StatefulSet,
        &db(),
        expect![[r#"
        patch pods/default/db-0@4 {"metadata":{"ownerReferences":[{"apiVersion":"apps/v1","blockOwnerDeletion":true,"controller":true,"kind":"StatefulSet","name":"db","uid":"uid-of-db"}]}}
    "#]],
    );
    let actions = cluster.reconcile_key(&Key::new(Controller::StatefulSet, db())).actions;
    actions.iter().for_each(|action| cluster.apply_action(action).unwrap());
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
fn ordered_scale_up_waits_for_min_ready_seconds() {
    let set = stateful_set(2, "db:1", json!({"spec": {"minReadySeconds": 30}}));
    let mut cluster = Cluster::of([set, revision(1, "db:1"), set_pod(0, 1, json!({}))]);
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
    assert!(cluster.describe_reconcile(Controller::StatefulSet, &db()).starts_with("create pods/default/db-1 "));
}

#[test]
fn set_becomes_the_controller_of_claims_that_are_deleted_with_it() {
    let policy = json!({"spec": {"persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"}}});
    let mut merely_owned = with(claim("db-0"), owned_by("StatefulSet", "db", "uid-of-db"));
    merely_owned["metadata"]["ownerReferences"][0]["controller"] = json!(false);
    let set = with(stateful_set(1, "db:1", with_claims()), policy);
    let output = Cluster::of([set, revision(1, "db:1"), set_pod(0, 1, json!({})), merely_owned])
        .describe_reconcile(Controller::StatefulSet, &db());
    assert!(
        output.starts_with("patch persistentvolumeclaims/default/data-db-0@")
            && output.contains(r#""controller":true"#),
        "{output}"
    );
}

#[test]
fn pod_that_its_node_rejects_is_replaced_with_a_back_off() {
    let mut cluster =
        Cluster::of([stateful_set(1, "db:1", json!({"metadata": {"creationTimestamp": at(0).rfc3339()}}))]);
    let attempts = std::cell::Cell::new(0);
    cluster.advance_time(600, |cluster| {
        let pending = cluster.all(Resource::PODS).into_iter().filter(|pod| pod["status"].is_null());
        for pod in pending.map(reference).collect::<Vec<_>>() {
            cluster.edit(&pod, json!({"status": {"phase": "Failed"}}));
            attempts.set(attempts.get() + 1);
        }
    });
    assert_eq!(attempts.get(), 14);
}
