//! Everything the agent knows about a pod. It is persisted in a file, so that a restarted agent can resume from it.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::action::StopCause;
use super::event::Problem;
use super::resize::Allocation;
pub use crate::compat::deprecated_pod_observed_aliases::*;
use crate::container::probe::{ProbeKind, ProbeRun};
use crate::container::security::User;
use crate::desired::Desired;
use crate::network::addresses::Addresses;
use crate::pod::shutdown::ShutdownState;
use crate::pod_spec::lookup::INIT;
use crate::pod_spec::restart::BackOff;
use crate::resources::numa::NumaPlacements;
use crate::sandbox::runtimes::PodRuntime;
use crate::unix_millis::UnixMillis;

/// The observed state of a pod.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Observed {
    /// When this node first saw the pod.
    pub first_seen: Option<UnixMillis>,
    /// When this node first saw that the pod is terminating.
    pub leaving_since: Option<UnixMillis>,
    pub volumes: Preparation,
    /// The pod's namespaces and network.
    pub sandbox: Preparation,
    /// The pod's primary address, retained for the status after the sandbox is removed.
    pub address: Option<IpAddr>,
    /// The additional IPv6 address of a dual-stack pod.
    #[serde(default)]
    pub address_v6: Option<Ipv6Addr>,
    /// Containers of all kinds by name, including the pod's init process.
    pub containers: BTreeMap<String, ContainerRecord>,
    /// Whether the pod's termination was reported to the control plane.
    pub reported_terminated: bool,
    #[serde(default)]
    pub allocation: Allocation,
    /// The eviction message, if the node is evicting the pod.
    #[serde(default)]
    pub eviction: Option<String>,
    /// The end of the eviction's grace period; `None` if there is no grace period.
    #[serde(default)]
    pub eviction_due: Option<UnixMillis>,
    /// Why the pod failed node admission, if it did.
    #[serde(default)]
    pub rejection: Option<Problem>,
    /// Whether CSI or DRA drivers were called and hold resources until the pod is released.
    #[serde(default)]
    pub has_mounts: bool,
    /// The NUMA placements reserved for the containers until the pod is released.
    #[serde(default)]
    pub places: NumaPlacements,
    /// The pod's progress in a node shutdown.
    #[serde(default)]
    pub shutdown: Option<ShutdownState>,
    /// Set while the containers are being stopped for a shutdown that the pod survives: when they are killed.
    #[serde(default)]
    pub suspension_due: Option<UnixMillis>,
    /// The runtime for the containers; `None` is the node's default runtime.
    #[serde(default)]
    pub runtime: Option<PodRuntime>,
    /// The manifest file of a static pod; `None` if the pod came from the control plane.
    #[serde(default)]
    pub file: Option<PathBuf>,
}

/// The state of a prerequisite of the pod, such as its volumes or sandbox.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub enum Preparation {
    /// Not created yet, or already torn down.
    #[default]
    Absent,
    /// Creation failed and will be retried.
    Failed(Failure),
    Ready,
}

/// A failure and when to retry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure {
    /// A machine-readable reason, such as `ErrImagePull`.
    pub reason: String,
    /// A human-readable message.
    pub message: String,
    /// The number of consecutive failures.
    pub count: u32,
    pub retry_at: UnixMillis,
}

/// The state of one container across all its instances.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ContainerRecord {
    /// The state of the latest instance.
    pub phase: ContainerPhase,
    /// The number of instances started.
    pub starts: u32,
    /// How the previous instance exited.
    pub last: Option<Exit>,
    /// The config digest of the latest instance's image.
    pub image_id: String,
    /// That image's name in the spec; `None` if an older agent started the instance and did not record it.
    #[serde(default)]
    pub image: Option<String>,
    /// Status details of the latest instance.
    #[serde(default)]
    pub shown: InstanceDetails,
    /// Whether the node stopped the latest instance, for an image change or a shutdown, and replaces it regardless of
    /// its exit code.
    #[serde(default)]
    pub makes_place: bool,
    /// The pull state for the next instance. Not persisted: a restarted agent checks the image again.
    #[serde(skip)]
    pub fetch: PullState,
    /// The restart back-off.
    pub back_off: BackOff,
    /// Whether any instance has fully started. For a sidecar, this lets the next init container start.
    pub started_once: bool,
    /// The probe state of the latest instance.
    pub probes: BTreeMap<ProbeKind, ProbeRun>,
}

/// Details of an instance that are used only in its status.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct InstanceDetails {
    /// The image's content-addressed name: repository and digest, if it came from a registry.
    #[serde(default)]
    pub image: String,
    /// The user that the instance runs as.
    pub user: Option<User>,
    /// Whether its mounts can be recursively read-only; `None` if an older agent started it and did not record that.
    pub recursive_read_only: Option<bool>,
}

/// The pull state for a container's next instance, with the image name from the spec.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum PullState {
    /// No pull has been started.
    #[default]
    None,
    /// The image is being pulled.
    UnderWay(String),
    /// The image was pulled, or the registry confirmed that the local one is current.
    Done(String),
    /// The pull failed.
    Failed(String),
}

