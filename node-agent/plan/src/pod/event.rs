//! Events in a pod's lifecycle, and how they update the observed state.

use std::time::Duration;

use k8s_openapi::api::core::v1::{Container, PodSpec};
use serde::{Deserialize, Serialize};

use super::action::{Signal, StopCause};
use super::image_pull::IMAGE_PULL_BACK_OFF;
use super::observed::{
    ContainerPhase, ContainerRecord, Exit, Failure, HookState, InstanceDetails, Observed, Preparation, PullState,
    Running, Stop, StopStep,
};
use super::reboot::{ExitCause, LOST, REBOOTED};
use super::stop;
pub use crate::compat::deprecated_pod_event_aliases::*;
use crate::container::probe::{ProbeKind, ProbeRun};
use crate::network::addresses::Addresses;
use crate::pod::shutdown::ShutdownState;
use crate::pod_spec::lookup::INIT;
pub use crate::pod_spec::lookup::container_of;
use crate::pod_spec::restart::{BackOff, RestartPolicy, pull_delay, retry_delay};
use crate::resources::numa::NumaPlacements;
use crate::sandbox::runtimes::PodRuntime;
use crate::unix_millis::UnixMillis;

/// An event in a pod's lifecycle.
#[derive(Clone, Debug, PartialEq)]
pub enum PodEvent {
    /// CSI or DRA drivers are being called for the pod's volumes or devices.
    MountBegun,
    /// The node has reserved these resources for a new pod.
    Placed(NumaPlacements),
    VolumesReady,
    /// The volumes could not be prepared.
    VolumesFailed(Problem),
    /// The runtime was selected; `None` is the node's default runtime.
    RuntimeChosen(Option<PodRuntime>),
    /// The sandbox was created with these addresses.
    SandboxReady(Addresses),
    /// The sandbox could not be created.
    SandboxFailed(Problem),
    /// The sandbox has disappeared, with everything that ran in it (the machine was restarted).
    SandboxLost,
    /// Like `SandboxLost`, with a known cause: the machine has a new boot ID.
    NodeRebooted,
    /// The containers, sandbox and volumes have been removed.
    Released,
    /// The pod's termination was reported to the control plane.
    ReportedTerminated,
    /// The pod object was sent again, so the control plane may not know that the pod has terminated.
    DesiredAgain,
    /// Images or referenced objects have changed, so failed steps may be retried immediately.
    RetryNow,
    /// The result of applying the granted resources to a running container.
    Resized(String, Result<(), Problem>),
    /// The node evicts the pod with this message and grace period.
    Evicted(String, Duration),
    /// The node is shutting down, so the pod must no longer receive traffic.
    NodeLeaves,
    /// The node is shutting down, and the pod has this grace period.
    NodeShutdown(Duration),
    /// The node is shutting down, and the pod's containers have this grace period. They are restarted when the node is
    /// back.
    NodeSuspends(Duration),
    /// The pod arrived while the node was already shutting down.
    Refused,
    /// The pod failed node admission.
    Rejected(Problem),
    /// The reason for the eviction or rejection has passed, and the pod should run here again.
    StartAnew,
    Container(String, ContainerEvent),
}

/// The reason and message of a failure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Problem {
    /// A machine-readable reason.
    pub reason: String,
    /// A human-readable message.
    pub message: String,
}

