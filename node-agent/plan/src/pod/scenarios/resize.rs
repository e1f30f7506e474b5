//! Scenarios for in-place pod resize. The node has two cores and 1 GiB allocatable.

use serde_json::{Value, json};

use super::*;

fn resources(cpu: &str, memory: &str) -> Value {
    json!({"requests": {"cpu": cpu}, "limits": {"memory": memory}})
}

fn running(resources: Value, extra_fields: Value) -> Scenario {
    let mut container = json!({"name": "a", "resources": resources});
    container.as_object_mut().unwrap().extend(extra_fields.as_object().unwrap().clone());
    let mut scenario = Scenario::new(json!({"restartPolicy": "OnFailure", "containers": [container]}));
    scenario.check(&["volumes", "sandbox", "start a 0"]);
    scenario
}

fn request_resize(scenario: &mut Scenario, resources: Value) {
    let container = &mut scenario.desired.pod.spec.as_mut().unwrap().containers[0];
    container.resources = serde_json::from_value(resources).unwrap();
}

/// Formats the granted CPU request, the CPU and memory in use, and the resize conditions.
fn resize_status(scenario: &Scenario) -> String {
    let status = status(&scenario.desired, &scenario.observed, None, [10, 0, 0, 1].into(), scenario.now);
    let container = status.container_statuses.unwrap().remove(0);
    let granted = container.allocated_resources.unwrap()["cpu"].0.clone();
    let in_use = container.resources.unwrap();
    let (cpu, memory) = (&in_use.requests.unwrap()["cpu"].0, &in_use.limits.unwrap()["memory"].0);
    let conditions = status.conditions.into_iter().flatten().filter(|condition| condition.type_.contains("Resize"));
    let conditions: Vec<String> =
        conditions.map(|condition| format!(" {} {}", condition.type_, condition.reason.unwrap_or_default())).collect();
    format!("{granted}: {cpu} {memory}{}", conditions.concat())
}

#[test]
fn running_container_is_resized_in_place() {
    let mut scenario = running(resources("500m", "64Mi"), json!({}));
    assert_eq!(resize_status(&scenario), "500m: 500m 64Mi");
    request_resize(&mut scenario, resources("1", "128Mi"));
    scenario.update_allocation();
    assert_eq!(resize_status(&scenario), "1: 500m 64Mi PodResizeInProgress ");
    scenario.check(&["resize a"]);
    assert_eq!(resize_status(&scenario), "1: 1 128Mi");
    assert_eq!(scenario.status().split(' ').nth(1), Some("a=Running/0"));
}

#[test]
fn conditions_carry_the_observed_generation() {
    let mut scenario = running(resources("500m", "64Mi"), json!({}));
    request_resize(&mut scenario, resources("1", "128Mi"));
    scenario.desired.pod.metadata.generation = Some(2);
    scenario.update_allocation();
    let status = status(&scenario.desired, &scenario.observed, None, [10, 0, 0, 1].into(), scenario.now);
    let conditions = status.conditions.unwrap();
    assert!(conditions.iter().any(|condition| condition.type_ == "PodResizeInProgress"));
    assert!(conditions.iter().all(|condition| condition.observed_generation == Some(2)), "{conditions:?}");
    assert_eq!(status.observed_generation, Some(2));
}

#[test]
fn resize_is_deferred_or_infeasible_if_it_does_not_fit() {
    let mut scenario = running(resources("500m", "64Mi"), json!({}));
    let other = crate::resources::requests::Requests { cpu_milli: 1000, memory_bytes: 0 };
    scenario.allocations.set("other", Some(other));
    request_resize(&mut scenario, resources("1200m", "128Mi"));
    scenario.check(&[]);
    assert_eq!(
        resize_status(&scenario),
        "500m: 500m 64Mi PodResizePending Deferred",
        "the memory is not granted either"
    );
    scenario.exit("a", 1);
    scenario.check(&["start a 1"]);
    assert_eq!(
        resize_status(&scenario),
        "500m: 500m 64Mi PodResizePending Deferred",
        "the container restarts with the granted resources"
    );
    scenario.allocations.set("other", None);
    scenario.check(&["resize a"]);
    assert_eq!(resize_status(&scenario), "1200m: 1200m 128Mi");
    request_resize(&mut scenario, resources("3", "128Mi"));
    scenario.check(&[]);
    assert_eq!(resize_status(&scenario), "1200m: 1200m 128Mi PodResizePending Infeasible");
    request_resize(&mut scenario, resources("1200m", "128Mi"));
    scenario.check(&[]);
    assert_eq!(resize_status(&scenario), "1200m: 1200m 128Mi", "the resize was reverted");
}

