//! Pod lifecycle scenarios, which check the exact actions after each event.

use std::time::Duration;

use serde_json::{Value, json};

use super::action::{PodAction, Signal, StopCause};
use super::event::{ContainerEvent, PodEvent, Problem};
use super::lifecycle::plan;
use super::observed::{ContainerPhase, Exit, InstanceDetails, Observed};
use super::status::status;
use crate::container::security::User;
use crate::desired::Desired;
use crate::desired::references::References;
use crate::images::PriorAccess;
use crate::resources::NodeResources;
use crate::resources::allocation::NodeAllocations;
use crate::unix_millis::UnixMillis;

mod resize;

mod container_status;
mod debug;
mod deletion;
mod hooks;
mod sandbox;
mod shutdown;
mod termination;

/// A simulated pod for which every action succeeds immediately, except those that take time: hooks, probes and
/// termination.
struct Scenario {
    desired: Desired,
    observed: Observed,
    allocations: NodeAllocations,
    now: UnixMillis,
}

impl Scenario {
    fn new(spec: Value) -> Scenario {
        let pod = json!({"metadata": {"name": "p", "namespace": "n", "uid": "u"}, "spec": spec});
        let pod = serde_json::from_value(pod).unwrap();
        let desired = Desired { pod, removed: false, references: References::default() };
        let allocations =
            NodeAllocations::new(NodeResources { cpu_milli: 2000, memory_bytes: 1 << 30, storage_bytes: 0 });
        Scenario { desired, observed: Observed::default(), allocations, now: UnixMillis(1_000_000) }
    }

    /// Plans and applies actions until none is due. Returns the actions and the seconds until the next wake-up.
    fn run(&mut self) -> (Vec<String>, Option<u64>) {
        let mut done = Vec::new();
        for _ in 0..20 {
            self.observed.record_seen(&self.desired, self.now);
            self.update_allocation();
            let plan = plan(&self.desired, &self.observed, self.now);
            if plan.actions.is_empty() {
                return (done, plan.wake.map(|at| at.since(self.now).as_secs()));
            }
            done.extend(plan.actions.iter().map(describe));
            if plan.actions.contains(&PodAction::Forget) {
                return (done, None);
            }
            plan.actions.into_iter().for_each(|action| self.apply(action));
        }
        panic!("planning does not converge: {done:?}");
    }

    fn update_allocation(&mut self) {
        self.observed.update_allocation(&self.desired, &mut self.allocations, self.now);
    }

    fn check(&mut self, expect: &[&str]) -> Option<u64> {
        let (done, wake) = self.run();
        assert_eq!(done, expect);
        wake
    }

    fn apply(&mut self, action: PodAction) {
        let event = match action {
            PodAction::PrepareVolumes => PodEvent::VolumesReady,
            PodAction::CreateSandbox => PodEvent::SandboxReady([10, 42, 0, 2].into()),
            PodAction::Start { container, attempt } => {
                let user = Some(User { uid: 1, gid: 2, additional: vec![2, 3] });
                let details = InstanceDetails { image: "r@i".into(), user, recursive_read_only: Some(true) };
                let (id, image_id) = (format!("{container}/{attempt}"), "i".into());
                PodEvent::Container(container, ContainerEvent::Started { id, pid: 7, image_id, shown: details })
            }
            PodAction::HoldImage { container } => PodEvent::Container(container, ContainerEvent::ImageHeld),
            PodAction::Resize { container } => PodEvent::Resized(container, Ok(())),
            PodAction::PostStart { container } => PodEvent::Container(container, ContainerEvent::PostStartBegun),
            PodAction::Probe { container, kind } => PodEvent::Container(container, ContainerEvent::ProbeBegun(kind)),
            PodAction::PreStop { container, cause, deadline } => {
                PodEvent::Container(container, ContainerEvent::PreStopBegun(cause, deadline))
            }
            PodAction::Signal { container, cause, signal, deadline } => {
                PodEvent::Container(container, ContainerEvent::Signalled(cause, signal, deadline))
            }
            PodAction::Release => PodEvent::Released,
            PodAction::ReportTerminated => PodEvent::ReportedTerminated,
            PodAction::Forget => return,
        };
        self.record(event);
    }

