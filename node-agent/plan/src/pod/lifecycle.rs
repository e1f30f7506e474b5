//! From what is desired and observed to what is done now.

use k8s_openapi::api::core::v1::Container;
use xebec_api::pod::containers;

use super::action::{Action, Desired, StopCause};
use super::allocation::Resize;
use super::ephemeral;
use super::observed::{ContainerPhase, ContainerRecord, Failure, Hook, Observed, Preparation, Running};
use super::processes;
use super::stage::{Stage, deadline, stage};
use super::stop::{self, Next};
use crate::moment::Moment;
use crate::probe::{KINDS, ProbeKind, Verdict};
use crate::restart::{RestartPolicy, is_sidecar};

/// What to do now, and when to ask again if nothing happens before.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// In this order.
    pub actions: Vec<Action>,
    /// Nothing is due before that; absent: nothing is due until something happens.
    pub wake: Option<Moment>,
}

/// Decides what to do for a pod.
pub fn plan(desired: &Desired, observed: &Observed, now: Moment) -> Plan {
    let mut planner = Planner { desired, observed, now, plan: Plan::default() };
    match stage(desired, observed, now) {
        Stage::Preparing | Stage::Initialising | Stage::Running if observed.suspension_due.is_some() => {
            planner.stop(&StopCause::Evicted);
        }
        Stage::Preparing => planner.prepare(),
        Stage::Initialising => planner.initialise(),
        Stage::Running => planner.run(),
        Stage::Stopping(cause) => planner.stop(&cause),
        Stage::Releasing => planner.act(Action::Release),
        Stage::Released => planner.report(),
        Stage::Forgotten => planner.act(Action::Forget),
    }
    planner.plan
}

struct Planner<'a> {
    desired: &'a Desired,
    observed: &'a Observed,
    now: Moment,
    plan: Plan,
}

