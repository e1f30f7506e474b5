//! What the agent asks of a container runtime.

use std::path::{Path, PathBuf};

use async_trait::async_trait;
use bytes::Bytes;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use xebec_node_plan::devices::Hardware;
use xebec_node_plan::image::{Origin, with_digest};
use xebec_node_plan::pod::processes::ProcessNamespace;
use xebec_node_plan::process::{ImageConfig, Process};
use xebec_node_plan::reclaim::StoredImage;
use xebec_node_plan::resources::Limits;
use xebec_node_plan::runtimes::{Runner, Runtimes};
use xebec_node_plan::security::{Security, User};
use xebec_node_plan::user_range::UserRange;

use crate::images::{ImageArchive, Pieces};

/// An operation of the runtime failed.
#[derive(Debug, thiserror::Error)]
pub enum RuntimeError {
    /// The runtime does not answer; it is started again, or somebody has to start it.
    #[error("cannot {operation}: containerd does not answer")]
    Unavailable {
        /// What was attempted.
        operation: &'static str,
        /// Why not.
        #[source]
        source: Box<tonic::Status>,
    },
    /// There is no such thing.
    #[error("cannot {operation} {object}: it does not exist")]
    NotFound {
        /// What was attempted.
        operation: &'static str,
        /// On what.
        object: String,
    },
    /// It took too long.
    #[error("cannot {operation} {object} in time")]
    Timeout {
        /// What was attempted.
        operation: &'static str,
        /// On what.
        object: String,
    },
    /// The runtime refused.
    #[error("cannot {operation} {object}: {}", .source.message())]
    Refused {
        /// What was attempted.
        operation: &'static str,
        /// On what.
        object: String,
        /// What it said.
        #[source]
        source: Box<tonic::Status>,
    },
    /// The container asks for something that cannot be given.
    #[error("{0}")]
    Invalid(String),
    /// Content could not be had from where it is.
    #[error("cannot fetch {digest}")]
    Fetch {
        /// Which content.
        digest: String,
        /// Why not.
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// A file of the container could not be used.
    #[error("cannot {operation} {path}")]
    Io {
        /// What was attempted.
        operation: &'static str,
        /// On which file.
        path: PathBuf,
        /// Why not.
        #[source]
        source: std::io::Error,
    },
}

impl RuntimeError {
    /// Whether the object was not there, which is as good as done for a deletion.
    pub fn is_not_found(&self) -> bool {
        matches!(self, RuntimeError::NotFound { .. })
    }

    /// Whether asking again may help because the runtime itself was away.
    pub fn is_transient(&self) -> bool {
        matches!(self, RuntimeError::Unavailable { .. } | RuntimeError::Timeout { .. })
    }
}

/// An image that is present and unpacked. The default is no image: a root file system without any files.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Image {
    /// Its full name.
    pub name: String,
    /// Its identifier: the digest of its configuration.
    pub id: String,
    /// How to run it.
    pub config: ImageConfig,
    /// The name of the snapshot of its top layer.
    pub chain_id: String,
    /// Bytes of its layers as they are stored.
    pub size: u64,
    /// What a registry said of it; absent if it was imported from an archive.
    pub origin: Option<Origin>,
}

impl Image {
    /// What it is called by its content: by repository and digest as in its registry, or by its identifier if it came from none.
    pub fn by_content(&self) -> String {
        self.origin.as_ref().map_or_else(|| self.id.clone(), |origin| with_digest(&self.name, &origin.digest))
    }
}

/// Content that is stored on this node.
pub struct StoredContent {
    /// All of its bytes.
    pub size: u64,
    /// Those from where it was asked for.
    pub pieces: Pieces,
}

/// Whose container it is; kept with the container, so that another agent process recognises it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Owner {
    /// The pod's uid.
    pub pod_uid: String,
    /// The container's name.
    pub container: String,
    /// Which instance it is.
    pub attempt: u32,
}