/// An event in a container's lifecycle.
#[derive(Clone, Debug, PartialEq)]
pub enum ContainerEvent {
    /// A new instance is running.
    Started {
        /// The runtime's container ID.
        id: String,
        /// The PID of its main process.
        pid: u32,
        /// The digest of the image's configuration.
        image_id: String,
        /// Additional details for the container's status.
        shown: InstanceDetails,
    },
    /// An instance could not be created.
    StartFailed(Problem),
    /// A pull of this image has started.
    FetchBegun(String),
    /// A pull of this image has succeeded or failed.
    Fetched(String, Result<(), Problem>),
    /// The image pull back-off was reported.
    ImageHeld,
    /// The latest instance exited.
    Exited(Exit),
    /// The `postStart` hook has started.
    PostStartBegun,
    /// The `postStart` hook of the instance with this ID has finished; the flag is true on success.
    PostStartDone(String, bool),
    /// The `preStop` hook has started.
    PreStopBegun(StopCause, UnixMillis),
    /// The `preStop` hook has finished, successfully or not.
    PreStopDone,
    /// A signal was sent to the container.
    Signalled(StopCause, Signal, UnixMillis),
    /// A probe attempt has started.
    ProbeBegun(ProbeKind),
    /// A probe attempt has finished; the flag is true on success.
    ProbeDone(ProbeKind, bool),
    /// A probe attempt was inconclusive, because the runtime was unavailable.
    ProbeMissed(ProbeKind),
}

impl PodEvent {
    /// Returns the container name and probe kind if this is a probe event.
    pub fn probe(&self) -> Option<(&str, ProbeKind)> {
        use ContainerEvent::{ProbeBegun, ProbeDone, ProbeMissed};
        match self {
            PodEvent::Container(name, ProbeBegun(kind) | ProbeDone(kind, _) | ProbeMissed(kind)) => Some((name, *kind)),
            _ => None,
        }
    }
}

impl Observed {
    /// Applies an event to the observed state.
    pub fn record(&mut self, spec: &PodSpec, event: PodEvent, now: UnixMillis) {
        match event {
            PodEvent::MountBegun => self.has_mounts = true,
            PodEvent::Placed(placements) => self.places = placements,
            PodEvent::VolumesReady => self.volumes = Preparation::Ready,
            PodEvent::VolumesFailed(problem) => fail(&mut self.volumes, problem, now),
            PodEvent::RuntimeChosen(runtime) => self.runtime = runtime,
            PodEvent::SandboxReady(addresses) => {
                self.sandbox = Preparation::Ready;
                (self.address, self.address_v6) = (Some(addresses.first), addresses.v6);
            }
            PodEvent::SandboxFailed(problem) => fail(&mut self.sandbox, problem, now),
            PodEvent::SandboxLost => self.lose_sandbox(spec, LOST, now),
            PodEvent::NodeRebooted => self.lose_sandbox(spec, REBOOTED, now),
            PodEvent::Released => {
                (self.sandbox, self.volumes) = (Preparation::Absent, Preparation::Absent);
                self.has_mounts = false;
                self.places.clear();
            }
            PodEvent::ReportedTerminated => self.reported_terminated = true,
            PodEvent::DesiredAgain => self.reported_terminated = false,
            PodEvent::RetryNow => self.retry_now(now),
            PodEvent::Resized(name, outcome) => self.resized(&name, outcome, now),
            PodEvent::Evicted(why, grace) => {
                let until = now.after(grace.min(stop::grace(spec)));
                (self.eviction, self.eviction_due) = (Some(why), (!grace.is_zero()).then_some(until));
            }
            PodEvent::NodeLeaves => self.shutdown = self.shutdown.or(Some(ShutdownState::Begun)),
            PodEvent::NodeShutdown(_) | PodEvent::NodeSuspends(_) if self.is_finished(spec) => {}
            PodEvent::NodeSuspends(period) if RestartPolicy::of_pod(spec) != RestartPolicy::Never => {
                self.suspend(now.after(period.min(stop::grace(spec))));
            }
            PodEvent::NodeShutdown(period) | PodEvent::NodeSuspends(period) => {
                self.shutdown = Some(ShutdownState::Due(now.after(period.min(stop::grace(spec)))));
            }
            PodEvent::Refused => self.shutdown = Some(ShutdownState::Refused),
            PodEvent::Rejected(problem) => self.rejection = Some(problem),
            PodEvent::StartAnew if self.termination_reason().is_none() => {}
            PodEvent::StartAnew => {
                (self.shutdown, self.eviction, self.rejection, self.first_seen) = (None, None, None, None);
                self.eviction_due = None;
                self.containers.values_mut().for_each(ContainerRecord::reset);
            }
            PodEvent::Container(name, event) => self.record_container(spec, &name, event, now),
        }
    }

