//! Deployments: rollouts, scaling and revision history.

use super::*;

fn web() -> ObjectRef {
    ObjectRef::new(Resource::DEPLOYMENTS, "default", "web")
}

/// Returns a cluster with a Deployment whose first template has rolled out, and the reference to its ReplicaSet.
fn rolled_out(replicas: i64) -> (Cluster, ObjectRef) {
    let mut cluster = Cluster::of([deployment("web", replicas, "shop:1")]);
    settle(&mut cluster);
    let set = reference(cluster.all(Resource::REPLICA_SETS)[0]);
    (cluster, set)
}

/// Reconciles the Deployment until it has no more actions, making each ReplicaSet's pods available immediately.
fn settle(cluster: &mut Cluster) {
    for _ in 0..50 {
        make_available(cluster);
        let key = xebec_controllers::Key::new(Controller::Deployment, web());
        let actions = cluster.reconcile_key(&key).actions;
        if actions.is_empty() {
            return;
        }
        actions.iter().for_each(|action| cluster.apply_action(action).unwrap());
    }
    panic!("the Deployment did not converge");
}

fn make_available(cluster: &mut Cluster) {
    let sets: Vec<_> = cluster.all(Resource::REPLICA_SETS).into_iter().cloned().collect();
    for set in sets {
        let (n, generation) = (&set["spec"]["replicas"], &set["metadata"]["generation"]);
        let status = json!({"status": {
            "replicas": n, "readyReplicas": n, "availableReplicas": n, "observedGeneration": generation,
        }});
        if set["status"]["replicas"] != *n {
            cluster.edit(&reference(&set), status);
        }
    }
}

fn new_image(cluster: &mut Cluster, image: &str) {
    let containers = json!([{"name": "main", "image": image}]);
    cluster.edit(&web(), json!({"spec": {"template": {"spec": {"containers": containers}}}}));
}

