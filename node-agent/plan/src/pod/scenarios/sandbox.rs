//! Scenarios for pods whose runtime runs their containers in a sandbox.

use serde_json::json;

use super::*;
use crate::pod::pid_namespace::runner;
use crate::sandbox::runtimes::{Handler, PodRuntime};

fn sandboxed(spec: Value) -> Scenario {
    let mut scenario = Scenario::new(spec);
    let handler = Handler { shim: "io.containerd.runsc.v1".into(), ..Handler::default() };
    scenario.record(PodEvent::RuntimeChosen(Some(PodRuntime { handler, ..PodRuntime::default() })));
    scenario
}

#[test]
fn sandbox_starts_first_and_is_recreated_when_it_exits() {
    let mut scenario = sandboxed(json!({"initContainers": [{"name": "i"}], "containers": [{"name": "a"}]}));
    scenario.check(&["volumes", "sandbox", "start (init) 0", "start i 0"]);
    scenario.exit("i", 0);
    scenario.check(&["start a 0"]);
    let sandbox_of = |scenario: &Scenario, container: &str| runner(&scenario.observed, container).sandbox;
    assert_eq!((sandbox_of(&scenario, "a").as_deref(), sandbox_of(&scenario, "(init)")), (Some("(init)/0"), None));
    scenario.exit("(init)", 137);
    scenario.exit("a", 137);
    assert_eq!(scenario.check(&[]), Some(1));
    scenario.wait(1);
    scenario.check(&["sandbox", "start (init) 1", "start i 1"]);
    scenario.exit("i", 0);
    scenario.check(&["start a 1"]);
    assert_eq!(sandbox_of(&scenario, "a").as_deref(), Some("(init)/1"));
}

#[test]
fn sandbox_that_exits_during_deletion_is_not_recreated() {
    let mut scenario = sandboxed(json!({"containers": [{"name": "a"}]}));
    scenario.check(&["volumes", "sandbox", "start (init) 0", "start a 0"]);
    scenario.delete(30);
    scenario.check(&["term a: deleted"]);
    scenario.exit("(init)", 137);
    scenario.exit("a", 143);
    scenario.check(&["release", "report terminated"]);
}
