//! Starts a container: image, environment, mounts, log, task.

use std::path::{Path, PathBuf};
use std::time::Duration;

use k8s_openapi::api::core::v1::Container;
use sha2::{Digest, Sha256};
use xebec_node_host::clock::now;
use xebec_node_plan::container::env::{EnvError, environment};
use xebec_node_plan::container::process::{NoCommand, process};
use xebec_node_plan::container::security::{ContainerSecurity, security};
use xebec_node_plan::images::PullPolicy;
use xebec_node_plan::node::kernel::KernelVersion;
use xebec_node_plan::node::unsupported;
use xebec_node_plan::pod::event::{ContainerEvent, Problem};
use xebec_node_plan::pod::observed::{ContainerRecord, Exit, InstanceDetails};
use xebec_node_plan::pod::pid_namespace::ProcessNamespace;
use xebec_node_plan::pod_spec::lookup::container_of;
use xebec_node_plan::resources::cpus::{CpuSet, CpuShortage};
use xebec_node_plan::resources::devices::Hardware;
use xebec_node_plan::resources::huge_pages;
use xebec_node_plan::resources::{oom_score_adj, qos_class};
use xebec_node_plan::sandbox::hosts::{HostnameTooLong, kernel_hostname};
use xebec_node_plan::sandbox::runtimes::ContainerRunner;
use xebec_node_plan::storage::access::is_read_only_many;
use xebec_proto::causes::chain;
use xebec_proto::task;
use xebec_proto::token::hex;

use super::image::{self, ImageFailure};
use super::selinux::{self, SelinuxError};
use super::{PodContext, image_volumes, nfs, sandbox};
pub use crate::compat::deprecated_steps_start_aliases::*;
use crate::containerd::{
    ContainerOwner, ContainerSpec, Created, Image, Mount, NamespacePaths, RequestedUser, RuntimeError, make_fifo,
};
use crate::linux::removal::remove_tree;
use crate::logs::{LogKey, Pump};
use crate::resources::device_claims::DeviceClaimError;
use crate::resources::devices::DeviceError;
use crate::volumes::{self, VolumeError, bind_mounts, devices, env_files, idmap_mounts, image_scratch};

/// The shared memory directory; all containers of a pod get the same one.
const SHARED_MEMORY: &str = "/dev/shm";

/// How long to wait for Services from the masters, since a container gets its Service variables only once, at its
/// start. After that it starts without them.
const SERVICE_SYNC_TIMEOUT: Duration = Duration::from_secs(5);