/// The state of a container's latest instance.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum ContainerPhase {
    /// Not running yet, with the failure that prevents the start, if any.
    Waiting(Option<Failure>),
    Running(Running),
    Exited(Exit),
}

impl Default for ContainerPhase {
    fn default() -> ContainerPhase {
        ContainerPhase::Waiting(None)
    }
}

/// A running instance.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Running {
    /// The runtime's container ID.
    pub id: String,
    /// The PID of its main process.
    pub pid: u32,
    pub started_at: UnixMillis,
    pub post_start: HookState,
    /// Set while the instance is being stopped.
    pub stop: Option<Stop>,
}

/// The state of a lifecycle hook.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum HookState {
    /// Not run yet.
    Due,
    InFlight,
    /// The hook succeeded, or there is none.
    Done,
    Failed,
}

/// The state of a container that is being stopped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stop {
    pub cause: StopCause,
    /// When the container is killed.
    pub deadline: UnixMillis,
    pub step: StopStep,
    /// When the stop signal was sent, if it was.
    #[serde(default)]
    pub asked_at: Option<UnixMillis>,
}

/// The steps of stopping a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StopStep {
    /// The `preStop` hook is running.
    PreStop,
    /// The `preStop` hook has finished.
    PreStopDone,
    /// The stop signal was sent.
    Terminating,
    /// SIGKILL was sent at this time.
    Killed(UnixMillis),
}

/// How an instance exited.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exit {
    /// The runtime's container ID.
    pub id: String,
    /// The exit code; 128 plus the signal number if a signal killed it.
    pub code: i32,
    /// `Completed`, `Error`, `OOMKilled`, `StartError`, `ContainerStatusUnknown`, `NodeShutdown` or `NodeRebooted`.
    pub reason: String,
    /// The termination message.
    pub message: String,
    pub started_at: UnixMillis,
    pub finished_at: UnixMillis,
}

impl Observed {
    pub fn addresses(&self) -> Option<Addresses> {
        self.address.map(|first| Addresses { first, v6: self.address_v6 })
    }

    /// Records when the pod was first seen, and when it was first seen terminating.
    pub fn record_seen(&mut self, desired: &Desired, now: UnixMillis) {
        self.first_seen.get_or_insert(now);
        if desired.is_terminating() {
            self.leaving_since.get_or_insert(now);
        }
    }

    /// Caps the restart back-off of all containers at `max`.
    pub fn shorten_back_off(&mut self, max: Duration) {
        self.containers.values_mut().for_each(|record| record.back_off.cap(max));
    }

    /// Whether any container is running. The pod's init process does not count, because it is removed with the sandbox.
    pub fn any_running(&self) -> bool {
        self.containers.iter().any(|(name, record)| name != INIT && record.running().is_some())
    }

    /// Returns the status reason and message if the node has rejected, evicted or shut down the pod.
    pub fn termination_reason(&self) -> Option<(&str, &str)> {
        let rejected = self.rejection.as_ref().map(|cause| (cause.reason.as_str(), cause.message.as_str()));
        let evicted = || self.eviction.as_deref().map(|cause| ("Evicted", cause));
        rejected.or_else(evicted).or_else(|| self.shutdown?.reason())
    }

    /// Whether the pod was not admitted.
    pub fn is_rejected(&self) -> bool {
        self.rejection.is_some() || self.shutdown == Some(ShutdownState::Refused)
    }

    /// Whether the pod's runtime runs its containers in its own sandbox, which belongs to the init process.
    pub fn has_runtime_sandbox(&self) -> bool {
        self.runtime.as_ref().is_some_and(|runtime| runtime.handler.has_sandbox())
    }

    /// Returns a container's record. An unknown container is reported as waiting.
    pub fn container(&self, name: &str) -> &ContainerRecord {
        static UNKNOWN: std::sync::LazyLock<ContainerRecord> = std::sync::LazyLock::new(ContainerRecord::default);
        self.containers.get(name).unwrap_or(&UNKNOWN)
    }
}

impl ContainerRecord {
    pub fn running(&self) -> Option<&Running> {
        match &self.phase {
            ContainerPhase::Running(running) => Some(running),
            ContainerPhase::Waiting(_) | ContainerPhase::Exited(_) => None,
        }
    }

    /// Returns the exit of the latest instance, if it has exited.
    pub fn exit(&self) -> Option<&Exit> {
        match &self.phase {
            ContainerPhase::Exited(exit) => Some(exit),
            ContainerPhase::Waiting(_) | ContainerPhase::Running(_) => None,
        }
    }

    /// Returns the runtime's ID of the latest instance.
    pub fn instance_id(&self) -> Option<&String> {
        self.running().map(|running| &running.id).or_else(|| self.exit().map(|exit| &exit.id))
    }

    pub fn restart_count(&self) -> u32 {
        self.starts.saturating_sub(1)
    }

    /// Returns the state of one probe.
    pub fn probe(&self, kind: ProbeKind) -> ProbeRun {
        self.probes.get(&kind).copied().unwrap_or_default()
    }
}
