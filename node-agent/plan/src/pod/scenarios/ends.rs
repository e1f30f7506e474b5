//! Stories of containers that end for the sake of another image, and of pods that are over.

use serde_json::json;

use super::*;
use crate::numa::NumaPlacement;
use crate::pod::containers::previous_instance;

fn state(story: &Story, container: usize) -> serde_json::Value {
    let status = status(&story.desired, &story.observed, None, [10, 0, 0, 1].into(), story.now);
    serde_json::to_value(&status.container_statuses.unwrap()[container]).unwrap()
}

#[test]
fn another_image_is_run_whatever_the_restart_policy_says() {
    let mut story = Story::new(json!({"restartPolicy": "Never", "containers": [{"name": "a", "image": "one"}]}));
    story.check(&["volumes", "sandbox", "start a 0"]);
    story.desired.pod.spec.as_mut().unwrap().containers[0].image = Some("two".into());
    story.check(&["term a: otherimage"]);
    assert_eq!(state(&story, 0)["image"], "docker.io/library/one:latest", "it still runs");
    story.exit("a", 143);
    story.check(&["start a 1"]);
    assert_eq!(state(&story, 0)["image"], "docker.io/library/two:latest");
    story.exit("a", 1);
    story.check(&["release"]);
}

fn crashed_twice(container: &serde_json::Value) -> Story {
    let mut story = Story::new(json!({"containers": [container]}));
    story.check(&["volumes", "sandbox", "start a 0"]);
    story.exit("a", 1);
    story.check(&["start a 1"]);
    story.exit("a", 1);
    assert_eq!(story.check(&[]), Some(10));
    story
}

#[test]
fn the_previous_instance_is_the_last_that_ended_unless_the_container_is_over() {
    let previous = |story: &Story| previous_instance(&story.desired, &story.observed, "a", story.now);
    let mut story = Story::new(json!({"containers": [{"name": "a"}]}));
    story.check(&["volumes", "sandbox", "start a 0"]);
    assert_eq!(previous(&story), None);
    story.exit("a", 1);
    assert_eq!(previous(&story), Some(0), "another is about to start");
    story.check(&["start a 1"]);
    assert_eq!(previous(&story), Some(0));
    story.exit("a", 1);
    assert_eq!(story.check(&[]), Some(10));
    assert_eq!(previous(&story), Some(1), "it waits for its restart");
    story.delete(30);
    assert_eq!(previous(&story), Some(0), "no other follows");
}

#[test]
fn another_image_does_not_wait_for_the_crashes_of_the_one_before_it() {
    let mut story = crashed_twice(&json!({"name": "a", "image": "wrogn"}));
    story.wait(10);
    story.check(&["start a 2"]);
    story.exit("a", 1);
    assert_eq!(story.check(&[]), Some(20));
    story.desired.pod.spec.as_mut().unwrap().containers[0].image = Some("right".into());
    story.check(&["start a 3"]);
    story.exit("a", 1);
    assert_eq!(story.check(&[]), Some(10), "its own crashes are counted from the beginning");
}

#[test]
fn another_image_that_cannot_be_started_is_not_tried_again_and_again() {
    let mut story = crashed_twice(&json!({"name": "a", "image": "one"}));
    story.desired.pod.spec.as_mut().unwrap().containers[0].image = Some("two".into());
    let (reason, message) = ("StartError".into(), "no such program".into());
    let exit = Exit { id: "a/2".into(), code: 128, reason, message, started_at: story.now, finished_at: story.now };
    story.container("a", ContainerEvent::Exited(exit));
    assert_eq!(story.check(&[]), Some(10));
    assert_eq!(state(&story, 0)["state"]["waiting"]["reason"], "CrashLoopBackOff");
}

#[test]
fn who_is_given_more_does_not_wait_for_the_crashes_that_it_had_with_less() {
    let limits = |memory: &str| json!({"limits": {"memory": memory}});
    let mut story = crashed_twice(&json!({"name": "a", "resources": limits("64Mi")}));
    let container = &mut story.desired.pod.spec.as_mut().unwrap().containers[0];
    container.resources = serde_json::from_value(limits("128Mi")).unwrap();
    story.check(&["start a 2"]);
    story.exit("a", 1);
    assert_eq!(story.check(&[]), Some(10));
}