    fn record_container(&mut self, spec: &PodSpec, name: &str, event: ContainerEvent, now: UnixMillis) {
        let is_sandbox = name == INIT && self.has_runtime_sandbox();
        let has_exited = matches!(event, ContainerEvent::Exited(_) | ContainerEvent::StartFailed(_));
        let is_suspended = self.is_suspending(name);
        if let Some(container) = container_of(spec, name) {
            let record = self.containers.entry(name.to_owned()).or_default();
            record.record(&container, event, now);
            if is_suspended {
                record.record_suspension(spec, name);
            }
        }
        if is_sandbox && has_exited && self.sandbox == Preparation::Ready {
            self.renew_sandbox(spec, now);
        }
    }

    /// Prepares the state after a new agent process has adopted the pod. Attempts that were in flight are lost with the
    /// old process and are repeated.
    pub fn on_adopted(&mut self) {
        // The shutdown did not proceed.
        self.shutdown = self.shutdown.filter(|shutdown| *shutdown != ShutdownState::Begun);
        self.suspension_due = None;
        for record in self.containers.values_mut() {
            record.probes.values_mut().for_each(|run| run.in_flight = false);
            if let ContainerPhase::Running(running) = &mut record.phase {
                running.resume();
            }
        }
    }

    fn lose_sandbox(&mut self, spec: &PodSpec, cause: ExitCause, now: UnixMillis) {
        (self.sandbox, self.volumes) = (Preparation::Absent, Preparation::Absent);
        let init: Vec<&str> = spec.init_containers.iter().flatten().map(|container| container.name.as_str()).collect();
        let must_end = self.would_repeat_init(spec);
        for (name, record) in &mut self.containers {
            record.on_sandbox_lost(cause, now);
            if init.contains(&name.as_str()) && !must_end {
                record.reset();
            }
        }
        if must_end && !self.is_finished(spec) {
            self.shutdown = Some(ShutdownState::Due(now));
        }
    }

    /// Handles the exit of the runtime's sandbox, which also stops all containers; their exits are still to be
    /// reported. The sandbox consumed the pod's network, so the next one needs a new network, and the init containers
    /// must run again.
    fn renew_sandbox(&mut self, spec: &PodSpec, now: UnixMillis) {
        let message = "Pod sandbox changed, it will be killed and re-created.".to_owned();
        fail(&mut self.sandbox, Problem { reason: "SandboxChanged".to_owned(), message }, now);
        for container in spec.init_containers.iter().flatten() {
            let Some(record) = self.containers.get_mut(&container.name) else { continue };
            record.started_once = false;
            if let ContainerPhase::Exited(exit) = &record.phase {
                record.last = Some(exit.clone());
                record.phase = ContainerPhase::Waiting(None);
            }
        }
    }

    fn retry_now(&mut self, now: UnixMillis) {
        let waiting = self.containers.values_mut().filter_map(|record| match &mut record.phase {
            ContainerPhase::Waiting(Some(failure)) => Some(failure),
            _ => None,
        });
        let prepared = [&mut self.volumes, &mut self.sandbox].into_iter().filter_map(|preparation| match preparation {
            Preparation::Failed(failure) => Some(failure),
            _ => None,
        });
        waiting.chain(prepared).for_each(|failure| failure.retry_at = now);
    }
}

impl Running {
    fn resume(&mut self) {
        if self.post_start == HookState::InFlight {
            self.post_start = HookState::Due;
        }
        if let Some(stop) = self.stop.as_mut().filter(|stop| stop.step == StopStep::PreStop) {
            stop.step = StopStep::PreStopDone;
        }
    }

    fn stopping(&mut self, cause: StopCause, deadline: UnixMillis, step: StopStep) {
        let stop = self.stop.get_or_insert(Stop { cause, deadline, step, asked_at: None });
        stop.step = step;
        stop.deadline = stop.deadline.min(deadline);
    }
}