impl Planner<'_> {
    fn act(&mut self, action: Action) {
        self.plan.actions.push(action);
    }

    /// Whether `at` has come; if not, asks again then.
    fn is_due(&mut self, at: Moment) -> bool {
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
            Preparation::Ready => (&self.observed.sandbox, Action::CreateSandbox),
            Preparation::Absent | Preparation::Failed(_) => (&self.observed.volumes, Action::PrepareVolumes),
        };
        let due = match missing {
            Preparation::Failed(failure) => self.is_due(failure.retry_at),
            Preparation::Absent | Preparation::Ready => true,
        };
        if due {
            self.act(action);
        }
    }

    /// What needs the sandbox only: the pod's init, without which nothing else starts, and ephemeral containers. Whether the others may run.
    fn accompany(&mut self) -> bool {
        self.watch_deadline();
        let spec = self.desired.spec();
        if processes::has_init(spec, self.observed) {
            let init = processes::init();
            self.drive(&init, RestartPolicy::Always);
            if self.observed.container(&init.name).running().is_none() {
                return false;
            }
        }
        for container in ephemeral::containers(spec) {
            if processes::namespace(spec, self.observed, &container.name).is_some() {
                self.drive(&container, RestartPolicy::Never);
            }
        }
        true
    }

    fn initialise(&mut self) {
        if !self.accompany() {
            return;
        }
        let desired = self.desired;
        let mut waits = false;
        for container in desired.spec().init_containers.iter().flatten() {
            let past = self.observed.is_past(container);
            if is_sidecar(container) || !past {
                let policy = RestartPolicy::of_init_container(desired.spec(), container);
                waits = self.drive_in_turn(container, policy, waits);
            }
            if !past {
                return;
            }
        }
    }

    fn run(&mut self) {
        if !self.accompany() {
            return;
        }
        let spec = self.desired.spec();
        let sidecars = spec.init_containers.iter().flatten().filter(|container| is_sidecar(container));
        let sidecars = sidecars.map(|container| (container, RestartPolicy::Always));
        let main = spec.containers.iter().map(|container| (container, RestartPolicy::of_container(spec, container)));
        let mut waits = false;
        for (container, policy) in sidecars.chain(main) {
            waits = self.drive_in_turn(container, policy, waits);
        }
    }

    /// Drives a container, but does not start it while it waits for one before it: that one is starting, and its `postStart` hook has to
    /// end first. So a proxy can see to it that it serves before the application starts. Whether the next container waits.
    fn drive_in_turn(&mut self, container: &Container, policy: RestartPolicy, waits: bool) -> bool {
        if waits && self.observed.container(&container.name).running().is_none() {
            return true;
        }
        let is_starting = self.drive(container, policy);
        waits || (is_starting && has_post_start(container))
    }

    /// Moves one container that is wanted towards running and healthy. Whether it is about to run, or its `postStart` hook is not over.
    fn drive(&mut self, container: &Container, policy: RestartPolicy) -> bool {
        let record = self.observed.container(&container.name);
        match &record.phase {
            ContainerPhase::Waiting(failure) => {
                if let Some(failure) = failure.as_ref().filter(|failure| !self.is_due(failure.retry_at)) {
                    self.hold(container, failure);
                    return false;
                }
            }
            ContainerPhase::Exited(exit) => {
                let again = policy.restarts(container, exit.code) || self.observed.is_replaced(container);
                if !again || !self.is_due(record.back_off_for(container).allowed_at(exit.finished_at)) {
                    return false;
                }
            }
            ContainerPhase::Running(running) => {
                self.tend(container, record, running);
                return running.stop.is_none() && matches!(running.post_start, Hook::Due | Hook::InFlight);
            }
        }
        self.start(container, record);
        true
    }

    /// One whose image is being fetched is started as soon as that is done.
    fn start(&mut self, container: &Container, record: &ContainerRecord) {
        if !record.is_fetching(self.desired.spec(), container) {
            self.act(Action::Start { container: container.name.clone(), attempt: record.starts });
        }
    }

    fn hold(&mut self, container: &Container, failure: &Failure) {
        if failure.held_from().is_some_and(|at| self.is_due(at)) {
            self.act(Action::HoldImage { container: container.name.clone() });
        }
    }

    fn tend(&mut self, container: &Container, record: &ContainerRecord, running: &Running) {
        let resize = self.observed.resize(container, running);
        let resized = (resize == Resize::Restart).then_some(StopCause::Resized);
        let replaced = record.is_of_other_image(container).then_some(StopCause::OtherImage).or(resized);
        if let Some(cause) = sickness(record, running).or(replaced) {
            let deadline = stop::container_deadline(self.desired, &container.name, &cause, self.now);
            return self.stop_container(container, running, cause, Some(deadline));
        }
        if let Resize::Update(at) = resize
            && self.is_due(at)
        {
            self.act(Action::Resize { container: container.name.clone() });
        }
        if running.post_start == Hook::Due {
            self.act(Action::PostStart { container: container.name.clone() });
        }
        for kind in KINDS {
            self.probe(container, record, running, kind);
        }
    }

    fn probe(&mut self, container: &Container, record: &ContainerRecord, running: &Running, kind: ProbeKind) {
        let Some(probe) = kind.of(container) else { return };
        let active = match kind {
            ProbeKind::Startup => running.post_start == Hook::Done && record.probe(kind).verdict == Verdict::Unknown,
            ProbeKind::Readiness | ProbeKind::Liveness => record.is_started(container),
        };
        let run = record.probe(kind);
        if active && !run.in_flight && self.is_due(run.due(probe, running.started_at)) {
            self.act(Action::Probe { container: container.name.clone(), kind });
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

    /// What ends with its pod may be needed until then: it is still asked whether it can serve.
    fn watch_readiness(&mut self) {
        let (desired, observed) = (self.desired, self.observed);
        for container in containers(desired.spec()) {
            let record = observed.container(&container.name);
            if let Some(running) = record.running() {
                self.probe(container, record, running, ProbeKind::Readiness);
            }
        }
    }

    fn stop_container(&mut self, container: &Container, running: &Running, cause: StopCause, deadline: Option<Moment>) {
        match stop::next(container, running, cause, deadline, self.now) {
            Next::Act(action) => self.act(action),
            Next::Wait(at) => {
                self.is_due(at);
            }
        }
    }

    fn report(&mut self) {
        if self.desired.is_leaving() && !self.observed.reported_terminated {
            self.act(Action::ReportTerminated);
        }
    }
}

fn has_post_start(container: &Container) -> bool {
    container.lifecycle.as_ref().is_some_and(|lifecycle| lifecycle.post_start.is_some())
}

/// Why a running container is to be stopped although the pod goes on.
fn sickness(record: &ContainerRecord, running: &Running) -> Option<StopCause> {
    if let Some(stop) = &running.stop {
        return Some(stop.cause.clone());
    }
    if running.post_start == Hook::Failed {
        return Some(StopCause::PostStartFailed);
    }
    [ProbeKind::Startup, ProbeKind::Liveness]
        .into_iter()
        .find(|kind| record.probe(*kind).verdict == Verdict::Unhealthy)
        .map(StopCause::Unhealthy)
}
