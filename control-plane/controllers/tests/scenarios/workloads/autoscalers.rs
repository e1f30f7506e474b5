//! HorizontalPodAutoscalers: the replica count for a given load, and the rate of scaling.

use serde_json::Value;
use xebec_controllers::state::{ContainerUsage, MetricQuery, MetricResult, MetricValue, PodUsage};
use xebec_controllers::{Action, metric_queries};

use super::*;
use crate::support::crash::assert_crash_consistent;

const MILLI: u64 = 1_000_000;

fn autoscaler(spec: Value) -> Value {
    let target = json!({"type": "Utilization", "averageUtilization": 50});
    let autoscaler = json!({
        "apiVersion": "autoscaling/v2", "kind": "HorizontalPodAutoscaler",
        "metadata": {"name": "web", "namespace": "default"},
        "spec": {
            "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}, "minReplicas": 1,
            "maxReplicas": 10, "metrics": [{"type": "Resource", "resource": {"name": "cpu", "target": target}}],
        },
        "status": {},
    });
    with(autoscaler, json!({ "spec": spec }))
}

fn web() -> ObjectRef {
    ObjectRef::new(Resource::AUTOSCALERS, "default", "web")
}

/// Returns a Deployment, its pods, which request 100m CPU each, and its autoscaler.
fn autoscaled_deployment(spec: Value, pods: usize) -> Vec<Value> {
    let requests = json!({"cpu": "100m", "memory": "100Mi"});
    let containers = json!([{"name": "main", "image": "shop", "resources": {"requests": requests}}]);
    let running_spec = with(running("n1", "10.42.0.1"), json!({"spec": {"containers": containers}}));
    let mut objects = vec![autoscaler(spec), deployment("web", i64::try_from(pods).unwrap(), "shop")];
    objects.extend((0..pods).map(|index| pod(&format!("web-{index}"), "web", running_spec.clone())));
    objects
}

/// Returns a cluster with one pod per load, in millicores; `None` means no measurement. The pods have run for an hour.
fn cluster_with_load(spec: Value, loads: &[Option<u64>]) -> Cluster {
    let mut cluster = Cluster::of(autoscaled_deployment(spec, loads.len()));
    cluster.now = 3600;
    measure(&mut cluster, loads);
    stub_metrics(&mut cluster, &Err("metrics unavailable".to_owned()));
    cluster
}

/// Sets this result for every metrics query, and returns the queries.
fn stub_metrics(cluster: &mut Cluster, result: &MetricResult) -> Vec<MetricQuery> {
    let queries = metric_queries(&cluster.state, at(cluster.now));
    cluster.state.set_metrics(queries.iter().map(|query| (query.clone(), result.clone())));
    queries.into_iter().collect()
}

fn measure(cluster: &mut Cluster, loads: &[Option<u64>]) {
    let usage = |(index, load): (usize, &Option<u64>)| {
        let (cpu_nanocores, memory_bytes) = ((*load)? * MILLI, 64 << 20);
        let containers = vec![ContainerUsage { name: "main".into(), cpu_nanocores, memory_bytes }];
        let pod = ObjectRef::new(Resource::PODS, "default", &format!("web-{index}"));
        Some((pod, PodUsage { cpu_nanocores, memory_bytes, containers }))
    };
    cluster.state.set_pod_usage(loads.iter().enumerate().filter_map(usage));
}

/// Reconciles once, applies the actions and returns the Deployment's desired replicas.
fn reconcile(cluster: &mut Cluster) -> i64 {
    let actions = cluster.reconcile_key(&Key::new(Controller::Autoscaler, web())).actions;
    actions.iter().for_each(|action| cluster.apply_action(action).unwrap());
    cluster.get(&ObjectRef::new(Resource::DEPLOYMENTS, "default", "web")).unwrap()["spec"]["replicas"].as_i64().unwrap()
}

/// Returns a condition's status and reason.
fn condition(cluster: &Cluster, name: &str) -> String {
    let conditions = cluster.get(&web()).unwrap()["status"]["conditions"].as_array().unwrap();
    let condition = conditions.iter().find(|condition| condition["type"] == name).unwrap();
    format!("{} {}", condition["status"].as_str().unwrap(), condition["reason"].as_str().unwrap())
}

