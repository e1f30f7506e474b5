//! Everything the agent knows of a pod; kept in a file, so that another agent process can go on with it.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::action::{Desired, StopCause};
use super::allocation::Allocation;
use super::event::Problem;
use super::processes::INIT;
use crate::addresses::Addresses;
use crate::moment::Moment;
use crate::numa::NumaPlacements;
use crate::probe::{ProbeKind, ProbeRun};
use crate::restart::BackOff;
use crate::runtimes::PodRuntime;
use crate::security::User;
use crate::shutdown::Leaving;

/// What is known of a pod.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Observed {
    /// When this node first saw the pod.
    pub first_seen: Option<Moment>,
    /// When this node first saw that the pod is to go.
    pub leaving_since: Option<Moment>,
    /// The volumes.
    pub volumes: Preparation,
    /// Namespaces and network.
    pub sandbox: Preparation,
    /// The pod's address; kept for the status after the sandbox is gone.
    pub address: Option<IpAddr>,
    /// The one of IPv6 beside it.
    #[serde(default)]
    pub address_v6: Option<Ipv6Addr>,
    /// The containers of all kinds by name, the pod's own init included.
    pub containers: BTreeMap<String, ContainerRecord>,
    /// Whether the masters have been told that nothing is left.
    pub reported_terminated: bool,
    /// What the containers may use.
    #[serde(default)]
    pub allocation: Allocation,
    /// Why the node makes the pod go, if it does.
    #[serde(default)]
    pub eviction: Option<String>,
    /// Until when it may take to end then; absent: no time at all.
    #[serde(default)]
    pub eviction_due: Option<Moment>,
    /// Why the node never took the pod, if it did not.
    #[serde(default)]
    pub rejection: Option<Problem>,
    /// Drivers were asked for volumes or devices, and have something in hand until the pod is released.
    #[serde(default)]
    pub has_mounts: bool,
    /// What the node has set aside for the containers until then.
    #[serde(default)]
    pub places: NumaPlacements,
    /// How far the pod is in the shutdown of its node.
    #[serde(default)]
    pub shutdown: Option<Leaving>,
    /// Set while its containers are stopped for a shutdown that the pod survives: when they are killed.
    #[serde(default)]
    pub suspension_due: Option<Moment>,
    /// What runs the containers; absent: the node's own runtime.
    #[serde(default)]
    pub runtime: Option<PodRuntime>,
    /// The node's own file that the pod is from; absent: the masters have sent it.
    #[serde(default)]
    pub file: Option<PathBuf>,
}

/// How far something that a pod needs has been made.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub enum Preparation {
    /// Not made, or taken down again.
    #[default]
    Absent,
    /// Making it failed; it is tried again.
    Failed(Failure),
    /// It is there.
    Ready,
}

/// A failure, and when to try again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure {
    /// A word for programs, such as `ErrImagePull`.
    pub reason: String,
    /// A sentence for people.
    pub message: String,
    /// Failures in a row.
    pub count: u32,
    /// When to try again.
    pub retry_at: Moment,
}

/// What is known of one container over all its instances.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ContainerRecord {
    /// The newest instance.
    pub phase: ContainerPhase,
    /// How many instances were started.
    pub starts: u32,
    /// How the instance before the newest ended.
    pub last: Option<Exit>,
    /// The image of the newest instance: the digest of its configuration.
    pub image_id: String,
    /// Its name as the spec had it; absent: an agent started the instance that kept none.
    #[serde(default)]
    pub image: Option<String>,
    /// What people are shown besides of the newest instance.
    #[serde(default)]
    pub shown: InstanceDetails,
    /// Whether the newest instance was ended by the node and is replaced whatever its exit code: for another image, or for a shutdown.
    #[serde(default)]
    pub makes_place: bool,
    /// The image of the next instance. Not kept: another agent process looks for it anew.
    #[serde(skip)]
    pub fetch: Fetch,
    /// Delay of restarts.
    pub back_off: BackOff,
    /// Whether any instance was fully started; a sidecar that was lets the next init container start.
    pub started_once: bool,
    /// The newest instance's probes.
    pub probes: BTreeMap<ProbeKind, ProbeRun>,
}

/// What nothing depends on, but people want to know of an instance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct InstanceDetails {
    /// What its image is called by its content: by repository and digest as in its registry, if it came from one.
    #[serde(default)]
    pub image: String,
    /// As whom it runs.
    pub user: Option<User>,
    /// Whether its mounts can be read-only with all that is mounted below them; absent: an agent started it that kept nothing of that.
    pub recursive_read_only: Option<bool>,
}

/// How far the image of a container's next instance has come, by the name that the spec has for it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Fetch {
    /// Nobody has asked a registry.
    #[default]
    None,
    /// It is being fetched.
    UnderWay(String),
    /// It was fetched, or a registry said that what is here is the newest.
    Done(String),
    /// It could not be had.
    Failed(String),
}

