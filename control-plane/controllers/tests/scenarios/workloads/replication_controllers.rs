//! ReplicationControllers: the ReplicaSet behaviour, with a plain label map as the selector.

use super::*;
use crate::support::crash::assert_crash_consistent;

fn web(replicas: i64) -> serde_json::Value {
    json!({
        "apiVersion": "v1", "kind": "ReplicationController",
        "metadata": {"name": "web", "namespace": "default", "uid": "uid-of-web"},
        "spec": {
            "replicas": replicas, "selector": {"app": "web"},
            "template": {
                "metadata": {"labels": {"app": "web"}}, "spec": {"containers": [{"name": "main", "image": "shop"}]},
            },
        },
    })
}

fn name() -> ObjectRef {
    ObjectRef::new(Resource::REPLICATION_CONTROLLERS, "default", "web")
}

#[test]
fn creates_missing_pods_and_adopts_matching_orphans() {
    let cluster = Cluster::of([web(2), pod("orphan", "web", json!({})), pod("stranger", "db", json!({}))]);
    check(
        &cluster,
        Controller::ReplicationController,
        &name(),
        expect![[r#"
        patch pods/default/orphan@3 {"metadata":{"ownerReferences":[{"apiVersion":"v1","blockOwnerDeletion":true,"controller":true,"kind":"ReplicationController","name":"web","uid":"uid-of-web"}]}}
        create pods/default/web-fhwng {"metadata":{"labels":{"app":"web"}},"spec":{"containers":[{"image":"shop","name":"main"}]}}
        then emit event replicationcontrollers/default/web Normal SuccessfulCreate: Created pod: web-fhwng
        patch status replicationcontrollers/default/web@2 {"status":{"availableReplicas":0,"fullyLabeledReplicas":1,"observedGeneration":1,"readyReplicas":0,"replicas":1}}
    "#]],
    );
}

#[test]
fn follows_scale_changes_and_pod_readiness() {
    assert_crash_consistent(&[Resource::REPLICATION_CONTROLLERS], &|| vec![web(3)], &|cluster| {
        cluster.settle();
        assert_eq!(cluster.all(Resource::PODS).len(), 3);
        cluster.edit(&name(), json!({"spec": {"replicas": 1}}));
        cluster.settle();
        assert_eq!(cluster.all(Resource::PODS).len(), 1);
        let pod = reference(cluster.all(Resource::PODS)[0]);
        cluster.edit(&pod, running("n1", "10.42.0.1"));
        cluster.settle();
        let status = &cluster.get(&name()).unwrap()["status"];
        assert_eq!((&status["replicas"], &status["readyReplicas"]), (&json!(1), &json!(1)));
    });
}
