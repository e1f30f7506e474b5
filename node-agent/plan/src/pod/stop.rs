//! Stopping containers: who first, with how much grace, and what next for each.
//!
//! Main, init and ephemeral containers stop together. Sidecars follow when those have ended, the last one first, in the time that is left.
//! Each container gets its `preStop` hook, then SIGTERM, and at its deadline SIGKILL. If the hook, or the containers before a sidecar, have
//! taken all the time, SIGTERM comes at the deadline, and SIGKILL a little later.

use std::borrow::Cow;
use std::time::Duration;

use k8s_openapi::api::core::v1::{Container, PodSpec};

use super::action::{Action, Desired, Signal, StopCause};
use super::ephemeral;
use super::event::container_of;
use super::observed::{Observed, Running, StopStep};
use crate::moment::Moment;
use crate::probe::ProbeKind;
use crate::restart::is_sidecar;
use crate::shutdown::Leaving;

/// Grace of a pod that names none.
const DEFAULT_GRACE: Duration = Duration::from_secs(30);
/// Grace when the object is already gone: its name may be in use elsewhere.
const REMOVED_GRACE: Duration = Duration::from_secs(2);
/// Who is asked to end has at least this long to do so.
const LEAST: Duration = Duration::from_secs(2);
/// A kill that shows no effect is repeated after this.
const KILL_AGAIN: Duration = Duration::from_secs(5);

/// What to do next for a container that is to stop, and when to ask again. Without a deadline it is killed at once.
pub fn next(container: &Container, running: &Running, cause: StopCause, deadline: Option<Moment>, now: Moment) -> Next {
    let stop = running.stop.as_ref();
    let cause = stop.map_or(cause, |stop| stop.cause.clone());
    let at_once = deadline.is_none();
    let deadline = stop.map(|stop| stop.deadline).into_iter().chain(deadline).min().unwrap_or(now);
    let is_late = now >= deadline;
    let signal = |signal: Signal, deadline: Moment| {
        Next::Act(Action::Signal { container: container.name.clone(), cause: cause.clone(), signal, deadline })
    };
    match stop.map(|stop| stop.step) {
        Some(StopStep::Killed(at)) if now < at.after(KILL_AGAIN) => Next::Wait(at.after(KILL_AGAIN)),
        Some(StopStep::Killed(_)) => signal(Signal::Kill, deadline),
        _ if at_once => signal(Signal::Kill, now),
        Some(StopStep::Terminating) => {
            let least = stop.and_then(|stop| stop.asked_at).map(|at| at.after(LEAST));
            let end = least.map_or(deadline, |least| least.max(deadline));
            if now >= end { signal(Signal::Kill, end) } else { Next::Wait(end) }
        }
        // It was given no time; only for a sidecar others may have taken it.
        None if is_late && !is_sidecar(container) => signal(Signal::Kill, deadline),
        None if !is_late && has_pre_stop(container) => {
            Next::Act(Action::PreStop { container: container.name.clone(), cause, deadline })
        }
        Some(StopStep::PreStop) if !is_late => Next::Wait(deadline),
        None | Some(StopStep::PreStop | StopStep::PreStopDone) => signal(Signal::Terminate, deadline),
    }
}

/// The next step of stopping a container.
pub enum Next {
    /// Do this now.
    Act(Action),
    /// Ask again then.
    Wait(Moment),
}

fn has_pre_stop(container: &Container) -> bool {
    container.lifecycle.as_ref().is_some_and(|lifecycle| lifecycle.pre_stop.is_some())
}

/// The containers that may be stopped now, of a pod that is to stop.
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

/// When the containers of a pod that is to stop are killed; absent: at once.
pub fn pod_deadline(desired: &Desired, observed: &Observed, cause: &StopCause, now: Moment) -> Option<Moment> {
    if observed.eviction.is_some() && observed.eviction_due.is_none() {
        // What the node lacks, it lacks now, whatever the pod was being stopped for.
        return None;
    }
    let since = observed.leaving_since.unwrap_or(now);
    let deadline = match cause {
        StopCause::Removed => since.after(REMOVED_GRACE.min(grace(desired.spec()))),
        StopCause::Deleted => since.after(deletion_grace(desired)),
        StopCause::Evicted
        | StopCause::DeadlineExceeded
        | StopCause::Finished
        | StopCause::Unhealthy(_)
        | StopCause::PostStartFailed
        | StopCause::Resized
        | StopCause::OtherImage => now.after(grace(desired.spec())),
    };
    let of_shutdown = match observed.shutdown {
        Some(Leaving::Due(latest)) => Some(latest),
        _ => observed.suspension_due,
    };
    Some(of_shutdown.into_iter().chain(observed.eviction_due).fold(deadline, Moment::min))
}

/// When one container, which is to be restarted, is killed.
pub fn container_deadline(desired: &Desired, container: &str, cause: &StopCause, now: Moment) -> Moment {
    let of_probe = match cause {
        StopCause::Unhealthy(kind) => probe_grace(desired, container, *kind),
        _ => None,
    };
    now.after(of_probe.unwrap_or_else(|| grace(desired.spec())))
}

fn probe_grace(desired: &Desired, container: &str, kind: ProbeKind) -> Option<Duration> {
    let container = container_of(desired.spec(), container)?;
    let probe = kind.of(&container)?;
    Some(Duration::from_secs(u64::try_from(probe.termination_grace_period_seconds?).ok()?))
}

/// How long a pod may take to end.
pub(super) fn grace(spec: &PodSpec) -> Duration {
    let seconds = spec.termination_grace_period_seconds;
    seconds.map_or(DEFAULT_GRACE, |seconds| Duration::from_secs(u64::try_from(seconds).unwrap_or(0)))
}

fn deletion_grace(desired: &Desired) -> Duration {
    let seconds = desired.pod.metadata.deletion_grace_period_seconds;
    seconds.map_or_else(|| grace(desired.spec()), |seconds| Duration::from_secs(u64::try_from(seconds).unwrap_or(0)))
}
