//! What happens to a pod, and how the knowledge of it changes.

use std::borrow::Cow;
use std::time::Duration;

use k8s_openapi::api::core::v1::{Container, PodSpec};
use serde::{Deserialize, Serialize};
use xebec_api::pod::containers;

use super::action::{Signal, StopCause};
use super::ephemeral;
use super::fetch::IMAGE_HELD;
use super::observed::{
    ContainerPhase, ContainerRecord, Exit, Failure, Fetch, Hook, InstanceDetails, Observed, Preparation, Running, Stop,
    StopStep,
};
use super::processes::{self, INIT};
use super::reboot::{EndCause, LOST, REBOOTED};
use super::stop;
use crate::addresses::Addresses;
use crate::moment::Moment;
use crate::numa::NumaPlacements;
use crate::probe::{ProbeKind, ProbeRun};
use crate::restart::{BackOff, RestartPolicy, pull_delay, retry_delay};
use crate::runtimes::PodRuntime;
use crate::shutdown::Leaving;

/// Something that happened.
#[derive(Clone, Debug, PartialEq)]
pub enum Event {
    /// Drivers are asked for volumes, or for devices that the pod claims.
    MountBegun,
    /// The node has set this aside for a pod that has just come.
    Placed(NumaPlacements),
    /// The volumes are there.
    VolumesReady,
    /// They could not be made.
    VolumesFailed(Problem),
    /// This will run the containers; absent: the node's own runtime.
    RuntimeChosen(Option<PodRuntime>),
    /// The sandbox is there, with these addresses.
    SandboxReady(Addresses),
    /// It could not be made.
    SandboxFailed(Problem),
    /// The sandbox has vanished, and with it whatever ran in it (the machine was restarted).
    SandboxLost,
    /// The same, and it is known why: the machine has a new boot id.
    NodeRebooted,
    /// Containers, sandbox and volumes are gone.
    Released,
    /// The masters have been told that nothing is left.
    ReportedTerminated,
    /// The object was sent again: the masters may not know that nothing is left.
    DesiredAgain,
    /// Images or references have changed: what waits for them may be tried at once.
    RetryNow,
    /// A running container was given what it was granted, or could not be.
    Resized(String, Result<(), Problem>),
    /// The node makes the pod go, for this reason, and lets it have so long to end.
    Evicted(String, Duration),
    /// The node shuts down: nobody is to send to the pod any more.
    NodeLeaves,
    /// The node shuts down, and the pod has so long to end.
    NodeShutdown(Duration),
    /// The node shuts down, and the pod's containers have so long to end. They start again when the node is back.
    NodeSuspends(Duration),
    /// The pod came when the node was shutting down already.
    Refused,
    /// The node has no place for the pod.
    Rejected(Problem),
    /// What the node made the pod go for has passed, and it is to run here again.
    StartAnew,
    /// Something happened to a container.
    Container(String, ContainerEvent),
}

/// Why something could not be made.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Problem {
    /// A word for programs.
    pub reason: String,
    /// A sentence for people.
    pub message: String,
}

/// Something that happened to a container.
#[derive(Clone, Debug, PartialEq)]
pub enum ContainerEvent {
    /// A new instance runs.
    Started {
        /// The runtime's identifier.
        id: String,
        /// Its first process.
        pid: u32,
        /// The digest of the image's configuration.
        image_id: String,
        /// What people are shown besides.
        shown: InstanceDetails,
    },
    /// No instance could be made.
    StartFailed(Problem),
    /// A registry is asked for an image of this name.
    FetchBegun(String),
    /// The image of this name is here, or could not be fetched.
    Fetched(String, Result<(), Problem>),
    /// People were told that the image is not asked for again for a while.
    ImageHeld,
    /// The newest instance ended.
    Exited(Exit),
    /// Its `postStart` hook starts.
    PostStartBegun,
    /// The `postStart` hook of the instance with this identifier has ended, well or not.
    PostStartDone(String, bool),
    /// Its `preStop` hook starts.
    PreStopBegun(StopCause, Moment),
    /// Its `preStop` hook has ended, well or not.
    PreStopDone,
    /// It was sent a signal.
    Signalled(StopCause, Signal, Moment),
    /// An attempt of a probe starts.
    ProbeBegun(ProbeKind),
    /// An attempt of a probe has ended.
    ProbeDone(ProbeKind, bool),
    /// An attempt of a probe has ended and says nothing of the container: the runtime was away.
    ProbeMissed(ProbeKind),
}

