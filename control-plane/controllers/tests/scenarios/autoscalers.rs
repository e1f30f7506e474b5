//! HorizontalPodAutoscalers: how many replicas a load wants, and how soon they come and go.

use serde_json::Value;
use xebec_controllers::world::{ContainerUsage, MetricAnswer, MetricQuery, MetricValue, PodUsage};
use xebec_controllers::{Action, metric_queries};

use super::support::crash::same_end;
use super::*;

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

/// A Deployment of so many pods, which ask for a tenth of a core each, and its autoscaler.
fn scaled(spec: Value, pods: usize) -> Vec<Value> {
    let requests = json!({"cpu": "100m", "memory": "100Mi"});
    let containers = json!([{"name": "main", "image": "shop", "resources": {"requests": requests}}]);
    let runs = with(running("n1", "10.42.0.1"), json!({"spec": {"containers": containers}}));
    let mut objects = vec![autoscaler(spec), deployment("web", i64::try_from(pods).unwrap(), "shop")];
    objects.extend((0..pods).map(|index| pod(&format!("web-{index}"), "web", runs.clone())));
    objects
}

/// One pod for each load, in thousandths of a core; `None`: it was not measured. They have run for an hour.
fn loaded(spec: Value, loads: &[Option<u64>]) -> Cluster {
    let mut cluster = Cluster::of(scaled(spec, loads.len()));
    cluster.now = 3600;
    measure(&mut cluster, loads);
    answer(&mut cluster, &Err("nobody knows".to_owned()));
    cluster
}

/// Servers of metrics say this, whatever they are asked. Gives what that is.
fn answer(cluster: &mut Cluster, answer: &MetricAnswer) -> Vec<MetricQuery> {
    let asked = metric_queries(&cluster.world, at(cluster.now));
    cluster.world.answered(asked.iter().map(|query| (query.clone(), answer.clone())));
    asked.into_iter().collect()
}

fn measure(cluster: &mut Cluster, loads: &[Option<u64>]) {
    let usage = |(index, load): (usize, &Option<u64>)| {
        let (cpu_nanocores, memory_bytes) = ((*load)? * MILLI, 64 << 20);
        let containers = vec![ContainerUsage { name: "main".into(), cpu_nanocores, memory_bytes }];
        let pod = ObjectRef::new(Resource::PODS, "default", &format!("web-{index}"));
        Some((pod, PodUsage { cpu_nanocores, memory_bytes, containers }))
    };
    cluster.world.measured(loads.iter().enumerate().filter_map(usage));
}

/// One look, carried out; and how many replicas are asked for then.
fn look(cluster: &mut Cluster) -> i64 {
    let actions = cluster.look(&Key::new(Controller::Autoscaler, web())).actions;
    actions.iter().for_each(|action| cluster.act(action).unwrap());
    cluster.get(&ObjectRef::new(Resource::DEPLOYMENTS, "default", "web")).unwrap()["spec"]["replicas"].as_i64().unwrap()
}

/// The reason of a condition, and whether it holds.
fn condition(cluster: &Cluster, name: &str) -> String {
    let conditions = cluster.get(&web()).unwrap()["status"]["conditions"].as_array().unwrap();
    let condition = conditions.iter().find(|condition| condition["type"] == name).unwrap();
    format!("{} {}", condition["status"].as_str().unwrap(), condition["reason"].as_str().unwrap())
}

