//! Selects a container's PID namespace: its own, the node's, another container's, or one shared by the whole pod.
//!
//! A PID namespace lives only as long as its first process, so containers that share one (`shareProcessNamespace`)
//! cannot use that of any one of them. Such a pod has an extra container, its [`INIT`], which starts before all others,
//! is restarted when it exits, and is deleted with the sandbox. It is tracked like any other container but is hidden
//! from users and the control plane. When it exits, the kernel kills the others.
//!
//! A pod whose runtime runs containers in its own sandbox also has an init, which owns that sandbox. When it exits, the
//! whole pod is recreated.

use k8s_openapi::api::core::v1::PodSpec;

use super::observed::{ContainerPhase, Observed};
use crate::pod_spec::ephemeral::target;
use crate::pod_spec::lookup::INIT;
use crate::sandbox::runtimes::ContainerRunner;

/// A container's PID namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum ProcessNamespace {
    /// A PID namespace that is not shared.
    #[default]
    Own,
    /// The node's namespace (`hostPID`).
    Node,
    /// The namespace of another running container.
    Joined {
        /// The runtime's ID of that container.
        id: String,
        /// The PID of its main process.
        pid: u32,
    },
}

/// Whether the pod has an init.
pub fn has_init(spec: &PodSpec, observed: &Observed) -> bool {
    are_shared(spec) || observed.has_runtime_sandbox()
}

/// Whether the pod's containers share a PID namespace.
fn are_shared(spec: &PodSpec) -> bool {
    spec.share_process_namespace == Some(true) && spec.host_pid != Some(true)
}

/// Returns the runtime and sandbox for a container. The runtime's sandbox already exists, because the init starts
/// first.
pub fn runner(observed: &Observed, container: &str) -> ContainerRunner {
    let joins = observed.has_runtime_sandbox() && container != INIT;
    let init = observed.container(INIT).running().filter(|_| joins);
    ContainerRunner { runtime: observed.runtime.clone(), sandbox: init.map(|running| running.id.clone()) }
}

/// Returns the namespace to start a container in, or `None` while the container that owns it is not running.
pub fn namespace(spec: &PodSpec, observed: &Observed, container: &str) -> Option<ProcessNamespace> {
    if spec.host_pid == Some(true) {
        return Some(ProcessNamespace::Node);
    }
    let Some(owner) = owner(spec, container) else { return Some(ProcessNamespace::Own) };
    let running = observed.container(owner).running()?;
    Some(ProcessNamespace::Joined { id: running.id.clone(), pid: running.pid })
}

/// Returns the container whose PID namespace this one joins, if any.
fn owner<'a>(spec: &'a PodSpec, container: &str) -> Option<&'a str> {
    match are_shared(spec) {
        true if container == INIT => None,
        true => Some(INIT),
        false => target(spec, container),
    }
}

/// Returns a status message if a container is blocked on another's PID namespace. Empty if it is not, or only briefly.
pub fn waiting_message(spec: &PodSpec, observed: &Observed, container: &str) -> String {
    let sandbox = Some(INIT).filter(|_| observed.has_runtime_sandbox());
    let Some(owner) = sandbox.or_else(|| owner(spec, container)) else { return String::new() };
    match &observed.container(owner).phase {
        ContainerPhase::Waiting(Some(failure)) if owner == INIT => failure.message.clone(),
        ContainerPhase::Waiting(_) | ContainerPhase::Exited(_) if owner != INIT => {
            format!("waiting for container \"{owner}\" to run")
        }
        _ => String::new(),
    }
}