impl Event {
    /// The container and the sort of probe that it is about, if it is about one.
    pub fn probe(&self) -> Option<(&str, ProbeKind)> {
        use ContainerEvent::{ProbeBegun, ProbeDone, ProbeMissed};
        match self {
            Event::Container(name, ProbeBegun(kind) | ProbeDone(kind, _) | ProbeMissed(kind)) => Some((name, *kind)),
            _ => None,
        }
    }
}

impl Observed {
    /// Folds in what happened.
    pub fn record(&mut self, spec: &PodSpec, event: Event, now: Moment) {
        match event {
            Event::MountBegun => self.has_mounts = true,
            Event::Placed(places) => self.places = places,
            Event::VolumesReady => self.volumes = Preparation::Ready,
            Event::VolumesFailed(problem) => fail(&mut self.volumes, problem, now),
            Event::RuntimeChosen(runtime) => self.runtime = runtime,
            Event::SandboxReady(addresses) => {
                self.sandbox = Preparation::Ready;
                (self.address, self.address_v6) = (Some(addresses.first), addresses.v6);
            }
            Event::SandboxFailed(problem) => fail(&mut self.sandbox, problem, now),
            Event::SandboxLost => self.lose_sandbox(spec, LOST, now),
            Event::NodeRebooted => self.lose_sandbox(spec, REBOOTED, now),
            Event::Released => {
                (self.sandbox, self.volumes) = (Preparation::Absent, Preparation::Absent);
                self.has_mounts = false;
                self.places.clear();
            }
            Event::ReportedTerminated => self.reported_terminated = true,
            Event::DesiredAgain => self.reported_terminated = false,
            Event::RetryNow => self.retry_now(now),
            Event::Resized(name, outcome) => self.resized(&name, outcome, now),
            Event::Evicted(why, grace) => {
                let until = now.after(grace.min(stop::grace(spec)));
                (self.eviction, self.eviction_due) = (Some(why), (!grace.is_zero()).then_some(until));
            }
            Event::NodeLeaves => self.shutdown = self.shutdown.or(Some(Leaving::Begun)),
            Event::NodeShutdown(_) | Event::NodeSuspends(_) if self.is_finished(spec) => {}
            Event::NodeSuspends(period) if RestartPolicy::of_pod(spec) != RestartPolicy::Never => {
                self.suspend(now.after(period.min(stop::grace(spec))));
            }
            Event::NodeShutdown(period) | Event::NodeSuspends(period) => {
                self.shutdown = Some(Leaving::Due(now.after(period.min(stop::grace(spec)))));
            }
            Event::Refused => self.shutdown = Some(Leaving::Refused),
            Event::Rejected(problem) => self.rejection = Some(problem),
            Event::StartAnew if self.departure().is_none() => {}
            Event::StartAnew => {
                (self.shutdown, self.eviction, self.rejection, self.first_seen) = (None, None, None, None);
                self.eviction_due = None;
                self.containers.values_mut().for_each(ContainerRecord::begin_again);
            }
            Event::Container(name, event) => self.record_container(spec, &name, event, now),
        }
    }

    fn record_container(&mut self, spec: &PodSpec, name: &str, event: ContainerEvent, now: Moment) {
        let is_sandbox = name == INIT && self.has_runtime_sandbox();
        let has_ended = matches!(event, ContainerEvent::Exited(_) | ContainerEvent::StartFailed(_));
        let is_suspended = self.is_suspending(name);
        if let Some(container) = container_of(spec, name) {
            let record = self.containers.entry(name.to_owned()).or_default();
            record.record(&container, event, now);
            if is_suspended {
                record.note_suspension(spec, name);
            }
        }
        if is_sandbox && has_ended && self.sandbox == Preparation::Ready {
            self.renew_sandbox(spec, now);
        }
    }

