//! Creates, lists and deletes containers: their records, snapshots and tasks.
//!
//! The snapshot is created first and marked as a GC root, because the container record that would reference it contains
//! a spec that depends on the snapshot's /etc/passwd. Deletion removes the snapshot by name.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use containerd_client::services::v1::snapshots::{PrepareSnapshotRequest, RemoveSnapshotRequest, UsageRequest};
use containerd_client::services::v1::{
    Container, CreateContainerRequest, CreateTaskRequest, DeleteContainerRequest, ListContainersRequest,
    ListTasksRequest,
};
use containerd_client::types::Mount;
use containerd_client::types::v1::{Process, Status};
use prost_types::Any;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use xebec_node_plan::pod::pid_namespace::ProcessNamespace;
use xebec_proto::task;

use super::client::{CALL_TIMEOUT, Containerd, call, ignore_not_found, namespaced, status_error};
use super::hardware;
use super::image_volumes;
use super::options::{layers, oci, shim};
use super::runtime::{self, ContainerInfo, ContainerSpec, Created, DiskUsage, RuntimeError, TaskState};
use super::seccomp::seccomp;
use super::selinux;
use super::spec::{HostBounds, oci_spec};
use super::userns_rootfs::{self, UsernsRootfs};
use super::users;

/// The container record extension that identifies the owning pod and container.
pub(super) const OWNER_EXTENSION: &str = "dev.xebec.owner";
/// The extension that lists the hardware assigned exclusively to the container.
const HARDWARE_EXTENSION: &str = "dev.xebec.hardware";
/// Timeout for measuring a snapshot: containerd visits every file that the container has changed.
const USAGE_TIMEOUT: Duration = Duration::from_secs(60);

impl Containerd {
    pub(super) async fn create_container(&self, spec: &ContainerSpec) -> Result<Created, RuntimeError> {
        let mut mounts = self.prepare_snapshot(spec).await?;
        let layers = layers(&mounts);
        let user = users::resolve(&spec.user, &layers)?;
        if spec.namespaces.users.is_some() {
            users::check_userns_range(&user)?;
        }
        let volumes = create_volumes(spec, layers).await?;
        let mut oci = oci_spec(spec, &user, &volumes, &HostBounds::of_this_process())?;
        if let Some(profile) = seccomp(&spec.security, &self.settings.profiles)? {
            oci["linux"]["seccomp"] = profile;
        }
        if let Some(profile) = self.apparmor.profile_for(spec).await? {
            oci["process"]["apparmorProfile"] = json!(profile);
        }
        if let Some(labels) = &spec.security.selinux {
            selinux::label(&mut oci, &mut mounts, labels).await?;
        }
        hardware::add(&mut oci, &spec.hardware, &hardware::CDI_DIRS.map(Path::new))?;
        let own_root =
            spec.namespaces.users.as_ref().map(|users| UsernsRootfs::mount(&spec.id, &mounts, users)).transpose()?;
        if let Some(root) = &own_root {
            oci["root"]["path"] = json!(root.path());
        }
        let container = self.record(spec, &oci);
        let request = namespaced(CreateContainerRequest { container: Some(container) });
        call("create container", &spec.id, CALL_TIMEOUT, self.containers().create(request)).await?;
        // If the agent has mounted the root file system itself, the shim gets no mounts.
        let pid = self.create_task(spec, if own_root.is_some() { Vec::new() } else { mounts }).await?;
        // In a sandboxed runtime the host kernel sees only one process, and the runtime tracks which container is
        // joined.
        if !spec.runner.has_sandbox() {
            check_joined(&spec.namespaces.processes)?;
        }
        Ok(Created { pid, user })
    }

    async fn prepare_snapshot(&self, spec: &ContainerSpec) -> Result<Vec<Mount>, RuntimeError> {
        let request = PrepareSnapshotRequest {
            snapshotter: self.settings.snapshotter.clone(),
            key: spec.id.clone(),
            parent: spec.image.chain_id.clone(),
            labels: HashMap::from([("containerd.io/gc.root".to_owned(), "container".to_owned())]),
        };
        let response =
            call("prepare snapshot", &spec.id, CALL_TIMEOUT, self.snapshots().prepare(namespaced(request))).await?;
        Ok(response.mounts)
    }

    pub(super) async fn snapshot_usage(&self, id: &str) -> Result<DiskUsage, RuntimeError> {
        let request = UsageRequest { snapshotter: self.settings.snapshotter.clone(), key: id.to_owned() };
        let response = call("measure snapshot", id, USAGE_TIMEOUT, self.snapshots().usage(namespaced(request))).await?;
        let number = |number: i64| u64::try_from(number).unwrap_or(0);
        Ok(DiskUsage { bytes: number(response.size), files: number(response.inodes) })
    }

    fn record(&self, spec: &ContainerSpec, oci_spec: &serde_json::Value) -> Container {
        Container {
            id: spec.id.clone(),
            image: spec.image.name.clone(),
            runtime: Some(shim(&spec.runner, spec.namespaces.users.as_ref(), &self.settings)),
            spec: Some(oci("Spec", oci_spec)),
            snapshotter: self.settings.snapshotter.clone(),
            snapshot_key: spec.id.clone(),
            extensions: HashMap::from([
                extension(OWNER_EXTENSION, &spec.owner),
                extension(HARDWARE_EXTENSION, &spec.hardware),
            ]),
            ..Container::default()
        }
    }

