//! Scenarios for containers that are stopped for an image change, and for pods that terminate.

use serde_json::json;

use super::*;
use crate::pod::containers::previous_instance;
use crate::resources::numa::NumaPlacement;

fn state(scenario: &Scenario, container: usize) -> serde_json::Value {
    let status = status(&scenario.desired, &scenario.observed, None, [10, 0, 0, 1].into(), scenario.now);
    serde_json::to_value(&status.container_statuses.unwrap()[container]).unwrap()
}

#[test]
fn image_change_restarts_the_container_regardless_of_restart_policy() {
    let mut scenario = Scenario::new(json!({"restartPolicy": "Never", "containers": [{"name": "a", "image": "one"}]}));
    scenario.check(&["volumes", "sandbox", "start a 0"]);
    scenario.desired.pod.spec.as_mut().unwrap().containers[0].image = Some("two".into());
    scenario.check(&["term a: otherimage"]);
    assert_eq!(state(&scenario, 0)["image"], "docker.io/library/one:latest", "the old image is still running");
    scenario.exit("a", 143);
    scenario.check(&["start a 1"]);
    assert_eq!(state(&scenario, 0)["image"], "docker.io/library/two:latest");
    scenario.exit("a", 1);
    scenario.check(&["release"]);
}

fn crashed_twice(container: &serde_json::Value) -> Scenario {
    let mut scenario = Scenario::new(json!({"containers": [container]}));
    scenario.check(&["volumes", "sandbox", "start a 0"]);
    scenario.exit("a", 1);
    scenario.check(&["start a 1"]);
    scenario.exit("a", 1);
    assert_eq!(scenario.check(&[]), Some(10));
    scenario
}

#[test]
fn previous_instance_is_the_last_exited_one_unless_no_restart_follows() {
    let previous = |scenario: &Scenario| previous_instance(&scenario.desired, &scenario.observed, "a", scenario.now);
    let mut scenario = Scenario::new(json!({"containers": [{"name": "a"}]}));
    scenario.check(&["volumes", "sandbox", "start a 0"]);
    assert_eq!(previous(&scenario), None);
    scenario.exit("a", 1);
    assert_eq!(previous(&scenario), Some(0), "another instance is about to start");
    scenario.check(&["start a 1"]);
    assert_eq!(previous(&scenario), Some(0));
    scenario.exit("a", 1);
    assert_eq!(scenario.check(&[]), Some(10));
    assert_eq!(previous(&scenario), Some(1), "the container is waiting for its restart");
    scenario.delete(30);
    assert_eq!(previous(&scenario), Some(0), "no restart follows");
}

#[test]
fn image_change_resets_the_back_off() {
    let mut scenario = crashed_twice(&json!({"name": "a", "image": "wrogn"}));
    scenario.wait(10);
    scenario.check(&["start a 2"]);
    scenario.exit("a", 1);
    assert_eq!(scenario.check(&[]), Some(20));
    scenario.desired.pod.spec.as_mut().unwrap().containers[0].image = Some("right".into());
    scenario.check(&["start a 3"]);
    scenario.exit("a", 1);
    assert_eq!(scenario.check(&[]), Some(10), "the back-off starts again for the new image");
}

#[test]
fn new_image_that_fails_to_start_backs_off() {
    let mut scenario = crashed_twice(&json!({"name": "a", "image": "one"}));
    scenario.desired.pod.spec.as_mut().unwrap().containers[0].image = Some("two".into());
    let (reason, message) = ("StartError".into(), "no such program".into());
    let exit =
        Exit { id: "a/2".into(), code: 128, reason, message, started_at: scenario.now, finished_at: scenario.now };
    scenario.container("a", ContainerEvent::Exited(exit));
    assert_eq!(scenario.check(&[]), Some(10));
    assert_eq!(state(&scenario, 0)["state"]["waiting"]["reason"], "CrashLoopBackOff");
}

#[test]
fn resize_resets_the_back_off() {
    let limits = |memory: &str| json!({"limits": {"memory": memory}});
    let mut scenario = crashed_twice(&json!({"name": "a", "resources": limits("64Mi")}));
    let container = &mut scenario.desired.pod.spec.as_mut().unwrap().containers[0];
    container.resources = serde_json::from_value(limits("128Mi")).unwrap();
    scenario.check(&["start a 2"]);
    scenario.exit("a", 1);
    assert_eq!(scenario.check(&[]), Some(10));
}

