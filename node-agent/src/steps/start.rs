//! Starts a container: image, environment, mounts, log, task.

use std::path::{Path, PathBuf};
use std::time::Duration;

use k8s_openapi::api::core::v1::Container;
use sha2::{Digest, Sha256};
use xebec_node_plan::cpus::{CpuSet, CpuShortage};
use xebec_node_plan::devices::Hardware;
use xebec_node_plan::env::{EnvError, environment};
use xebec_node_plan::hosts::{LongHostname, kernel_name};
use xebec_node_plan::huge_pages;
use xebec_node_plan::image::PullPolicy;
use xebec_node_plan::kernel::Kernel;
use xebec_node_plan::pod::event::{ContainerEvent, Problem, container_of};
use xebec_node_plan::pod::observed::{ContainerRecord, Exit, InstanceDetails};
use xebec_node_plan::pod::processes::ProcessNamespace;
use xebec_node_plan::process::{NoCommand, process};
use xebec_node_plan::resources::{oom_score_adj, qos_class};
use xebec_node_plan::runtimes::Runner;
use xebec_node_plan::security::{Security, security};
use xebec_node_plan::unserved;
use xebec_proto::causes::chain;
use xebec_proto::token::hex;

use super::image::{self, ImageFailure};
use super::selinux::{self, SelinuxError};
use super::{PodContext, image_volumes, nfs, sandbox};
use crate::containerd::{
    ContainerSpec, Created, Image, Mount, NamespacePaths, Owner, RuntimeError, UserWish, make_fifo,
};
use crate::device_claims::DeviceClaimError;
use crate::devices::DeviceError;
use crate::facts;
use crate::logs::{LogKey, Pump};
use crate::node::now;
use crate::removal::remove_tree;
use crate::volumes::{self, VolumeError, bind_mounts, devices, env_files, give_users, image_scratch};

/// Where programs look for memory that they share; the containers of a pod see the same.
const SHARED_MEMORY: &str = "/dev/shm";

/// For the masters to say where Services are: a container is told once, when it starts. Without masters it starts all the same.
const SERVICES: Duration = Duration::from_secs(5);