/// Why a container cannot be started.
#[derive(Debug, thiserror::Error)]
pub(super) enum StartError {
    #[error(transparent)]
    Image(#[from] ImageFailure),
    #[error(transparent)]
    Env(#[from] EnvError),
    #[error(transparent)]
    NoCommand(#[from] NoCommand),
    #[error(transparent)]
    Hostname(#[from] HostnameTooLong),
    #[error("this node does not support what the pod requests with {0}")]
    Unsupported(String),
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

impl StartError {
    fn reason(&self) -> &'static str {
        match self {
            StartError::Image(failure) => failure.reason(),
            StartError::Env(_)
            | StartError::Hostname(_)
            | StartError::Unsupported(_)
            | StartError::Volume(_)
            | StartError::Devices(_)
            | StartError::DeviceClaims(_)
            | StartError::Cpus(_)
            | StartError::Selinux(_)
            | StartError::Runtime(RuntimeError::Invalid(_)) => "CreateContainerConfigError",
            StartError::NoCommand(_)
            | StartError::File { .. }
            | StartError::ImageVolume { .. }
            | StartError::Runtime(_) => "CreateContainerError",
        }
    }
}

/// The result of a start attempt that did not fail.
enum StartAttempt {
    Running {
        id: String,
        pid: u32,
        image_id: String,
        details: InstanceDetails,
        pump: Pump,
    },
    /// This image has to be pulled first.
    NeedsImage(String),
}

/// The result of starting a container.
pub struct StartOutcome {
    pub event: ContainerEvent,
    /// Its log pump, if it is running and has a log.
    pub pump: Option<Pump>,
}

/// Returns the ID of a container instance. It is the same for every try to start that instance.
pub fn container_id(uid: &str, container: &str, attempt: u32) -> String {
    hex(&Sha256::digest(format!("{uid}/{container}/{attempt}")))
}

/// Returns the path of an instance's FIFO for a stream.
pub fn fifo(pod: &PodContext, container: &str, attempt: u32, stream: &str) -> PathBuf {
    fifo_in(&pod.directory(), container, attempt, stream)
}

/// Like [`fifo`], for the pod with this directory.
pub(crate) fn fifo_in(pod_dir: &Path, container: &str, attempt: u32, stream: &str) -> PathBuf {
    pod_dir.join("fifo").join(format!("{container}-{attempt}.{stream}"))
}

/// Returns the path at which an instance writes its termination message.
pub fn termination_log(pod: &PodContext, container: &str) -> PathBuf {
    pod.file(&format!("termination-{container}"))
}

/// The context that an instance is started in.
pub struct InstanceContext {
    /// The runtime that runs it.
    pub runner: ContainerRunner,
    /// Its PID namespace.
    pub processes: ProcessNamespace,
}

/// Starts instance `attempt`; `record` is the container's observed state. If an image has to be pulled first, the
/// returned event names it.
pub async fn start(
    pod: &PodContext,
    name: &str,
    attempt: u32,
    context: InstanceContext,
    record: &ContainerRecord,
) -> StartOutcome {
    let started_at = now();
    let Some(container) = container_of(pod.desired.spec(), name) else {
        let problem = Problem { reason: "CreateContainerError".to_owned(), message: format!("no container {name}") };
        return StartOutcome { event: ContainerEvent::StartFailed(problem), pump: None };
    };
    match try_start(pod, &container, attempt, context, record).await {
        Ok(StartAttempt::NeedsImage(image)) => StartOutcome { event: ContainerEvent::FetchBegun(image), pump: None },
        Ok(StartAttempt::Running { id, pid, image_id, details, pump }) => {
            pod.node.normal_event(&pod.desired.pod, "Created", &format!("Created container {name}"));
            pod.node.normal_event(&pod.desired.pod, "Started", &format!("Started container {name}"));
            StartOutcome { event: ContainerEvent::Started { id, pid, image_id, shown: details }, pump: Some(pump) }
        }
        // The runtime rejected the container, for example because its executable does not exist. That counts as an
        // exit.
        Err(StartError::Runtime(RuntimeError::Refused { source, .. })) => {
            let message = source.message().to_owned();
            pod.node.warning_event(&pod.desired.pod, "Failed", &format!("Error: {message}"));
            // The next instance only removes the one with this number, so remove the previous one now.
            remove_previous_instance(pod, name, attempt).await;
            let id = container_id(pod.uid(), name, attempt);
            let reason = "StartError".to_owned();
            let exit = Exit { id, code: 128, reason, message, started_at, finished_at: now() };
            StartOutcome { event: ContainerEvent::Exited(exit), pump: None }
        }
        Err(error) => {
            let reason = error.reason().to_owned();
            let message = chain(&error);
            pod.node.warning_event(&pod.desired.pod, "Failed", &format!("Error: {message}"));
            StartOutcome { event: ContainerEvent::StartFailed(Problem { reason, message }), pump: None }
        }
    }
}

async fn try_start(
    pod: &PodContext,
    container: &Container,
    attempt: u32,
    context: InstanceContext,
    record: &ContainerRecord,
) -> Result<StartAttempt, StartError> {
    let kernel = pod.node.security_modules();
    let label_conflict =
        || unsupported::selinux_conflict(pod.desired.spec(), container, context.runner.has_sandbox(), kernel);
    if let Some(field) = unsupported::container_field(container, kernel).or_else(label_conflict) {
        return Err(StartError::Unsupported(field));
    }
    if let Some(missing_image) = image_volumes::mount(pod, container, record).await? {
        return Ok(StartAttempt::NeedsImage(missing_image));
    }
    let wanted = container.image.as_deref().unwrap_or_default();
    let policy = PullPolicy::new(wanted, container.image_pull_policy.as_deref());
    let Some(image) = image::find(pod, wanted, policy, record.prior_access(container)).await? else {
        return Ok(StartAttempt::NeedsImage(wanted.to_owned()));
    };
    wait_for_services(pod).await;
    nfs::check(pod, container).await?;
    let assigned = Hardware {
        devices: pod.node.devices.allocate_for_container(pod.uid(), pod.desired.spec(), container).await?,
        claimed: pod.node.device_claims.cdi_devices(&pod.desired, container).await?,
        ..Hardware::default()
    };
    let (worker, wanted) = (pod.clone(), container.clone());
    let built = task::spawn_blocking(move || container_spec(&worker, &wanted, image, attempt, context, assigned));
    let spec = built.await.expect("the container spec task neither panics nor is cancelled")?;
    // An interrupted attempt may have left a container behind.
    pod.node.runtime.delete(&spec.id).await?;
    let key = LogKey::new(&pod.desired.pod, &container.name, attempt);
    let pump = Pump::spawn(&pod.node.logs, pod.node.config.log_rotation, key.clone(), &spec.stdout, &spec.stderr)?;
    pod.node.logs.publish(&key, &spec.id);
    if let Some(stdin) = &spec.stdin {
        make_fifo(stdin)?;
    }
    let created = launch(pod, &spec).await?;
    let recursive = !spec.runner.has_sandbox() && crate::linux::system::kernel() >= KernelVersion::RECURSIVE_READ_ONLY;
    let image = spec.image.digest_reference();
    let details = InstanceDetails { image, user: Some(created.user), recursive_read_only: Some(recursive) };
    Ok(StartAttempt::Running { id: spec.id, pid: created.pid, image_id: spec.image.id, details, pump })
}

/// Waits for Services to be synced; an agent that has just started knows none yet.
async fn wait_for_services(pod: &PodContext) {
    let mut ready = pod.node.network.ready();
    let synced = async { ready.wait_for(|ready| *ready).await.is_ok() };
    if !tokio::time::timeout(SERVICE_SYNC_TIMEOUT, synced).await.unwrap_or(false) {
        tracing::warn!(
            pod = pod.name(),
            "Services are not synced; starting the container without Service environment variables"
        );
    }
}

/// Creates and starts an instance, and removes the previous one.
pub(super) async fn launch(pod: &PodContext, spec: &ContainerSpec) -> Result<Created, RuntimeError> {
    // This only fails if the semaphore is closed, which it never is.
    let _permit = pod.node.starts.acquire().await;
    let runtime = &pod.node.runtime;
    let created = runtime.create(spec).await?;
    let is_sandboxed = spec.runner.has_sandbox();
    let placed = if is_sandboxed {
        pod.node.cpus.place_sandbox(pod.uid());
        Ok(())
    } else {
        let (uid, container) = (pod.uid(), &spec.owner.container);
        // Before its process runs: the kernel rejects a limit that is already exceeded.
        pod.apply_pod_limits(false);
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
        pod.apply_pod_limits(true);
    }
    pod.node.update_cgroup_shares();
    // Remove the previous instance only now: a pod's containers share a shim, which exits with the last of them.
    remove_previous_instance(pod, &spec.owner.container, spec.owner.attempt).await;
    Ok(created)
}

/// Removes the previous instance.
async fn remove_previous_instance(pod: &PodContext, container: &str, next: u32) {
    let Some(attempt) = next.checked_sub(1) else { return };
    let id = container_id(pod.uid(), container, attempt);
    if let Err(error) = pod.node.runtime.delete(&id).await {
        tracing::warn!(error = chain(&error), "failed to delete the previous container instance");
    }
    // On a blocking thread, because the container controls how many files there are.
    let scratch = image_scratch(&pod.volumes(), &id);
    if let Ok(Err(error)) = task::spawn_blocking(move || remove_tree(&scratch)).await {
        tracing::warn!(%error, "failed to remove the previous instance's data in image-declared volumes");
    }
    for stream in ["in", "out", "err"] {
        if let Err(error) = std::fs::remove_file(fifo(pod, container, attempt, stream)) {
            tracing::debug!(%error, "failed to remove an old FIFO");
        }
    }
    pod.node.logs.remove_old_instances(&pod.desired.pod, container, next);
}

/// Builds the container's spec. Also moves other containers off its exclusive CPUs and opens its subPath mounts, which
/// can be slow. Blocking.
fn container_spec(
    pod: &PodContext,
    container: &Container,
    image: Image,
    attempt: u32,
    context: InstanceContext,
    assigned: Hardware,
) -> Result<ContainerSpec, StartError> {
    let spec = pod.desired.spec();
    let huge_pages = huge_pages::effective_limits(spec, container, &pod.node.page_sizes);
    let is_sandboxed = context.runner.has_sandbox();
    let cpus = if is_sandboxed { CpuSet::default() } else { pod.node.cpus.allocate(pod.uid(), spec, container)? };
    let hardware = Hardware { cpus, huge_pages, ..assigned };
    let services = pod.node.network.service_env(pod.namespace(), spec.enable_service_links != Some(false));
    let files = env_files(&pod.volumes(), spec, container)?;
    let env = environment(container, &services, &pod.desired.references, &files, &pod.downward_api_context())?;
    // The pod's variables take precedence over those from a device plugin.
    let env = [hardware.env(), env].concat();
    let hostname = kernel_hostname(&pod.desired.pod, &pod.node.config.node_name, &pod.node.config.cluster_domain)?;
    let process = process(container, &image.config, &env, &hostname)?;
    let mut mounts = mounts(pod, container, &env)?;
    let security = ContainerSecurity { selinux: selinux::label(pod, container, &mounts)?, ..security(spec, container) };
    let id = container_id(pod.uid(), &container.name, attempt);
    let scratch = Some(image_scratch(&pod.volumes(), &id));
    let namespaces =
        NamespacePaths { processes: context.processes, ..sandbox::pod_namespaces(pod).paths(&pod.namespaces()) };
    if let Some(users) = &namespaces.users {
        mounts = idmap_mounts(&pod.volumes(), &container.name, mounts, users)?;
    }
    Ok(ContainerSpec {
        owner: ContainerOwner { pod_uid: pod.uid().to_owned(), container: container.name.clone(), attempt },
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

fn user(image: &Image, security: &ContainerSecurity) -> RequestedUser {
    RequestedUser {
        of_image: image.config.user.clone(),
        uid: security.user,
        gid: security.group,
        additional: security.additional_groups.clone(),
        only_additional: security.only_named_groups,
        non_root: security.non_root,
    }
}

fn fifo_path(pod: &PodContext, container: &Container, attempt: u32, stream: &str) -> Result<PathBuf, StartError> {
    let path = fifo(pod, &container.name, attempt, stream);
    let parent = path.parent().expect("FIFOs are in the pod's directory");
    std::fs::create_dir_all(parent).map_err(|source| StartError::File { path: parent.to_owned(), source })?;
    Ok(path)
}

/// Returns the container's volume mounts, and the pod's standard files where no volume replaces them.
fn mounts(pod: &PodContext, container: &Container, env: &[(String, String)]) -> Result<Vec<Mount>, StartError> {
    let mut mounts = bind_mounts(&pod.volumes(), pod.desired.spec(), container, env)?;
    for (mount, requested) in mounts.iter_mut().zip(container.volume_mounts.iter().flatten()) {
        let volume = pod.desired.spec().volumes.iter().flatten().find(|volume| volume.name == requested.name);
        mount.read_only |= volume.is_some_and(|volume| is_read_only_many(&pod.desired, volume));
    }
    let message = termination_log(pod, &container.name);
    create_world_writable(&message).map_err(|source| StartError::File { path: message.clone(), source })?;
    let shared_memory = match pod.desired.spec().host_ipc {
        Some(true) => PathBuf::from(SHARED_MEMORY),
        _ => volumes::shared_memory(&pod.volumes())?,
    };
    let message_path = container.termination_message_path.as_deref().unwrap_or("/dev/termination-log");
    let is_read_only =
        container.security_context.as_ref().and_then(|context| context.read_only_root_filesystem) == Some(true);
    let pod_files = [
        (pod.file("hosts"), "/etc/hosts", false),
        (pod.file("hostname"), "/etc/hostname", is_read_only),
        (pod.file("resolv.conf"), "/etc/resolv.conf", is_read_only),
        (message, message_path, false),
        (shared_memory, SHARED_MEMORY, false),
    ];
    for (source, destination, read_only) in pod_files {
        if !mounts.iter().any(|mount| mount.is_at(destination)) {
            let destination = destination.to_owned();
            mounts.push(Mount { source, destination, read_only, propagation: "rprivate", ..Mount::default() });
        }
    }
    Ok(mounts)
}

/// Creates an empty world-writable file, so that the container can write its termination message as any user.
fn create_world_writable(path: &Path) -> std::io::Result<()> {
    use std::os::unix::fs::PermissionsExt;
    std::fs::write(path, [])?;
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o666))
}
