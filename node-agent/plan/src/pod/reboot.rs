//! How a pod survives a shutdown or reboot of its node.
//!
//! In a graceful shutdown its containers are stopped with their grace period, but the pod is only suspended: it retains
//! its phase and its volumes, and the next agent restarts the containers. Neither that nor a power failure counts as a
//! crash.

use k8s_openapi::api::core::v1::{Container, PodSpec};

use super::observed::{ContainerPhase, ContainerRecord, Observed};
use crate::pod::shutdown::ShutdownState;
use crate::pod_spec::restart::{BackOff, RestartPolicy};
use crate::unix_millis::UnixMillis;

/// The status reason and message for an exit that the container did not cause.
#[derive(Clone, Copy)]
pub(super) struct ExitCause {
    pub(super) reason: &'static str,
    pub(super) message: &'static str,
}

pub(super) const LOST: ExitCause = ExitCause {
    reason: "ContainerStatusUnknown",
    message: "The container could not be located when the node came back.",
};
pub(super) const REBOOTED: ExitCause =
    ExitCause { reason: "NodeRebooted", message: "The node rebooted while the container was running." };
pub(super) const SHUT_DOWN: ExitCause =
    ExitCause { reason: "NodeShutdown", message: "The container was stopped for a shutdown or reboot of the node." };

impl Observed {
    /// Stops the containers by `deadline`, and starts none until the pod is adopted by the next agent.
    pub(super) fn suspend(&mut self, deadline: UnixMillis) {
        self.shutdown = self.shutdown.or(Some(ShutdownState::Begun));
        self.suspension_due = Some(deadline);
    }

    /// Whether a new sandbox would repeat an init container of a pod in which nothing may restart.
    pub(super) fn would_repeat_init(&self, spec: &PodSpec) -> bool {
        let runs_once = |container: &Container| !RestartPolicy::of_container(spec, container).restarts(container, 137);
        let has_run = |container: &Container| self.container(&container.name).starts > 0;
        spec.containers.iter().all(runs_once)
            && spec.init_containers.iter().flatten().any(|container| runs_once(container) && has_run(container))
    }

    /// Whether this container is still running and is being stopped for the suspension.
    pub(super) fn is_suspending(&self, name: &str) -> bool {
        self.suspension_due.is_some() && self.container(name).running().is_some_and(|running| running.stop.is_some())
    }
}

impl ContainerRecord {
    /// Marks an instance that has just exited as stopped by the shutdown. A process that exits with 0 on SIGTERM has
    /// not finished its work, so it is restarted too.
    pub(super) fn record_suspension(&mut self, spec: &PodSpec, name: &str) {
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