/// The newest instance of a container.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum ContainerPhase {
    /// None runs yet; with the failure that keeps it from starting, if any.
    Waiting(Option<Failure>),
    /// It runs.
    Running(Running),
    /// It has ended.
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
    /// The runtime's identifier.
    pub id: String,
    /// Its first process.
    pub pid: u32,
    /// When it started.
    pub started_at: Moment,
    /// Its `postStart` hook.
    pub post_start: Hook,
    /// How far stopping it has come.
    pub stop: Option<Stop>,
}

/// A hook's course.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Hook {
    /// To be run.
    Due,
    /// It runs.
    InFlight,
    /// There is none, or it succeeded.
    Done,
    /// It failed.
    Failed,
}

/// A container that is being stopped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stop {
    /// Why.
    pub cause: StopCause,
    /// When it is killed.
    pub deadline: Moment,
    /// How far it has come.
    pub step: StopStep,
    /// When it was asked to end, if it was.
    #[serde(default)]
    pub asked_at: Option<Moment>,
}

/// The steps of stopping a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StopStep {
    /// The `preStop` hook runs.
    PreStop,
    /// The hook has ended.
    PreStopDone,
    /// It was asked to end.
    Terminating,
    /// It was killed at that moment.
    Killed(Moment),
}

/// How an instance ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exit {
    /// The runtime's identifier.
    pub id: String,
    /// Its exit code; 128 and the signal's number if a signal ended it.
    pub code: i32,
    /// `Completed`, `Error`, `OOMKilled`, `StartError`, `ContainerStatusUnknown`, `NodeShutdown` or `NodeRebooted`.
    pub reason: String,
    /// The termination message.
    pub message: String,
    /// When it started.
    pub started_at: Moment,
    /// When it ended.
    pub finished_at: Moment,
}

impl Observed {
    /// The pod's addresses.
    pub fn addresses(&self) -> Option<Addresses> {
        self.address.map(|first| Addresses { first, v6: self.address_v6 })
    }

    /// Notes when the pod was first seen, and first seen to leave.
    pub fn notice(&mut self, desired: &Desired, now: Moment) {
        self.first_seen.get_or_insert(now);
        if desired.is_leaving() {
            self.leaving_since.get_or_insert(now);
        }
    }

    /// Has ended containers wait for no longer than this until they are started again.
    pub fn shorten_back_off(&mut self, longest: Duration) {
        self.containers.values_mut().for_each(|record| record.back_off.shorten(longest));
    }

    /// Whether any container runs. The pod's init does not count: it goes with the sandbox.
    pub fn any_running(&self) -> bool {
        self.containers.iter().any(|(name, record)| name != INIT && record.running().is_some())
    }

    /// Why the node makes the pod go, if it does: a word and a sentence.
    pub fn departure(&self) -> Option<(&str, &str)> {
        let rejected = self.rejection.as_ref().map(|why| (why.reason.as_str(), why.message.as_str()));
        let evicted = || self.eviction.as_deref().map(|why| ("Evicted", why));
        rejected.or_else(evicted).or_else(|| self.shutdown?.reason())
    }

    /// Whether the pod was not let in.
    pub fn is_refused(&self) -> bool {
        self.rejection.is_some() || self.shutdown == Some(Leaving::Refused)
    }

    /// Whether the pod's runtime keeps its containers in a sandbox, which is the init's.
    pub fn has_runtime_sandbox(&self) -> bool {
        self.runtime.as_ref().is_some_and(|runtime| runtime.handler.has_sandbox())
    }

    /// What is known of a container; of one never seen, that it waits.
    pub fn container(&self, name: &str) -> &ContainerRecord {
        static UNKNOWN: std::sync::LazyLock<ContainerRecord> = std::sync::LazyLock::new(ContainerRecord::default);
        self.containers.get(name).unwrap_or(&UNKNOWN)
    }
}

impl ContainerRecord {
    /// The running instance.
    pub fn running(&self) -> Option<&Running> {
        match &self.phase {
            ContainerPhase::Running(running) => Some(running),
            ContainerPhase::Waiting(_) | ContainerPhase::Exited(_) => None,
        }
    }

    /// The end of the newest instance, if it has ended.
    pub fn exit(&self) -> Option<&Exit> {
        match &self.phase {
            ContainerPhase::Exited(exit) => Some(exit),
            ContainerPhase::Waiting(_) | ContainerPhase::Running(_) => None,
        }
    }

    /// The runtime's identifier of the newest instance.
    pub fn instance_id(&self) -> Option<&String> {
        self.running().map(|running| &running.id).or_else(|| self.exit().map(|exit| &exit.id))
    }

    /// How often the container was restarted.
    pub fn restart_count(&self) -> u32 {
        self.starts.saturating_sub(1)
    }

    /// One probe's course.
    pub fn probe(&self, kind: ProbeKind) -> ProbeRun {
        self.probes.get(&kind).copied().unwrap_or_default()
    }
}