#[test]
fn double_the_target_load_doubles_the_replicas() {
    let cluster = cluster_with_load(json!({}), &[Some(100), Some(100)]);
    check(
        &cluster,
        Controller::Autoscaler,
        &web(),
        expect![[r#"
            scale deployments.apps/default/web to 4
            then emit event horizontalpodautoscalers.autoscaling/default/web Normal SuccessfulRescale: New size: 4; reason: cpu resource utilization (percentage of request) above target
            and then patch status horizontalpodautoscalers.autoscaling/default/web@2 {"metadata":{"annotations":{"autoscaling.xebec.dev/history":"{\"recommended\":[[1893459600,2],[1893459600,4]],\"scaled\":[[1893459600,2]]}"}},"status":{"conditions":[{"lastTransitionTime":"2030-01-01T01:00:00Z","message":"the HPA controller was able to update the target scale to 4","reason":"SucceededRescale","status":"True","type":"AbleToScale"},{"lastTransitionTime":"2030-01-01T01:00:00Z","message":"the HPA was able to successfully calculate a replica count from cpu resource utilization (percentage of request)","reason":"ValidMetricFound","status":"True","type":"ScalingActive"},{"lastTransitionTime":"2030-01-01T01:00:00Z","message":"the desired count is within the acceptable range","reason":"DesiredWithinRange","status":"False","type":"ScalingLimited"}],"currentMetrics":[{"resource":{"current":{"averageUtilization":100,"averageValue":"100m"},"name":"cpu"},"type":"Resource"}],"currentReplicas":2,"desiredReplicas":4,"lastScaleTime":"2030-01-01T01:00:00Z"}}
            again in 15s
        "#]],
    );
}

#[test]
fn replica_count_follows_the_load() {
    let table: [(&[Option<u64>], i64, &str); 8] = [
        (&[Some(54), Some(55)], 2, "within the tolerance"),
        (&[Some(60), Some(60)], 3, "fractional replicas round up"),
        (&[Some(100), None], 2, "an unmeasured pod counts as idle when scaling up"),
        (&[Some(100), Some(100), None], 4, "one unmeasured pod of three does not reverse the direction"),
        (&[Some(10), None], 2, "an unmeasured pod counts as busy when scaling down"),
        (&[None, None], 2, "no metrics, no change"),
        (&[Some(900), Some(900)], 6, "at most four pods are added at once"),
        (&[Some(500), Some(500), Some(500), Some(500), Some(500), Some(500)], 10, "capped at maxReplicas"),
    ];
    for (loads, size, message) in table {
        assert_eq!(reconcile(&mut cluster_with_load(json!({}), loads)), size, "{message}");
    }
}

#[test]
fn pod_level_requests_override_container_requests() {
    let mut cluster = cluster_with_load(json!({}), &[Some(100), Some(100)]);
    for name in ["web-0", "web-1"] {
        let pod_level = json!({"spec": {"resources": {"requests": {"cpu": "200m"}}}});
        cluster.edit(&ObjectRef::new(Resource::PODS, "default", name), pod_level);
    }
    assert_eq!(reconcile(&mut cluster), 2);
}

#[test]
fn usage_of_a_starting_pod_is_ignored() {
    let mut cluster = cluster_with_load(json!({}), &[Some(60), Some(900)]);
    let just_created = json!({"metadata": {"creationTimestamp": at(3590).rfc3339()}});
    cluster.edit(&ObjectRef::new(Resource::PODS, "default", "web-1"), just_created);
    cluster.edit(
        &ObjectRef::new(Resource::PODS, "default", "web-1"),
        json!({"status": {"conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": at(3595).rfc3339()}]}}),
    );
    assert_eq!(reconcile(&mut cluster), 2);
}