    fn record(&mut self, event: PodEvent) {
        let spec = self.desired.spec().clone();
        self.observed.record(&spec, event, self.now);
    }

    fn container(&mut self, name: &str, event: ContainerEvent) {
        self.record(PodEvent::Container(name.to_owned(), event));
    }

    fn exit(&mut self, name: &str, code: i32) {
        let running = self.observed.container(name).running().expect("the container is running");
        let exit = Exit {
            id: running.id.clone(),
            code,
            reason: if code == 0 { "Completed" } else { "Error" }.into(),
            message: String::new(),
            started_at: running.started_at,
            finished_at: self.now,
        };
        self.container(name, ContainerEvent::Exited(exit));
    }

    fn wait(&mut self, seconds: u64) {
        self.now = self.now.after(Duration::from_secs(seconds));
    }

    fn delete(&mut self, grace: i64) {
        self.desired.pod.metadata.deletion_timestamp = Some(self.now.time());
        self.desired.pod.metadata.deletion_grace_period_seconds = Some(grace);
    }

    /// Formats the phase, each container's state, and the conditions that are true.
    fn status(&self) -> String {
        let status = status(&self.desired, &self.observed, None, [10, 0, 0, 1].into(), self.now);
        let containers =
            status.init_container_statuses.iter().flatten().chain(status.container_statuses.iter().flatten());
        let containers = containers.map(|container| {
            let state = container.state.clone().unwrap_or_default();
            let waiting = state.waiting.and_then(|waiting| waiting.reason);
            let ended = state.terminated.and_then(|ended| ended.reason);
            let state = waiting.or(ended).unwrap_or_else(|| "Running".into());
            format!("{}={state}/{}", container.name, container.restart_count)
        });
        let true_conditions = status.conditions.iter().flatten().filter(|condition| condition.status == "True");
        let true_conditions: Vec<_> = true_conditions.map(|condition| condition.type_.clone()).collect();
        format!(
            "{} {} [{}]",
            status.phase.unwrap(),
            containers.collect::<Vec<_>>().join(" "),
            true_conditions.join(" ")
        )
    }
}

fn describe(action: &PodAction) -> String {
    let describe_cause = |cause: &StopCause| match cause {
        StopCause::Unhealthy(kind) => format!("{kind:?} failed").to_lowercase(),
        other => format!("{other:?}").to_lowercase(),
    };
    match action {
        PodAction::Start { container, attempt } => format!("start {container} {attempt}"),
        PodAction::HoldImage { container } => format!("hold image {container}"),
        PodAction::Resize { container } => format!("resize {container}"),
        PodAction::PostStart { container } => format!("post-start {container}"),
        PodAction::Probe { container, kind } => format!("probe {container} {}", kind.as_str().to_lowercase()),
        PodAction::PreStop { container, cause, .. } => format!("pre-stop {container}: {}", describe_cause(cause)),
        PodAction::Signal { container, cause, signal: Signal::Terminate, .. } => {
            format!("term {container}: {}", describe_cause(cause))
        }
        PodAction::Signal { container, cause, signal: Signal::Kill, .. } => {
            format!("kill {container}: {}", describe_cause(cause))
        }
        PodAction::PrepareVolumes => "volumes".into(),
        PodAction::CreateSandbox => "sandbox".into(),
        PodAction::Release => "release".into(),
        PodAction::ReportTerminated => "report terminated".into(),
        PodAction::Forget => "forget".into(),
    }
}

#[test]
fn simple_pod_starts_restarts_and_backs_off() {
    let mut scenario = Scenario::new(json!({"containers": [{"name": "a"}]}));
    assert_eq!(scenario.status(), "Pending a=ContainerCreating/0 [Initialized]");
    assert_eq!(scenario.check(&["volumes", "sandbox", "start a 0"]), None);
    assert_eq!(scenario.status(), "Running a=Running/0 [PodReadyToStartContainers Initialized Ready ContainersReady]");
    scenario.wait(5);
    scenario.exit("a", 1);
    scenario.check(&["start a 1"]);
    scenario.wait(5);
    scenario.exit("a", 0);
    assert_eq!(scenario.check(&[]), Some(10));
    assert_eq!(scenario.status(), "Running a=CrashLoopBackOff/1 [PodReadyToStartContainers Initialized]");
    scenario.wait(10);
    scenario.check(&["start a 2"]);
    scenario.exit("a", 1);
    assert_eq!(scenario.check(&[]), Some(20));
}