#[test]
fn container_restart_rules_override_the_pod_policy() {
    let rules = json!([{"action": "Restart", "exitCodes": {"operator": "In", "values": [42]}}]);
    let worker = json!({"name": "a", "restartPolicy": "Never", "restartPolicyRules": rules});
    let mut scenario = Scenario::new(json!({"restartPolicy": "Never", "containers": [worker, {"name": "b"}]}));
    scenario.check(&["volumes", "sandbox", "start a 0", "start b 0"]);
    scenario.exit("b", 0);
    scenario.exit("a", 42);
    scenario.check(&["start a 1"]);
    scenario.exit("a", 1);
    scenario.check(&["release"]);
    assert!(scenario.status().starts_with("Failed a=Error/1 b=Completed/0"), "{}", scenario.status());
}

#[test]
fn finished_pod_does_not_show_crash_loop_back_off() {
    let sidecar = json!([{"name": "s", "restartPolicy": "Always"}]);
    let mut scenario =
        Scenario::new(json!({"restartPolicy": "Never", "initContainers": sidecar, "containers": [{"name": "a"}]}));
    scenario.check(&["volumes", "sandbox", "start s 0", "start a 0"]);
    scenario.exit("a", 0);
    scenario.check(&["term s: finished"]);
    scenario.exit("s", 137);
    scenario.check(&["release"]);
    let status = status(&scenario.desired, &scenario.observed, None, [10, 0, 0, 1].into(), scenario.now);
    let sidecar = status.init_container_statuses.unwrap().remove(0).state.unwrap();
    assert_eq!(sidecar.terminated.map(|end| end.exit_code), Some(137));

    let mut scenario = Scenario::new(json!({"activeDeadlineSeconds": 5, "containers": [{"name": "a"}]}));
    scenario.check(&["volumes", "sandbox", "start a 0"]);
    scenario.wait(5);
    scenario.check(&["term a: deadlineexceeded"]);
    scenario.exit("a", 143);
    scenario.check(&["release"]);
    assert_eq!(state(&scenario, 0)["state"]["terminated"]["exitCode"], 143);
}

#[test]
fn started_csi_mounts_are_released() {
    let mut scenario = Scenario::new(json!({"containers": [{"name": "a"}]}));
    scenario.record(PodEvent::MountBegun);
    scenario.desired.removed = true;
    scenario.check(&["release", "forget"]);
}

#[test]
fn phase_is_not_terminal_until_devices_are_released() {
    let claims = json!([{"name": "gpu", "resourceClaimName": "shared"}]);
    let sidecar = json!([{"name": "s", "restartPolicy": "Always"}]);
    let mut scenario =
        Scenario::new(json!({"restartPolicy": "Never", "resourceClaims": claims, "initContainers": sidecar,
        "containers": [{"name": "a"}]}));
    scenario.record(PodEvent::MountBegun);
    scenario.check(&["volumes", "sandbox", "start s 0", "start a 0"]);
    scenario.exit("a", 0);
    scenario.check(&["term s: finished"]);
    assert!(scenario.status().starts_with("Running "), "{}", scenario.status());
    scenario.exit("s", 0);
    assert!(scenario.status().starts_with("Running "), "{}", scenario.status());
    scenario.check(&["release"]);
    assert!(scenario.status().starts_with("Succeeded "), "{}", scenario.status());
}

#[test]
fn containers_after_a_failed_init_container_stay_pod_initializing() {
    let mut scenario = Scenario::new(
        json!({"restartPolicy": "Never", "initContainers": [{"name": "i"}], "containers": [{"name": "a"}]}),
    );
    scenario.check(&["volumes", "sandbox", "start i 0"]);
    scenario.exit("i", 1);
    scenario.check(&["release"]);
    assert_eq!(state(&scenario, 0)["state"]["waiting"]["reason"], "PodInitializing");
}

#[test]
fn hard_eviction_cancels_the_deletion_grace_period() {
    let mut scenario = Scenario::new(json!({"containers": [{"name": "a"}]}));
    scenario.check(&["volumes", "sandbox", "start a 0"]);
    scenario.delete(3600);
    assert_eq!(scenario.check(&["term a: deleted"]), Some(3600));
    scenario.record(PodEvent::Evicted("The node was low on resource: memory.".into(), Duration::ZERO));
    let phase = |scenario: &Scenario| {
        status(&scenario.desired, &scenario.observed, None, [10, 0, 0, 1].into(), scenario.now).phase
    };
    assert_eq!(phase(&scenario).as_deref(), Some("Running"), "the pod still holds its resources");
    scenario.check(&["kill a: deleted"]);
    scenario.exit("a", 137);
    assert_eq!(phase(&scenario).as_deref(), Some("Failed"));
}