#[test]
fn scale_down_waits_for_the_stabilization_window() {
    let mut cluster = cluster_with_load(json!({}), &[Some(50), Some(50), Some(50), Some(50)]);
    assert_eq!(reconcile(&mut cluster), 4);
    measure(&mut cluster, &[Some(10); 4]);
    let mut sizes = Vec::new();
    for _ in 0..21 {
        cluster.now += 15;
        sizes.push(reconcile(&mut cluster));
    }
    assert_eq!(sizes.iter().position(|size| *size == 1), Some(20), "{sizes:?}");
    assert!(sizes[..20].iter().all(|size| *size == 4));
}

#[test]
fn scaling_is_unaffected_by_leader_changes() {
    let key = Key::new(Controller::Autoscaler, web());
    let actions =
        assert_crash_consistent(&[Resource::DEPLOYMENTS], &|| autoscaled_deployment(json!({}), 2), &|cluster| {
            cluster.now = 3600;
            for load in std::iter::once(100).chain([10; 30]) {
                cluster.restart_leader_if_configured();
                measure(cluster, &[Some(load); 2]);
                let actions = cluster.reconcile_key(&key).actions;
                cluster.apply_actions(&key, &actions);
                cluster.now += 15;
            }
        });
    expect![[r#"
        scale deployments.apps/default/web to 4
        scale deployments.apps/default/web to 1
    "#]]
    .assert_eq(&actions);
}

#[test]
fn behavior_policies_limit_the_scaling_rate() {
    let behavior = json!({
        "scaleUp": {"policies": [{"type": "Pods", "value": 1, "periodSeconds": 60}], "selectPolicy": "Max"},
        "scaleDown": {"selectPolicy": "Disabled"},
    });
    let mut cluster = cluster_with_load(json!({ "behavior": behavior }), &[Some(900), Some(900)]);
    let mut sizes = vec![reconcile(&mut cluster)];
    assert_eq!(condition(&cluster, "ScalingLimited"), "True ScaleUpLimit");
    for _ in 0..5 {
        cluster.now += 15;
        sizes.push(reconcile(&mut cluster));
    }
    assert_eq!(sizes, [3, 3, 3, 3, 4, 4]);
    measure(&mut cluster, &[Some(1), Some(1)]);
    cluster.now += 600;
    reconcile(&mut cluster);
    cluster.now += 600;
    assert_eq!(reconcile(&mut cluster), 4, "scale-down is disabled");
}

#[test]
fn each_direction_has_its_own_tolerance_window_and_policies() {
    let policies = json!([{"type": "Pods", "value": 1, "periodSeconds": 60}, {"type": "Percent", "value": 50, "periodSeconds": 60}]);
    let down = |rules: Value| json!({"scaleDown": with(json!({"stabilizationWindowSeconds": 0}), rules)});
    // Six pods with the same load; the target is 50.
    let table = [
        (json!({}), 53, 6),
        (json!({"scaleUp": {"tolerance": "0.05"}}), 53, 7),
        (down(json!({})), 40, 5),
        (down(json!({"tolerance": "0.25"})), 40, 6),
        (json!({"scaleUp": {"stabilizationWindowSeconds": 60}}), 100, 6),
        (json!({"scaleUp": {"policies": policies, "selectPolicy": "Max"}}), 100, 9),
        (json!({"scaleUp": {"policies": policies, "selectPolicy": "Min"}}), 100, 7),
        (down(json!({"policies": policies, "selectPolicy": "Max"})), 1, 3),
        (down(json!({"policies": policies, "selectPolicy": "Min"})), 1, 5),
    ];
    for (behavior, load, size) in table {
        assert_eq!(
            reconcile(&mut cluster_with_load(json!({ "behavior": behavior }), &[Some(load); 6])),
            size,
            "{behavior} at {load}"
        );
    }
}

#[test]
fn scale_retried_after_a_failure_counts_towards_the_rate_limit() {
    let behavior = json!({"scaleUp": {"policies": [{"type": "Pods", "value": 1, "periodSeconds": 60}]}});
    let mut cluster = cluster_with_load(json!({ "behavior": behavior }), &[Some(900), Some(900)]);
    let key = Key::new(Controller::Autoscaler, web());
    cluster
        .state
        .record_result(&key, Some(ActionFailure { reason: "FailedUpdate", message: "denied by a webhook".into() }));
    let actions: Vec<Action> = cluster.reconcile_key(&key).actions;
    let actions = actions.iter().filter(|action| matches!(action, Action::Patch { .. }));
    actions.for_each(|action| cluster.apply_action(action).unwrap());
    assert_eq!(condition(&cluster, "AbleToScale"), "False FailedUpdateScale");
    assert_eq!(reconcile(&mut cluster), 3);
    assert_eq!(condition(&cluster, "AbleToScale"), "True SucceededRescale");
    cluster.state.record_result(&key, None);
    cluster.now += 15;
    assert_eq!(reconcile(&mut cluster), 3);
}

#[test]
fn highest_recommendation_wins_and_a_failed_metric_blocks_scale_down() {
    let average = json!({"type": "AverageValue", "averageValue": "32Mi"});
    let memory = json!({"type": "ContainerResource", "containerResource":
        {"name": "memory", "container": "main", "target": average}});
    let cpu = json!({"type": "Resource", "resource":
        {"name": "cpu", "target": {"type": "Utilization", "averageUtilization": 50}}});
    let queue = json!({"type": "External", "external": {"metric": {"name": "queue"}, "target": {"value": "1"}}});
    let both = json!({"metrics": [cpu, memory]});
    assert_eq!(
        reconcile(&mut cluster_with_load(both, &[Some(60), Some(60)])),
        4,
        "usage is 64 MiB against a target of 32 MiB"
    );
    let with_queue = json!({"metrics": [cpu, queue]});
    assert_eq!(reconcile(&mut cluster_with_load(with_queue.clone(), &[Some(60), Some(60)])), 3);
    let mut cluster = cluster_with_load(with_queue, &[Some(1), Some(1)]);
    let output = cluster.describe_reconcile(Controller::Autoscaler, &web());
    assert!(output.contains("Warning FailedGetExternalMetric: unable to get external metric queue"), "{output}");
    assert_eq!(reconcile(&mut cluster), 2);
    assert_eq!(condition(&cluster, "ScalingActive"), "False FailedGetExternalMetric");
}

#[test]
fn custom_and_external_metrics_are_queried_and_applied() {
    let pods = json!({"type": "Pods", "pods": {
        "metric": {"name": "hits", "selector": {"matchLabels": {"verb": "GET"}}},
        "target": {"type": "AverageValue", "averageValue": "10"},
    }});
    let ingress = json!({"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "name": "door"});
    let object = json!({"type": "Object", "object": {
        "describedObject": ingress, "metric": {"name": "requests"}, "target": {"type": "Value", "value": "100"},
    }});
    let external = json!({"type": "External", "external": {
        "metric": {"name": "queue"}, "target": {"type": "AverageValue", "averageValue": "30"},
    }});
    let at_pods =
        "custom.metrics.k8s.io/namespaces/default/pods/*/hits?labelSelector=app=web&metricLabelSelector=verb=GET";
    let at_object = "custom.metrics.k8s.io/namespaces/default/ingresses.networking.k8s.io/door/requests?";
    for (metric, path, values, size) in [
        (pods, at_pods, vec![("web-0", 30_000), ("web-1", 10_000)], 4),
        (object, at_object, vec![("door", 150_000)], 3),
        (external, "external.metrics.k8s.io/namespaces/default/queue?", vec![("", 90_000), ("", 5_000)], 4),
    ] {
        let mut cluster = cluster_with_load(json!({"metrics": [metric]}), &[Some(0), Some(0)]);
        let value = |(object, milli): (&str, i64)| MetricValue { object: object.to_owned(), milli };
        let queries = stub_metrics(&mut cluster, &Ok(values.into_iter().map(value).collect()));
        let to_url = |query: &MetricQuery| {
            let selectors: Vec<String> = query.selectors.iter().map(|(name, text)| format!("{name}={text}")).collect();
            format!("{}/{}?{}", query.group, query.path.join("/"), selectors.join("&"))
        };
        assert_eq!(queries.iter().map(to_url).collect::<Vec<_>>(), [path]);
        assert_eq!(reconcile(&mut cluster), size, "{path}");
        assert_eq!(condition(&cluster, "ScalingActive"), "True ValidMetricFound");
    }
}

#[test]
fn no_decision_before_the_first_metrics_query() {
    let queue = json!({"type": "External", "external": {"metric": {"name": "queue"}, "target": {"value": "1"}}});
    let mut cluster = cluster_with_load(json!({"metrics": [queue]}), &[Some(0)]);
    cluster.state.set_metrics([]);
    assert_eq!(cluster.describe_reconcile(Controller::Autoscaler, &web()), "again in 1s\n");
}

#[test]
fn two_autoscalers_for_one_target_do_not_scale_it() {
    let mut cluster = cluster_with_load(json!({}), &[Some(100), Some(100)]);
    cluster.create(with(autoscaler(json!({})), json!({"metadata": {"name": "twin"}}))).unwrap();
    assert_eq!(reconcile(&mut cluster), 2);
    assert_eq!(condition(&cluster, "ScalingActive"), "False AmbiguousSelector");
    cluster.remove(&ObjectRef::new(Resource::AUTOSCALERS, "default", "twin"));
    assert_eq!(reconcile(&mut cluster), 4);
}

/// A custom resource can be scaled if its definition declares the scale subresource.
#[test]
fn custom_resource_is_scaled_by_its_pods_usage() {
    let names = json!({"plural": "fleets", "kind": "Fleet"});
    let scale = json!({"specReplicasPath": ".spec.boats", "statusReplicasPath": ".status.boats",
        "labelSelectorPath": ".status.selector"});
    let version = json!({"name": "v1", "served": true, "storage": true, "subresources": {"scale": scale},
        "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}}});
    let definition = json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": "fleets.harbour.example"},
        "spec": {"group": "harbour.example", "scope": "Namespaced", "names": names, "versions": [version]},
        "status": {"acceptedNames": names, "conditions": [{"type": "Established", "status": "True"}]},
    });
    let fleet = json!({
        "apiVersion": "harbour.example/v1", "kind": "Fleet",
        "metadata": {"name": "ferries", "namespace": "default", "uid": "uid-of-ferries"},
        "spec": {"boats": 2}, "status": {"boats": 2, "selector": "app=web"},
    });
    let target = json!({"apiVersion": "harbour.example/v1", "kind": "Fleet", "name": "ferries"});
    let mut cluster = cluster_with_load(json!({"scaleTargetRef": target}), &[Some(100), Some(100)]);
    cluster.create(definition).unwrap();
    let fleets = Resource { group: "harbour.example", plural: "fleets" };
    cluster.put(ObjectRef::new(fleets, "default", "ferries"), fleet);
    let output = cluster.describe_reconcile(Controller::Autoscaler, &web());
    assert!(output.starts_with("scale fleets.harbour.example/default/ferries to 4\n"), "{output}");
}

#[test]
fn missing_or_unknown_target_is_reported() {
    for (kind, message) in [
        ("Deployment", "deployments.apps \"absent\" not found"),
        ("Boat", "no matches for kind \"Boat\" in version \"apps/v1\""),
    ] {
        let target = json!({"scaleTargetRef": {"kind": kind, "name": "absent"}});
        let output = cluster_with_load(target, &[]).describe_reconcile(Controller::Autoscaler, &web());
        assert!(output.contains(&format!("Warning FailedGetScale: {message}")), "{output}");
    }
}

#[test]
fn zero_replicas_disable_scaling_and_other_counts_are_clamped() {
    let mut cluster = cluster_with_load(json!({}), &[]);
    assert_eq!(reconcile(&mut cluster), 0);
    assert_eq!(condition(&cluster, "ScalingActive"), "False ScalingDisabled");
    assert_eq!(reconcile(&mut cluster_with_load(json!({"minReplicas": 3}), &[None])), 3);
    assert_eq!(reconcile(&mut cluster_with_load(json!({"maxReplicas": 1}), &[None, None])), 1);
}
