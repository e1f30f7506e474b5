//! Stories of pods whose node shuts down.

use serde_json::json;

use super::*;
use crate::pod::conditions::conditions;
use crate::pod::phase::phase;

fn told(story: &Story) -> (String, String) {
    let status = status(&story.desired, &story.observed, None, [10, 0, 0, 1].into(), story.now);
    (status.phase.unwrap(), status.reason.unwrap_or_default())
}

fn is_ready(story: &Story) -> bool {
    let phase = phase(&story.desired, &story.observed, story.now);
    let all = conditions(&story.desired, &story.observed, phase, &[], story.now);
    all.iter().any(|condition| condition.type_ == "Ready" && condition.status == "True")
}

#[test]
fn a_pod_is_left_alone_by_others_before_it_ends_in_the_time_that_there_is() {
    let mut story = Story::new(json!({"terminationGracePeriodSeconds": 60, "containers": [{"name": "a"}]}));
    story.check(&["volumes", "sandbox", "start a 0"]);
    assert!(is_ready(&story));
    story.happen(Event::NodeLeaves);
    story.check(&[]);
    assert_eq!((is_ready(&story), told(&story)), (false, ("Running".into(), String::new())));
    story.happen(Event::NodeShutdown(Duration::from_secs(20)));
    assert_eq!(story.check(&["term a: evicted"]), Some(20));
    story.wait(20);
    story.check(&["kill a: evicted"]);
    story.exit("a", 137);
    story.check(&["release"]);
    assert_eq!(told(&story), ("Failed".into(), "Terminated".into()));
}

#[test]
fn a_pod_that_comes_too_late_is_refused_and_one_that_is_done_stays_so() {
    let mut late = Story::new(json!({"containers": [{"name": "a"}]}));
    late.happen(Event::Refused);
    late.check(&[]);
    assert_eq!(told(&late), ("Failed".into(), "NodeShutdown".into()));
    let mut done = Story::new(json!({"restartPolicy": "Never", "containers": [{"name": "a"}]}));
    done.check(&["volumes", "sandbox", "start a 0"]);
    done.exit("a", 0);
    done.happen(Event::NodeShutdown(Duration::from_secs(20)));
    done.check(&["release"]);
    assert_eq!(told(&done), ("Succeeded".into(), String::new()));
}

#[test]
fn a_pod_whose_node_came_back_before_it_had_to_end_goes_on() {
    let mut story = Story::new(json!({"containers": [{"name": "a"}]}));
    story.check(&["volumes", "sandbox", "start a 0"]);
    story.happen(Event::NodeLeaves);
    story.observed.adopted();
    assert!(is_ready(&story));
}

#[test]
fn a_pod_of_the_node_itself_runs_again_after_the_shutdown() {
    let mut story = Story::new(json!({"restartPolicy": "Never", "containers": [{"name": "a"}]}));
    story.check(&["volumes", "sandbox", "start a 0"]);
    story.happen(Event::NodeShutdown(Duration::from_secs(20)));
    story.check(&["term a: evicted"]);
    story.exit("a", 143);
    story.check(&["release"]);
    story.happen(Event::StartAnew);
    story.check(&["volumes", "sandbox", "start a 1"]);
    assert_eq!(told(&story), ("Running".into(), String::new()));
}

#[test]
fn a_suspended_pod_gets_its_grace_period_and_runs_again_after_the_reboot() {
    for policy in ["Always", "OnFailure"] {
        let spec = json!({"restartPolicy": policy, "terminationGracePeriodSeconds": 45, "containers": [{"name": "a"}]});
        let mut story = Story::new(spec);
        story.check(&["volumes", "sandbox", "start a 0"]);
        story.happen(Event::NodeSuspends(Duration::from_secs(600)));
        assert!(!is_ready(&story));
        assert_eq!(story.check(&["term a: evicted"]), Some(45));
        story.exit("a", 0);
        story.check(&[]);
        assert!(story.status().starts_with("Running a=NodeShutdown/0"), "{}", story.status());
        story.observed.adopted();
        story.happen(Event::NodeRebooted);
        story.check(&["volumes", "sandbox", "start a 1"]);
        let last = story.observed.container("a").last.clone().unwrap();
        assert_eq!((last.code, last.reason.as_str(), is_ready(&story)), (0, "NodeShutdown", true));
    }
}

#[test]
fn a_pod_that_never_restarts_fails_at_shutdown_even_if_it_exits_with_zero() {
    let mut story = Story::new(json!({"restartPolicy": "Never", "containers": [{"name": "a"}]}));
    story.check(&["volumes", "sandbox", "start a 0"]);
    story.happen(Event::NodeSuspends(Duration::from_secs(600)));
    story.check(&["term a: evicted"]);
    story.exit("a", 0);
    story.check(&["release"]);
    assert_eq!(told(&story), ("Failed".into(), "Terminated".into()));
}

#[test]
fn repeated_power_failures_are_no_crash_loop() {
    let mut story = Story::new(json!({"containers": [{"name": "a"}]}));
    story.check(&["volumes", "sandbox", "start a 0"]);
    for attempt in 1..=3 {
        story.wait(30);
        story.happen(Event::NodeRebooted);
        assert!(story.status().starts_with("Running a=NodeRebooted/"), "{}", story.status());
        story.check(&["volumes", "sandbox", &format!("start a {attempt}")]);
    }
}