#[test]
fn hard_eviction_kills_and_fails_the_pod() {
    let mut scenario = Scenario::new(json!({"containers": [{"name": "a"}]}));
    scenario.check(&["volumes", "sandbox", "start a 0"]);
    scenario.record(PodEvent::Evicted("The node was low on resource: memory.".into(), Duration::ZERO));
    scenario.check(&["kill a: evicted"]);
    scenario.exit("a", 137);
    scenario.check(&["release"]);
    let status = status(&scenario.desired, &scenario.observed, None, [10, 0, 0, 1].into(), scenario.now);
    assert_eq!((status.phase.as_deref(), status.reason.as_deref()), (Some("Failed"), Some("Evicted")));
    let state = status.container_statuses.unwrap().remove(0).state.unwrap();
    assert_eq!(
        (state.terminated.map(|end| end.exit_code), state.waiting),
        (Some(137), None),
        "the container is not waiting for a restart"
    );
    let disrupted = status.conditions.unwrap().into_iter().find(|condition| condition.type_ == "DisruptionTarget");
    assert_eq!(disrupted.unwrap().reason.as_deref(), Some("TerminationByKubelet"));
}

#[test]
fn soft_eviction_grants_a_grace_period() {
    let mut scenario = Scenario::new(json!({"terminationGracePeriodSeconds": 20, "containers": [{"name": "a"}]}));
    scenario.check(&["volumes", "sandbox", "start a 0"]);
    scenario.record(PodEvent::Evicted("The node was low on resource: memory.".into(), Duration::from_secs(60)));
    assert_eq!(scenario.check(&["term a: evicted"]), Some(20), "capped by the pod's own grace period");
    let status = status(&scenario.desired, &scenario.observed, None, [10, 0, 0, 1].into(), scenario.now);
    let ready = status.conditions.unwrap().into_iter().find(|condition| condition.type_ == "Ready").unwrap();
    assert_eq!(ready.status, "False", "an evicted pod gets no traffic");
    scenario.exit("a", 0);
    assert!(scenario.status().starts_with("Failed "), "{}", scenario.status());
}

#[test]
fn pod_over_the_volume_attachment_limit_is_rejected() {
    let mut scenario = Scenario::new(json!({"containers": [{"name": "a"}]}));
    scenario.record(PodEvent::MountBegun);
    let message = "Pod was rejected: Node has reached its volume attachment limit".into();
    scenario.record(PodEvent::Rejected(Problem { reason: "VolumeAttachmentLimitExceeded".into(), message }));
    scenario.check(&["release"]);
    let status = status(&scenario.desired, &scenario.observed, None, [10, 0, 0, 1].into(), scenario.now);
    let actual = (status.phase.as_deref(), status.reason.as_deref());
    assert_eq!(actual, (Some("Failed"), Some("VolumeAttachmentLimitExceeded")));
    assert_eq!(status.container_statuses, None);
    let is_disrupted = status.conditions.unwrap().iter().any(|condition| condition.type_ == "DisruptionTarget");
    assert!(!is_disrupted, "a rejected pod is not disrupted");
}

#[test]
fn numa_placements_are_released_before_the_phase_is_terminal() {
    let placed = || PodEvent::Placed([("a".to_owned(), NumaPlacement::default())].into());
    let mut scenario = Scenario::new(json!({"restartPolicy": "Never", "containers": [{"name": "a"}]}));
    scenario.record(placed());
    scenario.check(&["volumes", "sandbox", "start a 0"]);
    scenario.exit("a", 0);
    assert!(scenario.status().starts_with("Running "), "{}", scenario.status());
    scenario.check(&["release"]);
    assert!(scenario.status().starts_with("Succeeded "), "{}", scenario.status());

    let mut scenario = Scenario::new(json!({"containers": [{"name": "a"}]}));
    scenario.record(placed());
    scenario.delete(30);
    scenario.check(&["release", "report terminated"]);
}