#[test]
fn a_pod_is_ready_once_all_its_readiness_gates_are_open() {
    let gates = json!([{"conditionType": "a"}, {"conditionType": "b"}]);
    let mut scenario = Scenario::new(json!({"readinessGates": gates, "containers": [{"name": "a"}]}));
    scenario.check(&["volumes", "sandbox", "start a 0"]);
    let is_ready_with = |open: &[&str]| {
        let open: Vec<Value> = open.iter().map(|gate| json!({"type": gate, "status": "True"})).collect();
        scenario.desired.pod.status = serde_json::from_value(json!({ "conditions": open })).unwrap();
        scenario.status().contains(" Ready ")
    };
    assert_eq!([&["a"][..], &["a", "b"], &["b"]].map(is_ready_with), [false, true, false]);
}

#[test]
fn init_containers_run_in_order_and_sidecars_keep_running() {
    let mut scenario = Scenario::new(json!({
        "initContainers": [{"name": "one"}, {"name": "side", "restartPolicy": "Always"}, {"name": "two"}],
        "containers": [{"name": "main"}]}));
    scenario.check(&["volumes", "sandbox", "start one 0"]);
    assert_eq!(
        scenario.status(),
        "Pending one=Running/0 side=PodInitializing/0 two=PodInitializing/0 main=PodInitializing/0 [PodReadyToStartContainers]"
    );
    scenario.exit("one", 1);
    scenario.check(&["start one 1"]);
    scenario.exit("one", 0);
    scenario.check(&["start side 0", "start two 0"]);
    scenario.exit("two", 0);
    scenario.check(&["start main 0"]);
    scenario.exit("side", 0);
    scenario.check(&["start side 1"]);
    scenario.delete(30);
    scenario.check(&["term main: deleted"]);
    scenario.exit("main", 143);
    scenario.check(&["term side: deleted"]);
    scenario.exit("side", 143);
    scenario.check(&["release", "report terminated"]);
}

#[test]
fn a_failing_init_container_fails_a_pod_that_never_restarts() {
    let mut scenario = Scenario::new(
        json!({"restartPolicy": "Never", "initContainers": [{"name": "i"}], "containers": [{"name": "a"}]}),
    );
    scenario.check(&["volumes", "sandbox", "start i 0"]);
    scenario.exit("i", 3);
    scenario.check(&["release"]);
    assert_eq!(scenario.status(), "Failed i=Error/0 a=PodInitializing/0 []");
}

#[test]
fn a_job_restarts_on_failure_until_it_succeeds() {
    let mut scenario = Scenario::new(json!({"restartPolicy": "OnFailure", "containers": [{"name": "a"}]}));
    scenario.check(&["volumes", "sandbox", "start a 0"]);
    scenario.exit("a", 1);
    scenario.check(&["start a 1"]);
    scenario.exit("a", 0);
    scenario.check(&["release"]);
    assert_eq!(scenario.status(), "Succeeded a=Completed/1 [Initialized]");
    scenario.delete(30);
    scenario.check(&["report terminated"]);
    scenario.record(PodEvent::DesiredAgain);
    scenario.check(&["report terminated"]);
    scenario.desired.removed = true;
    scenario.check(&["forget"]);
}

