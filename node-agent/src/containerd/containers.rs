//! Containers: records, snapshots, tasks.
//!
//! A snapshot is made first and marked as a root of garbage collection, since the record that would keep it holds a
//! specification that depends on the snapshot's /etc/passwd. Deletion removes it by name.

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
use xebec_node_plan::pod::processes::ProcessNamespace;

use super::client::{CALL, Containerd, call, gone_is_done, ours, refused};
use super::hardware;
use super::image_volumes;
use super::options::{layers, oci, shim};
use super::own_root::{self, OwnRoot};
use super::runtime::{self, ContainerInfo, ContainerSpec, Created, DiskUse, RuntimeError, TaskState};
use super::seccomp::seccomp;
use super::selinux;
use super::spec::{Bounds, oci_spec};
use super::users;

/// The extension of a container's record that says whose it is.
pub(super) const OWNER: &str = "dev.xebec.owner";
/// The one that says what it shares with no other.
const HARDWARE: &str = "dev.xebec.hardware";
/// containerd looks at every file that the container has changed.
const COUNT: Duration = Duration::from_secs(60);

impl Containerd {
    pub(super) async fn create_container(&self, spec: &ContainerSpec) -> Result<Created, RuntimeError> {
        let mut mounts = self.prepare_snapshot(spec).await?;
        let layers = layers(&mounts);
        let user = users::resolve(&spec.user, &layers)?;
        if spec.namespaces.users.is_some() {
            users::check_own(&user)?;
        }
        let volumes = create_volumes(spec, layers).await?;
        let mut oci = oci_spec(spec, &user, &volumes, &Bounds::of_this_process());
        if let Some(profile) = seccomp(&spec.security, &self.settings.profiles)? {
            oci["linux"]["seccomp"] = profile;
        }
        if let Some(profile) = self.apparmor.of(spec).await? {
            oci["process"]["apparmorProfile"] = json!(profile);
        }
        if let Some(labels) = &spec.security.selinux {
            selinux::label(&mut oci, &mut mounts, labels).await?;
        }
        hardware::add(&mut oci, &spec.hardware, &hardware::CDI.map(Path::new))?;
        let own_root =
            spec.namespaces.users.as_ref().map(|users| OwnRoot::mount(&spec.id, &mounts, users)).transpose()?;
        if let Some(root) = &own_root {
            oci["root"]["path"] = json!(root.path());
        }
        let container = self.record(spec, &oci);
        let request = ours(CreateContainerRequest { container: Some(container) });
        call("create container", &spec.id, CALL, self.containers().create(request)).await?;
        // What is mounted already is nothing to the shim.
        let pid = self.create_task(spec, if own_root.is_some() { Vec::new() } else { mounts }).await?;
        // In a runtime's sandbox the kernel sees one process only, and the runtime knows whom the container joins.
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
        let answer = call("prepare snapshot", &spec.id, CALL, self.snapshots().prepare(ours(request))).await?;
        Ok(answer.mounts)
    }

    pub(super) async fn snapshot_usage(&self, id: &str) -> Result<DiskUse, RuntimeError> {
        let request = UsageRequest { snapshotter: self.settings.snapshotter.clone(), key: id.to_owned() };
        let answer = call("measure snapshot", id, COUNT, self.snapshots().usage(ours(request))).await?;
        let number = |number: i64| u64::try_from(number).unwrap_or(0);
        Ok(DiskUse { bytes: number(answer.size), files: number(answer.inodes) })
    }

    fn record(&self, spec: &ContainerSpec, oci_spec: &serde_json::Value) -> Container {
        Container {
            id: spec.id.clone(),
            image: spec.image.name.clone(),
            runtime: Some(shim(&spec.runner, spec.namespaces.users.as_ref(), &self.settings)),
            spec: Some(oci("Spec", oci_spec)),
            snapshotter: self.settings.snapshotter.clone(),
            snapshot_key: spec.id.clone(),
            extensions: HashMap::from([extension(OWNER, &spec.owner), extension(HARDWARE, &spec.hardware)]),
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
        let answer = call("create task", &spec.id, CALL, self.tasks().create(ours(request))).await?;
        Ok(answer.pid)
    }

    pub(super) async fn delete_container(&self, id: &str) -> Result<(), RuntimeError> {
        self.delete_task(id).await?;
        own_root::forget(id).map_err(|source| RuntimeError::Io {
            operation: "remove the root file system of a container below",
            path: own_root::PLACES.into(),
            source,
        })?;
        let request = ours(DeleteContainerRequest { id: id.to_owned() });
        gone_is_done(call("delete container", id, CALL, self.containers().delete(request)).await)?;
        let request = RemoveSnapshotRequest { snapshotter: self.settings.snapshotter.clone(), key: id.to_owned() };
        gone_is_done(call("remove snapshot", id, CALL, self.snapshots().remove(ours(request))).await)
    }

    pub(super) async fn list_containers(&self) -> Result<Vec<ContainerInfo>, RuntimeError> {
        let listed = tokio::time::timeout(CALL, self.stream_containers()).await;
        let late = RuntimeError::Timeout { operation: "list", object: "containers".to_owned() };
        let containers = listed.map_err(|_| late)??;
        let request = ours(ListTasksRequest { filter: String::new() });
        let tasks = call("list", "tasks", CALL, self.tasks().list(request)).await?.tasks;
        let tasks: std::collections::BTreeMap<String, TaskState> =
            tasks.into_iter().map(|task| (task_id(&task), task_state(&task))).collect();
        let state = |id: &String| tasks.get(id).copied().unwrap_or(TaskState::None);
        Ok(containers.into_iter().map(|found| ContainerInfo { state: state(&found.id), ..found }).collect())
    }

    /// One by one: each record holds a whole specification, and a node's would not fit into one answer.
    async fn stream_containers(&self) -> Result<Vec<ContainerInfo>, RuntimeError> {
        let request = ours(ListContainersRequest { filters: Vec::new() });
        let mut stream = call("list", "containers", CALL, self.containers().list_stream(request)).await?;
        let mut all = Vec::new();
        loop {
            match stream.message().await {
                Ok(Some(message)) => all.extend(message.container.as_ref().map(info)),
                Ok(None) => return Ok(all),
                Err(status) => return Err(refused("list", "containers", status)),
            }
        }
    }
}

/// Copying what the image has in its volumes may take long.
async fn create_volumes(spec: &ContainerSpec, layers: Vec<PathBuf>) -> Result<Vec<runtime::Mount>, RuntimeError> {
    if spec.image.config.volumes.is_empty() {
        return Ok(Vec::new());
    }
    let spec = spec.clone();
    let created = tokio::task::spawn_blocking(move || image_volumes::create(&spec, &layers)).await;
    created.expect("copying does not panic, and is not cancelled")
}

/// The number of a process that has ended may be given to another, whose processes nobody may see. If the container still runs, it is
/// the one that was joined.
fn check_joined(processes: &ProcessNamespace) -> Result<(), RuntimeError> {
    let ProcessNamespace::Joined { id, pid } = processes else { return Ok(()) };
    let cgroups = std::fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap_or_default();
    let gone = || RuntimeError::NotFound { operation: "join the processes of", object: id.clone() };
    if cgroups.contains(id.as_str()) { Ok(()) } else { Err(gone()) }
}

/// 1.6 gives the container's identifier in `id`, later versions in `container_id` too.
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

/// A container by its record, which does not say whether it runs.
fn info(container: &Container) -> ContainerInfo {
    ContainerInfo {
        id: container.id.clone(),
        owner: read_extension(container, OWNER),
        hardware: read_extension(container, HARDWARE).unwrap_or_default(),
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
