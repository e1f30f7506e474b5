//! Scenarios for graceful node shutdown.

use serde_json::json;

use super::*;
use crate::pod::conditions::conditions;
use crate::pod::phase::phase;

fn phase_and_reason(scenario: &Scenario) -> (String, String) {
    let status = status(&scenario.desired, &scenario.observed, None, [10, 0, 0, 1].into(), scenario.now);
    (status.phase.unwrap(), status.reason.unwrap_or_default())
}

fn is_ready(scenario: &Scenario) -> bool {
    let phase = phase(&scenario.desired, &scenario.observed, scenario.now);
    let pod_conditions = conditions(&scenario.desired, &scenario.observed, phase, &[], scenario.now);
    pod_conditions.iter().any(|condition| condition.type_ == "Ready" && condition.status == "True")
}

#[test]
fn pod_becomes_unready_and_then_stops_within_the_shutdown_period() {
    let mut scenario = Scenario::new(json!({"terminationGracePeriodSeconds": 60, "containers": [{"name": "a"}]}));
    scenario.check(&["volumes", "sandbox", "start a 0"]);
    assert!(is_ready(&scenario));
    scenario.record(PodEvent::NodeLeaves);
    scenario.check(&[]);
    assert_eq!((is_ready(&scenario), phase_and_reason(&scenario)), (false, ("Running".into(), String::new())));
    scenario.record(PodEvent::NodeShutdown(Duration::from_secs(20)));
    assert_eq!(scenario.check(&["term a: evicted"]), Some(20));
    scenario.wait(20);
    scenario.check(&["kill a: evicted"]);
    scenario.exit("a", 137);
    scenario.check(&["release"]);
    assert_eq!(phase_and_reason(&scenario), ("Failed".into(), "Terminated".into()));
}

#[test]
fn new_pod_is_rejected_and_finished_pod_stays_succeeded() {
    let mut late = Scenario::new(json!({"containers": [{"name": "a"}]}));
    late.record(PodEvent::Refused);
    late.check(&[]);
    assert_eq!(phase_and_reason(&late), ("Failed".into(), "NodeShutdown".into()));
    let mut done = Scenario::new(json!({"restartPolicy": "Never", "containers": [{"name": "a"}]}));
    done.check(&["volumes", "sandbox", "start a 0"]);
    done.exit("a", 0);
    done.record(PodEvent::NodeShutdown(Duration::from_secs(20)));
    done.check(&["release"]);
    assert_eq!(phase_and_reason(&done), ("Succeeded".into(), String::new()));
}

#[test]
fn pod_becomes_ready_again_if_the_shutdown_does_not_proceed() {
    let mut scenario = Scenario::new(json!({"containers": [{"name": "a"}]}));
    scenario.check(&["volumes", "sandbox", "start a 0"]);
    scenario.record(PodEvent::NodeLeaves);
    scenario.observed.on_adopted();
    assert!(is_ready(&scenario));
}

#[test]
fn static_pod_runs_again_after_the_shutdown() {
    let mut scenario = Scenario::new(json!({"restartPolicy": "Never", "containers": [{"name": "a"}]}));
    scenario.check(&["volumes", "sandbox", "start a 0"]);
    scenario.record(PodEvent::NodeShutdown(Duration::from_secs(20)));
    scenario.check(&["term a: evicted"]);
    scenario.exit("a", 143);
    scenario.check(&["release"]);
    scenario.record(PodEvent::StartAnew);
    scenario.check(&["volumes", "sandbox", "start a 1"]);
    assert_eq!(phase_and_reason(&scenario), ("Running".into(), String::new()));
}

#[test]
fn a_suspended_pod_gets_its_grace_period_and_runs_again_after_the_reboot() {
    for policy in ["Always", "OnFailure"] {
        let spec = json!({"restartPolicy": policy, "terminationGracePeriodSeconds": 45, "containers": [{"name": "a"}]});
        let mut scenario = Scenario::new(spec);
        scenario.check(&["volumes", "sandbox", "start a 0"]);
        scenario.record(PodEvent::NodeSuspends(Duration::from_secs(600)));
        assert!(!is_ready(&scenario));
        assert_eq!(scenario.check(&["term a: evicted"]), Some(45));
        scenario.exit("a", 0);
        scenario.check(&[]);
        assert!(scenario.status().starts_with("Running a=NodeShutdown/0"), "{}", scenario.status());
        scenario.observed.on_adopted();
        scenario.record(PodEvent::NodeRebooted);
        scenario.check(&["volumes", "sandbox", "start a 1"]);
        let last = scenario.observed.container("a").last.clone().unwrap();
        assert_eq!((last.code, last.reason.as_str(), is_ready(&scenario)), (0, "NodeShutdown", true));
    }
}

#[test]
fn a_pod_that_never_restarts_fails_at_shutdown_even_if_it_exits_with_zero() {
    let mut scenario = Scenario::new(json!({"restartPolicy": "Never", "containers": [{"name": "a"}]}));
    scenario.check(&["volumes", "sandbox", "start a 0"]);
    scenario.record(PodEvent::NodeSuspends(Duration::from_secs(600)));
    scenario.check(&["term a: evicted"]);
    scenario.exit("a", 0);
    scenario.check(&["release"]);
    assert_eq!(phase_and_reason(&scenario), ("Failed".into(), "Terminated".into()));
}

#[test]
fn repeated_power_failures_cause_no_back_off() {
    let mut scenario = Scenario::new(json!({"containers": [{"name": "a"}]}));
    scenario.check(&["volumes", "sandbox", "start a 0"]);
    for attempt in 1..=3 {
        scenario.wait(30);
        scenario.record(PodEvent::NodeRebooted);
        assert!(scenario.status().starts_with("Running a=NodeRebooted/"), "{}", scenario.status());
        scenario.check(&["volumes", "sandbox", &format!("start a {attempt}")]);
    }
}