#[test]
fn probes_gate_readiness_and_restart_unhealthy_containers() {
    use crate::container::probe::ProbeKind::{Liveness, Readiness, Startup};
    let mut scenario = Scenario::new(json!({"terminationGracePeriodSeconds": 7, "containers": [{"name": "a",
        "startupProbe": {"periodSeconds": 1, "failureThreshold": 3},
        "readinessProbe": {"periodSeconds": 2},
        "livenessProbe": {"periodSeconds": 5, "failureThreshold": 1}}]}));
    scenario.check(&["volumes", "sandbox", "start a 0", "probe a startup"]);
    scenario.container("a", ContainerEvent::ProbeDone(Startup, false));
    assert_eq!(scenario.check(&[]), Some(1));
    scenario.wait(1);
    scenario.check(&["probe a startup"]);
    scenario.container("a", ContainerEvent::ProbeDone(Startup, true));
    scenario.check(&["probe a readiness", "probe a liveness"]);
    assert_eq!(scenario.status(), "Running a=Running/0 [PodReadyToStartContainers Initialized]");
    scenario.container("a", ContainerEvent::ProbeDone(Readiness, true));
    assert_eq!(scenario.status(), "Running a=Running/0 [PodReadyToStartContainers Initialized Ready ContainersReady]");
    scenario.container("a", ContainerEvent::ProbeDone(Liveness, false));
    assert_eq!(scenario.check(&["term a: liveness failed"]), Some(7));
    assert_eq!(scenario.status(), "Running a=Running/0 [PodReadyToStartContainers Initialized]");
    scenario.wait(7);
    scenario.check(&["kill a: liveness failed"]);
    scenario.exit("a", 137);
    scenario.check(&["start a 1", "probe a startup"]);
}

#[test]
fn inconclusive_probe_is_repeated_and_not_counted() {
    use crate::container::probe::ProbeKind::Readiness;
    let probe = json!({"periodSeconds": 2, "failureThreshold": 1});
    let mut scenario = Scenario::new(json!({"containers": [{"name": "a", "readinessProbe": probe}]}));
    scenario.check(&["volumes", "sandbox", "start a 0", "probe a readiness"]);
    scenario.container("a", ContainerEvent::ProbeDone(Readiness, true));
    scenario.wait(2);
    scenario.check(&["probe a readiness"]);
    scenario.container("a", ContainerEvent::ProbeMissed(Readiness));
    assert_eq!(scenario.status(), "Running a=Running/0 [PodReadyToStartContainers Initialized Ready ContainersReady]");
    scenario.wait(2);
    scenario.check(&["probe a readiness"]);
}

#[test]
fn deletion_runs_hooks_then_signals_then_kills() {
    let mut scenario = Scenario::new(json!({"containers": [
        {"name": "a", "lifecycle": {"preStop": {"exec": {"command": ["x"]}}}}, {"name": "b"}]}));
    scenario.check(&["volumes", "sandbox", "start a 0", "start b 0"]);
    scenario.delete(10);
    assert_eq!(scenario.check(&["pre-stop a: deleted", "term b: deleted"]), Some(10));
    scenario.wait(3);
    scenario.container("a", ContainerEvent::PreStopDone);
    scenario.exit("b", 0);
    assert_eq!(scenario.check(&["term a: deleted"]), Some(7));
    scenario.delete(5);
    assert_eq!(scenario.check(&[]), Some(2), "a shorter grace period takes effect immediately");
    scenario.wait(2);
    assert_eq!(scenario.check(&["kill a: deleted"]), Some(5));
    scenario.exit("a", 137);
    scenario.check(&["release", "report terminated"]);
    assert_eq!(scenario.status(), "Failed a=Error/0 b=Completed/0 [Initialized]");
}

#[test]
fn a_removed_pod_is_forgotten_after_its_grace_period() {
    let mut scenario = Scenario::new(json!({"containers": [{"name": "a"}]}));
    scenario.check(&["volumes", "sandbox", "start a 0"]);
    scenario.desired.removed = true;
    assert_eq!(scenario.check(&["term a: removed"]), Some(30));
    scenario.exit("a", 0);
    scenario.check(&["release", "forget"]);
}

