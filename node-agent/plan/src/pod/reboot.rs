//! How a pod survives a shutdown or reboot of its node.
//!
//! At an orderly shutdown its containers are stopped with their grace period, but the pod is only suspended: it keeps its phase and its
//! volumes, and the next agent starts the containers again. Neither that nor a power failure counts as a crash.

use k8s_openapi::api::core::v1::PodSpec;

use super::observed::{ContainerPhase, ContainerRecord, Observed};
use crate::moment::Moment;
use crate::restart::{BackOff, RestartPolicy};
use crate::shutdown::Leaving;

/// What the status of a container says of an end that the container did not cause.
#[derive(Clone, Copy)]
pub(super) struct EndCause {
    pub(super) reason: &'static str,
    pub(super) message: &'static str,
}

pub(super) const LOST: EndCause = EndCause {
    reason: "ContainerStatusUnknown",
    message: "The container could not be located when the node came back.",
};
pub(super) const REBOOTED: EndCause =
    EndCause { reason: "NodeRebooted", message: "The node rebooted while the container was running." };
const SHUT_DOWN: EndCause =
    EndCause { reason: "NodeShutdown", message: "The container was stopped for a shutdown or reboot of the node." };

impl Observed {
    /// Stops the containers by `deadline`, and starts none until the pod is adopted by the next agent.
    pub(super) fn suspend(&mut self, deadline: Moment) {
        self.shutdown = self.shutdown.or(Some(Leaving::Begun));
        self.suspension_due = Some(deadline);
    }

    /// Whether this container still runs, and has been asked to stop for the suspension.
    pub(super) fn is_suspending(&self, name: &str) -> bool {
        self.suspension_due.is_some() && self.container(name).running().is_some_and(|running| running.stop.is_some())
    }
}

impl ContainerRecord {
    /// Marks the instance, if it has just ended. A program that exits with 0 on SIGTERM has not finished its work, so it runs again.
    pub(super) fn note_suspension(&mut self, spec: &PodSpec, name: &str) {
        let ContainerPhase::Exited(exit) = &mut self.phase else { return };
        exit.reason = SHUT_DOWN.reason.to_owned();
        if exit.message.is_empty() {
            exit.message = SHUT_DOWN.message.to_owned();
        }
        let main = spec.containers.iter().find(|container| container.name == name);
        self.makes_place |= main.is_some_and(|main| RestartPolicy::of_container(spec, main) != RestartPolicy::Never);
        self.back_off = BackOff::default();
    }
}
