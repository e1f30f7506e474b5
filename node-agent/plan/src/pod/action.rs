//! The actions that the agent can take for a pod.

pub use crate::compat::deprecated_pod_action_aliases::*;
use crate::container::probe::ProbeKind;
use crate::unix_millis::UnixMillis;

/// A signal to a container's first process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Signal {
    /// SIGTERM, or the container's `lifecycle.stopSignal` if it has one.
    Terminate,
    /// SIGKILL.
    Kill,
}

/// An action that is due now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PodAction {
    /// Prepare the pod's volumes.
    PrepareVolumes,
    /// Create the namespaces, network and hosts files.
    CreateSandbox,
    /// Create and start a container.
    Start {
        container: String,
        /// The number of previous starts.
        attempt: u32,
    },
    /// Report that a container's image pull failed and is backing off.
    HoldImage { container: String },
    /// Apply the allocated limits to a running container.
    Resize { container: String },
    /// Run the container's `postStart` hook.
    PostStart { container: String },
    /// Run a probe once.
    Probe { container: String, kind: ProbeKind },
    /// Run the container's `preStop` hook, and abandon it at `deadline`.
    PreStop {
        container: String,
        /// Why the container is stopped.
        cause: StopCause,
        /// When the container is killed, regardless of the hook.
        deadline: UnixMillis,
    },
    /// Send a signal.
    Signal {
        container: String,
        /// Why the container is stopped.
        cause: StopCause,
        signal: Signal,
        /// When the container is killed if it is still running.
        deadline: UnixMillis,
    },
    /// Delete the containers, detach the network, unpin the namespaces, unmount the volumes.
    Release,
    /// Report to the control plane that the deleted pod has fully terminated.
    ReportTerminated,
    /// Delete all stored state of the pod, including its logs, and finish.
    Forget,
}

/// Why a container is stopped.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum StopCause {
    /// The pod is being deleted.
    Deleted,
    /// The pod object no longer exists.
    Removed,
    /// `activeDeadlineSeconds` has passed.
    DeadlineExceeded,
    /// The node is evicting the pod.
    Evicted,
    /// All regular containers have finished, so the sidecars are stopped.
    Finished,
    /// A startup or liveness probe failed.
    Unhealthy(ProbeKind),
    /// Its `postStart` hook failed.
    PostStartFailed,
    /// A CPU or memory resize requires a restart.
    Resized,
    /// The container's image has changed.
    OtherImage,
}

impl StopCause {
    /// Whether the container is stopped because its pod was deleted.
    pub fn is_deletion(&self) -> bool {
        matches!(self, StopCause::Deleted | StopCause::Removed)
    }
}
