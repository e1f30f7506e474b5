//! Computes a pod's next actions from its desired and observed state.

use k8s_openapi::api::core::v1::Container;
use xebec_model::pod_resources::containers;

use super::action::{PodAction, StopCause};
use super::observed::{ContainerPhase, ContainerRecord, Failure, HookState, Observed, Preparation, Running};
use super::pid_namespace;
use super::resize::ResizeStep;
use super::stage::{PodStage, deadline, stage};
use super::stop::{self, NextStopStep};
use crate::container::probe::{KINDS, ProbeKind, ProbeVerdict};
use crate::desired::Desired;
use crate::pod_spec::ephemeral;
use crate::pod_spec::restart::{RestartPolicy, is_sidecar};
use crate::unix_millis::UnixMillis;

/// The actions that are due now, and when to plan again.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// To be executed in order.
    pub actions: Vec<PodAction>,
    /// When the next action is due; `None` if nothing is due until an event occurs.
    pub wake: Option<UnixMillis>,
}

/// Decides what to do for a pod.
pub fn plan(desired: &Desired, observed: &Observed, now: UnixMillis) -> Plan {
    let mut planner = Planner { desired, observed, now, plan: Plan::default() };
    match stage(desired, observed, now) {
        PodStage::Preparing | PodStage::Initialising | PodStage::Running if observed.suspension_due.is_some() => {
            planner.stop(&StopCause::Evicted);
        }
        PodStage::Preparing => planner.prepare(),
        PodStage::Initialising => planner.initialise(),
        PodStage::Running => planner.run(),
        PodStage::Stopping(cause) => planner.stop(&cause),
        PodStage::Releasing => planner.push(PodAction::Release),
        PodStage::Released => planner.report(),
        PodStage::Forgotten => planner.push(PodAction::Forget),
    }
    planner.plan
}

struct Planner<'a> {
    desired: &'a Desired,
    observed: &'a Observed,
    now: UnixMillis,
    plan: Plan,
}