#[test]
fn twice_the_load_gets_twice_the_pods() {
    let cluster = loaded(json!({}), &[Some(100), Some(100)]);
    check(
        &cluster,
        Controller::Autoscaler,
        &web(),
        expect![[r#"
            scale deployments.apps/default/web to 4
            then tell horizontalpodautoscalers.autoscaling/default/web Normal SuccessfulRescale: New size: 4; reason: cpu resource utilization (percentage of request) above target
            and then patch status horizontalpodautoscalers.autoscaling/default/web@2 {"metadata":{"annotations":{"autoscaling.xebec.dev/history":"{\"recommended\":[[1893459600,2],[1893459600,4]],\"scaled\":[[1893459600,2]]}"}},"status":{"conditions":[{"lastTransitionTime":"2030-01-01T01:00:00Z","message":"the HPA controller was able to update the target scale to 4","reason":"SucceededRescale","status":"True","type":"AbleToScale"},{"lastTransitionTime":"2030-01-01T01:00:00Z","message":"the HPA was able to successfully calculate a replica count from cpu resource utilization (percentage of request)","reason":"ValidMetricFound","status":"True","type":"ScalingActive"},{"lastTransitionTime":"2030-01-01T01:00:00Z","message":"the desired count is within the acceptable range","reason":"DesiredWithinRange","status":"False","type":"ScalingLimited"}],"currentMetrics":[{"resource":{"current":{"averageUtilization":100,"averageValue":"100m"},"name":"cpu"},"type":"Resource"}],"currentReplicas":2,"desiredReplicas":4,"lastScaleTime":"2030-01-01T01:00:00Z"}}
            again in 15s
        "#]],
    );
}

#[test]
fn the_size_follows_the_load() {
    let table: [(&[Option<u64>], i64, &str); 8] = [
        (&[Some(54), Some(55)], 2, "within the tolerance"),
        (&[Some(60), Some(60)], 3, "a part of a pod is a pod"),
        (&[Some(100), None], 2, "one that was not measured counts as idle"),
        (&[Some(100), Some(100), None], 4, "and one of three changes no direction"),
        (&[Some(10), None], 2, "or as busy"),
        (&[None, None], 2, "nobody can tell"),
        (&[Some(900), Some(900)], 6, "not faster than four more"),
        (&[Some(500), Some(500), Some(500), Some(500), Some(500), Some(500)], 10, "not more than the most"),
    ];
    for (loads, size, why) in table {
        assert_eq!(look(&mut loaded(json!({}), loads)), size, "{why}");
    }
}

#[test]
fn what_a_pod_requests_as_a_whole_stands_for_its_containers() {
    let mut cluster = loaded(json!({}), &[Some(100), Some(100)]);
    for name in ["web-0", "web-1"] {
        let whole = json!({"spec": {"resources": {"requests": {"cpu": "200m"}}}});
        cluster.edit(&ObjectRef::new(Resource::PODS, "default", name), whole);
    }
    assert_eq!(look(&mut cluster), 2);
}

#[test]
fn what_a_pod_uses_while_it_starts_says_little() {
    let mut cluster = loaded(json!({}), &[Some(60), Some(900)]);
    let young = json!({"metadata": {"creationTimestamp": at(3590).stamp()}});
    cluster.edit(&ObjectRef::new(Resource::PODS, "default", "web-1"), young);
    cluster.edit(
        &ObjectRef::new(Resource::PODS, "default", "web-1"),
        json!({"status": {"conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": at(3595).stamp()}]}}),
    );
    assert_eq!(look(&mut cluster), 2);
}

#[test]
fn replicas_go_when_nothing_has_asked_for_them_for_five_minutes() {
    let mut cluster = loaded(json!({}), &[Some(50), Some(50), Some(50), Some(50)]);
    assert_eq!(look(&mut cluster), 4);
    measure(&mut cluster, &[Some(10); 4]);
    let mut sizes = Vec::new();
    for _ in 0..21 {
        cluster.now += 15;
        sizes.push(look(&mut cluster));
    }
    assert_eq!(sizes.iter().position(|size| *size == 1), Some(20), "{sizes:?}");
    assert!(sizes[..20].iter().all(|size| *size == 4));
}

