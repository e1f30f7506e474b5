//! Stops containers: determines the order, the grace period, and the next step for each.
//!
//! Regular, init and ephemeral containers stop together. Sidecars follow in reverse order once those have exited,
//! within the remaining time. Each container gets its `preStop` hook, then SIGTERM, and SIGKILL at its deadline. If the
//! hook, or the containers before a sidecar, use up the grace period, SIGTERM is sent at the deadline and SIGKILL
//! shortly after.

use std::borrow::Cow;
use std::time::Duration;

use k8s_openapi::api::core::v1::{Container, PodSpec};

use super::action::{PodAction, Signal, StopCause};
use super::observed::{Observed, Running, StopStep};
pub use crate::compat::deprecated_pod_stop_aliases::*;
use crate::container::probe::ProbeKind;
use crate::desired::Desired;
use crate::pod::shutdown::ShutdownState;
use crate::pod_spec::ephemeral;
use crate::pod_spec::lookup::container_of;
use crate::pod_spec::restart::is_sidecar;
use crate::unix_millis::UnixMillis;

/// The default `terminationGracePeriodSeconds`.
const DEFAULT_GRACE: Duration = Duration::from_secs(30);
/// The minimum time between SIGTERM and SIGKILL.
const MIN_GRACE: Duration = Duration::from_secs(2);
/// A SIGKILL that has no effect is repeated after this time.
const KILL_RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Returns the next step for stopping a container. Without a deadline, the container is killed immediately.
pub fn next(
    container: &Container,
    running: &Running,
    cause: StopCause,
    deadline: Option<UnixMillis>,
    now: UnixMillis,
) -> NextStopStep {
    let stop = running.stop.as_ref();
    let cause = stop.map_or(cause, |stop| stop.cause.clone());
    let is_immediate = deadline.is_none();
    let deadline = stop.map(|stop| stop.deadline).into_iter().chain(deadline).min().unwrap_or(now);
    let is_late = now >= deadline;
    let signal = |signal: Signal, deadline: UnixMillis| {
        NextStopStep::Act(PodAction::Signal {
            container: container.name.clone(),
            cause: cause.clone(),
            signal,
            deadline,
        })
    };
    match stop.map(|stop| stop.step) {
        Some(StopStep::Killed(at)) if now < at.after(KILL_RETRY_INTERVAL) => {
            NextStopStep::Wait(at.after(KILL_RETRY_INTERVAL))
        }
        Some(StopStep::Killed(_)) => signal(Signal::Kill, deadline),
        _ if is_immediate => signal(Signal::Kill, now),
        Some(StopStep::Terminating) => {
            let earliest = stop.and_then(|stop| stop.asked_at).map(|at| at.after(MIN_GRACE));
            let end = earliest.map_or(deadline, |earliest| earliest.max(deadline));
            if now >= end { signal(Signal::Kill, end) } else { NextStopStep::Wait(end) }
        }
        // The container was given no grace period. Only a sidecar can be late because other containers used up the
        // time.
        None if is_late && !is_sidecar(container) => signal(Signal::Kill, deadline),
        None if !is_late && has_pre_stop(container) => {
            NextStopStep::Act(PodAction::PreStop { container: container.name.clone(), cause, deadline })
        }
        Some(StopStep::PreStop) if !is_late => NextStopStep::Wait(deadline),
        None | Some(StopStep::PreStop | StopStep::PreStopDone) => signal(Signal::Terminate, deadline),
    }
}

/// The next step of stopping a container.
pub enum NextStopStep {
    /// Execute this action now.
    Act(PodAction),
    /// Plan again at this time.
    Wait(UnixMillis),
}

fn has_pre_stop(container: &Container) -> bool {
    container.lifecycle.as_ref().is_some_and(|lifecycle| lifecycle.pre_stop.is_some())
}

/// Returns the containers of a stopping pod that may be stopped now.
pub fn order<'a>(desired: &'a Desired, observed: &Observed) -> Vec<Cow<'a, Container>> {
    let spec = desired.spec();
    let running = |container: &Container| observed.container(&container.name).running().is_some();
    let init = || spec.init_containers.as_deref().unwrap_or_default().iter();
    let first = init().filter(|container| !is_sidecar(container)).chain(&spec.containers).map(Cow::Borrowed);
    let first = first.chain(ephemeral::containers(spec).map(Cow::Owned));
    let first: Vec<Cow<'a, Container>> = first.filter(|container| running(container)).collect();
    if !first.is_empty() {
        return first;
    }
    let last = init().rfind(|container| is_sidecar(container) && running(container));
    last.into_iter().map(Cow::Borrowed).collect()
}

/// Returns when the containers of a stopping pod are killed; `None` means immediately.
pub fn pod_deadline(desired: &Desired, observed: &Observed, cause: &StopCause, now: UnixMillis) -> Option<UnixMillis> {
    if observed.eviction.is_some() && observed.eviction_due.is_none() {
        // A hard eviction must free resources now, whatever the pod was already being stopped for.
        return None;
    }
    let since = observed.leaving_since.unwrap_or(now);
    let deadline = match cause {
        StopCause::Removed | StopCause::Deleted => since.after(deletion_grace(desired)),
        StopCause::Evicted
        | StopCause::DeadlineExceeded
        | StopCause::Finished
        | StopCause::Unhealthy(_)
        | StopCause::PostStartFailed
        | StopCause::Resized
        | StopCause::OtherImage => now.after(grace(desired.spec())),
    };
    let shutdown_deadline = match observed.shutdown {
        Some(ShutdownState::Due(latest)) => Some(latest),
        _ => observed.suspension_due,
    };
    Some(shutdown_deadline.into_iter().chain(observed.eviction_due).fold(deadline, UnixMillis::min))
}

/// Returns when a single container that is being restarted is killed.
pub fn container_deadline(desired: &Desired, container: &str, cause: &StopCause, now: UnixMillis) -> UnixMillis {
    let probe_override = match cause {
        StopCause::Unhealthy(kind) => probe_grace(desired, container, *kind),
        _ => None,
    };
    now.after(probe_override.unwrap_or_else(|| grace(desired.spec())))
}

fn probe_grace(desired: &Desired, container: &str, kind: ProbeKind) -> Option<Duration> {
    let container = container_of(desired.spec(), container)?;
    let probe = kind.of(&container)?;
    Some(Duration::from_secs(u64::try_from(probe.termination_grace_period_seconds?).ok()?))
}

/// Returns the pod's termination grace period.
pub(super) fn grace(spec: &PodSpec) -> Duration {
    let seconds = spec.termination_grace_period_seconds;
    seconds.map_or(DEFAULT_GRACE, |seconds| Duration::from_secs(u64::try_from(seconds).unwrap_or(0)))
}

fn deletion_grace(desired: &Desired) -> Duration {
    let seconds = desired.pod.metadata.deletion_grace_period_seconds;
    seconds.map_or_else(|| grace(desired.spec()), |seconds| Duration::from_secs(u64::try_from(seconds).unwrap_or(0)))
}