#[test]
fn a_missing_image_is_retried_when_images_arrive() {
    let mut scenario = Scenario::new(json!({"containers": [{"name": "a"}]}));
    scenario.record(PodEvent::VolumesReady);
    scenario.record(PodEvent::SandboxReady([10, 42, 0, 2].into()));
    let problem = Problem { reason: "ErrImageNeverPull".into(), message: "not here".into() };
    scenario.container("a", ContainerEvent::StartFailed(problem));
    assert_eq!(scenario.check(&[]), Some(1));
    assert_eq!(scenario.status(), "Pending a=ErrImageNeverPull/0 [PodReadyToStartContainers Initialized]");
    scenario.record(PodEvent::RetryNow);
    scenario.check(&["start a 0"]);
}

#[test]
fn image_pull_blocks_only_its_container_and_backs_off() {
    let fetched = |outcome: Result<(), &str>| {
        let problem = |message: &str| Problem { reason: "ErrImagePull".into(), message: message.into() };
        ContainerEvent::Fetched("far".into(), outcome.map_err(problem))
    };
    let mut scenario = Scenario::new(json!({"containers": [{"name": "a", "image": "far"}, {"name": "b"}]}));
    scenario.record(PodEvent::VolumesReady);
    scenario.record(PodEvent::SandboxReady([10, 42, 0, 2].into()));
    scenario.container("a", ContainerEvent::FetchBegun("far".into()));
    assert_eq!(scenario.check(&["start b 0"]), None);
    assert!(scenario.status().starts_with("Pending a=ContainerCreating/0 b=Running/0"));
    for delay in [10, 20, 40] {
        scenario.container("a", ContainerEvent::FetchBegun("far".into()));
        scenario.container("a", fetched(Err("not found")));
        assert_eq!(scenario.check(&[]), Some(3));
        assert!(scenario.status().contains("a=ErrImagePull/0"));
        scenario.wait(3);
        assert_eq!(scenario.check(&["hold image a"]), Some(delay - 3));
        assert!(scenario.status().contains("a=ImagePullBackOff/0"));
        scenario.wait(delay - 3);
    }
    scenario.container("a", ContainerEvent::FetchBegun("far".into()));
    assert_eq!(scenario.check(&[]), None);
    scenario.container("a", fetched(Ok(())));
    scenario.check(&["start a 0"]);
}

#[test]
fn container_waits_for_its_image_volume_and_names_it() {
    let mounts = json!([{"name": "model", "mountPath": "/model"}]);
    let containers = json!([{"name": "a", "image": "web", "volumeMounts": mounts}, {"name": "b", "image": "web"}]);
    let volumes = json!([{"name": "model", "image": {"reference": "far"}}]);
    let mut scenario = Scenario::new(json!({"containers": containers, "volumes": volumes}));
    scenario.record(PodEvent::VolumesReady);
    scenario.record(PodEvent::SandboxReady([10, 42, 0, 2].into()));
    scenario.container("a", ContainerEvent::FetchBegun("far".into()));
    scenario.check(&["start b 0"]);
    let problem = Problem { reason: "ErrImagePull".into(), message: "not found".into() };
    scenario.container("a", ContainerEvent::Fetched("far".into(), Err(problem)));
    scenario.wait(3);
    scenario.check(&["hold image a"]);
    let ContainerPhase::Waiting(Some(failure)) = &scenario.observed.container("a").phase else {
        panic!("the container should be waiting")
    };
    assert_eq!(failure.message, "Back-off pulling image \"far\": ErrImagePull: not found");
    scenario.wait(7);
    scenario.container("a", ContainerEvent::FetchBegun("far".into()));
    scenario.container("a", ContainerEvent::Fetched("far".into(), Ok(())));
    assert_eq!(scenario.observed.container("a").prior_volume_access("far"), PriorAccess::Fetched);
    assert_eq!(scenario.observed.container("a").prior_volume_access("web"), PriorAccess::None);
    scenario.check(&["start a 0"]);
}

