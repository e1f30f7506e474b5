//! Namespace deletion and defaults, the garbage collector and the pod garbage collector.

use super::*;
use crate::support::crash::run_with_crashes;

fn terminating_namespace(contents: impl IntoIterator<Item = serde_json::Value>) -> (Cluster, ObjectRef) {
    let mut cluster = Cluster::of([namespace("default")].into_iter().chain(contents));
    let name = ObjectRef::cluster(Resource::NAMESPACES, "default");
    cluster.edit(&name, json!({"metadata": {"deletionTimestamp": START}}));
    (cluster, name)
}

#[test]
fn namespace_is_emptied_pods_first_then_finalized() {
    let (mut cluster, name) = terminating_namespace([service("web", "web"), pod("a", "web", json!({}))]);
    let expected = expect![[r#"
        delete pods/default/a Background
    "#]];
    check(&cluster, Controller::Namespace, &name, expected);
    cluster.remove(&ObjectRef::new(Resource::PODS, "default", "a"));
    let expected = expect![[r#"
        delete services/default/web Background
    "#]];
    check(&cluster, Controller::Namespace, &name, expected);
    cluster.remove(&ObjectRef::new(Resource::SERVICES, "default", "web"));
    let expected = expect![[r#"
        patch namespaces/default@5 {"spec":{"finalizers":[]}}
    "#]];
    check(&cluster, Controller::Namespace, &name, expected);
}

#[test]
fn namespace_status_reports_remaining_content() {
    let with_finalizer = json!({"metadata": {"deletionTimestamp": START, "finalizers": ["example.org/held"]}});
    let (mut cluster, name) = terminating_namespace([service("web", "web"), pod("a", "web", with_finalizer)]);
    let expected = expect![[r#"
        patch status namespaces/default@5 {"status":{"conditions":[{"lastTransitionTime":"2030-01-01T00:00:00Z","message":"All content successfully deleted, may be waiting on finalization","reason":"ContentDeleted","status":"False","type":"NamespaceDeletionContentFailure"},{"lastTransitionTime":"2030-01-01T00:00:00Z","message":"Some resources are remaining: pods. has 1 resource instances, services. has 1 resource instances","reason":"SomeResourcesRemain","status":"True","type":"NamespaceContentRemaining"},{"lastTransitionTime":"2030-01-01T00:00:00Z","message":"Some content in the namespace has finalizers remaining: example.org/held in 1 resource instances","reason":"SomeFinalizersRemain","status":"True","type":"NamespaceFinalizersRemaining"}]}}
    "#]];
    check(&cluster, Controller::Namespace, &name, expected);
    cluster.settle();
    check(
        &cluster,
        Controller::Namespace,
        &name,
        expect![[r#"
        nothing
    "#]],
    );
    cluster.remove(&ObjectRef::new(Resource::PODS, "default", "a"));
    cluster.settle();
    assert!(cluster.get(&name).is_none());
}

#[test]
fn namespace_status_reports_deletion_failures() {
    let (mut cluster, name) = terminating_namespace([service("web", "web")]);
    let failure = ActionFailure { reason: "FailedDelete", message: "denied by a webhook".into() };
    cluster.state.record_result(&Key::new(Controller::Namespace, name.clone()), Some(failure));
    check(
        &cluster,
        Controller::Namespace,
        &name,
        expect![[r#"
        delete services/default/web Background
        patch status namespaces/default@4 {"status":{"conditions":[{"lastTransitionTime":"2030-01-01T00:00:00Z","message":"denied by a webhook","reason":"ContentDeletionFailed","status":"True","type":"NamespaceDeletionContentFailure"},{"lastTransitionTime":"2030-01-01T00:00:00Z","message":"Some resources are remaining: services. has 1 resource instances","reason":"SomeResourcesRemain","status":"True","type":"NamespaceContentRemaining"},{"lastTransitionTime":"2030-01-01T00:00:00Z","message":"All content-preserving finalizers finished","reason":"ContentHasNoFinalizers","status":"False","type":"NamespaceFinalizersRemaining"}]}}
    "#]],
    );
}

#[test]
fn nothing_is_created_in_a_terminating_namespace() {
    let (cluster, _) = terminating_namespace([replica_set("web", "web", 2)]);
    let expected = expect![[r#"
        patch status replicasets.apps/default/web@3 {"status":{"availableReplicas":0,"fullyLabeledReplicas":0,"observedGeneration":1,"readyReplicas":0,"replicas":0,"terminatingReplicas":0}}
    "#]];
    check(&cluster, Controller::ReplicaSet, &replica_set_ref("web"), expected);
}

#[test]
fn object_without_an_existing_owner_is_deleted() {
    let cluster = Cluster::of([replica_pod("web-a", json!({}))]);
    let name = ObjectRef::new(Resource::PODS, "default", "web-a");
    check(
        &cluster,
        Controller::GarbageCollector,
        &name,
        expect![[r#"
        delete pods/default/web-a@2 Background
    "#]],
    );
}

#[test]
fn owner_of_an_unknown_kind_is_assumed_to_exist() {
    let owner = json!({"metadata": {"ownerReferences": [
        {"apiVersion": "example.org/v1", "kind": "Shop", "name": "s", "uid": "u"},
    ]}});
    let cluster = Cluster::of([pod("a", "web", owner)]);
    let name = ObjectRef::new(Resource::PODS, "default", "a");
    check(
        &cluster,
        Controller::GarbageCollector,
        &name,
        expect![[r#"
        nothing
    "#]],
    );
}

#[test]
fn namespaced_owner_of_a_cluster_scoped_object_is_assumed_to_exist() {
    let owner = json!({"metadata": {"ownerReferences": [
        {"apiVersion": "v1", "kind": "Pod", "name": "a", "uid": "u"},
    ]}});
    let cluster = Cluster::of([with(node("n1", "True"), owner)]);
    let name = ObjectRef::cluster(Resource::NODES, "n1");
    check(
        &cluster,
        Controller::GarbageCollector,
        &name,
        expect![[r#"
        nothing
    "#]],
    );
}

#[test]
fn dangling_owner_reference_is_removed_if_another_owner_exists() {
    let owners = json!({"metadata": {"ownerReferences": [
        {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "gone", "uid": "gone"},
        {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web", "uid": "uid-of-set-web"},
    ]}});
    let cluster = Cluster::of([replica_set("web", "web", 0), pod("a", "db", owners)]);
    let name = ObjectRef::new(Resource::PODS, "default", "a");
    check(
        &cluster,
        Controller::GarbageCollector,
        &name,
        expect![[r#"
        patch pods/default/a@3 {"metadata":{"ownerReferences":[{"apiVersion":"apps/v1","kind":"ReplicaSet","name":"web","uid":"uid-of-set-web"}]}}
    "#]],
    );
}

fn deleting(finalizer: &str) -> serde_json::Value {
    let metadata = json!({"metadata": {"deletionTimestamp": START, "finalizers": [finalizer]}});
    with(replica_set("web", "web", 1), metadata)
}

#[test]
fn foreground_deletes_dependents_first() {
    let mut cluster = Cluster::of([deleting("foregroundDeletion"), replica_pod("web-a", json!({}))]);
    check(
        &cluster,
        Controller::GarbageCollector,
        &replica_set_ref("web"),
        expect![[r#"
        delete pods/default/web-a Foreground
    "#]],
    );
    cluster.remove(&ObjectRef::new(Resource::PODS, "default", "web-a"));
    check(
        &cluster,
        Controller::GarbageCollector,
        &replica_set_ref("web"),
        expect![[r#"
        patch replicasets.apps/default/web@2 {"metadata":{"finalizers":null}}
    "#]],
    );
}

/// Returns a pod owned by another pod, for building an ownership cycle such as `a` → `b` → `c` → `a`.
fn pod_in_cycle(name: &str, owner: &str) -> serde_json::Value {
    let owner = json!({
        "apiVersion": "v1", "kind": "Pod", "name": owner, "uid": format!("uid-of-{owner}"), "blockOwnerDeletion": true,
    });
    pod(name, "ring", json!({"metadata": {"uid": format!("uid-of-{name}"), "ownerReferences": [owner]}}))
}

#[test]
fn foreground_deletion_resolves_an_ownership_cycle() {
    let mut cluster = Cluster::of([pod_in_cycle("a", "c"), pod_in_cycle("b", "a"), pod_in_cycle("c", "b")]);
    cluster.settle();
    assert_eq!(cluster.all(Resource::PODS).len(), 3, "a cycle is not collected until a member is deleted");
    cluster.delete(&ObjectRef::new(Resource::PODS, "default", "a"), None, Some(Propagation::Foreground));
    cluster.settle();
    assert_eq!(cluster.all(Resource::PODS), Vec::<&serde_json::Value>::new());
}

#[test]
fn owner_in_a_cycle_still_waits_for_its_other_dependents() {
    let with_finalizer = json!({"metadata": {"finalizers": ["example.org/held"]}});
    let other = with(pod_in_cycle("other", "a"), with_finalizer);
    let mut cluster = Cluster::of([pod_in_cycle("a", "b"), pod_in_cycle("b", "a"), other]);
    let name = |name: &str| ObjectRef::new(Resource::PODS, "default", name);
    cluster.delete(&name("a"), None, Some(Propagation::Foreground));
    cluster.settle();
    assert!(cluster.get(&name("a")).is_some(), "its dependent `other` still exists");
    cluster.remove(&name("other"));
    cluster.settle();
    assert!(cluster.all(Resource::PODS).is_empty());
}

#[test]
fn dependent_with_another_owner_is_retained_and_does_not_block() {
    let two_owners = json!({"metadata": {"ownerReferences": [
        {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web", "uid": "uid-of-set-web", "blockOwnerDeletion": true},
        {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "stays", "uid": "uid-of-set-stays"},
    ]}});
    let other_owner = replica_set("stays", "other", 0);
    let mut cluster = Cluster::of([deleting("foregroundDeletion"), other_owner, pod("a", "shared", two_owners)]);
    check(
        &cluster,
        Controller::GarbageCollector,
        &replica_set_ref("web"),
        expect![[r#"
        patch pods/default/a@4 {"metadata":{"ownerReferences":[{"apiVersion":"apps/v1","kind":"ReplicaSet","name":"stays","uid":"uid-of-set-stays"}]}}
    "#]],
    );
    cluster.settle();
    assert!(cluster.get(&replica_set_ref("web")).is_none());
    assert_eq!(cluster.all(Resource::PODS).len(), 1);
}

#[test]
fn orphan_leaves_dependents_behind() {
    let cluster = Cluster::of([deleting("orphan"), replica_pod("web-a", json!({}))]);
    check(
        &cluster,
        Controller::GarbageCollector,
        &replica_set_ref("web"),
        expect![[r#"
        patch pods/default/web-a@3 {"metadata":{"ownerReferences":null}}
    "#]],
    );
}

#[test]
fn every_namespace_has_a_default_account() {
    let cluster = Cluster::of([namespace("shop")]);
    let name = ObjectRef::cluster(Resource::NAMESPACES, "shop");
    check(
        &cluster,
        Controller::ServiceAccount,
        &name,
        expect![[r#"
        create serviceaccounts/shop/default {"metadata":{}}
    "#]],
    );
}

#[test]
fn every_namespace_has_the_ca() {
    let name = ObjectRef::cluster(Resource::NAMESPACES, "shop");
    check(
        &Cluster::of([namespace("shop")]),
        Controller::RootCa,
        &name,
        expect![[r#"
        create configmaps/shop/kube-root-ca.crt {"data":{"ca.crt":"the CA"},"metadata":{}}
    "#]],
    );
}

#[test]
fn pods_of_a_deleted_node_are_removed_after_a_grace_period() {
    let mut cluster = Cluster::of([pod("a", "web", running("gone", "10.42.9.1"))]);
    let name = ObjectRef::new(Resource::PODS, "default", "a");
    check(
        &cluster,
        Controller::PodGc,
        &name,
        expect![[r#"
        again in 10s
    "#]],
    );
    cluster.now = 10;
    check(
        &cluster,
        Controller::PodGc,
        &name,
        expect![[r#"
        patch status pods/default/a@2 {"status":{"conditions":[{"lastTransitionTime":"2030-01-01T00:00:00Z","status":"True","type":"Ready"},{"lastTransitionTime":"2030-01-01T00:00:10Z","message":"PodGC: node no longer exists","observedGeneration":1,"reason":"DeletionByPodGC","status":"True","type":"DisruptionTarget"}],"phase":"Failed"}}
        and then delete pods/default/a grace 0
    "#]],
    );
}

#[test]
fn pods_of_a_deleted_node_are_removed_across_leader_changes() {
    run_with_crashes(&|| vec![pod("a", "web", running("gone", "10.42.9.1"))], &|cluster| {
        cluster.advance_time(9, |_| {});
        assert_eq!(cluster.all(Resource::PODS).len(), 1);
        // A new leader restarts the grace period.
        cluster.advance_time(12, |_| {});
        assert!(cluster.all(Resource::PODS).is_empty());
    });
}

#[test]
fn stateful_pod_on_an_unreachable_node_is_not_force_deleted() {
    let terminating = with(running("n1", "10.42.0.1"), json!({"metadata": {"deletionTimestamp": START}}));
    let stateful = with(terminating.clone(), owned_by("StatefulSet", "db", "uid-of-db"));
    let labels = json!({"statefulset.kubernetes.io/pod-name": "cache-0"});
    let of_another_group = json!({"metadata": {"labels": labels, "ownerReferences": [
        {"apiVersion": "apps.kruise.io/v1beta1", "kind": "StatefulSet", "name": "cache", "uid": "u", "controller": true},
    ]}});
    let mut cluster = Cluster::of([
        node("n1", "Unknown"),
        pod("one-of-many", "web", terminating.clone()),
        pod("db-0", "db", stateful),
        pod("cache-0", "cache", with(terminating, of_another_group)),
    ]);
    cluster.now = 60;
    let name = |name: &str| ObjectRef::new(Resource::PODS, "default", name);
    check(
        &cluster,
        Controller::PodGc,
        &name("one-of-many"),
        expect![[r#"
        patch status pods/default/one-of-many@3 {"status":{"phase":"Failed"}}
        and then delete pods/default/one-of-many grace 0
    "#]],
    );
    for numbered in ["db-0", "cache-0"] {
        check(
            &cluster,
            Controller::PodGc,
            &name(numbered),
            expect![[r#"
            nothing
        "#]],
        );
    }
}

#[test]
fn pod_that_must_not_run_twice_is_force_deleted_only_when_the_node_is_out_of_service() {
    let job = |name: &str, spec: serde_json::Value| {
        let metadata = json!({"name": name, "namespace": "default", "uid": format!("uid-of-{name}")});
        json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": spec})
    };
    let claim = |name: &str, mode: &str| {
        let spec = json!({"accessModes": [mode], "resources": {"requests": {"storage": "1Gi"}}});
        let metadata = json!({"name": name, "namespace": "default"});
        json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": spec})
    };
    let terminating = |name: &str, overrides: serde_json::Value| {
        let terminating = with(running("n1", "10.42.0.1"), json!({"metadata": {"deletionTimestamp": START}}));
        pod(name, "web", with(terminating, overrides))
    };
    let owned_by_job = |name: &str| owned_by("Job", name, &format!("uid-of-{name}"));
    let with_claim =
        |claim: &str| json!({"spec": {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": claim}}]}});
    let mut cluster = Cluster::of([
        node("n1", "Unknown"),
        job("any", json!({"podReplacementPolicy": "TerminatingOrFailed"})),
        job("once", json!({"podReplacementPolicy": "Failed"})),
        job("judged", json!({"podFailurePolicy": {"rules": []}})),
        claim("of-a-node", "ReadWriteOnce"),
        claim("of-a-pod", "ReadWriteOncePod"),
        terminating("stateless", json!({})),
        terminating("any", owned_by_job("any")),
        terminating("once", owned_by_job("once")),
        terminating("judged", owned_by_job("judged")),
        terminating("beside-others", with_claim("of-a-node")),
        terminating("by-itself", with_claim("of-a-pod")),
    ]);
    cluster.now = 60;
    let is_force_deleted = |cluster: &Cluster, name: &str| {
        let output = cluster.describe_reconcile(Controller::PodGc, &ObjectRef::new(Resource::PODS, "default", name));
        output.contains(&format!("delete pods/default/{name} grace 0"))
    };
    for (name, expect) in [
        ("stateless", true),
        ("any", false),
        ("once", false),
        ("judged", false),
        ("beside-others", false),
        ("by-itself", false),
    ] {
        assert_eq!(is_force_deleted(&cluster, name), expect, "{name}");
    }
    let taint = json!([{"key": "node.kubernetes.io/out-of-service", "effect": "NoExecute"}]);
    cluster.edit(&ObjectRef::cluster(Resource::NODES, "n1"), json!({"spec": {"taints": taint}}));
    assert!(
        ["any", "once", "judged", "beside-others", "by-itself"].iter().all(|name| is_force_deleted(&cluster, name)),
        "the node is out of service"
    );
}

#[test]
fn oldest_terminated_pods_above_the_threshold_are_deleted() {
    let pod_with_status = |name: &str, month: u8, status: serde_json::Value| {
        let created = format!("2029-{month:02}-01T00:00:00Z");
        pod(name, "build", json!({"metadata": {"creationTimestamp": created}, "status": status}))
    };
    let done = || json!({"phase": "Succeeded"});
    let many = (0..12_497).map(|number| pod_with_status(&format!("build-{number:05}"), 5, done()));
    let others = [
        pod_with_status("oldest", 1, done()),
        pod_with_status("evicted", 7, json!({"phase": "Failed", "reason": "Evicted"})),
        pod_with_status("running", 1, json!({"phase": "Running"})),
        with(pod_with_status("old", 2, json!({"phase": "Failed"})), owned_by("Workflow", "ci", "uid-of-ci")),
    ];
    let mut cluster = Cluster::of(others.into_iter().chain(many));
    let all_pods_key = ObjectRef::cluster(Resource::PODS, "");
    let key = Key::new(Controller::PodGc, all_pods_key.clone());
    assert!(!cluster.due.contains(&key), "12,500 terminated pods are within the threshold");
    for name in ["new", "newer", "newest"] {
        cluster.create(pod_with_status(name, 9, done())).unwrap();
    }
    assert!(cluster.due.contains(&key));
    check(
        &cluster,
        Controller::PodGc,
        &all_pods_key,
        expect![[r#"
            delete pods/default/evicted grace 0
            delete pods/default/oldest grace 0
            delete pods/default/old grace 0
        "#]],
    );
    let terminating =
        json!({"metadata": {"deletionTimestamp": "2029-10-01T00:00:00Z", "finalizers": ["example.com/count"]}});
    for name in ["evicted", "oldest"] {
        cluster.edit(&ObjectRef::new(Resource::PODS, "default", name), terminating.clone());
    }
    check(
        &cluster,
        Controller::PodGc,
        &all_pods_key,
        expect![[r#"
            delete pods/default/old grace 0
        "#]],
    );
    for name in ["evicted", "oldest", "old"] {
        cluster.remove(&ObjectRef::new(Resource::PODS, "default", name));
    }
    check(
        &cluster,
        Controller::PodGc,
        &all_pods_key,
        expect![[r#"
            nothing
        "#]],
    );
}

/// Returns a pod with these owners, each given as API version, kind and name. The UID of `web` matches [`replica_set`].
fn dependent(name: &str, owners: &[(&str, &str, &str)], finalizers: &[&str]) -> serde_json::Value {
    let owner = |(version, kind, name): &(&str, &str, &str)| {
        let uid = if *kind == "Pod" { format!("uid-of-{name}") } else { format!("uid-of-set-{name}") };
        json!({"apiVersion": version, "kind": kind, "name": name, "uid": uid, "blockOwnerDeletion": true})
    };
    let owners: Vec<_> = owners.iter().map(owner).collect();
    let metadata = json!({"uid": format!("uid-of-{name}"), "ownerReferences": owners, "finalizers": finalizers});
    pod(name, "other", json!({"metadata": metadata}))
}

fn pod_names(cluster: &Cluster) -> Vec<&str> {
    cluster.all(Resource::PODS).into_iter().filter_map(|pod| pod["metadata"]["name"].as_str()).collect()
}

#[test]
fn a_dependent_with_the_orphan_finalizer_leaves_its_own_dependents() {
    for propagation in [Propagation::Background, Propagation::Foreground] {
        let middle = dependent("b", &[("v1", "Pod", "a")], &["orphan"]);
        let mut cluster = Cluster::of([dependent("a", &[], &[]), middle, dependent("c", &[("v1", "Pod", "b")], &[])]);
        cluster.delete(&ObjectRef::new(Resource::PODS, "default", "a"), None, Some(propagation));
        cluster.settle();
        assert_eq!(pod_names(&cluster), ["c"], "{propagation:?}");
    }
}

#[test]
fn foreground_deletion_spares_a_dependent_whose_other_owner_may_keep_it() {
    let orphaning = json!({"metadata": {"deletionTimestamp": START}});
    for other in [("metrics.example/v1", "Aggregated", "x"), ("v1", "Pod", "orphaning")] {
        let cluster = Cluster::of([
            deleting("foregroundDeletion"),
            with(dependent("orphaning", &[], &["orphan"]), orphaning.clone()),
            dependent("a", &[("apps/v1", "ReplicaSet", "web"), other], &[]),
        ]);
        let actions = cluster.describe_reconcile(Controller::GarbageCollector, &replica_set_ref("web"));
        assert!(actions.starts_with("patch pods/default/a") && !actions.contains("delete "), "{other:?}: {actions}");
    }
}

#[test]
fn nothing_is_deleted_because_another_object_cannot_be_decoded() {
    let reference_to_claim = json!({"namespace": "default", "name": "data", "uid": "u"});
    let volume = json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "disk"},
        "spec": {"capacity": {"storage": "1Gi"}, "claimRef": reference_to_claim}, "status": {"phase": "Bound"}});
    let account = json!({"kubernetes.io/service-account.name": "ci", "kubernetes.io/service-account.uid": "u"});
    let token = json!({"apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/service-account-token",
        "metadata": {"name": "token", "namespace": "default", "annotations": account}});
    let owned = dependent("a", &[("v1", "Secret", "key")], &[]);
    for (controller, object, undecodable) in [
        (Controller::GarbageCollector, owned, ["", "secrets", "default", "key"]),
        (Controller::VolumeBinding, volume, ["", "persistentvolumeclaims", "default", "data"]),
        (Controller::AccountSecret, token, ["", "serviceaccounts", "default", "ci"]),
        (Controller::PodGc, pod("a", "web", running("n1", "10.42.0.5")), ["", "nodes", "", "n1"]),
    ] {
        let name = reference(&object);
        let mut cluster = Cluster::of([object]);
        cluster.now += 60;
        let key = Key::new(controller, name);
        assert!(
            !reconcile(&cluster.state, &key, at(cluster.now)).actions.is_empty(),
            "{key} acts when the referenced object is missing"
        );
        cluster.state.undecodable = std::sync::Arc::new([undecodable.map(str::to_owned)].into());
        assert!(reconcile(&cluster.state, &key, at(cluster.now)).actions.is_empty(), "{key}");
    }
}
