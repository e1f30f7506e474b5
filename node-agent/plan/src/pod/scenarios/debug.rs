//! Scenarios for ephemeral containers and shared PID namespaces.

use serde_json::{Value, json};

use super::{Scenario, status};
use crate::pod::pid_namespace::{ProcessNamespace, namespace};

impl Scenario {
    fn add_ephemeral(&mut self, container: Value) {
        let spec = self.desired.pod.spec.as_mut().unwrap();
        spec.ephemeral_containers.get_or_insert_default().push(serde_json::from_value(container).unwrap());
    }

    /// Returns the readiness and state of each ephemeral container.
    fn ephemeral(&self) -> Vec<Value> {
        let status = status(&self.desired, &self.observed, None, [10, 0, 0, 1].into(), self.now);
        let statuses = status.ephemeral_container_statuses.unwrap_or_default();
        statuses.iter().map(|status| json!([status.ready, status.state])).collect()
    }

    fn pid_namespace(&self, container: &str) -> Option<ProcessNamespace> {
        namespace(self.desired.spec(), &self.observed, container)
    }
}

const READY: &str = "[PodReadyToStartContainers Initialized Ready ContainersReady]";

#[test]
fn ephemeral_container_runs_once_and_does_not_affect_readiness() {
    let mut scenario = Scenario::new(json!({"containers": [{"name": "a"}]}));
    scenario.check(&["volumes", "sandbox", "start a 0"]);
    scenario.add_ephemeral(json!({"name": "look"}));
    assert_eq!(scenario.ephemeral(), [json!([false, {"waiting": {"reason": "ContainerCreating"}}])]);
    assert_eq!(scenario.status(), format!("Running a=Running/0 {READY}"));
    assert_eq!(scenario.check(&["start look 0"]), None);
    let started = scenario.now.time();
    assert_eq!(scenario.ephemeral(), [json!([false, {"running": {"startedAt": started}}])]);
    scenario.exit("look", 1);
    assert_eq!(scenario.check(&[]), None, "an ephemeral container is not restarted");
    assert_eq!(scenario.ephemeral()[0][1]["terminated"]["exitCode"], 1);
    assert_eq!(scenario.status(), format!("Running a=Running/0 {READY}"));
}

#[test]
fn ephemeral_container_runs_during_init_and_stops_with_its_pod() {
    let mut scenario = Scenario::new(
        json!({"restartPolicy": "Never", "initContainers": [{"name": "i"}], "containers": [{"name": "a"}]}),
    );
    scenario.check(&["volumes", "sandbox", "start i 0"]);
    scenario.add_ephemeral(json!({"name": "look"}));
    scenario.check(&["start look 0"]);
    scenario.exit("i", 0);
    scenario.check(&["start a 0"]);
    scenario.exit("a", 0);
    assert_eq!(scenario.check(&["term look: finished"]), Some(30));
    assert!(scenario.status().starts_with("Succeeded"), "{}", scenario.status());
    scenario.exit("look", 143);
    scenario.check(&["release"]);
}

#[test]
fn ephemeral_container_waits_for_its_target() {
    let mut scenario = Scenario::new(json!({"containers": [{"name": "a"}]}));
    scenario.check(&["volumes", "sandbox", "start a 0"]);
    scenario.exit("a", 1);
    scenario.check(&["start a 1"]);
    scenario.exit("a", 1);
    scenario.add_ephemeral(json!({"name": "look", "targetContainerName": "a"}));
    assert_eq!(scenario.check(&[]), Some(10));
    assert_eq!(scenario.ephemeral()[0][1]["waiting"]["message"], "waiting for container \"a\" to run");
    scenario.wait(10);
    scenario.check(&["start a 2", "start look 0"]);
    assert_eq!(scenario.pid_namespace("look"), Some(ProcessNamespace::Joined { id: "a/2".into(), pid: 7 }));
    assert_eq!(scenario.pid_namespace("a"), Some(ProcessNamespace::Own));
}

#[test]
fn shared_pid_namespace_has_an_init_that_starts_first() {
    let mut scenario = Scenario::new(
        json!({"shareProcessNamespace": true, "initContainers": [{"name": "i"}], "containers": [{"name": "a"}]}),
    );
    assert_eq!(scenario.pid_namespace("a"), None);
    scenario.check(&["volumes", "sandbox", "start (init) 0", "start i 0"]);
    assert_eq!(scenario.pid_namespace("i"), Some(ProcessNamespace::Joined { id: "(init)/0".into(), pid: 7 }));
    scenario.exit("i", 0);
    scenario.check(&["start a 0"]);
    assert_eq!(
        scenario.status(),
        format!("Running i=Completed/0 a=Running/0 {READY}"),
        "the init is hidden from the status"
    );
    scenario.exit("(init)", 137);
    scenario.exit("a", 137);
    scenario.check(&["start (init) 1", "start a 1"]);
    scenario.delete(30);
    scenario.check(&["term a: deleted"]);
    scenario.exit("a", 143);
    scenario.check(&["release", "report terminated"]);
}

#[test]
fn host_pid_pod_needs_no_init() {
    let mut scenario = Scenario::new(json!({"hostPID": true, "containers": [{"name": "a"}]}));
    scenario.check(&["volumes", "sandbox", "start a 0"]);
    assert_eq!(scenario.pid_namespace("a"), Some(ProcessNamespace::Node));
}
