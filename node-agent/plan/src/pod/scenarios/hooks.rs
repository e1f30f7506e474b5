//! Scenarios for lifecycle hooks: what waits for them, and for how long.

use serde_json::json;

use super::*;

fn pod_with_proxy() -> Scenario {
    let hook = json!({"postStart": {"exec": {"command": ["wait-until-it-serves"]}}});
    let proxy = json!({"name": "proxy", "image": "far", "lifecycle": hook});
    Scenario::new(json!({"containers": [proxy, {"name": "app"}]}))
}

fn post_start_done(instance: &str, succeeded: bool) -> ContainerEvent {
    ContainerEvent::PostStartDone(instance.to_owned(), succeeded)
}

#[test]
fn container_starts_after_earlier_post_start_hooks_finish() {
    let mut scenario = pod_with_proxy();
    scenario.check(&["volumes", "sandbox", "start proxy 0", "post-start proxy"]);
    assert!(scenario.status().starts_with("Pending proxy=Running/0 app=ContainerCreating/0"), "{}", scenario.status());
    scenario.wait(3600);
    scenario.check(&[]);
    scenario.container("proxy", post_start_done("proxy/0", true));
    scenario.check(&["start app 0"]);

    scenario.exit("proxy", 1);
    scenario.exit("app", 1);
    scenario.check(&["start proxy 1", "post-start proxy"]);
    scenario.container("proxy", post_start_done("proxy/0", true));
    scenario.check(&[]);
    scenario.container("proxy", post_start_done("proxy/1", true));
    scenario.check(&["start app 1"]);
}

#[test]
fn failed_hook_or_image_pull_does_not_block_later_containers() {
    let mut scenario = pod_with_proxy();
    scenario.check(&["volumes", "sandbox", "start proxy 0", "post-start proxy"]);
    scenario.container("proxy", post_start_done("proxy/0", false));
    scenario.check(&["term proxy: poststartfailed", "start app 0"]);

    let mut scenario = pod_with_proxy();
    scenario.record(PodEvent::VolumesReady);
    scenario.record(PodEvent::SandboxReady([10, 42, 0, 2].into()));
    scenario.container("proxy", ContainerEvent::FetchBegun("far".into()));
    scenario.check(&[]);
    let problem = Problem { reason: "ErrImagePull".into(), message: "not found".into() };
    scenario.container("proxy", ContainerEvent::Fetched("far".into(), Err(problem)));
    scenario.check(&["start app 0"]);
}

#[test]
fn restarting_sidecar_delays_only_containers_that_start_after_it() {
    let hook = json!({"postStart": {"sleep": {"seconds": 5}}});
    let sidecar = json!([{"name": "side", "restartPolicy": "Always", "lifecycle": hook}]);
    let mut scenario = Scenario::new(json!({"initContainers": sidecar, "containers": [{"name": "a"}, {"name": "b"}]}));
    scenario.check(&["volumes", "sandbox", "start side 0", "post-start side"]);
    scenario.container("side", post_start_done("side/0", true));
    scenario.check(&["start a 0", "start b 0"]);
    scenario.exit("side", 1);
    scenario.exit("b", 1);
    scenario.check(&["start side 1", "post-start side"]);
    scenario.container("side", post_start_done("side/1", true));
    scenario.check(&["start b 1"]);
}

#[test]
fn startup_probe_starts_after_the_post_start_hook() {
    let hook = json!({"postStart": {"sleep": {"seconds": 5}}});
    let mut scenario = Scenario::new(json!({"containers": [{"name": "a", "lifecycle": hook, "startupProbe": {}}]}));
    scenario.check(&["volumes", "sandbox", "start a 0", "post-start a"]);
    scenario.container("a", post_start_done("a/0", true));
    scenario.check(&["probe a startup"]);
}

fn container_with_slow_pre_stop() -> serde_json::Value {
    json!({"name": "a", "lifecycle": {"preStop": {"sleep": {"seconds": 60}}}})
}

#[test]
fn container_gets_a_minimum_grace_after_an_overlong_pre_stop_hook() {
    let mut scenario = Scenario::new(json!({"containers": [container_with_slow_pre_stop()]}));
    scenario.check(&["volumes", "sandbox", "start a 0"]);
    scenario.delete(30);
    assert_eq!(scenario.check(&["pre-stop a: deleted"]), Some(30));
    scenario.wait(30);
    assert_eq!(scenario.check(&["term a: deleted"]), Some(2));
    scenario.container("a", ContainerEvent::PreStopDone);
    assert_eq!(scenario.check(&[]), Some(2));
    scenario.wait(2);
    scenario.check(&["kill a: deleted"]);
}

#[test]
fn shorter_grace_aborts_the_hook_and_hard_eviction_kills_the_container() {
    let mut scenario = Scenario::new(json!({"containers": [container_with_slow_pre_stop()]}));
    scenario.check(&["volumes", "sandbox", "start a 0"]);
    scenario.delete(30);
    scenario.check(&["pre-stop a: deleted"]);
    scenario.wait(5);
    scenario.delete(5);
    assert_eq!(scenario.check(&["term a: deleted"]), Some(2));
    scenario.record(PodEvent::Evicted("The node was low on resource: memory.".into(), Duration::ZERO));
    scenario.check(&["kill a: deleted"]);
}

#[test]
fn sidecar_gets_sigterm_even_after_the_grace_period_is_used_up() {
    let sidecar = json!([{"name": "side", "restartPolicy": "Always"}]);
    let mut scenario = Scenario::new(json!({"initContainers": sidecar, "containers": [{"name": "a"}]}));
    scenario.check(&["volumes", "sandbox", "start side 0", "start a 0"]);
    scenario.delete(10);
    scenario.check(&["term a: deleted"]);
    scenario.wait(10);
    scenario.check(&["kill a: deleted"]);
    scenario.exit("a", 137);
    assert_eq!(scenario.check(&["term side: deleted"]), Some(2));
    scenario.wait(2);
    scenario.check(&["kill side: deleted"]);
}
