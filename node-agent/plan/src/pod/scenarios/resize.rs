//! Stories of pods that are resized while they run. The node has two cores and a gibibyte for pods.

use serde_json::{Value, json};

use super::*;

fn resources(cpu: &str, memory: &str) -> Value {
    json!({"requests": {"cpu": cpu}, "limits": {"memory": memory}})
}

fn running(resources: Value, more: Value) -> Story {
    let mut container = json!({"name": "a", "resources": resources});
    container.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    let mut story = Story::new(json!({"restartPolicy": "OnFailure", "containers": [container]}));
    story.check(&["volumes", "sandbox", "start a 0"]);
    story
}

fn ask(story: &mut Story, resources: Value) {
    let container = &mut story.desired.pod.spec.as_mut().unwrap().containers[0];
    container.resources = serde_json::from_value(resources).unwrap();
}

/// Requests as they are granted, CPU and memory as they are in use, and the conditions of a resize.
fn told(story: &Story) -> String {
    let status = status(&story.desired, &story.observed, None, [10, 0, 0, 1].into(), story.now);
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
fn a_container_gets_more_while_it_runs() {
    let mut story = running(resources("500m", "64Mi"), json!({}));
    assert_eq!(told(&story), "500m: 500m 64Mi");
    ask(&mut story, resources("1", "128Mi"));
    story.settle();
    assert_eq!(told(&story), "1: 500m 64Mi PodResizeInProgress ");
    story.check(&["resize a"]);
    assert_eq!(told(&story), "1: 1 128Mi");
    assert_eq!(story.status().split(' ').nth(1), Some("a=Running/0"));
}

#[test]
fn every_condition_says_which_generation_it_is_about() {
    let mut story = running(resources("500m", "64Mi"), json!({}));
    ask(&mut story, resources("1", "128Mi"));
    story.desired.pod.metadata.generation = Some(2);
    story.settle();
    let status = status(&story.desired, &story.observed, None, [10, 0, 0, 1].into(), story.now);
    let conditions = status.conditions.unwrap();
    assert!(conditions.iter().any(|condition| condition.type_ == "PodResizeInProgress"));
    assert!(conditions.iter().all(|condition| condition.observed_generation == Some(2)), "{conditions:?}");
    assert_eq!(status.observed_generation, Some(2));
}

#[test]
fn what_others_have_is_waited_for_and_what_the_node_has_not_is_never_granted() {
    let mut story = running(resources("500m", "64Mi"), json!({}));
    let other = crate::promises::Requests { cpu_milli: 1000, memory_bytes: 0 };
    story.promises.note("other", Some(other));
    ask(&mut story, resources("1200m", "128Mi"));
    story.check(&[]);
    assert_eq!(told(&story), "500m: 500m 64Mi PodResizePending Deferred", "nor is the memory granted");
    story.exit("a", 1);
    story.check(&["start a 1"]);
    assert_eq!(told(&story), "500m: 500m 64Mi PodResizePending Deferred", "it starts with what was granted");
    story.promises.note("other", None);
    story.check(&["resize a"]);
    assert_eq!(told(&story), "1200m: 1200m 128Mi");
    ask(&mut story, resources("3", "128Mi"));
    story.check(&[]);
    assert_eq!(told(&story), "1200m: 1200m 128Mi PodResizePending Infeasible");
    ask(&mut story, resources("1200m", "128Mi"));
    story.check(&[]);
    assert_eq!(told(&story), "1200m: 1200m 128Mi", "it was taken back");
}

#[test]
fn who_has_processors_of_its_own_keeps_as_many() {
    let whole = |cpu: &str, memory: &str| json!({"requests": {"cpu": cpu}, "limits": {"cpu": cpu, "memory": memory}});
    let mut story = running(whole("1", "64Mi"), json!({}));
    story.promises = story.promises.clone().with_whole_cpus(true);
    ask(&mut story, whole("2", "64Mi"));
    story.check(&[]);
    assert_eq!(told(&story), "1: 1 64Mi PodResizePending Infeasible");
    ask(&mut story, whole("1", "128Mi"));
    story.check(&["resize a"]);
    assert_eq!(told(&story), "1: 1 128Mi");
}

#[test]
fn who_has_memory_of_certain_nodes_keeps_as_much() {
    let amounts = |memory: &str| json!({"cpu": "1", "memory": memory});
    let both = |memory: &str| json!({"requests": amounts(memory), "limits": amounts(memory)});
    let mut story = running(both("64Mi"), json!({}));
    story.promises = story.promises.clone().with_numa_memory(true);
    ask(&mut story, both("32Mi"));
    story.check(&[]);
    assert!(told(&story).ends_with(" PodResizePending Infeasible"), "{}", told(&story));
}

#[test]
fn a_container_that_must_restart_for_it_does() {
    let policy = json!({"resizePolicy": [{"resourceName": "memory", "restartPolicy": "RestartContainer"}]});
    let mut story = running(resources("500m", "64Mi"), policy);
    ask(&mut story, resources("1", "64Mi"));
    story.check(&["resize a"]);
    ask(&mut story, resources("1", "128Mi"));
    assert_eq!(story.check(&["term a: resized"]), Some(30));
    assert_eq!(told(&story), "1: 1 64Mi PodResizeInProgress ");
    story.exit("a", 0);
    story.check(&["start a 1"]);
    assert_eq!(told(&story), "1: 1 128Mi");
    story.exit("a", 0);
    ask(&mut story, resources("1", "256Mi"));
    story.check(&["release"]);
    assert_eq!(story.status(), "Succeeded a=Completed/1 [Initialized]", "what has ended by itself stays so");
}

#[test]
fn it_restarts_for_another_request_too() {
    let policy = json!({"resizePolicy": [{"resourceName": "memory", "restartPolicy": "RestartContainer"}]});
    let mut story = running(json!({"requests": {"memory": "20Mi"}}), policy);
    ask(&mut story, json!({"requests": {"memory": "25Mi"}}));
    story.check(&["term a: resized"]);
}

#[test]
fn a_limit_that_cannot_be_set_is_tried_again() {
    let mut story = running(resources("500m", "64Mi"), json!({}));
    ask(&mut story, resources("500m", "32Mi"));
    let problem = Problem { reason: "Error".into(), message: "it uses more".into() };
    story.settle();
    story.happen(Event::Resized("a".into(), Err(problem)));
    assert_eq!(told(&story), "500m: 500m 64Mi PodResizeInProgress Error");
    assert_eq!(story.check(&[]), Some(1));
    story.wait(1);
    story.check(&["resize a"]);
    assert_eq!(told(&story), "500m: 500m 32Mi");
}

#[test]
fn a_pod_that_has_ended_leaves_its_room_to_others() {
    let mut story = running(resources("1500m", "64Mi"), json!({}));
    let more = crate::promises::Requests { cpu_milli: 1000, memory_bytes: 0 };
    assert!(story.promises.consider("other", more).is_err());
    story.exit("a", 0);
    story.check(&["release"]);
    assert_eq!(story.promises.consider("other", more), Ok(()));
}
