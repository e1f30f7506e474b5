//! The container runtime interface that the agent uses.

use std::path::{Path, PathBuf};

use async_trait::async_trait;
use bytes::Bytes;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use xebec_node_plan::container::process::{ImageConfig, Process};
use xebec_node_plan::container::security::{ContainerSecurity, User};
use xebec_node_plan::images::gc::StoredImage;
use xebec_node_plan::images::{PullRecord, with_digest};
use xebec_node_plan::pod::pid_namespace::ProcessNamespace;
use xebec_node_plan::resources::CgroupLimits;
use xebec_node_plan::resources::devices::Hardware;
use xebec_node_plan::sandbox::runtimes::{ContainerRunner, Runtimes};
use xebec_node_plan::sandbox::user_range::UserRange;

use crate::image_format::{ChunkStream, ImageArchive};

/// A runtime operation failed.
#[derive(Debug, thiserror::Error)]
pub enum RuntimeError {
    /// The runtime is unreachable: it is restarting, or has to be started.
    #[error("cannot {operation}: containerd is not responding")]
    Unavailable {
        operation: &'static str,
        #[source]
        source: Box<tonic::Status>,
    },
    /// The object does not exist.
    #[error("cannot {operation} {object}: it does not exist")]
    NotFound { operation: &'static str, object: String },
    /// The operation timed out.
    #[error("cannot {operation} {object}: timed out")]
    Timeout { operation: &'static str, object: String },
    /// The runtime returned an error.
    #[error("cannot {operation} {object}: {}", .source.message())]
    Refused {
        operation: &'static str,
        object: String,
        #[source]
        source: Box<tonic::Status>,
    },
    /// The container spec cannot be satisfied.
    #[error("{0}")]
    Invalid(String),
    /// A blob could not be fetched from its source.
    #[error("cannot fetch {digest}")]
    Fetch {
        digest: String,
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// A file operation for the container failed.
    #[error("cannot {operation} {path}")]
    Io {
        operation: &'static str,
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
}

impl RuntimeError {
    /// Whether the object does not exist, which counts as success for a deletion.
    pub fn is_not_found(&self) -> bool {
        matches!(self, RuntimeError::NotFound { .. })
    }

    /// Whether a retry may succeed because the runtime was unavailable or slow.
    pub fn is_transient(&self) -> bool {
        matches!(self, RuntimeError::Unavailable { .. } | RuntimeError::Timeout { .. })
    }
}

/// An image that is present and unpacked. The default value is an empty root file system.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Image {
    /// The fully qualified name.
    pub name: String,
    /// The image ID: the digest of its config.
    pub id: String,
    /// Default command, environment and user.
    pub config: ImageConfig,
    /// Name of the top layer's snapshot.
    pub chain_id: String,
    /// Stored size of the layers, in bytes.
    pub size: u64,
    /// The registry origin; `None` if the image was imported from an archive.
    pub origin: Option<PullRecord>,
}

impl Image {
    /// Returns the content-addressed reference: `repository@digest` for a pulled image, otherwise the image ID.
    pub fn digest_reference(&self) -> String {
        self.origin.as_ref().map_or_else(|| self.id.clone(), |origin| with_digest(&self.name, &origin.digest))
    }
}

/// A blob stored on this node.
pub struct StoredContent {
    /// Total size in bytes.
    pub size: u64,
    /// The bytes from the requested offset on.
    pub pieces: ChunkStream,
}

/// Identifies the pod container. Stored with the container, so that a restarted agent can recognize it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContainerOwner {
    pub pod_uid: String,
    pub container: String,
    /// Which instance of the container this is.
    pub attempt: u32,
}

/// Everything needed to create a container.
#[derive(Clone, Debug)]
#[cfg_attr(test, derive(Default))]
pub struct ContainerSpec {
    pub id: String,
    /// The pod container that this is an instance of.
    pub owner: ContainerOwner,
    /// The runtime that runs the container.
    pub runner: ContainerRunner,
    pub image: Image,
    /// Command, environment and working directory.
    pub process: Process,
    /// The user to run as.
    pub user: RequestedUser,
    /// Capabilities, profiles and other security settings.
    pub security: ContainerSecurity,
    /// CPU and memory limits.
    pub limits: CgroupLimits,
    /// Hardware assigned exclusively to the container.
    pub hardware: Hardware,
    /// The OOM score adjustment.
    pub oom_score_adj: i32,
    /// The pod's namespaces.
    pub namespaces: NamespacePaths,
    /// The host name; `None` if the container shares the node's.
    pub hostname: Option<String>,
    /// The cgroup path, relative to the hierarchy root.
    pub cgroup: String,
    /// Bind mounts from the node.
    pub mounts: Vec<Mount>,
    /// Block devices that the container may use.
    pub devices: Vec<Device>,
    /// Directory for the volumes that the image declares; `None` if there is no image.
    pub scratch: Option<PathBuf>,
    /// Whether to allocate a TTY.
    pub terminal: bool,
    /// FIFO for stdin; `None` if stdin is not used.
    pub stdin: Option<PathBuf>,
    /// FIFO for stdout; empty to discard it.
    pub stdout: PathBuf,
    /// FIFO for stderr; empty to discard it. Unused with a TTY.
    pub stderr: PathBuf,
}

/// A container that was created but not started.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Created {
    /// PID of the init process.
    pub pid: u32,
    /// The resolved user.
    pub user: User,
}

/// The requested user of a process. IDs from the pod spec override the image's user.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RequestedUser {
    /// The image's `user`, `uid`, `user:group` or `uid:gid`; empty means root.
    pub of_image: String,
    /// The UID from the pod spec.
    pub uid: Option<u32>,
    /// The GID from the pod spec.
    pub gid: Option<u32>,
    /// Supplemental groups.
    pub additional: Vec<u32>,
    /// Whether to ignore the groups in the image's /etc/group.
    pub only_additional: bool,
    /// Whether running as root is an error.
    pub non_root: bool,
}