#[test]
fn image_change_does_not_wait_for_the_previous_pull() {
    let mut scenario = Scenario::new(json!({"containers": [{"name": "a", "image": "wrogn"}]}));
    scenario.record(PodEvent::VolumesReady);
    scenario.record(PodEvent::SandboxReady([10, 42, 0, 2].into()));
    scenario.container("a", ContainerEvent::FetchBegun("wrogn".into()));
    scenario.check(&[]);
    scenario.desired.pod.spec.as_mut().unwrap().containers[0].image = Some("right".into());
    scenario.check(&["start a 0"]);
    let late = Problem { reason: "ErrImagePull".into(), message: "not found".into() };
    scenario.container("a", ContainerEvent::Fetched("wrogn".into(), Err(late)));
    assert!(scenario.status().starts_with("Running a=Running/0"));
}

#[test]
fn active_deadline_fails_the_pod_with_deadline_exceeded() {
    for (policy, code) in [("Always", 143), ("Always", 0), ("OnFailure", 0), ("Never", 143)] {
        let spec = json!({"activeDeadlineSeconds": 60, "restartPolicy": policy, "containers": [{"name": "a"}]});
        let mut scenario = Scenario::new(spec);
        assert_eq!(scenario.check(&["volumes", "sandbox", "start a 0"]), Some(60));
        scenario.wait(60);
        scenario.check(&["term a: deadlineexceeded"]);
        scenario.exit("a", code);
        scenario.check(&["release"]);
        let status = status(&scenario.desired, &scenario.observed, None, [10, 0, 0, 1].into(), scenario.now);
        assert_eq!((status.phase.as_deref(), status.reason.as_deref()), (Some("Failed"), Some("DeadlineExceeded")));
    }
}

#[test]
fn a_pod_that_ended_in_time_did_not_exceed_its_deadline() {
    for (code, phase) in [(0, "Succeeded"), (1, "Failed")] {
        let spec = json!({"activeDeadlineSeconds": 60, "restartPolicy": "Never", "containers": [{"name": "a"}]});
        let mut scenario = Scenario::new(spec);
        scenario.check(&["volumes", "sandbox", "start a 0"]);
        scenario.wait(59);
        scenario.exit("a", code);
        scenario.wait(60);
        let status = status(&scenario.desired, &scenario.observed, None, [10, 0, 0, 1].into(), scenario.now);
        assert_eq!((status.phase.as_deref(), status.reason.as_deref()), (Some(phase), None));
    }
}

#[test]
fn init_containers_run_again_after_a_reboot() {
    let mut scenario = Scenario::new(json!({"initContainers": [{"name": "i"}], "containers": [{"name": "a"}]}));
    scenario.check(&["volumes", "sandbox", "start i 0"]);
    scenario.exit("i", 0);
    scenario.check(&["start a 0"]);
    scenario.record(PodEvent::SandboxLost);
    assert_eq!(scenario.check(&["volumes", "sandbox", "start i 1"]), None);
    scenario.exit("i", 0);
    scenario.check(&["start a 1"]);
}

#[test]
fn observed_state_survives_serialization() {
    let mut scenario = Scenario::new(json!({"containers": [{"name": "a", "readinessProbe": {}}]}));
    scenario.run();
    let read: Observed = serde_json::from_str(&serde_json::to_string(&scenario.observed).unwrap()).unwrap();
    assert_eq!(read, scenario.observed);
    scenario.observed = read;
    scenario.observed.on_adopted();
    scenario.wait(10);
    scenario.check(&["probe a readiness"]);
}

#[test]
fn pod_with_a_terminal_phase_never_runs_again() {
    let mut scenario = Scenario::new(json!({"containers": [{"name": "a"}]}));
    scenario.check(&["volumes", "sandbox", "start a 0"]);
    scenario.desired.pod.status = serde_json::from_value(json!({"phase": "Failed", "reason": "Evicted"})).unwrap();
    scenario.check(&["term a: finished"]);
    scenario.exit("a", 0);
    scenario.check(&["release"]);
    let status = status(&scenario.desired, &scenario.observed, None, [10, 0, 0, 1].into(), scenario.now);
    assert_eq!((status.phase.as_deref(), status.reason.as_deref()), (Some("Failed"), Some("Evicted")));
    let mut unknown = Scenario::new(json!({"containers": [{"name": "a"}]}));
    unknown.desired.pod.status = scenario.desired.pod.status.clone();
    unknown.check(&[]);
}