impl ContainerRecord {
    fn record(&mut self, container: &Container, event: ContainerEvent, now: UnixMillis) {
        match event {
            ContainerEvent::Started { id, pid, image_id, shown: details } => {
                self.start(container, (id, pid), now);
                (self.image_id, self.shown) = (image_id, details);
            }
            ContainerEvent::StartFailed(problem) => self.fail_to_start(problem, now),
            ContainerEvent::FetchBegun(image) => self.fetch = PullState::UnderWay(image),
            ContainerEvent::Fetched(image, outcome) => self.finish_pull(image, outcome, now),
            ContainerEvent::ImageHeld => self.report_pull_back_off(container),
            ContainerEvent::Exited(exit) => self.on_exit(container, exit),
            ContainerEvent::PostStartBegun => self.on_running(|running| running.post_start = HookState::InFlight),
            ContainerEvent::PostStartDone(id, succeeded) => self.finish_post_start(container, &id, succeeded),
            ContainerEvent::PreStopBegun(cause, deadline) => {
                self.on_running(|running| running.stopping(cause, deadline, StopStep::PreStop));
            }
            ContainerEvent::PreStopDone => self.finish_pre_stop(),
            ContainerEvent::Signalled(cause, Signal::Terminate, deadline) => {
                self.on_running(|running| {
                    running.stopping(cause, deadline, StopStep::Terminating);
                    running.stop.iter_mut().for_each(|stop| stop.asked_at = Some(now));
                });
            }
            ContainerEvent::Signalled(cause, Signal::Kill, deadline) => {
                self.on_running(|running| running.stopping(cause, deadline, StopStep::Killed(now)));
            }
            ContainerEvent::ProbeBegun(kind) => self.probes.entry(kind).or_default().start(now),
            ContainerEvent::ProbeDone(kind, success) => self.finish_probe(container, kind, success),
            ContainerEvent::ProbeMissed(kind) => {
                if let Some(run) = self.probes.get_mut(&kind) {
                    run.in_flight = false;
                }
            }
        }
    }

    /// Resets the container so that the next instance starts like the first. The previous exit is retained.
    fn reset(&mut self) {
        self.last = self.exit().cloned().or(self.last.take());
        self.phase = ContainerPhase::Waiting(None);
        self.started_once = false;
    }

    fn start(&mut self, container: &Container, (id, pid): (String, u32), now: UnixMillis) {
        self.count(container, now);
        let hook = container.lifecycle.as_ref().and_then(|lifecycle| lifecycle.post_start.as_ref());
        let post_start = if hook.is_some() { HookState::Due } else { HookState::Done };
        self.fetch = PullState::None;
        self.makes_place = false;
        self.probes.clear();
        self.phase = ContainerPhase::Running(Running { id, pid, started_at: now, post_start, stop: None });
        self.update_started_once(container);
    }

    /// Counts a new instance, created at `now`.
    fn count(&mut self, container: &Container, now: UnixMillis) {
        if let ContainerPhase::Exited(previous) = &self.phase {
            let mut back_off = self.back_off_for(container);
            back_off.retried(previous.finished_at, now);
            self.back_off = back_off;
            self.last = Some(previous.clone());
        }
        if self.image != container.image {
            self.image_id.clear();
            self.shown = InstanceDetails::default();
            self.image = container.image.clone();
        }
        self.starts += 1;
    }

    fn fail_to_start(&mut self, problem: Problem, now: UnixMillis) {
        self.fetch = PullState::None;
        let count = match &self.phase {
            ContainerPhase::Waiting(Some(failure)) => failure.count + 1,
            ContainerPhase::Waiting(None) | ContainerPhase::Running(_) => 1,
            ContainerPhase::Exited(exit) => {
                self.last = Some(exit.clone());
                1
            }
        };
        self.phase = ContainerPhase::Waiting(Some(failure(problem, count, now)));
    }