/// Paths of the pod's pinned namespaces. `None` means the host namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NamespacePaths {
    pub net: Option<PathBuf>,
    pub ipc: Option<PathBuf>,
    pub uts: Option<PathBuf>,
    /// The PID namespace.
    pub processes: ProcessNamespace,
    /// The user namespace.
    pub users: Option<PodUserNamespace>,
}

/// A pod's user namespace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodUserNamespace {
    /// The host IDs to which the pod's IDs are mapped.
    pub range: UserRange,
    /// Path of the user namespace, which owns the pod's other namespaces.
    pub namespace: PathBuf,
}

/// A bind mount.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Mount {
    /// Path on the node.
    pub source: PathBuf,
    /// Path in the container.
    pub destination: String,
    pub read_only: bool,
    /// Whether submounts are read-only too.
    pub recursive_read_only: bool,
    /// Whether to mount with `noexec`.
    pub no_exec: bool,
    /// `rprivate`, `rslave` or `rshared`.
    pub propagation: &'static str,
}

/// A block device of the node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Device {
    /// Path in the container.
    pub path: String,
    /// Major device number.
    pub major: u64,
    /// Minor device number.
    pub minor: u64,
    /// Permission bits.
    pub mode: u32,
    /// Owning UID and GID.
    pub owner: (u32, u32),
    pub read_only: bool,
}

impl Mount {
    /// Whether the destination is this container path, after path normalization.
    pub fn is_at(&self, path: &str) -> bool {
        Path::new(&self.destination) == Path::new(path)
    }
}

/// An existing container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContainerInfo {
    pub id: String,
    /// `None` if the agent did not create the container.
    pub owner: Option<ContainerOwner>,
    /// Hardware assigned exclusively to the container.
    pub hardware: Hardware,
    pub state: TaskState,
}

/// State of a container's task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TaskState {
    /// No task exists: it was never started, or the machine has rebooted.
    None,
    /// Created but not started.
    Created,
    /// The init process is running.
    Running { pid: u32 },
    /// The init process has exited.
    Stopped,
}

/// Exit code and time of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TaskExit {
    pub code: i32,
    /// When the task exited.
    pub at: Timestamp,
}

/// Disk usage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskUsage {
    pub bytes: u64,
    /// Number of files and directories.
    pub files: u64,
}

impl DiskUsage {
    /// Returns the sum of both usages.
    #[must_use]
    pub fn plus(self, other: DiskUsage) -> DiskUsage {
        DiskUsage { bytes: self.bytes.saturating_add(other.bytes), files: self.files.saturating_add(other.files) }
    }
}

/// A command to be run in a container.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExecSpec {
    /// Executable and arguments.
    pub command: Vec<String>,
    /// Whether stdin is attached.
    pub stdin: bool,
    /// Whether to allocate a TTY.
    pub tty: bool,
}

