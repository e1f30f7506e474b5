//! ResourceQuotas: existing objects are counted once; after that, each write updates the usage.

use serde_json::Value;

use super::*;
use crate::support::crash::assert_crash_consistent;

fn quota(hard: Value) -> Value {
    json!({"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "q", "namespace": "default"},
        "spec": {"hard": hard}})
}

fn name() -> ObjectRef {
    ObjectRef::new(Resource::RESOURCE_QUOTAS, "default", "q")
}

fn with_pods() -> Vec<Value> {
    let mut elsewhere = pod("c", "web", json!({}));
    elsewhere["metadata"]["namespace"] = json!("shop");
    vec![quota(json!({"pods": "3"})), pod("a", "web", json!({})), pod("b", "web", json!({})), elsewhere]
}

#[test]
fn new_quota_counts_the_objects_in_its_namespace() {
    check(
        &Cluster::of(with_pods()),
        Controller::ResourceQuota,
        &name(),
        expect![[r#"
            patch status resourcequotas/default/q@2 {"status":{"hard":{"pods":"3"},"used":{"pods":"2"}}}
        "#]],
    );
}

#[test]
fn changed_quota_is_recounted_across_leader_changes() {
    let actions = assert_crash_consistent(&[Resource::RESOURCE_QUOTAS], &with_pods, &|cluster| {
        cluster.settle();
        cluster.edit(&name(), json!({"spec": {"hard": {"pods": null, "configmaps": "1"}}}));
        cluster.settle();
        let status = json!({"hard": {"configmaps": "1"}, "used": {"configmaps": "0"}});
        assert_eq!(cluster.get(&name()).unwrap()["status"], status);
    });
    expect![[r#"
        patch status resourcequotas/default/q
        patch status resourcequotas/default/q
    "#]]
    .assert_eq(&actions);
}
