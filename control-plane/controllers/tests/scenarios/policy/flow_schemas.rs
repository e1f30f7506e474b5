//! The `Dangling` condition of FlowSchemas.

use serde_json::Value;

use super::*;
use crate::support::crash::assert_crash_consistent;

const API_VERSION: &str = "flowcontrol.apiserver.k8s.io/v1";

fn level() -> Value {
    json!({"apiVersion": API_VERSION, "kind": "PriorityLevelConfiguration", "metadata": {"name": "low"}})
}

fn schema() -> Value {
    json!({
        "apiVersion": API_VERSION, "kind": "FlowSchema", "metadata": {"name": "s"},
        "spec": {"priorityLevelConfiguration": {"name": "low"}},
    })
}

#[test]
fn flow_schema_without_its_priority_level_is_dangling() {
    let name = reference(&schema());
    let mut cluster = Cluster::of([schema()]);
    check(
        &cluster,
        Controller::FlowSchema,
        &name,
        expect![[r#"
        patch status flowschemas.flowcontrol.apiserver.k8s.io/s@2 {"status":{"conditions":[{"lastTransitionTime":"2030-01-01T00:00:00Z","message":"This FlowSchema references the PriorityLevelConfiguration object named \"low\" but there is no such object","reason":"NotFound","status":"True","type":"Dangling"}]}}
    "#]],
    );
    cluster.settle();
    cluster.create(level()).unwrap();
    check(
        &cluster,
        Controller::FlowSchema,
        &name,
        expect![[r#"
        patch status flowschemas.flowcontrol.apiserver.k8s.io/s@3 {"status":{"conditions":[{"lastTransitionTime":"2030-01-01T00:00:00Z","message":"This FlowSchema references the PriorityLevelConfiguration object named \"low\" and it exists","reason":"Found","status":"False","type":"Dangling"}]}}
    "#]],
    );
    cluster.settle();
    check(
        &cluster,
        Controller::FlowSchema,
        &name,
        expect![[r#"
        nothing
    "#]],
    );
}

#[test]
fn dangling_condition_is_updated_across_leader_changes() {
    let actions = assert_crash_consistent(&[Resource::FLOW_SCHEMAS], &|| vec![schema()], &|cluster| {
        cluster.settle();
        cluster.create(level()).unwrap();
        cluster.settle();
    });
    expect![[r#"
        patch status flowschemas.flowcontrol.apiserver.k8s.io/s
        patch status flowschemas.flowcontrol.apiserver.k8s.io/s
    "#]]
    .assert_eq(&actions);
}