#[test]
fn a_container_restarts_by_its_own_rules_in_a_pod_that_never_does() {
    let rules = json!([{"action": "Restart", "exitCodes": {"operator": "In", "values": [42]}}]);
    let worker = json!({"name": "a", "restartPolicy": "Never", "restartPolicyRules": rules});
    let mut story = Story::new(json!({"restartPolicy": "Never", "containers": [worker, {"name": "b"}]}));
    story.check(&["volumes", "sandbox", "start a 0", "start b 0"]);
    story.exit("b", 0);
    story.exit("a", 42);
    story.check(&["start a 1"]);
    story.exit("a", 1);
    story.check(&["release"]);
    assert!(story.status().starts_with("Failed a=Error/1 b=Completed/0"), "{}", story.status());
}

#[test]
fn a_pod_that_is_over_does_not_crash_in_a_loop() {
    let sidecar = json!([{"name": "s", "restartPolicy": "Always"}]);
    let mut story =
        Story::new(json!({"restartPolicy": "Never", "initContainers": sidecar, "containers": [{"name": "a"}]}));
    story.check(&["volumes", "sandbox", "start s 0", "start a 0"]);
    story.exit("a", 0);
    story.check(&["term s: finished"]);
    story.exit("s", 137);
    story.check(&["release"]);
    let status = status(&story.desired, &story.observed, None, [10, 0, 0, 1].into(), story.now);
    let sidecar = status.init_container_statuses.unwrap().remove(0).state.unwrap();
    assert_eq!(sidecar.terminated.map(|end| end.exit_code), Some(137));

    let mut story = Story::new(json!({"activeDeadlineSeconds": 5, "containers": [{"name": "a"}]}));
    story.check(&["volumes", "sandbox", "start a 0"]);
    story.wait(5);
    story.check(&["term a: deadlineexceeded"]);
    story.exit("a", 143);
    story.check(&["release"]);
    assert_eq!(state(&story, 0)["state"]["terminated"]["exitCode"], 143);
}

#[test]
fn what_storage_drivers_have_begun_is_undone() {
    let mut story = Story::new(json!({"containers": [{"name": "a"}]}));
    story.happen(Event::MountBegun);
    story.desired.removed = true;
    story.check(&["release", "forget"]);
}

#[test]
fn a_pod_is_not_over_before_its_devices_are_given_back() {
    let claims = json!([{"name": "gpu", "resourceClaimName": "shared"}]);
    let sidecar = json!([{"name": "s", "restartPolicy": "Always"}]);
    let mut story = Story::new(json!({"restartPolicy": "Never", "resourceClaims": claims, "initContainers": sidecar,
        "containers": [{"name": "a"}]}));
    story.happen(Event::MountBegun);
    story.check(&["volumes", "sandbox", "start s 0", "start a 0"]);
    story.exit("a", 0);
    story.check(&["term s: finished"]);
    assert!(story.status().starts_with("Running "), "{}", story.status());
    story.exit("s", 0);
    assert!(story.status().starts_with("Running "), "{}", story.status());
    story.check(&["release"]);
    assert!(story.status().starts_with("Succeeded "), "{}", story.status());
}

#[test]
fn containers_behind_a_failed_init_container_are_still_initialising() {
    let mut story =
        Story::new(json!({"restartPolicy": "Never", "initContainers": [{"name": "i"}], "containers": [{"name": "a"}]}));
    story.check(&["volumes", "sandbox", "start i 0"]);
    story.exit("i", 1);
    story.check(&["release"]);
    assert_eq!(state(&story, 0)["state"]["waiting"]["reason"], "PodInitializing");
}