    async fn create_task(&self, spec: &ContainerSpec, rootfs: Vec<Mount>) -> Result<u32, RuntimeError> {
        let stderr = if spec.terminal { String::new() } else { spec.stderr.display().to_string() };
        let handler = spec.runner.runtime.as_ref().map(|runtime| &runtime.handler);
        let shim_path = handler.and_then(|handler| handler.path.as_ref());
        let request = CreateTaskRequest {
            container_id: spec.id.clone(),
            rootfs,
            stdin: spec.stdin.as_ref().map(|path| path.display().to_string()).unwrap_or_default(),
            stdout: spec.stdout.display().to_string(),
            stderr,
            terminal: spec.terminal,
            runtime_path: shim_path.map(|path| path.display().to_string()).unwrap_or_default(),
            ..CreateTaskRequest::default()
        };
        let response = call("create task", &spec.id, CALL_TIMEOUT, self.tasks().create(namespaced(request))).await?;
        Ok(response.pid)
    }

    pub(super) async fn delete_container(&self, id: &str) -> Result<(), RuntimeError> {
        self.delete_task(id).await?;
        userns_rootfs::remove_mount_point(id).map_err(|source| RuntimeError::Io {
            operation: "remove the root file system of a container below",
            path: userns_rootfs::ROOTFS_DIR.into(),
            source,
        })?;
        let request = namespaced(DeleteContainerRequest { id: id.to_owned() });
        ignore_not_found(call("delete container", id, CALL_TIMEOUT, self.containers().delete(request)).await)?;
        let request = RemoveSnapshotRequest { snapshotter: self.settings.snapshotter.clone(), key: id.to_owned() };
        ignore_not_found(call("remove snapshot", id, CALL_TIMEOUT, self.snapshots().remove(namespaced(request))).await)
    }

    pub(super) async fn list_containers(&self) -> Result<Vec<ContainerInfo>, RuntimeError> {
        let listed = tokio::time::timeout(CALL_TIMEOUT, self.stream_containers()).await;
        let timed_out = RuntimeError::Timeout { operation: "list", object: "containers".to_owned() };
        let containers = listed.map_err(|_| timed_out)??;
        let request = namespaced(ListTasksRequest { filter: String::new() });
        let tasks = call("list", "tasks", CALL_TIMEOUT, self.tasks().list(request)).await?.tasks;
        let tasks: std::collections::BTreeMap<String, TaskState> =
            tasks.into_iter().map(|task| (task_id(&task), task_state(&task))).collect();
        let state = |id: &String| tasks.get(id).copied().unwrap_or(TaskState::None);
        Ok(containers.into_iter().map(|found| ContainerInfo { state: state(&found.id), ..found }).collect())
    }

    /// Streams the records one by one: each holds a full spec, so those of a whole node would not fit in one response.
    async fn stream_containers(&self) -> Result<Vec<ContainerInfo>, RuntimeError> {
        let request = namespaced(ListContainersRequest { filters: Vec::new() });
        let mut stream = call("list", "containers", CALL_TIMEOUT, self.containers().list_stream(request)).await?;
        let mut containers = Vec::new();
        loop {
            match stream.message().await {
                Ok(Some(message)) => containers.extend(message.container.as_ref().map(info)),
                Ok(None) => return Ok(containers),
                Err(status) => return Err(status_error("list", "containers", status)),
            }
        }
    }
}

/// Runs on a blocking thread, because copying the image's content into its volumes can be slow.
async fn create_volumes(spec: &ContainerSpec, layers: Vec<PathBuf>) -> Result<Vec<runtime::Mount>, RuntimeError> {
    if spec.image.config.volumes.is_empty() {
        return Ok(Vec::new());
    }
    let spec = spec.clone();
    let created = task::spawn_blocking(move || image_volumes::create(&spec, &layers)).await;
    created.expect("copying does not panic, and is not cancelled")
}

/// Guards against PID reuse, which would expose an unrelated PID namespace. If the target container is still running,
/// its namespace is the one that was joined.
fn check_joined(processes: &ProcessNamespace) -> Result<(), RuntimeError> {
    let ProcessNamespace::Joined { id, pid } = processes else { return Ok(()) };
    let cgroups = std::fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap_or_default();
    let not_found = || RuntimeError::NotFound { operation: "join the PID namespace of", object: id.clone() };
    if cgroups.contains(id.as_str()) { Ok(()) } else { Err(not_found()) }
}

/// containerd 1.6 returns the container ID in `id`; later versions also return it in `container_id`.
fn task_id(task: &Process) -> String {
    if task.container_id.is_empty() { task.id.clone() } else { task.container_id.clone() }
}

fn task_state(task: &Process) -> TaskState {
    match task.status() {
        Status::Running | Status::Paused | Status::Pausing => TaskState::Running { pid: task.pid },
        Status::Created => TaskState::Created,
        Status::Stopped => TaskState::Stopped,
        Status::Unknown => TaskState::None,
    }
}

/// Converts a container record, which does not include the task state.
fn info(container: &Container) -> ContainerInfo {
    ContainerInfo {
        id: container.id.clone(),
        owner: read_extension(container, OWNER_EXTENSION),
        hardware: read_extension(container, HARDWARE_EXTENSION).unwrap_or_default(),
        state: TaskState::None,
    }
}

pub(super) fn extension(name: &str, value: &impl Serialize) -> (String, Any) {
    let value = serde_json::to_vec(value).expect("strings, numbers and maps with string keys");
    (name.to_owned(), Any { type_url: name.to_owned(), value })
}

fn read_extension<T: DeserializeOwned>(container: &Container, name: &str) -> Option<T> {
    serde_json::from_slice(&container.extensions.get(name)?.value).ok()
}
