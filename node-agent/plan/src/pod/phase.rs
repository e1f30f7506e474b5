//! Computes the pod's phase.

use k8s_openapi::api::core::v1::{Pod, PodSpec};
pub use xebec_model::pod::Phase;

use super::action::StopCause;
use super::observed::{ContainerPhase, Observed};
use super::stage::{PodStage, is_overdue, stage};
pub use crate::compat::deprecated_pod_phase_aliases::*;
use crate::desired::Desired;
use crate::pod_spec::restart::RestartPolicy;
use crate::resources::device_claims::claims_any;
use crate::unix_millis::UnixMillis;

/// Whether the pod's phase in the API is terminal. Such a pod never runs again, regardless of this node's state.
pub fn is_terminal(pod: &Pod) -> bool {
    Phase::of(pod).is_final()
}

/// Derives the phase from the desired and observed state.
pub fn phase(desired: &Desired, observed: &Observed, now: UnixMillis) -> Phase {
    if is_terminal(&desired.pod) {
        return Phase::of(&desired.pod);
    }
    let spec = desired.spec();
    // Once the control plane sees a terminal phase, it gives the pod's resources to other pods.
    let has_devices = !observed.places.is_empty() || observed.has_mounts && claims_any(&desired.pod);
    match stage(desired, observed, now) {
        PodStage::Stopping(StopCause::DeadlineExceeded | StopCause::Evicted) => Phase::Running,
        PodStage::Stopping(StopCause::Deleted | StopCause::Removed) if observed.termination_reason().is_some() => {
            Phase::Running
        }
        PodStage::Stopping(_) | PodStage::Releasing if has_devices => active_phase(spec, observed),
        _ if observed.termination_reason().is_some() => Phase::Failed,
        PodStage::Releasing | PodStage::Released | PodStage::Forgotten => terminal_phase(desired, observed, now),
        PodStage::Stopping(StopCause::Finished) if RestartPolicy::of_pod(spec) != RestartPolicy::Always => {
            terminal_phase(desired, observed, now)
        }
        PodStage::Preparing | PodStage::Initialising | PodStage::Running | PodStage::Stopping(_) => {
            active_phase(spec, observed)
        }
    }
}

/// Returns the phase of a pod whose containers have all finished.
fn terminal_phase(desired: &Desired, observed: &Observed, now: UnixMillis) -> Phase {
    let spec = desired.spec();
    let succeeded = |name: &str| observed.container(name).exit().is_some_and(|exit| exit.code == 0);
    let all_succeeded =
        !spec.containers.is_empty() && spec.containers.iter().all(|container| succeeded(&container.name));
    if all_succeeded && !is_overdue(desired, observed, now) { Phase::Succeeded } else { Phase::Failed }
}

fn active_phase(spec: &PodSpec, observed: &Observed) -> Phase {
    let never_started = |name: &str| {
        let record = observed.container(name);
        matches!(record.phase, ContainerPhase::Waiting(_)) && record.last.is_none()
    };
    let pending = spec.containers.iter().any(|container| never_started(&container.name));
    if pending { Phase::Pending } else { Phase::Running }
}