#[test]
fn exclusive_cpus_cannot_be_resized() {
    let guaranteed =
        |cpu: &str, memory: &str| json!({"requests": {"cpu": cpu}, "limits": {"cpu": cpu, "memory": memory}});
    let mut scenario = running(guaranteed("1", "64Mi"), json!({}));
    scenario.allocations = scenario.allocations.clone().with_exclusive_cpus(true);
    request_resize(&mut scenario, guaranteed("2", "64Mi"));
    scenario.check(&[]);
    assert_eq!(resize_status(&scenario), "1: 1 64Mi PodResizePending Infeasible");
    request_resize(&mut scenario, guaranteed("1", "128Mi"));
    scenario.check(&["resize a"]);
    assert_eq!(resize_status(&scenario), "1: 1 128Mi");
}

#[test]
fn numa_pinned_memory_cannot_be_resized() {
    let amounts = |memory: &str| json!({"cpu": "1", "memory": memory});
    let both = |memory: &str| json!({"requests": amounts(memory), "limits": amounts(memory)});
    let mut scenario = running(both("64Mi"), json!({}));
    scenario.allocations = scenario.allocations.clone().with_numa_memory(true);
    request_resize(&mut scenario, both("32Mi"));
    scenario.check(&[]);
    assert!(resize_status(&scenario).ends_with(" PodResizePending Infeasible"), "{}", resize_status(&scenario));
}

#[test]
fn restart_container_policy_restarts_on_resize() {
    let policy = json!({"resizePolicy": [{"resourceName": "memory", "restartPolicy": "RestartContainer"}]});
    let mut scenario = running(resources("500m", "64Mi"), policy);
    request_resize(&mut scenario, resources("1", "64Mi"));
    scenario.check(&["resize a"]);
    request_resize(&mut scenario, resources("1", "128Mi"));
    assert_eq!(scenario.check(&["term a: resized"]), Some(30));
    assert_eq!(resize_status(&scenario), "1: 1 64Mi PodResizeInProgress ");
    scenario.exit("a", 0);
    scenario.check(&["start a 1"]);
    assert_eq!(resize_status(&scenario), "1: 1 128Mi");
    scenario.exit("a", 0);
    request_resize(&mut scenario, resources("1", "256Mi"));
    scenario.check(&["release"]);
    assert_eq!(
        scenario.status(),
        "Succeeded a=Completed/1 [Initialized]",
        "a container that exited by itself is not restarted"
    );
}

#[test]
fn changed_memory_request_also_triggers_the_restart() {
    let policy = json!({"resizePolicy": [{"resourceName": "memory", "restartPolicy": "RestartContainer"}]});
    let mut scenario = running(json!({"requests": {"memory": "20Mi"}}), policy);
    request_resize(&mut scenario, json!({"requests": {"memory": "25Mi"}}));
    scenario.check(&["term a: resized"]);
}

#[test]
fn failed_resize_is_retried() {
    let mut scenario = running(resources("500m", "64Mi"), json!({}));
    request_resize(&mut scenario, resources("500m", "32Mi"));
    let problem = Problem { reason: "Error".into(), message: "it uses more".into() };
    scenario.update_allocation();
    scenario.record(PodEvent::Resized("a".into(), Err(problem)));
    assert_eq!(resize_status(&scenario), "500m: 500m 64Mi PodResizeInProgress Error");
    assert_eq!(scenario.check(&[]), Some(1));
    scenario.wait(1);
    scenario.check(&["resize a"]);
    assert_eq!(resize_status(&scenario), "500m: 500m 32Mi");
}

#[test]
fn finished_pod_releases_its_allocation() {
    let mut scenario = running(resources("1500m", "64Mi"), json!({}));
    let larger_requests = crate::resources::requests::Requests { cpu_milli: 1000, memory_bytes: 0 };
    assert!(scenario.allocations.check_resize("other", larger_requests).is_err());
    scenario.exit("a", 0);
    scenario.check(&["release"]);
    assert_eq!(scenario.allocations.check_resize("other", larger_requests), Ok(()));
}
