//! Tests of when ResourceClaim changes are sent to nodes.

use super::*;

fn pod_with(name: &str, claim: &Value) -> Value {
    let claims = json!([{"name": "gpu", "resourceClaimTemplateName": "gpu"}, claim]);
    with(pod(name, "n1", name), "/spec/resourceClaims", claims)
}

fn resource_claim(status: &Value) -> Value {
    json!({"apiVersion": "resource.k8s.io/v1", "kind": "ResourceClaim",
        "metadata": {"name": "shared", "namespace": "shop", "uid": "c1"}, "spec": {}, "status": status})
}

#[test]
fn pod_is_resent_when_its_claim_is_allocated_or_reserved() {
    let mut scenario = scenario();
    let shared = json!({"name": "more", "resourceClaimName": "shared"});
    scenario.put_at(0, pod_with("a", &shared));
    scenario.put_at(0, pod_with("b", &shared));
    scenario.put(
        resource_claim(&json!({})),
        expect![[r#"
            n1: assigned "a"@1 [] claims shared c1 without devices
            n1: assigned "b"@2 [] claims shared c1 without devices
        "#]],
    );
    let results = json!([{"driver": "d.example.com", "device": "0"}, {"driver": "d.example.com", "device": "1"}]);
    let mut status = json!({"allocation": {"devices": {"results": results}}, "reservedFor": [{"uid": "a"}]});
    scenario.put(
        resource_claim(&status),
        expect![[r#"
            n1: assigned "a"@1 [] claims shared c1 from ["d.example.com"], reserved
            n1: assigned "b"@2 [] claims shared c1 from ["d.example.com"]
        "#]],
    );
    status["reservedFor"] = json!([{"uid": "a"}, {"uid": "b"}]);
    scenario.put(
        resource_claim(&status),
        expect![[r#"
            n1: assigned "b"@2 [] claims shared c1 from ["d.example.com"], reserved
        "#]],
    );
    status["devices"] = json!([{"driver": "d.example.com", "device": "0"}]);
    scenario.put(resource_claim(&status), expect![""]);
    scenario.delete(Resource::DEVICE_CLAIMS, "shared", expect![""]);
}

#[test]
fn pod_is_resent_when_a_claim_is_created_for_it() {
    let mut scenario = scenario();
    let claim = with(resource_claim(&json!({})), "/metadata/name", json!("a-gpu-x7k2p"));
    let owner = json!([{"apiVersion": "v1", "kind": "Pod", "name": "a", "uid": "a", "controller": true}]);
    scenario.put_at(0, with(claim, "/metadata/ownerReferences", owner));
    let waiting = pod_with("a", &json!({"name": "more", "resourceClaimName": "none"}));
    scenario.put_at(0, waiting.clone());
    let status = json!({"resourceClaimStatuses": [{"name": "gpu", "resourceClaimName": "a-gpu-x7k2p"}]});
    scenario.put(
        with(waiting, "/status", status),
        expect![[r#"
            n1: assigned "a"@3 [] claims a-gpu-x7k2p c1 of a without devices
        "#]],
    );
}