#[test]
fn a_pod_that_takes_its_time_to_end_has_none_when_its_node_runs_short() {
    let mut story = Story::new(json!({"containers": [{"name": "a"}]}));
    story.check(&["volumes", "sandbox", "start a 0"]);
    story.delete(3600);
    assert_eq!(story.check(&["term a: deleted"]), Some(3600));
    story.happen(Event::Evicted("The node was low on resource: memory.".into(), Duration::ZERO));
    let phase = |story: &Story| status(&story.desired, &story.observed, None, [10, 0, 0, 1].into(), story.now).phase;
    assert_eq!(phase(&story).as_deref(), Some("Running"), "it still has its room");
    story.check(&["kill a: deleted"]);
    story.exit("a", 137);
    assert_eq!(phase(&story).as_deref(), Some("Failed"));
}

#[test]
fn a_pod_that_its_node_makes_go_ends_at_once_and_for_good() {
    let mut story = Story::new(json!({"containers": [{"name": "a"}]}));
    story.check(&["volumes", "sandbox", "start a 0"]);
    story.happen(Event::Evicted("The node was low on resource: memory.".into(), Duration::ZERO));
    story.check(&["kill a: evicted"]);
    story.exit("a", 137);
    story.check(&["release"]);
    let status = status(&story.desired, &story.observed, None, [10, 0, 0, 1].into(), story.now);
    assert_eq!((status.phase.as_deref(), status.reason.as_deref()), (Some("Failed"), Some("Evicted")));
    let state = status.container_statuses.unwrap().remove(0).state.unwrap();
    assert_eq!(
        (state.terminated.map(|end| end.exit_code), state.waiting),
        (Some(137), None),
        "it waits for no restart"
    );
    let disrupted = status.conditions.unwrap().into_iter().find(|condition| condition.type_ == "DisruptionTarget");
    assert_eq!(disrupted.unwrap().reason.as_deref(), Some("TerminationByKubelet"));
}

#[test]
fn a_pod_has_time_to_end_when_its_node_is_not_yet_short() {
    let mut story = Story::new(json!({"terminationGracePeriodSeconds": 20, "containers": [{"name": "a"}]}));
    story.check(&["volumes", "sandbox", "start a 0"]);
    story.happen(Event::Evicted("The node was low on resource: memory.".into(), Duration::from_secs(60)));
    assert_eq!(story.check(&["term a: evicted"]), Some(20), "no longer than it asks for");
    let status = status(&story.desired, &story.observed, None, [10, 0, 0, 1].into(), story.now);
    let ready = status.conditions.unwrap().into_iter().find(|condition| condition.type_ == "Ready").unwrap();
    assert_eq!(ready.status, "False", "nobody sends to it");
    story.exit("a", 0);
    assert!(story.status().starts_with("Failed "), "{}", story.status());
}

#[test]
fn a_pod_whose_volumes_find_no_room_on_its_node_is_refused() {
    let mut story = Story::new(json!({"containers": [{"name": "a"}]}));
    story.happen(Event::MountBegun);
    let message = "Pod was rejected: Node has reached its volume attachment limit".into();
    story.happen(Event::Rejected(Problem { reason: "VolumeAttachmentLimitExceeded".into(), message }));
    story.check(&["release"]);
    let status = status(&story.desired, &story.observed, None, [10, 0, 0, 1].into(), story.now);
    let told = (status.phase.as_deref(), status.reason.as_deref());
    assert_eq!(told, (Some("Failed"), Some("VolumeAttachmentLimitExceeded")));
    let is_disrupted = status.conditions.unwrap().iter().any(|condition| condition.type_ == "DisruptionTarget");
    assert!(!is_disrupted, "it was never there");
}

#[test]
fn what_was_set_aside_for_a_pod_is_free_before_others_hear_that_the_pod_is_over() {
    let placed = || Event::Placed([("a".to_owned(), NumaPlacement::default())].into());
    let mut story = Story::new(json!({"restartPolicy": "Never", "containers": [{"name": "a"}]}));
    story.happen(placed());
    story.check(&["volumes", "sandbox", "start a 0"]);
    story.exit("a", 0);
    assert!(story.status().starts_with("Running "), "{}", story.status());
    story.check(&["release"]);
    assert!(story.status().starts_with("Succeeded "), "{}", story.status());

    let mut story = Story::new(json!({"containers": [{"name": "a"}]}));
    story.happen(placed());
    story.delete(30);
    story.check(&["release", "report terminated"]);
}