#[test]
fn the_size_follows_the_load_whoever_leads() {
    let key = Key::new(Controller::Autoscaler, web());
    let actions = same_end(&[Resource::DEPLOYMENTS], &|| scaled(json!({}), 2), &|cluster| {
        cluster.now = 3600;
        for load in std::iter::once(100).chain([10; 30]) {
            cluster.begin_to_lead();
            measure(cluster, &[Some(load); 2]);
            let actions = cluster.look(&key).actions;
            cluster.carry_out(&key, &actions);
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
fn behaviour_sets_the_pace() {
    let behavior = json!({
        "scaleUp": {"policies": [{"type": "Pods", "value": 1, "periodSeconds": 60}], "selectPolicy": "Max"},
        "scaleDown": {"selectPolicy": "Disabled"},
    });
    let mut cluster = loaded(json!({ "behavior": behavior }), &[Some(900), Some(900)]);
    let mut sizes = vec![look(&mut cluster)];
    assert_eq!(condition(&cluster, "ScalingLimited"), "True ScaleUpLimit");
    for _ in 0..5 {
        cluster.now += 15;
        sizes.push(look(&mut cluster));
    }
    assert_eq!(sizes, [3, 3, 3, 3, 4, 4]);
    measure(&mut cluster, &[Some(1), Some(1)]);
    cluster.now += 600;
    look(&mut cluster);
    cluster.now += 600;
    assert_eq!(look(&mut cluster), 4, "it never shrinks");
}

#[test]
fn each_direction_has_its_tolerance_its_window_and_its_policies() {
    let policies = json!([{"type": "Pods", "value": 1, "periodSeconds": 60}, {"type": "Percent", "value": 50, "periodSeconds": 60}]);
    let down = |rules: Value| json!({"scaleDown": with(json!({"stabilizationWindowSeconds": 0}), rules)});
    // Six pods of one load each, whose target is 50.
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
        assert_eq!(look(&mut loaded(json!({ "behavior": behavior }), &[Some(load); 6])), size, "{behavior} at {load}");
    }
}

#[test]
fn a_size_that_was_refused_at_first_counts_for_the_pace() {
    let behavior = json!({"scaleUp": {"policies": [{"type": "Pods", "value": 1, "periodSeconds": 60}]}});
    let mut cluster = loaded(json!({ "behavior": behavior }), &[Some(900), Some(900)]);
    let key = Key::new(Controller::Autoscaler, web());
    cluster.world.record(&key, Some(Failure { reason: "FailedUpdate", message: "a webhook says no".into() }));
    let told: Vec<Action> = cluster.look(&key).actions;
    let told = told.iter().filter(|action| matches!(action, Action::Patch { .. }));
    told.for_each(|action| cluster.act(action).unwrap());
    assert_eq!(condition(&cluster, "AbleToScale"), "False FailedUpdateScale");
    assert_eq!(look(&mut cluster), 3);
    assert_eq!(condition(&cluster, "AbleToScale"), "True SucceededRescale");
    cluster.world.record(&key, None);
    cluster.now += 15;
    assert_eq!(look(&mut cluster), 3);
}

#[test]
fn the_greatest_wish_of_several_metrics_counts_and_a_silent_one_takes_nothing_away() {
    let average = json!({"type": "AverageValue", "averageValue": "32Mi"});
    let memory = json!({"type": "ContainerResource", "containerResource":
        {"name": "memory", "container": "main", "target": average}});
    let cpu = json!({"type": "Resource", "resource":
        {"name": "cpu", "target": {"type": "Utilization", "averageUtilization": 50}}});
    let queue = json!({"type": "External", "external": {"metric": {"name": "queue"}, "target": {"value": "1"}}});
    let both = json!({"metrics": [cpu, memory]});
    assert_eq!(look(&mut loaded(both, &[Some(60), Some(60)])), 4, "64 MiB are used of 32");
    let with_queue = json!({"metrics": [cpu, queue]});
    assert_eq!(look(&mut loaded(with_queue.clone(), &[Some(60), Some(60)])), 3);
    let mut cluster = loaded(with_queue, &[Some(1), Some(1)]);
    let said = cluster.would(Controller::Autoscaler, &web());
    assert!(said.contains("Warning FailedGetExternalMetric: unable to get external metric queue"), "{said}");
    assert_eq!(look(&mut cluster), 2);
    assert_eq!(condition(&cluster, "ScalingActive"), "False FailedGetExternalMetric");
}

#[test]
fn metrics_that_servers_tell_are_asked_for_and_followed() {
    let pods = json!({"type": "Pods", "pods": {
        "metric": {"name": "hits", "selector": {"matchLabels": {"verb": "GET"}}},
        "target": {"type": "AverageValue", "averageValue": "10"},
    }});
    let door = json!({"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "name": "door"});
    let object = json!({"type": "Object", "object": {
        "describedObject": door, "metric": {"name": "requests"}, "target": {"type": "Value", "value": "100"},
    }});
    let external = json!({"type": "External", "external": {
        "metric": {"name": "queue"}, "target": {"type": "AverageValue", "averageValue": "30"},
    }});
    let at_pods =
        "custom.metrics.k8s.io/namespaces/default/pods/*/hits?labelSelector=app=web&metricLabelSelector=verb=GET";
    let at_object = "custom.metrics.k8s.io/namespaces/default/ingresses.networking.k8s.io/door/requests?";
    for (metric, path, told, size) in [
        (pods, at_pods, vec![("web-0", 30_000), ("web-1", 10_000)], 4),
        (object, at_object, vec![("door", 150_000)], 3),
        (external, "external.metrics.k8s.io/namespaces/default/queue?", vec![("", 90_000), ("", 5_000)], 4),
    ] {
        let mut cluster = loaded(json!({"metrics": [metric]}), &[Some(0), Some(0)]);
        let value = |(object, milli): (&str, i64)| MetricValue { object: object.to_owned(), milli };
        let asked = answer(&mut cluster, &Ok(told.into_iter().map(value).collect()));
        let written = |query: &MetricQuery| {
            let selectors: Vec<String> = query.selectors.iter().map(|(name, text)| format!("{name}={text}")).collect();
            format!("{}/{}?{}", query.group, query.path.join("/"), selectors.join("&"))
        };
        assert_eq!(asked.iter().map(written).collect::<Vec<_>>(), [path]);
        assert_eq!(look(&mut cluster), size, "{path}");
        assert_eq!(condition(&cluster, "ScalingActive"), "True ValidMetricFound");
    }
}

#[test]
fn nothing_is_decided_before_servers_of_metrics_are_asked() {
    let queue = json!({"type": "External", "external": {"metric": {"name": "queue"}, "target": {"value": "1"}}});
    let mut cluster = loaded(json!({"metrics": [queue]}), &[Some(0)]);
    cluster.world.answered([]);
    assert_eq!(cluster.would(Controller::Autoscaler, &web()), "again in 1s\n");
}

#[test]
fn two_autoscalers_of_one_target_leave_it_alone() {
    let mut cluster = loaded(json!({}), &[Some(100), Some(100)]);
    cluster.create(with(autoscaler(json!({})), json!({"metadata": {"name": "twin"}}))).unwrap();
    assert_eq!(look(&mut cluster), 2);
    assert_eq!(condition(&cluster, "ScalingActive"), "False AmbiguousSelector");
    cluster.remove(&ObjectRef::new(Resource::AUTOSCALERS, "default", "twin"));
    assert_eq!(look(&mut cluster), 4);
}

/// Kinds of people's own have a scale if their definition says where it is.
#[test]
fn a_custom_object_is_scaled_by_its_pods() {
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
    let mut cluster = loaded(json!({"scaleTargetRef": target}), &[Some(100), Some(100)]);
    cluster.create(definition).unwrap();
    let fleets = Resource { group: "harbour.example", plural: "fleets" };
    cluster.put(ObjectRef::new(fleets, "default", "ferries"), fleet);
    let said = cluster.would(Controller::Autoscaler, &web());
    assert!(said.starts_with("scale fleets.harbour.example/default/ferries to 4\n"), "{said}");
}

#[test]
fn what_cannot_be_scaled_is_named() {
    for (kind, why) in [
        ("Deployment", "deployments.apps \"absent\" not found"),
        ("Boat", "no matches for kind \"Boat\" in version \"apps/v1\""),
    ] {
        let target = json!({"scaleTargetRef": {"kind": kind, "name": "absent"}});
        let said = loaded(target, &[]).would(Controller::Autoscaler, &web());
        assert!(said.contains(&format!("Warning FailedGetScale: {why}")), "{said}");
    }
}

#[test]
fn a_target_of_no_replicas_rests_and_one_out_of_bounds_comes_back() {
    let mut cluster = loaded(json!({}), &[]);
    assert_eq!(look(&mut cluster), 0);
    assert_eq!(condition(&cluster, "ScalingActive"), "False ScalingDisabled");
    assert_eq!(look(&mut loaded(json!({"minReplicas": 3}), &[None])), 3);
    assert_eq!(look(&mut loaded(json!({"maxReplicas": 1}), &[None, None])), 1);
}