    /// The result for an image that is no longer needed is ignored.
    fn finish_pull(&mut self, image: String, outcome: Result<(), Problem>, now: UnixMillis) {
        if self.fetch != PullState::UnderWay(image.clone()) {
            return;
        }
        let Err(problem) = outcome else {
            self.fetch = PullState::Done(image);
            return;
        };
        let before = match &self.phase {
            ContainerPhase::Waiting(Some(failure)) if failure.is_pull_failure() => failure.count,
            _ => 0,
        };
        self.fail_to_start(problem, now);
        self.fetch = PullState::Failed(image);
        if let ContainerPhase::Waiting(Some(failure)) = &mut self.phase {
            failure.count = before + 1;
            failure.retry_at = now.after(pull_delay(failure.count));
        }
    }

    fn report_pull_back_off(&mut self, container: &Container) {
        let image = self.missing_image(container).to_owned();
        if let ContainerPhase::Waiting(Some(failure)) = &mut self.phase {
            failure.message = format!("Back-off pulling image \"{image}\": {}: {}", failure.reason, failure.message);
            failure.reason = IMAGE_PULL_BACK_OFF.to_owned();
        }
    }

    fn on_exit(&mut self, container: &Container, exit: Exit) {
        match &self.phase {
            ContainerPhase::Running(running) if running.id != exit.id => return,
            ContainerPhase::Exited(previous) if previous.id == exit.id => return,
            ContainerPhase::Running(_) => {}
            // The container was created but failed to start, which still counts as an instance.
            ContainerPhase::Waiting(_) | ContainerPhase::Exited(_) => self.count(container, exit.finished_at),
        }
        self.record_exit(exit);
    }

    fn record_exit(&mut self, exit: Exit) {
        let stop = self.running().and_then(|running| running.stop.as_ref());
        self.makes_place = stop.is_some_and(|stop| stop.cause == StopCause::OtherImage);
        self.probes.clear();
        self.fetch = PullState::None;
        self.phase = ContainerPhase::Exited(exit);
    }

    /// Losing the sandbox is not a crash, so the next instance starts without a back-off.
    fn on_sandbox_lost(&mut self, cause: ExitCause, now: UnixMillis) {
        self.back_off = BackOff::default();
        if let Some(running) = self.running() {
            self.record_exit(Exit {
                id: running.id.clone(),
                code: 137,
                reason: cause.reason.to_owned(),
                message: cause.message.to_owned(),
                started_at: running.started_at,
                finished_at: now,
            });
        }
    }

    /// A hook can finish after its instance has exited, and must not affect the next one.
    fn finish_post_start(&mut self, container: &Container, id: &str, succeeded: bool) {
        let ended = if succeeded { HookState::Done } else { HookState::Failed };
        self.on_running(|running| {
            if running.id == id {
                running.post_start = ended;
            }
        });
        self.update_started_once(container);
    }

    fn finish_pre_stop(&mut self) {
        self.on_running(|running| {
            if let Some(stop) = running.stop.as_mut().filter(|stop| stop.step == StopStep::PreStop) {
                stop.step = StopStep::PreStopDone;
            }
        });
    }

    fn finish_probe(&mut self, container: &Container, kind: ProbeKind, success: bool) {
        let Some(probe) = kind.of(container) else { return };
        // A result from an earlier instance does not apply to the latest one.
        if let Some(run) = self.probes.get_mut(&kind).filter(|run: &&mut ProbeRun| run.in_flight) {
            run.finish(probe, success);
        }
        self.update_started_once(container);
    }

    fn update_started_once(&mut self, container: &Container) {
        self.started_once |= self.is_started(container);
    }

    fn on_running(&mut self, change: impl FnOnce(&mut Running)) {
        if let ContainerPhase::Running(running) = &mut self.phase {
            change(running);
        }
    }
}

fn fail(preparation: &mut Preparation, problem: Problem, now: UnixMillis) {
    let count = match preparation {
        Preparation::Failed(failure) => failure.count + 1,
        Preparation::Absent | Preparation::Ready => 1,
    };
    *preparation = Preparation::Failed(failure(problem, count, now));
}

fn failure(problem: Problem, count: u32, now: UnixMillis) -> Failure {
    let Problem { reason, message } = problem;
    Failure { reason, message, count, retry_at: now.after(retry_delay(count)) }
}
