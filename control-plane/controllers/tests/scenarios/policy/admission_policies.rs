//! Type checking of ValidatingAdmissionPolicy expressions.

use serde_json::Value;

use super::*;
use crate::support::crash::assert_crash_consistent;

fn policy(spec: Value) -> Value {
    let rules = json!([
        {"apiGroups": ["apps"], "apiVersions": ["v1"], "operations": ["*"], "resources": ["statefulsets", "deployments"]},
        {"apiGroups": [""], "apiVersions": ["*"], "operations": ["*"], "resources": ["pods"]},
    ]);
    let mut policy = json!({
        "apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingAdmissionPolicy", "metadata": {"name": "p"},
        "spec": {"matchConstraints": {"resourceRules": rules}},
    });
    policy["spec"].as_object_mut().unwrap().extend(spec.as_object().unwrap().clone());
    policy
}

#[test]
fn type_errors_are_reported_in_the_status() {
    let policy = policy(json!({
        "paramKind": {"apiVersion": "v1", "kind": "ConfigMap"},
        "variables": [{"name": "wanted", "expression": "object.spec.replicas"}],
        "validations": [
            {"expression": "variables.wanted < 5 && object.metadata.labels['a'] == params.data.b"},
            {"expression": "object.spec.strategy.type == 'Recreate'", "messageExpression": "'not ' + string(object.spec.replicas)"},
            {"expression": "variables.wanted == 'five'"},
        ],
    }));
    check(
        &Cluster::of([policy.clone()]),
        Controller::PolicyTypes,
        &reference(&policy),
        expect![[r#"
        patch status validatingadmissionpolicies.admissionregistration.k8s.io/p@2 {"status":{"observedGeneration":1,"typeChecking":{"expressionWarnings":[{"fieldRef":"spec.validations[1].expression","warning":"apps/v1, Kind=StatefulSet: ERROR: <input>:1:12: undefined field 'strategy'\n | object.spec.strategy.type == 'Recreate'\n | ...........^\n"},{"fieldRef":"spec.validations[2].expression","warning":"apps/v1, Kind=Deployment: ERROR: <input>:1:18: found no matching overload for '_==_' applied to '(int, string)'\n | variables.wanted == 'five'\n | .................^\n\napps/v1, Kind=StatefulSet: ERROR: <input>:1:18: found no matching overload for '_==_' applied to '(int, string)'\n | variables.wanted == 'five'\n | .................^\n"}]}}}
    "#]],
    );
}

#[test]
fn policy_is_type_checked_once_per_generation() {
    let policy = policy(json!({"validations": [{"expression": "object.spec.replicas < 5"}]}));
    let (mut cluster, name) = (Cluster::of([policy.clone()]), reference(&policy));
    check(
        &cluster,
        Controller::PolicyTypes,
        &name,
        expect![[r#"
        patch status validatingadmissionpolicies.admissionregistration.k8s.io/p@2 {"status":{"observedGeneration":1,"typeChecking":{"expressionWarnings":null}}}
    "#]],
    );
    cluster.edit(&name, json!({"status": {"observedGeneration": 1, "typeChecking": {}}}));
    check(
        &cluster,
        Controller::PolicyTypes,
        &name,
        expect![[r#"
        nothing
    "#]],
    );
}

#[test]
fn changed_policy_is_rechecked_across_leader_changes() {
    let [valid, invalid] = ["object.spec.replicas < 5", "object.spec.replicas == 'five'"]
        .map(|expression| policy(json!({"validations": [{"expression": expression}]})));
    let actions = assert_crash_consistent(&[Resource::VALIDATING_POLICIES], &|| vec![invalid.clone()], &|cluster| {
        cluster.settle();
        cluster.edit(&reference(&valid), json!({"spec": valid["spec"]}));
        cluster.settle();
        let status = &cluster.get(&reference(&valid)).unwrap()["status"];
        assert_eq!(*status, json!({"observedGeneration": 2, "typeChecking": {}}));
    });
    expect![[r#"
        patch status validatingadmissionpolicies.admissionregistration.k8s.io/p
        patch status validatingadmissionpolicies.admissionregistration.k8s.io/p
    "#]]
    .assert_eq(&actions);
}
