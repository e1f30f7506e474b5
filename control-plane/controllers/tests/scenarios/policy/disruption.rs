//! PodDisruptionBudgets: how many disruptions are allowed.

use super::*;
use crate::support::crash::assert_crash_consistent;

fn budget(spec: serde_json::Value) -> serde_json::Value {
    let budget = json!({
        "apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": {"name": "b", "namespace": "default"},
        "spec": {"selector": {"matchLabels": {"app": "web"}}},
    });
    with(budget, json!({ "spec": spec }))
}

fn name() -> ObjectRef {
    ObjectRef::new(Resource::BUDGETS, "default", "b")
}

fn ready(name: &str) -> serde_json::Value {
    replica_pod(name, running("n1", "10.42.0.1"))
}

#[test]
fn healthy_pods_above_min_available_may_be_disrupted() {
    let cluster = Cluster::of([
        budget(json!({"minAvailable": 1})),
        ready("web-a"),
        ready("web-b"),
        replica_pod("web-c", json!({})),
        pod("other", "db", running("n1", "10.42.0.4")),
    ]);
    check(
        &cluster,
        Controller::Disruption,
        &name(),
        expect![[r#"
        patch status poddisruptionbudgets.policy/default/b@2 {"status":{"conditions":[{"lastTransitionTime":"2030-01-01T00:00:00Z","message":"","observedGeneration":1,"reason":"SufficientPods","status":"True","type":"DisruptionAllowed"}],"currentHealthy":2,"desiredHealthy":1,"disruptionsAllowed":1,"expectedPods":3,"observedGeneration":1}}
    "#]],
    );
}

#[test]
fn missing_pod_counts_as_unavailable() {
    let cluster = Cluster::of([
        replica_set("web", "web", 3),
        budget(json!({"maxUnavailable": "30%"})),
        ready("web-a"),
        ready("web-b"),
    ]);
    check(
        &cluster,
        Controller::Disruption,
        &name(),
        expect![[r#"
        patch status poddisruptionbudgets.policy/default/b@3 {"status":{"conditions":[{"lastTransitionTime":"2030-01-01T00:00:00Z","message":"","observedGeneration":1,"reason":"InsufficientPods","status":"False","type":"DisruptionAllowed"}],"currentHealthy":2,"desiredHealthy":2,"disruptionsAllowed":0,"expectedPods":3,"observedGeneration":1}}
    "#]],
    );
}

#[test]
fn deployment_with_two_replica_sets_is_counted_once() {
    let owned = |name: &str| with(replica_set(name, "web", 2), owned_by("Deployment", "web", "uid-of-web"));
    let pod_of_set = |name: &str, set: &str| {
        with(pod(name, "web", running("n1", "10.42.0.1")), owned_by("ReplicaSet", set, &format!("uid-of-set-{set}")))
    };
    let cluster = Cluster::of([
        deployment("web", 3, "shop:1"),
        owned("old"),
        owned("new"),
        budget(json!({"maxUnavailable": 1})),
        pod_of_set("web-a", "old"),
        pod_of_set("web-b", "old"),
        pod_of_set("web-c", "new"),
    ]);
    check(
        &cluster,
        Controller::Disruption,
        &name(),
        expect![[r#"
        patch status poddisruptionbudgets.policy/default/b@5 {"status":{"conditions":[{"lastTransitionTime":"2030-01-01T00:00:00Z","message":"","observedGeneration":1,"reason":"SufficientPods","status":"True","type":"DisruptionAllowed"}],"currentHealthy":3,"desiredHealthy":2,"disruptionsAllowed":1,"expectedPods":3,"observedGeneration":1}}
    "#]],
    );
}

#[test]
fn evicted_pod_counts_as_deleted_until_the_deletion_times_out() {
    let mut cluster =
        Cluster::of([replica_set("web", "web", 2), budget(json!({"minAvailable": 1})), ready("web-a"), ready("web-b")]);
    cluster.settle();
    cluster.edit(&name(), json!({"status": {"disruptionsAllowed": 0, "disruptedPods": {"web-a": START}}}));
    cluster.now = 30;
    check(
        &cluster,
        Controller::Disruption,
        &name(),
        expect![[r#"
        patch status poddisruptionbudgets.policy/default/b@8 {"status":{"conditions":[{"lastTransitionTime":"2030-01-01T00:00:30Z","message":"","observedGeneration":1,"reason":"InsufficientPods","status":"False","type":"DisruptionAllowed"}],"currentHealthy":1}}
        again in 90s
    "#]],
    );
    cluster.now = 120;
    check(
        &cluster,
        Controller::Disruption,
        &name(),
        expect![[r#"
        patch status poddisruptionbudgets.policy/default/b@8 {"status":{"disruptedPods":null,"disruptionsAllowed":1}}
    "#]],
    );
}

#[test]
fn unknown_expected_pod_count_allows_no_disruption() {
    let cluster = Cluster::of([budget(json!({"minAvailable": "50%"})), ready("web-a")]);
    check(
        &cluster,
        Controller::Disruption,
        &name(),
        expect![[r#"
        patch status poddisruptionbudgets.policy/default/b@2 {"status":{"conditions":[{"lastTransitionTime":"2030-01-01T00:00:00Z","message":"pod \"web-a\" has no controller with a scale","observedGeneration":1,"reason":"SyncFailed","status":"False","type":"DisruptionAllowed"}],"disruptionsAllowed":0,"observedGeneration":1}}
        emit event poddisruptionbudgets.policy/default/b Warning CalculateExpectedPodCountFailed: Failed to calculate the number of expected pods: pod "web-a" has no controller with a scale
    "#]],
    );
}

#[test]
fn budget_is_requeued_only_for_its_own_pods() {
    let set = replica_set("web", "web", 1);
    let mut cluster =
        Cluster::of([set, budget(json!({"minAvailable": 1})), ready("web-a"), pod("db", "db", json!({}))]);
    let is_due = |cluster: &Cluster| cluster.due.iter().any(|key| key.controller == Controller::Disruption);
    cluster.settle();
    cluster.edit(&ObjectRef::new(Resource::PODS, "default", "db"), running("n1", "10.42.0.2"));
    assert!(!is_due(&cluster));
    cluster.remove(&ObjectRef::new(Resource::PODS, "default", "web-a"));
    assert!(is_due(&cluster));
}

fn disruption_target(reason: &str) -> serde_json::Value {
    json!({"status": {"conditions": [
        {"type": "DisruptionTarget", "status": "True", "reason": reason, "lastTransitionTime": START},
    ]}})
}

#[test]
fn stale_disruption_target_condition_is_reset() {
    let objects = || vec![pod("web", "web", disruption_target("PreemptionByScheduler"))];
    let name = ObjectRef::new(Resource::PODS, "default", "web");
    let actions = assert_crash_consistent(&[Resource::PODS], &objects, &|cluster| {
        let condition_status =
            |cluster: &Cluster| cluster.get(&name).unwrap()["status"]["conditions"][0]["status"].clone();
        cluster.settle();
        cluster.advance_time(119, |_| {});
        assert_eq!(condition_status(cluster), "True");
        cluster.advance_time(1, |_| {});
        assert_eq!(condition_status(cluster), "False");
    });
    expect![[r#"
        patch status pods/default/web
    "#]]
    .assert_eq(&actions);
}

#[test]
fn disruption_target_is_not_reset_for_deleted_failed_or_kubelet_evicted_pods() {
    let web = |name: &str, overrides: serde_json::Value| {
        with(pod(name, "web", disruption_target("DeletionByTaintManager")), overrides)
    };
    let mut cluster = Cluster::of([
        web("goes", json!({"metadata": {"deletionTimestamp": START}, "spec": {"nodeName": "n1"}})),
        web("failed", json!({"status": {"phase": "Failed"}})),
        pod("evicted-by-its-node", "web", disruption_target("TerminationByKubelet")),
    ]);
    cluster.now = 300;
    for name in ["goes", "failed", "evicted-by-its-node"] {
        let pod = ObjectRef::new(Resource::PODS, "default", name);
        assert_eq!(cluster.describe_reconcile(Controller::Disruption, &pod), "nothing\n", "{name}");
    }
}

#[test]
fn new_leader_counts_an_evicted_pod_as_deleted() {
    let web = |name: &str| pod(name, "web", running("n1", "10.42.0.1"));
    let objects = || vec![budget(json!({"minAvailable": 1})), web("web-a"), web("web-b")];
    let actions = assert_crash_consistent(&[Resource::BUDGETS], &objects, &|cluster| {
        let allowed = |cluster: &Cluster| cluster.get(&name()).unwrap()["status"]["disruptionsAllowed"].clone();
        cluster.settle();
        assert_eq!(allowed(cluster), 1);
        cluster.edit(&name(), json!({"status": {"disruptionsAllowed": 0, "disruptedPods": {"web-a": START}}}));
        cluster.settle();
        assert_eq!(allowed(cluster), 0);
        cluster.remove(&reference(&web("web-a")));
        cluster.settle();
        assert_eq!(allowed(cluster), 0);
    });
    expect![[r#"
        patch status poddisruptionbudgets.policy/default/b
        patch status poddisruptionbudgets.policy/default/b
        patch status poddisruptionbudgets.policy/default/b
    "#]]
    .assert_eq(&actions);
}
