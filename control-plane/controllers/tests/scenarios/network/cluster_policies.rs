//! The `Accepted` condition of ClusterNetworkPolicies.

use serde_json::Value;

use super::*;
use crate::support::crash::assert_crash_consistent;

/// Returns a policy that allows egress to this peer.
fn policy(name: &str, peer: Value) -> Value {
    let rule = json!({"action": "Accept", "to": [peer]});
    json!({
        "apiVersion": "policy.networking.k8s.io/v1alpha2", "kind": "ClusterNetworkPolicy", "metadata": {"name": name},
        "spec": {"tier": "Admin", "priority": 1, "subject": {"namespaces": {}}, "egress": [rule]},
    })
}

fn unsupported_policy() -> Value {
    policy("odd", json!({"domainNames": ["example.org"]}))
}

#[test]
fn status_reports_unsupported_fields() {
    let mut cluster = Cluster::of([policy("fine", json!({"namespaces": {}})), unsupported_policy()]);
    check(
        &cluster,
        Controller::ClusterPolicy,
        &reference(&unsupported_policy()),
        expect![[r#"
            patch status clusternetworkpolicies.policy.networking.k8s.io/odd@3 {"status":{"conditions":[{"lastTransitionTime":"2030-01-01T00:00:00Z","message":"egress[0]: domainNames is not supported; the rule allows no traffic","observedGeneration":1,"reason":"UnsupportedValue","status":"False","type":"Accepted"}]}}
        "#]],
    );
    cluster.settle();
    let condition = |name: &str| {
        let policy = cluster.get(&ObjectRef::cluster(Resource::CLUSTER_POLICIES, name)).unwrap();
        let condition = &policy["status"]["conditions"][0];
        ["type", "status", "message"].map(|field| condition[field].as_str().unwrap_or_default().to_owned())
    };
    assert_eq!(condition("fine"), ["Accepted", "True", ""]);
    let message = "egress[0]: domainNames is not supported; the rule allows no traffic";
    assert_eq!(condition("odd"), ["Accepted", "False", message]);
}

#[test]
fn changed_policy_is_reevaluated_across_leader_changes() {
    let actions = assert_crash_consistent(&[Resource::CLUSTER_POLICIES], &|| vec![unsupported_policy()], &|cluster| {
        cluster.settle();
        cluster
            .edit(&reference(&unsupported_policy()), json!({"spec": policy("odd", json!({"namespaces": {}}))["spec"]}));
        cluster.settle();
        let policy = cluster.get(&reference(&unsupported_policy())).unwrap();
        let condition = &policy["status"]["conditions"][0];
        assert_eq!((&condition["status"], &condition["observedGeneration"]), (&json!("True"), &json!(2)));
    });
    expect![[r#"
        patch status clusternetworkpolicies.policy.networking.k8s.io/odd
        patch status clusternetworkpolicies.policy.networking.k8s.io/odd
    "#]]
    .assert_eq(&actions);
}