/// A container to be made.
#[derive(Clone, Debug)]
#[cfg_attr(test, derive(Default))]
pub struct ContainerSpec {
    /// Its identifier.
    pub id: String,
    /// Whose it is.
    pub owner: Owner,
    /// What runs it.
    pub runner: Runner,
    /// Its image.
    pub image: Image,
    /// What it runs.
    pub process: Process,
    /// As whom.
    pub user: UserWish,
    /// What it may do.
    pub security: Security,
    /// What it may use.
    pub limits: Limits,
    /// What it shares with no other container.
    pub hardware: Hardware,
    /// How readily the kernel kills it.
    pub oom_score_adj: i32,
    /// The pod's namespaces.
    pub namespaces: NamespacePaths,
    /// Its host name; absent if it shares the node's.
    pub hostname: Option<String>,
    /// Its cgroup, from the root of the hierarchies.
    pub cgroup: String,
    /// Files and directories of the node that it sees.
    pub mounts: Vec<Mount>,
    /// Block devices that it may use.
    pub devices: Vec<Device>,
    /// Where it keeps what it writes to the volumes of its image; absent if it has no image.
    pub scratch: Option<PathBuf>,
    /// Whether it gets a terminal.
    pub terminal: bool,
    /// FIFO of its standard input; absent if it reads nothing.
    pub stdin: Option<PathBuf>,
    /// FIFO of its standard output; empty if nobody wants it.
    pub stdout: PathBuf,
    /// FIFO of its standard error; unused with a terminal, empty if nobody wants it.
    pub stderr: PathBuf,
}

/// A container that was made.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Created {
    /// Its first process, which is ready to start.
    pub pid: u32,
    /// As whom it runs.
    pub user: User,
}

/// As whom a process is to run: numbers from the spec win over the image's words.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UserWish {
    /// The image's `user`, `uid`, `user:group` or `uid:gid`; empty: root.
    pub of_image: String,
    /// The spec's user.
    pub uid: Option<u32>,
    /// The spec's group.
    pub gid: Option<u32>,
    /// Groups besides.
    pub additional: Vec<u32>,
    /// Leave out those of the image's /etc/group.
    pub only_additional: bool,
    /// Refuse root.
    pub non_root: bool,
}

/// Pinned namespaces; what is absent is the node's own.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NamespacePaths {
    /// Network.
    pub net: Option<PathBuf>,
    /// Inter-process communication.
    pub ipc: Option<PathBuf>,
    /// Host name.
    pub uts: Option<PathBuf>,
    /// Whose processes the container sees.
    pub processes: ProcessNamespace,
    /// As whom they run.
    pub users: Option<PodUsers>,
}

/// Users of a pod's own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodUsers {
    /// Whom of the node they are.
    pub range: UserRange,
    /// Their namespace, to which the pod's others belong.
    pub namespace: PathBuf,
}

/// A bind mount.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Mount {
    /// On the node.
    pub source: PathBuf,
    /// In the container.
    pub destination: String,
    /// Whether it may be written.
    pub read_only: bool,
    /// Whether what is mounted below it is read-only with it.
    pub recursive_read_only: bool,
    /// Whether no program in it may be run.
    pub no_exec: bool,
    /// `rprivate`, `rslave` or `rshared`.
    pub propagation: &'static str,
}

/// A block device of the node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Device {
    /// In the container.
    pub path: String,
    /// The kernel's number of its driver.
    pub major: u64,
    /// Its driver's number of the device.
    pub minor: u64,
    /// Its permissions.
    pub mode: u32,
    /// User and group to whom it belongs.
    pub owner: (u32, u32),
    /// Whether it may not be written.
    pub read_only: bool,
}

impl Mount {
    /// Whether it is at this path of the container, however that is spelled.
    pub fn is_at(&self, path: &str) -> bool {
        Path::new(&self.destination) == Path::new(path)
    }
}

/// A container that exists.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContainerInfo {
    /// Its identifier.
    pub id: String,
    /// Whose it is; absent if it is not one of ours.
    pub owner: Option<Owner>,
    /// What it shares with no other container.
    pub hardware: Hardware,
    /// Whether it runs.
    pub state: TaskState,
}

/// Whether a container runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TaskState {
    /// It was never started, or the machine was.
    None,
    /// Made, not started.
    Created,
    /// Its first process runs.
    Running {
        /// Its number.
        pid: u32,
    },
    /// Its first process has ended.
    Stopped,
}

/// How a process ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TaskEnd {
    /// Its exit code.
    pub code: i32,
    /// When.
    pub at: Timestamp,
}

/// What something takes up on a disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskUse {
    /// Bytes.
    pub bytes: u64,
    /// Files and directories.
    pub files: u64,
}

impl DiskUse {
    /// This and something more.
    #[must_use]
    pub fn and(self, more: DiskUse) -> DiskUse {
        DiskUse { bytes: self.bytes.saturating_add(more.bytes), files: self.files.saturating_add(more.files) }
    }
}

/// A command to be run in a container.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExecSpec {
    /// Program and arguments.
    pub command: Vec<String>,
    /// Whether it reads.
    pub stdin: bool,
    /// Whether it gets a terminal.
    pub tty: bool,
}