/// Why a container cannot be started.
#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    #[error(transparent)]
    Image(#[from] ImageFailure),
    #[error(transparent)]
    Env(#[from] EnvError),
    #[error(transparent)]
    NoCommand(#[from] NoCommand),
    #[error(transparent)]
    Hostname(#[from] LongHostname),
    #[error("this node does not do what the pod asks for with {0}")]
    Unserved(String),
    #[error(transparent)]
    Volume(#[from] VolumeError),
    #[error("cannot mount image volume \"{volume}\"")]
    ImageVolume {
        volume: String,
        #[source]
        source: RuntimeError,
    },
    #[error(transparent)]
    Devices(#[from] DeviceError),
    #[error(transparent)]
    DeviceClaims(#[from] DeviceClaimError),
    #[error(transparent)]
    Cpus(#[from] CpuShortage),
    #[error(transparent)]
    Selinux(#[from] SelinuxError),
    #[error("cannot write {path}")]
    File {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    #[error(transparent)]
    Runtime(#[from] RuntimeError),
}

impl Failure {
    fn reason(&self) -> &'static str {
        match self {
            Failure::Image(failure) => failure.reason(),
            Failure::Env(_)
            | Failure::Hostname(_)
            | Failure::Unserved(_)
            | Failure::Volume(_)
            | Failure::Devices(_)
            | Failure::DeviceClaims(_)
            | Failure::Cpus(_)
            | Failure::Selinux(_)
            | Failure::Runtime(RuntimeError::Invalid(_)) => "CreateContainerConfigError",
            Failure::NoCommand(_) | Failure::File { .. } | Failure::ImageVolume { .. } | Failure::Runtime(_) => {
                "CreateContainerError"
            }
        }
    }
}

/// What became of an attempt that did not fail.
enum Attempt {
    Runs {
        id: String,
        pid: u32,
        image_id: String,
        shown: InstanceDetails,
        pump: Pump,
    },
    /// This image has to be fetched first.
    Lacks(String),
}

/// A container that was started, or not.
pub struct Outcome {
    /// What happened.
    pub event: ContainerEvent,
    /// Its log, if it runs and has one.
    pub pump: Option<Pump>,
}

/// Identifies an instance of a container: the same for the same instance, on whichever attempt to start it.
pub fn container_id(uid: &str, container: &str, attempt: u32) -> String {
    hex(&Sha256::digest(format!("{uid}/{container}/{attempt}")))
}

/// Where an instance's FIFO of a stream lies.
pub fn fifo(pod: &PodContext, container: &str, attempt: u32, stream: &str) -> PathBuf {
    pod.directory().join("fifo").join(format!("{container}-{attempt}.{stream}"))
}

/// Where an instance leaves its termination message.
pub fn termination_log(pod: &PodContext, container: &str) -> PathBuf {
    pod.file(&format!("termination-{container}"))
}

/// What an instance is started in.
pub struct InstanceContext {
    /// What runs it.
    pub runner: Runner,
    /// Which processes it sees.
    pub processes: ProcessNamespace,
}

/// Starts instance `attempt`; `record` is what is known of the container. If an image has to be fetched first, the event says so.
pub async fn start(
    pod: &PodContext,
    name: &str,
    attempt: u32,
    context: InstanceContext,
    record: &ContainerRecord,
) -> Outcome {
    let began = now();
    let Some(container) = container_of(pod.desired.spec(), name) else {
        let problem = Problem { reason: "CreateContainerError".to_owned(), message: format!("no container {name}") };
        return Outcome { event: ContainerEvent::StartFailed(problem), pump: None };
    };
    match try_start(pod, &container, attempt, context, record).await {
        Ok(Attempt::Lacks(image)) => Outcome { event: ContainerEvent::FetchBegun(image), pump: None },
        Ok(Attempt::Runs { id, pid, image_id, shown, pump }) => {
            pod.node.normal(&pod.desired.pod, "Created", &format!("Created container {name}"));
            pod.node.normal(&pod.desired.pod, "Started", &format!("Started container {name}"));
            Outcome { event: ContainerEvent::Started { id, pid, image_id, shown }, pump: Some(pump) }
        }
        // The runtime looked at the container and refused: as with a program that does not exist, it counts as an end.
        Err(Failure::Runtime(RuntimeError::Refused { source, .. })) => {
            let message = source.message().to_owned();
            pod.node.warning(&pod.desired.pod, "Failed", &format!("Error: {message}"));
            // The next instance removes only what has this one's number.
            forget_before(pod, name, attempt).await;
            let id = container_id(pod.uid(), name, attempt);
            let reason = "StartError".to_owned();
            let exit = Exit { id, code: 128, reason, message, started_at: began, finished_at: now() };
            Outcome { event: ContainerEvent::Exited(exit), pump: None }
        }
        Err(error) => {
            let reason = error.reason().to_owned();
            let message = chain(&error);
            pod.node.warning(&pod.desired.pod, "Failed", &format!("Error: {message}"));
            Outcome { event: ContainerEvent::StartFailed(Problem { reason, message }), pump: None }
        }
    }
}

async fn try_start(
    pod: &PodContext,
    container: &Container,
    attempt: u32,
    context: InstanceContext,
    record: &ContainerRecord,
) -> Result<Attempt, Failure> {
    let kernel = pod.node.security_modules();
    let of_labels = || unserved::of_labels(pod.desired.spec(), container, context.runner.has_sandbox(), kernel);
    if let Some(field) = unserved::of_container(container, kernel).or_else(of_labels) {
        return Err(Failure::Unserved(field));
    }
    if let Some(lacking) = image_volumes::mount(pod, container, record).await? {
        return Ok(Attempt::Lacks(lacking));
    }
    let wanted = container.image.as_deref().unwrap_or_default();
    let policy = PullPolicy::new(wanted, container.image_pull_policy.as_deref());
    let Some(image) = image::find(pod, wanted, policy, record.claim(container)).await? else {
        return Ok(Attempt::Lacks(wanted.to_owned()));
    };
    hear_of_services(pod).await;
    nfs::check(pod, container).await?;
    let given = Hardware {
        devices: pod.node.devices.give(pod.uid(), pod.desired.spec(), container).await?,
        claimed: pod.node.device_claims.give(&pod.desired, container).await?,
        ..Hardware::default()
    };
    let (worker, wanted) = (pod.clone(), container.clone());
    let described =
        tokio::task::spawn_blocking(move || specification(&worker, &wanted, image, attempt, context, given));
    let spec = described.await.expect("describing a container does not panic, and is not cancelled")?;
    // An attempt that was cut short may have left something behind.
    pod.node.runtime.delete(&spec.id).await?;
    let key = LogKey::new(&pod.desired.pod, &container.name, attempt);
    let pump = Pump::start(&pod.node, key.clone(), &spec.stdout, &spec.stderr)?;
    pod.node.logs.show(&key, &spec.id);
    if let Some(stdin) = &spec.stdin {
        make_fifo(stdin)?;
    }
    let created = launch(pod, &spec).await?;
    let recursive = !spec.runner.has_sandbox() && facts::kernel() >= Kernel::RECURSIVE_READ_ONLY;
    let image = spec.image.by_content();
    let shown = InstanceDetails { image, user: Some(created.user), recursive_read_only: Some(recursive) };
    Ok(Attempt::Runs { id: spec.id, pid: created.pid, image_id: spec.image.id, shown, pump })
}

/// An agent that has just started knows of none yet.
async fn hear_of_services(pod: &PodContext) {
    let mut ready = pod.node.network.ready();
    let told = async { ready.wait_for(|ready| *ready).await.is_ok() };
    if !tokio::time::timeout(SERVICES, told).await.unwrap_or(false) {
        tracing::warn!(pod = pod.name(), "a container starts without hearing of Services: no master has told of them");
    }
}

/// Makes and starts an instance, and removes the one before it.
pub(super) async fn launch(pod: &PodContext, spec: &ContainerSpec) -> Result<Created, RuntimeError> {
    // Without a permit the semaphore is closed, which it never is.
    let _permit = pod.node.starts.acquire().await;
    let runtime = &pod.node.runtime;
    let created = runtime.create(spec).await?;
    let is_sandboxed = spec.runner.has_sandbox();
    let placed = if is_sandboxed {
        pod.node.cpus.place_sandbox(pod.uid());
        Ok(())
    } else {
        let (uid, container) = (pod.uid(), &spec.owner.container);
        // Before its program runs: the kernel takes no limit that has been passed.
        pod.limit_whole(false);
        pod.limit_swap(&spec.cgroup, &spec.limits);
        let placed = pod.node.cpus.place(uid, container, &spec.cgroup);
        placed.and_then(|()| pod.node.numa.bind(uid, container, &spec.cgroup))
    };
    let started = match placed {
        Ok(()) => runtime.start(&spec.id).await,
        Err(source) => Err(RuntimeError::Io {
            operation: "set the CPUs and NUMA nodes of",
            path: PathBuf::from(&spec.cgroup),
            source,
        }),
    };
    if let Err(error) = started {
        runtime.delete(&spec.id).await?;
        return Err(error);
    }
    if is_sandboxed {
        pod.limit_whole(true);
    }
    pod.node.share_out();
    // The one before goes only now: containers of a pod share a shim, which ends with the last of them.
    forget_before(pod, &spec.owner.container, spec.owner.attempt).await;
    Ok(created)
}

/// Removes the instance before this one.
async fn forget_before(pod: &PodContext, container: &str, next: u32) {
    let Some(attempt) = next.checked_sub(1) else { return };
    let id = container_id(pod.uid(), container, attempt);
    if let Err(error) = pod.node.runtime.delete(&id).await {
        tracing::warn!(error = chain(&error), "an old instance of a container could not be deleted");
    }
    // The container has decided how many files these are.
    let scratch = image_scratch(&pod.volumes(), &id);
    if let Ok(Err(error)) = tokio::task::spawn_blocking(move || remove_tree(&scratch)).await {
        tracing::warn!(%error, "what an old instance wrote to volumes of its image could not be removed");
    }
    for stream in ["in", "out", "err"] {
        if let Err(error) = std::fs::remove_file(fifo(pod, container, attempt, stream)) {
            tracing::debug!(%error, "an old FIFO could not be removed");
        }
    }
    pod.node.logs.forget_old(&pod.desired.pod, container, next);
}

/// Keeps others off the container's CPUs, and opens the parts of volumes that it sees: that may take long. Blocking.
fn specification(
    pod: &PodContext,
    container: &Container,
    image: Image,
    attempt: u32,
    context: InstanceContext,
    given: Hardware,
) -> Result<ContainerSpec, Failure> {
    let spec = pod.desired.spec();
    let huge_pages = huge_pages::limits_in(spec, container, &pod.node.page_sizes);
    let is_sandboxed = context.runner.has_sandbox();
    let cpus = if is_sandboxed { CpuSet::default() } else { pod.node.cpus.give(pod.uid(), spec, container)? };
    let hardware = Hardware { cpus, huge_pages, ..given };
    let services = pod.node.network.service_env(pod.namespace(), spec.enable_service_links != Some(false));
    let files = env_files(&pod.volumes(), spec, container)?;
    let env = environment(container, &services, &pod.desired.references, &files, &pod.surroundings())?;
    // What the pod says of a variable wins over what the plugin of a device says.
    let env = [hardware.env(), env].concat();
    let hostname = kernel_name(&pod.desired.pod, &pod.node.config.node_name, &pod.node.config.cluster_domain)?;
    let process = process(container, &image.config, &env, &hostname)?;
    let mut mounts = mounts(pod, container, &env)?;
    let security = Security { selinux: selinux::label(pod, container, &mounts)?, ..security(spec, container) };
    let id = container_id(pod.uid(), &container.name, attempt);
    let scratch = Some(image_scratch(&pod.volumes(), &id));
    let namespaces = NamespacePaths { processes: context.processes, ..sandbox::own(pod).paths(&pod.namespaces()) };
    if let Some(users) = &namespaces.users {
        mounts = give_users(&pod.volumes(), &container.name, mounts, users)?;
    }
    Ok(ContainerSpec {
        owner: Owner { pod_uid: pod.uid().to_owned(), container: container.name.clone(), attempt },
        runner: context.runner,
        process,
        user: user(&image, &security),
        security,
        limits: pod.limits(container),
        hardware,
        oom_score_adj: oom_score_adj(spec, container, pod.node.size.memory_bytes),
        namespaces,
        hostname: Some(hostname),
        cgroup: pod.node.cgroups.new_container(pod.uid(), qos_class(spec), &id),
        mounts,
        devices: devices(&pod.volumes(), spec, container)?,
        scratch,
        terminal: container.tty == Some(true),
        stdin: match container.stdin {
            Some(true) => Some(fifo_path(pod, container, attempt, "in")?),
            _ => None,
        },
        stdout: fifo_path(pod, container, attempt, "out")?,
        stderr: fifo_path(pod, container, attempt, "err")?,
        image,
        id,
    })
}

fn user(image: &Image, security: &Security) -> UserWish {
    UserWish {
        of_image: image.config.user.clone(),
        uid: security.user,
        gid: security.group,
        additional: security.additional_groups.clone(),
        only_additional: security.only_named_groups,
        non_root: security.non_root,
    }
}

fn fifo_path(pod: &PodContext, container: &Container, attempt: u32, stream: &str) -> Result<PathBuf, Failure> {
    let path = fifo(pod, &container.name, attempt, stream);
    let parent = path.parent().expect("FIFOs lie in the pod's directory");
    std::fs::create_dir_all(parent).map_err(|source| Failure::File { path: parent.to_owned(), source })?;
    Ok(path)
}

/// Volumes, and the pod's own files where no volume takes their place.
fn mounts(pod: &PodContext, container: &Container, env: &[(String, String)]) -> Result<Vec<Mount>, Failure> {
    let mut mounts = bind_mounts(&pod.volumes(), pod.desired.spec(), container, env)?;
    let message = termination_log(pod, &container.name);
    empty_for_all(&message).map_err(|source| Failure::File { path: message.clone(), source })?;
    let shared_memory = match pod.desired.spec().host_ipc {
        Some(true) => PathBuf::from(SHARED_MEMORY),
        _ => volumes::shared_memory(&pod.volumes())?,
    };
    let message_path = container.termination_message_path.as_deref().unwrap_or("/dev/termination-log");
    let is_read_only = container.security_context.as_ref().and_then(|own| own.read_only_root_filesystem) == Some(true);
    let own = [
        (pod.file("hosts"), "/etc/hosts", false),
        (pod.file("hostname"), "/etc/hostname", is_read_only),
        (pod.file("resolv.conf"), "/etc/resolv.conf", is_read_only),
        (message, message_path, false),
        (shared_memory, SHARED_MEMORY, false),
    ];
    for (source, destination, read_only) in own {
        if !mounts.iter().any(|mount| mount.is_at(destination)) {
            let destination = destination.to_owned();
            mounts.push(Mount { source, destination, read_only, propagation: "rprivate", ..Mount::default() });
        }
    }
    Ok(mounts)
}

/// An empty file that any user may write: whoever the container runs as leaves its last words there.
fn empty_for_all(path: &Path) -> std::io::Result<()> {
    use std::os::unix::fs::PermissionsExt;
    std::fs::write(path, [])?;
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o666))
}
