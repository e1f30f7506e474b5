//! Tests of which nodes receive a pod, and the ConfigMaps and Secrets that it uses.

use super::*;

#[test]
fn pod_is_sent_when_bound_changed_or_removed_but_not_for_status_reports() {
    let mut scenario = scenario();
    scenario.store.0.insert("settings".into(), 7);
    scenario.put(pod("a", "", "u1"), expect![""]);
    scenario.put(
        pod("a", "n1", "u1"),
        expect![[r#"
            n1: assigned "a"@2 ["ConfigMap settings@7"]
        "#]],
    );
    let reported = with(pod("a", "n1", "u1"), "/status", json!({"phase": "Running"}));
    scenario.put(reported.clone(), expect![""]);
    let ready = json!({"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]});
    scenario.put(
        with(reported, "/status", ready),
        expect![[r#"
            n1: assigned "a"@4 ["ConfigMap settings@7"]
        "#]],
    );
    scenario.put(
        pod("a", "n1", "u2"),
        expect![[r#"
            n1: removed a u1
            n1: assigned "a"@5 ["ConfigMap settings@7"]
        "#]],
    );
    scenario.delete(
        Resource::PODS,
        "a",
        expect![[r#"
            n1: removed a u2
        "#]],
    );
}

#[test]
fn pod_is_resent_when_a_readiness_gate_changes() {
    let mut scenario = scenario();
    let gates = json!([{"conditionType": "example.com/served"}]);
    let gated = with(pod("a", "n1", "u1"), "/spec/readinessGates", gates);
    let with_gate = |status: &str| {
        let conditions = json!([{"type": "example.com/served", "status": status}]);
        with(gated.clone(), "/status", json!({"phase": "Running", "conditions": conditions}))
    };
    scenario.put_at(0, gated.clone());
    scenario.put(with_gate("False"), expect![""]);
    scenario.put(
        with_gate("True"),
        expect![[r#"
            n1: assigned "a"@3 []
        "#]],
    );
    scenario.put(
        with_gate("False"),
        expect![[r#"
            n1: assigned "a"@4 []
        "#]],
    );
}

#[test]
fn ephemeral_container_is_sent_with_its_references() {
    let mut scenario = scenario();
    scenario.store.0.insert("tools".into(), 5);
    scenario.put_at(0, pod("a", "n1", "u1"));
    let debugger = json!([{"name": "look", "image": "i", "envFrom": [{"configMapRef": {"name": "tools"}}]}]);
    scenario.put(
        with(pod("a", "n1", "u1"), "/spec/ephemeralContainers", debugger),
        expect![[r#"
            n1: assigned "a"@2 ["ConfigMap tools@5"]
        "#]],
    );
}

#[test]
fn pod_is_sent_with_its_runtime_class_handler() {
    let mut scenario = scenario();
    scenario.store.0.insert("gvisor".into(), 1);
    let with_class = |class: &str| with(pod("a", "n1", "u1"), "/spec/runtimeClassName", json!(class));
    scenario.put(
        with_class("gvisor"),
        expect![[r#"
            n1: assigned "a"@1 [] in gvisor-1
        "#]],
    );
    scenario.put(
        with_class("gone"),
        expect![[r#"
            n1: assigned "a"@2 []
        "#]],
    );
}

#[test]
fn references_are_sent_only_to_nodes_that_use_them() {
    let mut scenario = scenario();
    scenario.put_at(0, pod("a", "n1", "u1"));
    scenario.put_at(0, pod("b", "n1", "u2"));
    scenario.put_at(0, pod("c", "n2", "u3"));
    let settings =
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "settings", "namespace": "shop"}});
    scenario.put(
        settings.clone(),
        expect![[r#"
            n1: ConfigMap settings@4 110 bytes
            n2: ConfigMap settings@4 110 bytes
        "#]],
    );
    scenario.delete(
        Resource::PODS,
        "c",
        expect![[r#"
        n2: removed c u3
    "#]],
    );
    scenario.delete(
        Resource::CONFIG_MAPS,
        "settings",
        expect![[r#"
            n1: ConfigMap settings@6 0 bytes
        "#]],
    );
    scenario.put(with(settings, "/metadata/name", json!("unused")), expect![""]);
}

#[test]
fn pod_with_a_volume_does_not_overtake_a_held_deletion() {
    let volumes = json!([{"name": "data", "hostPath": {"path": "/data"}}]);
    let with_data = |name: &str, node: &str| with(pod(name, node, name), "/spec/volumes", volumes.clone());
    let mut scenario = scenario();
    let deleted = with(with_data("b", "n1"), "/metadata/deletionTimestamp", json!("2026-01-01T00:00:00Z"));
    for object in [with_data("b", "n1"), service(), slice(&[("b", true)]), deleted] {
        scenario.put_at(0, object);
    }
    assert_eq!(scenario.put_at(0, with_data("a", "n1")), []);
    assert_eq!(scenario.put_at(0, with_data("elsewhere", "n2")).len(), 1);
    assert_eq!(scenario.put_at(0, pod("stateless", "n1", "u")).len(), 1);
    scenario.release(9_999, 0, expect![""]);
    let expected = expect![[r#"
        n1: assigned "b"@4 terminating []
        n1: assigned "a"@5 []
    "#]];
    scenario.release(10_000, 0, expected);
}