/// What a running command is sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ExecInput {
    /// For its standard input.
    Stdin(Bytes),
    /// Nothing more will come.
    StdinClosed,
    /// The terminal's new size.
    Resize {
        /// Columns.
        width: u32,
        /// Rows.
        height: u32,
    },
}

/// What a running command gives. The exit code comes last.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ExecOutput {
    /// From its standard output.
    Stdout(Bytes),
    /// From its standard error.
    Stderr(Bytes),
    /// It has ended.
    Exited(i32),
    /// The runtime went away meanwhile, so nobody knows how it ends. No exit code comes.
    Lost,
}

/// A running command. Both queues are bounded: a full one holds its writer up. Dropping `output` kills the command.
#[derive(Debug)]
pub struct ExecSession {
    /// Towards the command.
    pub input: mpsc::Sender<ExecInput>,
    /// From the command.
    pub output: mpsc::Receiver<ExecOutput>,
}

/// A container runtime. Every call has a deadline of its own, except [`Runtime::wait`].
#[async_trait]
pub trait Runtime: Send + Sync {
    /// Name and version, such as `containerd://1.6.20`; fails if it does not answer.
    async fn version(&self) -> Result<String, RuntimeError>;

    /// What may run containers in place of the node's own runtime.
    fn handlers(&self) -> &Runtimes;

    /// An image that is present and unpacked, by its full name.
    async fn image(&self, name: &str) -> Result<Option<Image>, RuntimeError>;

    /// All images present, once for each of their names.
    async fn images(&self) -> Result<Vec<StoredImage>, RuntimeError>;

    /// Stores and unpacks the images of an archive; gives their full names. Who might have an image of a registry by the same name before
    /// still may.
    async fn import(&self, archive: &ImageArchive) -> Result<Vec<String>, RuntimeError>;

    /// Forgets what is here of images whose rest did not come, unless it is on its way.
    async fn abandon_imports(&self) -> Result<(), RuntimeError>;

    /// Content of an image that came from a registry, from this byte on: its documents and layers, by their digests. Nothing of images that
    /// came otherwise, whoever has the same.
    async fn pulled_content(
        &self,
        image: &str,
        digest: &str,
        offset: u64,
    ) -> Result<Option<StoredContent>, RuntimeError>;

    /// Forgets a name. With its last one an image is deleted, but for what containers have of it. Nothing there is success.
    async fn remove_image(&self, name: &str) -> Result<(), RuntimeError>;

    /// Mounts an image at a directory, unless something is mounted there: read-only, and as it is now, whatever becomes of its name. Its
    /// files belong to `users`, or to the node's. Once it is unmounted, [`Runtime::delete`] lets it go.
    async fn mount_image(
        &self,
        id: &str,
        owner: &Owner,
        image: &Image,
        at: &Path,
        users: Option<&PodUsers>,
    ) -> Result<(), RuntimeError>;

    /// Whether something is mounted at a directory.
    fn has_mounted(&self, at: &Path) -> bool;

    /// Makes a container, and its first process ready to start.
    async fn create(&self, spec: &ContainerSpec) -> Result<Created, RuntimeError>;

    /// Starts the first process.
    async fn start(&self, id: &str) -> Result<(), RuntimeError>;

    /// Waits until the first process has ended.
    async fn wait(&self, id: &str) -> Result<TaskEnd, RuntimeError>;

    /// Sends a signal to the first process.
    async fn kill(&self, id: &str, signal: u32) -> Result<(), RuntimeError>;

    /// Kills what still runs of it, and deletes it with all it had. Nothing there is success.
    async fn delete(&self, id: &str) -> Result<(), RuntimeError>;

    /// All containers.
    async fn list(&self) -> Result<Vec<ContainerInfo>, RuntimeError>;

    /// Runs a command in a container.
    async fn exec(&self, id: &str, spec: &ExecSpec) -> Result<ExecSession, RuntimeError>;

    /// Closes the standard input of the first process.
    async fn close_input(&self, id: &str) -> Result<(), RuntimeError>;

    /// Gives a running container other limits.
    async fn update(&self, id: &str, limits: &Limits) -> Result<(), RuntimeError>;

    /// What a container has changed in its root file system.
    async fn disk_use(&self, id: &str) -> Result<DiskUse, RuntimeError>;

    /// Gives the first process's terminal another size.
    async fn resize(&self, id: &str, width: u32, height: u32) -> Result<(), RuntimeError>;
}