impl Planner<'_> {
    fn push(&mut self, action: PodAction) {
        self.plan.actions.push(action);
    }

    /// Returns whether `at` has been reached, and otherwise schedules a wake-up for then.
    fn is_due(&mut self, at: UnixMillis) -> bool {
        if at <= self.now {
            return true;
        }
        self.plan.wake = Some(self.plan.wake.map_or(at, |wake| wake.min(at)));
        false
    }

    fn watch_deadline(&mut self) {
        if let Some(at) = deadline(self.desired, self.observed) {
            self.is_due(at);
        }
    }

    fn prepare(&mut self) {
        self.watch_deadline();
        let (missing, action) = match self.observed.volumes {
            Preparation::Ready => (&self.observed.sandbox, PodAction::CreateSandbox),
            Preparation::Absent | Preparation::Failed(_) => (&self.observed.volumes, PodAction::PrepareVolumes),
        };
        let due = match missing {
            Preparation::Failed(failure) => self.is_due(failure.retry_at),
            Preparation::Absent | Preparation::Ready => true,
        };
        if due {
            self.push(action);
        }
    }

    /// Drives the containers that need only the sandbox: the pod's init process, which must run before anything else,
    /// and ephemeral containers. Returns whether the other containers may run.
    fn drive_auxiliary(&mut self) -> bool {
        self.watch_deadline();
        let spec = self.desired.spec();
        if pid_namespace::has_init(spec, self.observed) {
            let init = crate::pod_spec::lookup::init();
            self.drive(&init, RestartPolicy::Always);
            if self.observed.container(&init.name).running().is_none() {
                return false;
            }
        }
        for container in ephemeral::containers(spec) {
            if pid_namespace::namespace(spec, self.observed, &container.name).is_some() {
                self.drive(&container, RestartPolicy::Never);
            }
        }
        true
    }

    fn initialise(&mut self) {
        if !self.drive_auxiliary() {
            return;
        }
        let desired = self.desired;
        let mut must_wait = false;
        for container in desired.spec().init_containers.iter().flatten() {
            let has_passed = self.observed.has_passed_init(container);
            if is_sidecar(container) || !has_passed {
                let policy = RestartPolicy::of_init_container(desired.spec(), container);
                must_wait = self.drive_in_order(container, policy, must_wait);
            }
            if !has_passed {
                return;
            }
        }
    }

    fn run(&mut self) {
        if !self.drive_auxiliary() {
            return;
        }
        let spec = self.desired.spec();
        let sidecars = spec.init_containers.iter().flatten().filter(|container| is_sidecar(container));
        let sidecars = sidecars.map(|container| (container, RestartPolicy::Always));
        let main = spec.containers.iter().map(|container| (container, RestartPolicy::of_container(spec, container)));
        let mut must_wait = false;
        for (container, policy) in sidecars.chain(main) {
            must_wait = self.drive_in_order(container, policy, must_wait);
        }
    }

    /// Drives a container, but does not start it while an earlier one is starting and has not finished its `postStart`
    /// hook. This lets a proxy ensure that it is serving before the application starts. Returns whether the next
    /// container must wait.
    fn drive_in_order(&mut self, container: &Container, policy: RestartPolicy, must_wait: bool) -> bool {
        if must_wait && self.observed.container(&container.name).running().is_none() {
            return true;
        }
        let is_starting = self.drive(container, policy);
        must_wait || (is_starting && has_post_start(container))
    }

    /// Moves a container towards running and healthy. Returns whether it is about to start or its `postStart` hook has
    /// not finished.
    fn drive(&mut self, container: &Container, policy: RestartPolicy) -> bool {
        let record = self.observed.container(&container.name);
        match &record.phase {
            ContainerPhase::Waiting(failure) => {
                if let Some(failure) = failure.as_ref().filter(|failure| !self.is_due(failure.retry_at)) {
                    self.report_pull_back_off(container, failure);
                    return false;
                }
            }
            ContainerPhase::Exited(exit) => {
                let will_restart = policy.restarts(container, exit.code) || self.observed.is_replaced(container);
                if !will_restart || !self.is_due(record.back_off_for(container).allowed_at(exit.finished_at)) {
                    return false;
                }
            }
            ContainerPhase::Running(running) => {
                self.maintain_running(container, record, running);
                return running.stop.is_none() && matches!(running.post_start, HookState::Due | HookState::InFlight);
            }
        }
        self.start(container, record);
        true
    }

    /// A container whose image is being pulled is started once the pull finishes.
    fn start(&mut self, container: &Container, record: &ContainerRecord) {
        if !record.is_pulling(self.desired.spec(), container) {
            self.push(PodAction::Start { container: container.name.clone(), attempt: record.starts });
        }
    }

    fn report_pull_back_off(&mut self, container: &Container, failure: &Failure) {
        if failure.back_off_reported_at().is_some_and(|at| self.is_due(at)) {
            self.push(PodAction::HoldImage { container: container.name.clone() });
        }
    }

    fn maintain_running(&mut self, container: &Container, record: &ContainerRecord, running: &Running) {
        let resize = self.observed.resize(container, running);
        let resized = (resize == ResizeStep::Restart).then_some(StopCause::Resized);
        let replaced = record.has_image_changed(container).then_some(StopCause::OtherImage).or(resized);
        if let Some(cause) = stop_reason(record, running).or(replaced) {
            let deadline = stop::container_deadline(self.desired, &container.name, &cause, self.now);
            return self.stop_container(container, running, cause, Some(deadline));
        }
        if let ResizeStep::Update(update_at) = resize
            && self.is_due(update_at)
        {
            self.push(PodAction::Resize { container: container.name.clone() });
        }
        if running.post_start == HookState::Due {
            self.push(PodAction::PostStart { container: container.name.clone() });
        }
        for kind in KINDS {
            self.probe(container, record, running, kind);
        }
    }

    fn probe(&mut self, container: &Container, record: &ContainerRecord, running: &Running, kind: ProbeKind) {
        let Some(probe) = kind.of(container) else { return };
        let active = match kind {
            ProbeKind::Startup => {
                running.post_start == HookState::Done && record.probe(kind).verdict == ProbeVerdict::Unknown
            }
            ProbeKind::Readiness | ProbeKind::Liveness => record.is_started(container),
        };
        let run = record.probe(kind);
        if active && !run.in_flight && self.is_due(run.due(probe, running.started_at)) {
            self.push(PodAction::Probe { container: container.name.clone(), kind });
        }
    }

    fn stop(&mut self, cause: &StopCause) {
        let deadline = stop::pod_deadline(self.desired, self.observed, cause, self.now);
        for container in stop::order(self.desired, self.observed) {
            if let Some(running) = self.observed.container(&container.name).running() {
                self.stop_container(&container, running, cause.clone(), deadline);
            }
        }
        if cause.is_deletion() {
            self.watch_readiness();
        }
    }

    /// Keeps probing readiness while the pod terminates, because it may still be needed to serve traffic.
    fn watch_readiness(&mut self) {
        let (desired, observed) = (self.desired, self.observed);
        for container in containers(desired.spec()) {
            let record = observed.container(&container.name);
            if let Some(running) = record.running() {
                self.probe(container, record, running, ProbeKind::Readiness);
            }
        }
    }

    fn stop_container(
        &mut self,
        container: &Container,
        running: &Running,
        cause: StopCause,
        deadline: Option<UnixMillis>,
    ) {
        match stop::next(container, running, cause, deadline, self.now) {
            NextStopStep::Act(action) => self.push(action),
            NextStopStep::Wait(at) => {
                self.is_due(at);
            }
        }
    }

    fn report(&mut self) {
        if self.desired.is_terminating() && !self.observed.reported_terminated {
            self.push(PodAction::ReportTerminated);
        }
    }
}

fn has_post_start(container: &Container) -> bool {
    container.lifecycle.as_ref().is_some_and(|lifecycle| lifecycle.post_start.is_some())
}

/// Returns why a running container must be stopped although the pod keeps running.
fn stop_reason(record: &ContainerRecord, running: &Running) -> Option<StopCause> {
    if let Some(stop) = &running.stop {
        return Some(stop.cause.clone());
    }
    if running.post_start == HookState::Failed {
        return Some(StopCause::PostStartFailed);
    }
    [ProbeKind::Startup, ProbeKind::Liveness]
        .into_iter()
        .find(|kind| record.probe(*kind).verdict == ProbeVerdict::Unhealthy)
        .map(StopCause::Unhealthy)
}
