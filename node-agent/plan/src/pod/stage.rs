//! Derives a pod's lifecycle stage.

use std::time::Duration;

use super::action::StopCause;
use super::observed::{Observed, Preparation};
use super::phase::is_terminal;
pub use crate::compat::deprecated_pod_stage_aliases::*;
use crate::desired::Desired;
use crate::pod_spec::restart::is_sidecar;
use crate::unix_millis::UnixMillis;

/// The stages of a pod's lifecycle on its node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PodStage {
    /// The volumes or the sandbox are not ready.
    Preparing,
    /// Init containers are running, one after another.
    Initialising,
    /// The regular containers are running.
    Running,
    /// Containers are being stopped.
    Stopping(StopCause),
    /// Nothing is running, but the sandbox and volumes still exist.
    Releasing,
    /// Only the stored state and the logs remain.
    Released,
    /// The pod object has been removed too.
    Forgotten,
}

/// Derives the stage from the desired and observed state.
pub fn stage(desired: &Desired, observed: &Observed, now: UnixMillis) -> PodStage {
    let Some(cause) = stop_cause(desired, observed, now) else {
        return running_stage(desired, observed);
    };
    let is_prepared = [&observed.sandbox, &observed.volumes].into_iter().any(|part| *part != Preparation::Absent);
    let released = !is_prepared && !observed.has_mounts && observed.places.is_empty();
    match (observed.any_running(), released, desired.removed) {
        (true, _, _) => PodStage::Stopping(cause),
        (false, false, _) => PodStage::Releasing,
        (false, true, false) => PodStage::Released,
        (false, true, true) => PodStage::Forgotten,
    }
}

fn running_stage(desired: &Desired, observed: &Observed) -> PodStage {
    let prepared = observed.sandbox == Preparation::Ready && observed.volumes == Preparation::Ready;
    match (prepared, observed.is_initialized(desired.spec())) {
        (false, _) => PodStage::Preparing,
        (true, false) => PodStage::Initialising,
        (true, true) => PodStage::Running,
    }
}

/// Returns why the pod must stop, if it must.
pub fn stop_cause(desired: &Desired, observed: &Observed, now: UnixMillis) -> Option<StopCause> {
    if desired.removed {
        return Some(StopCause::Removed);
    }
    if desired.is_terminating() {
        return Some(StopCause::Deleted);
    }
    if is_terminal(&desired.pod) || observed.is_finished(desired.spec()) {
        return Some(StopCause::Finished);
    }
    if observed.termination_reason().is_some() {
        return Some(StopCause::Evicted);
    }
    deadline(desired, observed).is_some_and(|deadline| deadline <= now).then_some(StopCause::DeadlineExceeded)
}

/// Returns when `activeDeadlineSeconds` expires.
pub fn deadline(desired: &Desired, observed: &Observed) -> Option<UnixMillis> {
    let seconds = u64::try_from(desired.spec().active_deadline_seconds?).ok()?;
    Some(observed.first_seen?.after(Duration::from_secs(seconds)))
}

/// Whether the pod was still active when `activeDeadlineSeconds` expired, regardless of how its containers then exited.
pub fn is_overdue(desired: &Desired, observed: &Observed, now: UnixMillis) -> bool {
    let spec = desired.spec();
    let init = spec.init_containers.iter().flatten().filter(|container| !is_sidecar(container));
    let exits = init.chain(&spec.containers).filter_map(|container| observed.container(&container.name).exit());
    let end = exits.map(|exit| exit.finished_at).max().filter(|_| observed.is_finished(spec)).unwrap_or(now);
    deadline(desired, observed).is_some_and(|deadline| deadline <= end)
}
