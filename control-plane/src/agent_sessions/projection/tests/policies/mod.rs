//! Tests of the NetworkPolicy updates sent to nodes: short scenarios, and random ones checked against a reference
//! implementation.

use super::*;

mod matrix;
mod received;
mod reference;

fn labelled(name: &str, node: &str, app: &str, address: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": name, "namespace": "shop", "uid": format!("u-{name}"), "labels": {"app": app}},
        "spec": {"nodeName": node, "containers": [{"name": "c"}]}, "status": {"podIP": address}})
}

fn policy(name: &str, app: &str, from: &str) -> Value {
    json!({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": name, "namespace": "shop"},
        "spec": {"podSelector": {"matchLabels": {"app": app}}, "policyTypes": ["Ingress"],
            "ingress": [{"from": [{"podSelector": {"matchLabels": {"app": from}}}]}]}})
}

#[test]
fn only_nodes_of_selected_pods_get_updates_and_only_deltas() {
    let mut scenario = scenario();
    scenario.put_at(0, labelled("client", "n2", "client", "10.42.2.1"));
    scenario.put(policy("web", "web", "client"), expect![""]);
    scenario.put(
        labelled("web", "n1", "web", ""),
        expect![[r#"
            n1: network 3 policy web for ["u-web"] from ["10.42.2.1"] to []
            n1: assigned "web"@3 []
        "#]],
    );
    scenario.put(labelled("web", "n1", "web", "10.42.1.1"), expect![""]);
    scenario.put(
        labelled("other", "n2", "client", "10.42.2.2"),
        expect![[r#"
            n1: network 5 peers of web 0 +["10.42.2.2"] -[]
            n2: assigned "other"@5 []
        "#]],
    );
    scenario.put(
        labelled("web-2", "n1", "web", ""),
        expect![[r#"
            n1: network 6 policy web for ["u-web-2"] not []
            n1: assigned "web-2"@6 []
        "#]],
    );
    scenario.delete(
        Resource::PODS,
        "web",
        expect![[r#"
            n1: removed web u-web
            n1: network 7 policy web for [] not ["u-web"]
        "#]],
    );
    scenario.delete(
        Resource::NETWORK_POLICIES,
        "web",
        expect![[r#"
            n1: network 8 policy web removed
        "#]],
    );
}

/// A node may acknowledge each message separately, so only the last carries the change's generation. The pod is sent
/// after it.
#[test]
fn pod_is_sent_after_all_its_policies() {
    let mut scenario = scenario();
    scenario.put_at(0, policy("a", "web", "client"));
    scenario.put_at(0, policy("b", "web", "client"));
    scenario.put(
        labelled("web", "n1", "web", ""),
        expect![[r#"
        n1: network 2 policy a for ["u-web"] from [""] to []
        n1: network 3 policy b for ["u-web"] from [""] to []
        n1: assigned "web"@3 []
    "#]],
    );
}

#[test]
fn pod_moving_between_policies_is_never_unprotected() {
    let mut scenario = scenario();
    scenario.put_at(0, policy("a", "web", "client"));
    scenario.put_at(0, policy("b", "api", "client"));
    scenario.put_at(0, labelled("web", "n1", "web", ""));
    scenario.put(
        labelled("web", "n1", "api", ""),
        expect![[r#"
            n1: network 3 policy b for ["u-web"] from [""] to []
            n1: network 4 policy a removed
            n1: assigned "web"@4 []
        "#]],
    );
}

#[test]
fn cluster_policies_are_sent_to_the_nodes_of_their_pods() {
    let mut scenario = scenario();
    let selector = json!({"matchLabels": {"app": "web"}});
    let rule = json!({"action": "Deny", "to": [{"nodes": {}}]});
    let guard = json!({"apiVersion": "policy.networking.k8s.io/v1alpha2", "kind": "ClusterNetworkPolicy",
        "metadata": {"name": "guard"}, "spec": {"tier": "Baseline", "priority": 7, "egress": [rule],
            "subject": {"pods": {"namespaceSelector": {}, "podSelector": selector}}}});
    scenario.put(guard, expect![""]);
    scenario.put(
        labelled("web", "n1", "web", ""),
        expect![[r#"
            n1: network 2 baseline 7 policy guard for ["u-web"] from [] to [""]
            n1: assigned "web"@2 []
        "#]],
    );
    let node = json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n2"},
        "status": {"addresses": [{"type": "InternalIP", "address": "192.0.2.2"}]}});
    scenario.put(
        node,
        expect![[r#"
            n1: network 3 peers of guard 0 +["192.0.2.2"] -[]
        "#]],
    );
    scenario.delete(
        Resource::CLUSTER_POLICIES,
        "guard",
        expect![[r#"
            n1: network 4 policy guard removed
        "#]],
    );
}