#[test]
fn creates_the_first_replica_set() {
    let cluster = Cluster::of([deployment("web", 6, "shop:1")]);
    check(
        &cluster,
        Controller::Deployment,
        &web(),
        expect![[r#"
        create replicasets.apps/default/web-vmhrsq26vj {"metadata":{"annotations":{"deployment.kubernetes.io/desired-replicas":"6","deployment.kubernetes.io/max-replicas":"8","deployment.kubernetes.io/revision":"1"},"labels":{"app":"web","pod-template-hash":"vmhrsq26vj"}},"spec":{"minReadySeconds":0,"replicas":6,"selector":{"matchLabels":{"app":"web","pod-template-hash":"vmhrsq26vj"}},"template":{"metadata":{"labels":{"app":"web","pod-template-hash":"vmhrsq26vj"}},"spec":{"containers":[{"image":"shop:1","name":"main"}]}}}}
        then emit event deployments.apps/default/web Normal ScalingReplicaSet: Scaled up replica set web-vmhrsq26vj from 0 to 6
        patch status deployments.apps/default/web@2 {"status":{"availableReplicas":0,"conditions":[{"lastTransitionTime":"2030-01-01T00:00:00Z","lastUpdateTime":"2030-01-01T00:00:00Z","message":"Deployment does not have minimum availability.","reason":"MinimumReplicasUnavailable","status":"False","type":"Available"}],"observedGeneration":1,"readyReplicas":0,"replicas":0,"terminatingReplicas":0,"unavailableReplicas":0,"updatedReplicas":0}}
    "#]],
    );
}

#[test]
fn does_nothing_when_up_to_date() {
    let (cluster, _) = rolled_out(6);
    check(
        &cluster,
        Controller::Deployment,
        &web(),
        expect![[r#"
        nothing
    "#]],
    );
}

#[test]
fn new_template_gets_a_replica_set_sized_to_max_surge() {
    let (mut cluster, _) = rolled_out(6);
    new_image(&mut cluster, "shop:2");
    check(
        &cluster,
        Controller::Deployment,
        &web(),
        expect![[r#"
        create replicasets.apps/default/web-mmv9fdqwtm {"metadata":{"annotations":{"deployment.kubernetes.io/desired-replicas":"6","deployment.kubernetes.io/max-replicas":"8","deployment.kubernetes.io/revision":"2"},"labels":{"app":"web","pod-template-hash":"mmv9fdqwtm"}},"spec":{"minReadySeconds":0,"replicas":2,"selector":{"matchLabels":{"app":"web","pod-template-hash":"mmv9fdqwtm"}},"template":{"metadata":{"labels":{"app":"web","pod-template-hash":"mmv9fdqwtm"}},"spec":{"containers":[{"image":"shop:2","name":"main"}]}}}}
        then emit event deployments.apps/default/web Normal ScalingReplicaSet: Scaled up replica set web-mmv9fdqwtm from 0 to 2
        patch status deployments.apps/default/web@8 {"status":{"conditions":[{"lastTransitionTime":"2030-01-01T00:00:00Z","lastUpdateTime":"2030-01-01T00:00:00Z","message":"Deployment has minimum availability.","reason":"MinimumReplicasAvailable","status":"True","type":"Available"},{"lastTransitionTime":"2030-01-01T00:00:00Z","lastUpdateTime":"2030-01-01T00:00:00Z","message":"Deployment \"web\" is progressing.","reason":"ReplicaSetUpdated","status":"True","type":"Progressing"}],"observedGeneration":2,"updatedReplicas":0}}
        again in 600s
    "#]],
    );
}

#[test]
fn scale_down_of_old_pods_respects_max_unavailable() {
    let (mut cluster, _) = rolled_out(6);
    new_image(&mut cluster, "shop:2");
    for _ in 0..3 {
        let key = xebec_controllers::Key::new(Controller::Deployment, web());
        let actions = cluster.reconcile_key(&key).actions;
        actions.iter().for_each(|action| cluster.apply_action(action).unwrap());
    }
    // One old pod was removed, so the new set may grow by one. No new pod is available, so no more old pods may be
    // removed.
    check(
        &cluster,
        Controller::Deployment,
        &web(),
        expect![[r#"
        patch replicasets.apps/default/web-mmv9fdqwtm@9 {"metadata":{"annotations":{"deployment.kubernetes.io/desired-replicas":"6","deployment.kubernetes.io/max-replicas":"8"}},"spec":{"replicas":3}}
        then emit event deployments.apps/default/web Normal ScalingReplicaSet: Scaled up replica set web-mmv9fdqwtm from 2 to 3
        patch status deployments.apps/default/web@13 {"status":{"unavailableReplicas":1}}
        again in 600s
    "#]],
    );
}

#[test]
fn recreate_stops_everything_first_and_waits_for_the_last_pod() {
    let (mut cluster, old) = rolled_out(2);
    cluster.edit(&web(), json!({"spec": {"strategy": {"type": "Recreate", "rollingUpdate": null}}}));
    settle(&mut cluster);
    new_image(&mut cluster, "shop:2");
    check(
        &cluster,
        Controller::Deployment,
        &web(),
        expect![[r#"
        patch replicasets.apps/default/web-vmhrsq26vj@5 {"metadata":{"annotations":{"deployment.kubernetes.io/desired-replicas":"2","deployment.kubernetes.io/max-replicas":"2"}},"spec":{"replicas":0}}
        then emit event deployments.apps/default/web Normal ScalingReplicaSet: Scaled down replica set web-vmhrsq26vj from 2 to 0
        patch status deployments.apps/default/web@10 {"status":{"conditions":[{"lastTransitionTime":"2030-01-01T00:00:00Z","lastUpdateTime":"2030-01-01T00:00:00Z","message":"Deployment has minimum availability.","reason":"MinimumReplicasAvailable","status":"True","type":"Available"},{"lastTransitionTime":"2030-01-01T00:00:00Z","lastUpdateTime":"2030-01-01T00:00:00Z","message":"Deployment \"web\" is progressing.","reason":"ReplicaSetUpdated","status":"True","type":"Progressing"}],"observedGeneration":3,"updatedReplicas":0}}
        again in 600s
    "#]],
    );
    cluster.edit(&old, json!({"spec": {"replicas": 0}, "status": {"replicas": 0}}));
    let uid = cluster.get(&old).unwrap()["metadata"]["uid"].as_str().unwrap().to_owned();
    let last = with(running("n1", "10.42.0.1"), owned_by("ReplicaSet", &old.name, &uid));
    cluster.create(pod("last", "web", last)).unwrap();
    check(
        &cluster,
        Controller::Deployment,
        &web(),
        expect![[r#"
        patch status deployments.apps/default/web@10 {"status":{"conditions":[{"lastTransitionTime":"2030-01-01T00:00:00Z","lastUpdateTime":"2030-01-01T00:00:00Z","message":"Deployment has minimum availability.","reason":"MinimumReplicasAvailable","status":"True","type":"Available"},{"lastTransitionTime":"2030-01-01T00:00:00Z","lastUpdateTime":"2030-01-01T00:00:00Z","message":"Deployment \"web\" is progressing.","reason":"ReplicaSetUpdated","status":"True","type":"Progressing"}],"observedGeneration":3,"replicas":0,"updatedReplicas":0}}
        again in 600s
    "#]],
    );
    cluster.remove(&ObjectRef::new(Resource::PODS, "default", "last"));
    check(
        &cluster,
        Controller::Deployment,
        &web(),
        expect![[r#"
        create replicasets.apps/default/web-mmv9fdqwtm {"metadata":{"annotations":{"deployment.kubernetes.io/desired-replicas":"2","deployment.kubernetes.io/max-replicas":"2","deployment.kubernetes.io/revision":"2"},"labels":{"app":"web","pod-template-hash":"mmv9fdqwtm"}},"spec":{"minReadySeconds":0,"replicas":2,"selector":{"matchLabels":{"app":"web","pod-template-hash":"mmv9fdqwtm"}},"template":{"metadata":{"labels":{"app":"web","pod-template-hash":"mmv9fdqwtm"}},"spec":{"containers":[{"image":"shop:2","name":"main"}]}}}}
        then emit event deployments.apps/default/web Normal ScalingReplicaSet: Scaled up replica set web-mmv9fdqwtm from 0 to 2
        patch status deployments.apps/default/web@10 {"status":{"conditions":[{"lastTransitionTime":"2030-01-01T00:00:00Z","lastUpdateTime":"2030-01-01T00:00:00Z","message":"Deployment has minimum availability.","reason":"MinimumReplicasAvailable","status":"True","type":"Available"},{"lastTransitionTime":"2030-01-01T00:00:00Z","lastUpdateTime":"2030-01-01T00:00:00Z","message":"Deployment \"web\" is progressing.","reason":"ReplicaSetUpdated","status":"True","type":"Progressing"}],"observedGeneration":3,"replicas":0,"updatedReplicas":0}}
        again in 600s
    "#]],
    );
}

#[test]
fn a_paused_deployment_is_scaled_but_not_rolled() {
    let (mut cluster, _) = rolled_out(2);
    cluster.edit(&web(), json!({"spec": {"paused": true, "replicas": 3}}));
    new_image(&mut cluster, "shop:2");
    check(
        &cluster,
        Controller::Deployment,
        &web(),
        expect![[r#"
        patch replicasets.apps/default/web-vmhrsq26vj@5 {"metadata":{"annotations":{"deployment.kubernetes.io/desired-replicas":"3","deployment.kubernetes.io/max-replicas":"4"}},"spec":{"replicas":3}}
        then emit event deployments.apps/default/web Normal ScalingReplicaSet: Scaled up replica set web-vmhrsq26vj from 2 to 3
        patch status deployments.apps/default/web@9 {"status":{"conditions":[{"lastTransitionTime":"2030-01-01T00:00:00Z","lastUpdateTime":"2030-01-01T00:00:00Z","message":"Deployment does not have minimum availability.","reason":"MinimumReplicasUnavailable","status":"False","type":"Available"},{"lastTransitionTime":"2030-01-01T00:00:00Z","lastUpdateTime":"2030-01-01T00:00:00Z","message":"Deployment is paused","reason":"DeploymentPaused","status":"Unknown","type":"Progressing"}],"observedGeneration":3,"updatedReplicas":0}}
    "#]],
    );
}

#[test]
fn scaling_during_a_rollout_is_proportional() {
    let (mut cluster, _) = rolled_out(8);
    new_image(&mut cluster, "shop:2");
    for _ in 0..4 {
        let key = xebec_controllers::Key::new(Controller::Deployment, web());
        let actions = cluster.reconcile_key(&key).actions;
        actions.iter().for_each(|action| cluster.apply_action(action).unwrap());
    }
    cluster.edit(&web(), json!({"spec": {"replicas": 16}}));
    check(
        &cluster,
        Controller::Deployment,
        &web(),
        expect![[r#"
        patch replicasets.apps/default/web-vmhrsq26vj@12 {"metadata":{"annotations":{"deployment.kubernetes.io/desired-replicas":"16","deployment.kubernetes.io/max-replicas":"20"}},"spec":{"replicas":12}}
        then emit event deployments.apps/default/web Normal ScalingReplicaSet: Scaled up replica set web-vmhrsq26vj from 6 to 12
        patch replicasets.apps/default/web-mmv9fdqwtm@14 {"metadata":{"annotations":{"deployment.kubernetes.io/desired-replicas":"16","deployment.kubernetes.io/max-replicas":"20"}},"spec":{"replicas":8}}
        then emit event deployments.apps/default/web Normal ScalingReplicaSet: Scaled up replica set web-mmv9fdqwtm from 4 to 8
        patch status deployments.apps/default/web@16 {"status":{"conditions":[{"lastTransitionTime":"2030-01-01T00:00:00Z","lastUpdateTime":"2030-01-01T00:00:00Z","message":"Deployment does not have minimum availability.","reason":"MinimumReplicasUnavailable","status":"False","type":"Available"},{"lastTransitionTime":"2030-01-01T00:00:00Z","lastUpdateTime":"2030-01-01T00:00:00Z","message":"Deployment \"web\" is progressing.","reason":"ReplicaSetUpdated","status":"True","type":"Progressing"}],"observedGeneration":3,"unavailableReplicas":2}}
        again in 600s
    "#]],
    );
}

#[test]
fn history_beyond_the_limit_is_dropped() {
    let (mut cluster, _) = rolled_out(1);
    for image in ["shop:2", "shop:3"] {
        new_image(&mut cluster, image);
        settle(&mut cluster);
    }
    cluster.edit(&web(), json!({"spec": {"revisionHistoryLimit": 1}}));
    check(
        &cluster,
        Controller::Deployment,
        &web(),
        expect![[r#"
        delete replicasets.apps/default/web-vmhrsq26vj@15 Background
        patch status deployments.apps/default/web@26 {"status":{"observedGeneration":4}}
    "#]],
    );
}

#[test]
fn stalled_rollout_reports_progress_deadline_exceeded() {
    let mut cluster = Cluster::of([deployment("web", 1, "shop:1")]);
    for _ in 0..4 {
        let key = xebec_controllers::Key::new(Controller::Deployment, web());
        let actions = cluster.reconcile_key(&key).actions;
        actions.iter().for_each(|action| cluster.apply_action(action).unwrap());
    }
    cluster.now = 601;
    check(
        &cluster,
        Controller::Deployment,
        &web(),
        expect![[r#"
        patch status deployments.apps/default/web@6 {"status":{"conditions":[{"lastTransitionTime":"2030-01-01T00:00:00Z","lastUpdateTime":"2030-01-01T00:00:00Z","message":"Deployment does not have minimum availability.","reason":"MinimumReplicasUnavailable","status":"False","type":"Available"},{"lastTransitionTime":"2030-01-01T00:10:01Z","lastUpdateTime":"2030-01-01T00:10:01Z","message":"ReplicaSet \"web-vmhrsq26vj\" has timed out progressing.","reason":"ProgressDeadlineExceeded","status":"False","type":"Progressing"}]}}
    "#]],
    );
}