/// Input to a running command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ExecInput {
    /// Data for stdin.
    Stdin(Bytes),
    /// End of stdin.
    StdinClosed,
    /// The terminal's new size.
    Resize {
        /// Columns.
        width: u32,
        /// Rows.
        height: u32,
    },
}

/// Output of a running command. The exit code comes last.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ExecOutput {
    Stdout(Bytes),
    Stderr(Bytes),
    /// The command exited with this code.
    Exited(i32),
    /// The runtime became unavailable, so the outcome is unknown. No exit code follows.
    Lost,
}

/// A running command. Both queues are bounded and block their writer when full. Dropping `output` kills the command.
#[derive(Debug)]
pub struct ExecSession {
    pub input: mpsc::Sender<ExecInput>,
    pub output: mpsc::Receiver<ExecOutput>,
}

/// A container runtime. Every call has its own timeout, except [`Runtime::wait`].
#[async_trait]
pub trait Runtime: Send + Sync {
    /// Returns the name and version, such as `containerd://1.6.20`. Fails if the runtime is not responding.
    async fn version(&self) -> Result<String, RuntimeError>;

    /// Returns the runtime handlers that are available besides the default.
    fn handlers(&self) -> &Runtimes;

    /// Looks up a present and unpacked image by its fully qualified name.
    async fn image(&self, name: &str) -> Result<Option<Image>, RuntimeError>;

    /// Lists all images, with one entry per name.
    async fn images(&self) -> Result<Vec<StoredImage>, RuntimeError>;

    /// Stores and unpacks the images of an archive, and returns their fully qualified names. Existing access to a
    /// pulled image of the same name is preserved.
    async fn import(&self, archive: &ImageArchive) -> Result<Vec<String>, RuntimeError>;

    /// Deletes the content of incomplete imports, except those in progress.
    async fn abandon_imports(&self) -> Result<(), RuntimeError>;

    /// Reads a manifest, config or layer of a pulled image by digest, starting at `offset`. Content of imported images
    /// is never returned, even if the digest matches.
    async fn pulled_content(
        &self,
        image: &str,
        digest: &str,
        offset: u64,
    ) -> Result<Option<StoredContent>, RuntimeError>;

    /// Removes an image name. With the last name the image is deleted, except for parts that containers still use.
    /// Succeeds if the name does not exist.
    async fn remove_image(&self, name: &str) -> Result<(), RuntimeError>;

    /// Mounts an image read-only at a directory, unless something is mounted there. The mount is unaffected by later
    /// changes to the image's name. Files are mapped into `users`, if given. After unmounting, call [`Runtime::delete`]
    /// to release it.
    async fn mount_image(
        &self,
        id: &str,
        owner: &ContainerOwner,
        image: &Image,
        mount_point: &Path,
        users: Option<&PodUserNamespace>,
    ) -> Result<(), RuntimeError>;

    /// Whether a directory is a mount point.
    fn has_mounted(&self, mount_point: &Path) -> bool;

    /// Creates a container with its init process ready to start.
    async fn create(&self, spec: &ContainerSpec) -> Result<Created, RuntimeError>;

    /// Starts the init process.
    async fn start(&self, id: &str) -> Result<(), RuntimeError>;

    /// Waits until the init process has exited.
    async fn wait(&self, id: &str) -> Result<TaskExit, RuntimeError>;

    /// Sends a signal to the init process.
    async fn kill(&self, id: &str, signal: u32) -> Result<(), RuntimeError>;

    /// Kills a container's remaining processes and deletes it with all its resources. Succeeds if it does not exist.
    async fn delete(&self, id: &str) -> Result<(), RuntimeError>;

    /// Lists all containers.
    async fn list(&self) -> Result<Vec<ContainerInfo>, RuntimeError>;

    /// Runs a command in a container.
    async fn exec(&self, id: &str, spec: &ExecSpec) -> Result<ExecSession, RuntimeError>;

    /// Closes the stdin of the init process.
    async fn close_input(&self, id: &str) -> Result<(), RuntimeError>;

    /// Updates the limits of a running container.
    async fn update(&self, id: &str, limits: &CgroupLimits) -> Result<(), RuntimeError>;

    /// Returns the disk usage of a container's writable layer.
    async fn disk_use(&self, id: &str) -> Result<DiskUsage, RuntimeError>;

    /// Resizes the terminal of the init process.
    async fn resize(&self, id: &str, width: u32, height: u32) -> Result<(), RuntimeError>;
}
