//! Tests of which nodes receive a ClusterTrustBundle.

use super::*;

fn bundle(name: &str) -> Value {
    json!({"apiVersion": "certificates.k8s.io/v1beta1", "kind": "ClusterTrustBundle", "metadata": {"name": name},
        "spec": {"trustBundle": "x"}})
}

fn pod_with(name: &str, node: &str, bundle: &Value) -> Value {
    let sources = json!([{"clusterTrustBundle": bundle}]);
    with(pod(name, node, name), "/spec/volumes", json!([{"name": "v", "projected": {"sources": sources}}]))
}

/// Describes each message: the node, the bundle, and whether the bundle exists.
fn bundle_updates(outgoing: &[Outgoing]) -> Vec<String> {
    let line = |sent: &Outgoing| match (&sent.to, &sent.message) {
        (Recipient::One(node), Message::ReferenceChanged(changed)) => {
            let reference = changed.reference.as_ref().unwrap();
            let state = if reference.json.is_empty() { "gone" } else { "there" };
            format!("{node}: {} {state}", reference.name)
        }
        other => panic!("{other:?}"),
    };
    outgoing.iter().map(line).collect()
}

#[test]
fn bundles_are_sent_to_nodes_whose_pods_refer_to_them() {
    let mut scenario = scenario();
    scenario.put(bundle("suppliers"), expect![""]);
    scenario.put(bundle("shop.example:internal:v1"), expect![""]);
    scenario.put(
        pod_with("a", "n1", &json!({"signerName": "shop.example/internal", "path": "ca.pem"})),
        expect![[r#"
            n1: assigned "a"@3 ["ClusterTrustBundle shop.example:internal:v1@2"]
        "#]],
    );
    scenario.put(
        pod_with("b", "n2", &json!({"name": "suppliers", "path": "ca.pem"})),
        expect![[r#"
            n2: assigned "b"@4 ["ClusterTrustBundle suppliers@1"]
        "#]],
    );
    let renewed = scenario.put_at(0, bundle("shop.example:internal:v2"));
    assert_eq!(bundle_updates(&renewed), ["n1: shop.example:internal:v2 there"]);
    assert_eq!(scenario.put_at(0, bundle("shop.example:other:v1")), []);
    let deleted = scenario.delete_at(0, Resource::TRUST_BUNDLES, "suppliers");
    assert_eq!(bundle_updates(&deleted), ["n2: suppliers gone"]);
}