    /// What an attempt in flight would have told is lost with the process that made it: it is made again.
    pub fn adopted(&mut self) {
        // Nobody went on with it.
        self.shutdown = self.shutdown.filter(|shutdown| *shutdown != Leaving::Begun);
        self.suspension_due = None;
        for record in self.containers.values_mut() {
            record.probes.values_mut().for_each(|run| run.in_flight = false);
            if let ContainerPhase::Running(running) = &mut record.phase {
                running.resume();
            }
        }
    }

    fn lose_sandbox(&mut self, spec: &PodSpec, cause: EndCause, now: Moment) {
        (self.sandbox, self.volumes) = (Preparation::Absent, Preparation::Absent);
        let init: Vec<&str> = spec.init_containers.iter().flatten().map(|container| container.name.as_str()).collect();
        for (name, record) in &mut self.containers {
            record.lose(cause, now);
            if init.contains(&name.as_str()) {
                record.begin_again();
            }
        }
    }

    /// The runtime's sandbox has ended, and with it all containers: their ends are still to be heard of. It took the network that it found,
    /// so another needs a new one, and what init containers did there has to be done again.
    fn renew_sandbox(&mut self, spec: &PodSpec, now: Moment) {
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

    fn retry_now(&mut self, now: Moment) {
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
        if self.post_start == Hook::InFlight {
            self.post_start = Hook::Due;
        }
        if let Some(stop) = self.stop.as_mut().filter(|stop| stop.step == StopStep::PreStop) {
            stop.step = StopStep::PreStopDone;
        }
    }

    fn stopping(&mut self, cause: StopCause, deadline: Moment, step: StopStep) {
        let stop = self.stop.get_or_insert(Stop { cause, deadline, step, asked_at: None });
        stop.step = step;
        stop.deadline = stop.deadline.min(deadline);
    }
}

impl ContainerRecord {
    fn record(&mut self, container: &Container, event: ContainerEvent, now: Moment) {
        match event {
            ContainerEvent::Started { id, pid, image_id, shown } => {
                self.start(container, (id, pid), now);
                (self.image_id, self.shown) = (image_id, shown);
            }
            ContainerEvent::StartFailed(problem) => self.fail_to_start(problem, now),
            ContainerEvent::FetchBegun(image) => self.fetch = Fetch::UnderWay(image),
            ContainerEvent::Fetched(image, outcome) => self.finish_fetch(image, outcome, now),
            ContainerEvent::ImageHeld => self.hold_image(container),
            ContainerEvent::Exited(exit) => self.end(container, exit),
            ContainerEvent::PostStartBegun => self.on_running(|running| running.post_start = Hook::InFlight),
            ContainerEvent::PostStartDone(id, well) => self.finish_post_start(container, &id, well),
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

    /// The next instance is as the first. How the one before it ended is remembered.
    fn begin_again(&mut self) {
        self.last = self.exit().cloned().or(self.last.take());
        self.phase = ContainerPhase::Waiting(None);
        self.started_once = false;
    }

    fn start(&mut self, container: &Container, (id, pid): (String, u32), now: Moment) {
        self.count(container, now);
        let hook = container.lifecycle.as_ref().and_then(|lifecycle| lifecycle.post_start.as_ref());
        let post_start = if hook.is_some() { Hook::Due } else { Hook::Done };
        self.fetch = Fetch::None;
        self.makes_place = false;
        self.probes.clear();
        self.phase = ContainerPhase::Running(Running { id, pid, started_at: now, post_start, stop: None });
        self.note_started(container);
    }

    /// There is one more instance, made at `now`.
    fn count(&mut self, container: &Container, now: Moment) {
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

    fn fail_to_start(&mut self, problem: Problem, now: Moment) {
        self.fetch = Fetch::None;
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

    /// What comes of an image that is no longer wanted says nothing.
    fn finish_fetch(&mut self, image: String, outcome: Result<(), Problem>, now: Moment) {
        if self.fetch != Fetch::UnderWay(image.clone()) {
            return;
        }
        let Err(problem) = outcome else {
            self.fetch = Fetch::Done(image);
            return;
        };
        let before = match &self.phase {
            ContainerPhase::Waiting(Some(failure)) if failure.is_of_image() => failure.count,
            _ => 0,
        };
        self.fail_to_start(problem, now);
        self.fetch = Fetch::Failed(image);
        if let ContainerPhase::Waiting(Some(failure)) = &mut self.phase {
            failure.count = before + 1;
            failure.retry_at = now.after(pull_delay(failure.count));
        }
    }

    fn hold_image(&mut self, container: &Container) {
        let image = self.missing_image(container).to_owned();
        if let ContainerPhase::Waiting(Some(failure)) = &mut self.phase {
            failure.message = format!("Back-off pulling image \"{image}\": {}: {}", failure.reason, failure.message);
            failure.reason = IMAGE_HELD.to_owned();
        }
    }

    fn end(&mut self, container: &Container, exit: Exit) {
        match &self.phase {
            ContainerPhase::Running(running) if running.id != exit.id => return,
            ContainerPhase::Exited(previous) if previous.id == exit.id => return,
            ContainerPhase::Running(_) => {}
            // It was created but could not be started: an instance all the same.
            ContainerPhase::Waiting(_) | ContainerPhase::Exited(_) => self.count(container, exit.finished_at),
        }
        self.note_end(exit);
    }

    fn note_end(&mut self, exit: Exit) {
        let stop = self.running().and_then(|running| running.stop.as_ref());
        self.makes_place = stop.is_some_and(|stop| stop.cause == StopCause::OtherImage);
        self.probes.clear();
        self.fetch = Fetch::None;
        self.phase = ContainerPhase::Exited(exit);
    }

    /// Losing the sandbox is no crash, so the next instance starts without a back-off.
    fn lose(&mut self, cause: EndCause, now: Moment) {
        self.back_off = BackOff::default();
        if let Some(running) = self.running() {
            self.note_end(Exit {
                id: running.id.clone(),
                code: 137,
                reason: cause.reason.to_owned(),
                message: cause.message.to_owned(),
                started_at: running.started_at,
                finished_at: now,
            });
        }
    }

    /// A hook may end after its instance, and then says nothing of the next one.
    fn finish_post_start(&mut self, container: &Container, id: &str, well: bool) {
        let ended = if well { Hook::Done } else { Hook::Failed };
        self.on_running(|running| {
            if running.id == id {
                running.post_start = ended;
            }
        });
        self.note_started(container);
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
        // A result that outlived its instance says nothing of the newest one.
        if let Some(run) = self.probes.get_mut(&kind).filter(|run: &&mut ProbeRun| run.in_flight) {
            run.finish(probe, success);
        }
        self.note_started(container);
    }

    fn note_started(&mut self, container: &Container) {
        self.started_once |= self.is_started(container);
    }

    fn on_running(&mut self, change: impl FnOnce(&mut Running)) {
        if let ContainerPhase::Running(running) = &mut self.phase {
            change(running);
        }
    }
}

/// The container of that name, of whichever kind, the pod's init included.
pub fn container_of<'a>(spec: &'a PodSpec, name: &str) -> Option<Cow<'a, Container>> {
    let ordinary = containers(spec).find(|container| container.name == name).map(Cow::Borrowed);
    let others = || ephemeral::containers(spec).chain([processes::init()]);
    ordinary.or_else(|| others().find(|container| container.name == name).map(Cow::Owned))
}

fn fail(preparation: &mut Preparation, problem: Problem, now: Moment) {
    let count = match preparation {
        Preparation::Failed(failure) => failure.count + 1,
        Preparation::Absent | Preparation::Ready => 1,
    };
    *preparation = Preparation::Failed(failure(problem, count, now));
}

fn failure(problem: Problem, count: u32, now: Moment) -> Failure {
    let Problem { reason, message } = problem;
    Failure { reason, message, count, retry_at: now.after(retry_delay(count)) }
}
