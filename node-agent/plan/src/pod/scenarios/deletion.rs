//! Scenarios for pods that are deleted while a Service may still need them.

use serde_json::json;

use super::*;
use crate::container::probe::ProbeKind::{Liveness, Readiness};

const READY: &str = "Running a=Running/0 [PodReadyToStartContainers Initialized Ready ContainersReady]";
const UNREADY: &str = "Running a=Running/0 [PodReadyToStartContainers Initialized]";

#[test]
fn deleted_pod_stays_ready_until_it_exits() {
    let hook = json!({"preStop": {"exec": {"command": ["x"]}}});
    let mut scenario = Scenario::new(json!({"containers": [{"name": "a", "lifecycle": hook}]}));
    scenario.check(&["volumes", "sandbox", "start a 0"]);
    scenario.delete(30);
    scenario.check(&["pre-stop a: deleted"]);
    assert_eq!(scenario.status(), READY);
    scenario.container("a", ContainerEvent::PreStopDone);
    scenario.check(&["term a: deleted"]);
    assert_eq!(scenario.status(), READY);
    scenario.exit("a", 0);
    scenario.check(&["release", "report terminated"]);
    assert_eq!(scenario.status(), "Succeeded a=Completed/0 [Initialized]");
}

#[test]
fn deleted_pod_runs_only_its_readiness_probe() {
    let probe = json!({"periodSeconds": 5, "failureThreshold": 1});
    let mut scenario =
        Scenario::new(json!({"containers": [{"name": "a", "readinessProbe": probe, "livenessProbe": probe}]}));
    scenario.check(&["volumes", "sandbox", "start a 0", "probe a readiness", "probe a liveness"]);
    scenario.container("a", ContainerEvent::ProbeDone(Readiness, true));
    scenario.container("a", ContainerEvent::ProbeDone(Liveness, true));
    scenario.delete(30);
    assert_eq!(scenario.check(&["term a: deleted"]), Some(5));
    assert_eq!(scenario.status(), READY);
    scenario.wait(5);
    scenario.check(&["probe a readiness"]);
    scenario.container("a", ContainerEvent::ProbeDone(Readiness, false));
    assert_eq!(scenario.status(), UNREADY);
    scenario.wait(5);
    scenario.check(&["probe a readiness"]);
    scenario.container("a", ContainerEvent::ProbeDone(Readiness, true));
    assert_eq!(scenario.status(), READY, "the pod becomes ready again");
}

#[test]
fn unhealthy_or_evicted_pod_stays_unready_when_deleted() {
    let probe = json!({"failureThreshold": 1});
    let mut scenario = Scenario::new(json!({"containers": [{"name": "a", "livenessProbe": probe}]}));
    scenario.check(&["volumes", "sandbox", "start a 0", "probe a liveness"]);
    scenario.container("a", ContainerEvent::ProbeDone(Liveness, false));
    scenario.check(&["term a: liveness failed"]);
    scenario.delete(30);
    scenario.check(&[]);
    assert_eq!(scenario.status(), UNREADY);

    let mut scenario = Scenario::new(json!({"containers": [{"name": "a"}]}));
    scenario.check(&["volumes", "sandbox", "start a 0"]);
    scenario.record(PodEvent::Evicted("The node was low on resource: memory.".into(), Duration::from_secs(60)));
    scenario.delete(30);
    scenario.check(&["term a: deleted"]);
    assert!(!scenario.status().contains(" Ready "), "{}", scenario.status());
}
