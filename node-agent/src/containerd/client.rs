//! The gRPC connection to containerd and the conversion of its errors.

use std::path::{Path, PathBuf};
use std::time::Duration;

use async_trait::async_trait;
use containerd_client::services::v1::containers_client::ContainersClient;
use containerd_client::services::v1::content_client::ContentClient;
use containerd_client::services::v1::diff_client::DiffClient;
use containerd_client::services::v1::images_client::ImagesClient;
use containerd_client::services::v1::leases_client::LeasesClient;
use containerd_client::services::v1::namespaces_client::NamespacesClient;
use containerd_client::services::v1::snapshots::snapshots_client::SnapshotsClient;
use containerd_client::services::v1::tasks_client::TasksClient;
use containerd_client::services::v1::version_client::VersionClient;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Response, Status};
use xebec_node_host::keyed_locks::KeyedLocks;
use xebec_node_host::layout::Layout;
use xebec_node_plan::images::gc::StoredImage;
use xebec_node_plan::resources::CgroupLimits;
use xebec_node_plan::sandbox::runtimes::Runtimes;
use xebec_proto::task;

use super::apparmor::Profiles;
use super::handlers;
use super::image_mounts::is_mounted;
use super::imports::Imports;
use super::runtime::{
    ContainerInfo, ContainerOwner, ContainerSpec, Created, DiskUsage, ExecSession, ExecSpec, Image, PodUserNamespace,
    Runtime, RuntimeError, StoredContent, TaskExit,
};
use crate::image_format::ImageArchive;
use crate::unix_socket::connector;

/// The agent's containerd namespace.
pub(super) const NAMESPACE: &str = "xebec";
/// Timeout of an ordinary call. A loaded machine needs seconds for `tasks.create`; a shorter timeout would fail starts
/// that would succeed.
pub(super) const CALL_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for transferring a layer.
pub(super) const TRANSFER_TIMEOUT: Duration = Duration::from_secs(600);

/// Maximum size of a containerd response.
const MAX_MESSAGE_SIZE: usize = 16 << 20;
/// Interval of keep-alive pings on an idle connection. containerd closes connections that ping every five minutes or
/// more often.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(360);
/// The connection is considered dead if a ping is not answered within this time.
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(60);

/// Settings for creating containers.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The OCI runtime.
    pub runtime: PathBuf,
    /// Where the OCI runtime keeps its state.
    pub runtime_root: PathBuf,
    /// Directory for the FIFOs of exec sessions.
    pub exec_dir: PathBuf,
    /// Directory of the node's seccomp profiles.
    pub profiles: PathBuf,
    pub snapshotter: String,
}

impl Settings {
    /// Returns the settings for a node with this data directory layout.
    pub(crate) fn from_layout(layout: &Layout, runtime: PathBuf) -> Settings {
        Settings {
            runtime,
            runtime_root: layout.runtime_root(),
            exec_dir: layout.exec(),
            profiles: layout.seccomp(),
            snapshotter: "overlayfs".to_owned(),
        }
    }
}

/// A client of containerd's native API. Cheap to clone; reconnects automatically.
#[derive(Clone, Debug)]
pub struct Containerd {
    channel: Channel,
    pub(super) settings: std::sync::Arc<Settings>,
    pub(super) locks: std::sync::Arc<KeyedLocks>,
    pub(super) imports: Imports,
    pub(super) apparmor: std::sync::Arc<Profiles>,
    handlers: std::sync::Arc<Runtimes>,
}

impl Containerd {
    /// Connects to the socket; fails if containerd is not listening.
    pub async fn connect(address: &Path, settings: Settings) -> Result<Containerd, RuntimeError> {
        let connect = tokio::time::timeout(Duration::from_secs(5), channel(address));
        let channel = match connect.await {
            Ok(Ok(channel)) => channel,
            Ok(Err(error)) => return Err(unavailable("connect", Status::from_error(Box::new(error)))),
            Err(_) => {
                return Err(RuntimeError::Timeout { operation: "connect to", object: address.display().to_string() });
            }
        };
        let handlers = std::sync::Arc::new(handlers::find(&settings.runtime));
        let (settings, locks, apparmor) =
            (std::sync::Arc::new(settings), std::sync::Arc::default(), std::sync::Arc::default());
        Ok(Containerd { channel, settings, locks, imports: Imports::default(), apparmor, handlers })
    }

    pub(super) fn tasks(&self) -> TasksClient<Channel> {
        TasksClient::new(self.channel.clone()).max_decoding_message_size(MAX_MESSAGE_SIZE)
    }

    pub(super) fn containers(&self) -> ContainersClient<Channel> {
        ContainersClient::new(self.channel.clone()).max_decoding_message_size(MAX_MESSAGE_SIZE)
    }

    pub(super) fn snapshots(&self) -> SnapshotsClient<Channel> {
        SnapshotsClient::new(self.channel.clone())
    }

    pub(super) fn content(&self) -> ContentClient<Channel> {
        ContentClient::new(self.channel.clone()).max_decoding_message_size(MAX_MESSAGE_SIZE)
    }

    pub(super) fn image_store(&self) -> ImagesClient<Channel> {
        ImagesClient::new(self.channel.clone()).max_decoding_message_size(MAX_MESSAGE_SIZE)
    }

    pub(super) fn diff(&self) -> DiffClient<Channel> {
        DiffClient::new(self.channel.clone())
    }

    pub(super) fn namespaces(&self) -> NamespacesClient<Channel> {
        NamespacesClient::new(self.channel.clone())
    }

    pub(super) fn leases(&self) -> LeasesClient<Channel> {
        LeasesClient::new(self.channel.clone())
    }
}

async fn channel(address: &Path) -> Result<Channel, tonic::transport::Error> {
    // The name is never resolved.
    let endpoint = Endpoint::from_static("http://containerd");
    let endpoint = endpoint.http2_keep_alive_interval(KEEP_ALIVE_INTERVAL).keep_alive_timeout(KEEP_ALIVE_TIMEOUT);
    endpoint.connect_with_connector(connector(address.to_owned())).await
}

/// Wraps a message in a request for the agent's namespace.
pub(super) fn namespaced<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.metadata_mut().insert("containerd-namespace", MetadataValue::<Ascii>::from_static(NAMESPACE));
    request
}

/// Wraps a message in a request for the agent's namespace, with a lease that protects its results from garbage
/// collection.
pub(super) fn leased<T>(message: T, lease: &str) -> Request<T> {
    let mut request = namespaced(message);
    if let Ok(value) = lease.parse::<MetadataValue<Ascii>>() {
        request.metadata_mut().insert("containerd-lease", value);
    }
    request
}

/// Awaits a call with a timeout, and adds the operation and object to any error.
pub(super) async fn call<T>(
    operation: &'static str,
    object: &str,
    deadline: Duration,
    call: impl Future<Output = Result<Response<T>, Status>>,
) -> Result<T, RuntimeError> {
    match tokio::time::timeout(deadline, call).await {
        Err(_) => Err(RuntimeError::Timeout { operation, object: object.to_owned() }),
        Ok(Ok(response)) => Ok(response.into_inner()),
        Ok(Err(status)) => Err(status_error(operation, object, status)),
    }
}

pub(super) fn status_error(operation: &'static str, object: &str, status: Status) -> RuntimeError {
    match status.code() {
        Code::NotFound => RuntimeError::NotFound { operation, object: object.to_owned() },
        Code::Unavailable | Code::Cancelled => unavailable(operation, status),
        Code::DeadlineExceeded => RuntimeError::Timeout { operation, object: object.to_owned() },
        _ => RuntimeError::Refused { operation, object: object.to_owned(), source: Box::new(status) },
    }
}

fn unavailable(operation: &'static str, status: Status) -> RuntimeError {
    RuntimeError::Unavailable { operation, source: Box::new(status) }
}

/// Treats NotFound from a deletion as success.
pub(super) fn ignore_not_found(result: Result<(), RuntimeError>) -> Result<(), RuntimeError> {
    match result {
        Err(error) if error.is_not_found() => Ok(()),
        other => other,
    }
}

#[async_trait]
impl Runtime for Containerd {
    async fn version(&self) -> Result<String, RuntimeError> {
        let mut client = VersionClient::new(self.channel.clone());
        let response = call("get the version of", "containerd", Duration::from_secs(3), client.version(())).await?;
        Ok(format!("containerd://{}", response.version.split(['~', '+']).next().unwrap_or_default()))
    }

    fn handlers(&self) -> &Runtimes {
        &self.handlers
    }

    async fn image(&self, name: &str) -> Result<Option<Image>, RuntimeError> {
        let record = self.image_record(name).await?;
        self.describe_image(name, record).await
    }

    async fn images(&self) -> Result<Vec<StoredImage>, RuntimeError> {
        self.list_images().await
    }

    async fn import(&self, archive: &ImageArchive) -> Result<Vec<String>, RuntimeError> {
        self.import_archive(archive).await
    }

    async fn abandon_imports(&self) -> Result<(), RuntimeError> {
        self.delete_abandoned_imports().await
    }

    async fn pulled_content(
        &self,
        image: &str,
        digest: &str,
        offset: u64,
    ) -> Result<Option<StoredContent>, RuntimeError> {
        self.read_pulled(image, digest, offset).await
    }

    async fn remove_image(&self, name: &str) -> Result<(), RuntimeError> {
        ignore_not_found(self.delete_image(name).await)
    }

    async fn mount_image(
        &self,
        id: &str,
        owner: &ContainerOwner,
        image: &Image,
        mount_point: &Path,
        users: Option<&PodUserNamespace>,
    ) -> Result<(), RuntimeError> {
        self.mount_view(id, owner, image, mount_point, users).await
    }

    fn has_mounted(&self, mount_point: &Path) -> bool {
        is_mounted(mount_point)
    }

    async fn create(&self, spec: &ContainerSpec) -> Result<Created, RuntimeError> {
        let created = self.create_container(spec).await;
        if created.is_err() {
            // Remove what was partially created, so that the next attempt starts clean.
            if let Err(error) = self.delete_container(&spec.id).await {
                tracing::debug!(id = %spec.id, %error, "cannot clean up after a failed creation");
            }
        }
        created
    }

    async fn start(&self, id: &str) -> Result<(), RuntimeError> {
        self.start_task(id).await
    }

    async fn wait(&self, id: &str) -> Result<TaskExit, RuntimeError> {
        self.wait_task(id, "").await
    }

    async fn kill(&self, id: &str, signal: u32) -> Result<(), RuntimeError> {
        ignore_not_found(self.kill_process(id, "", signal).await)
    }

    async fn delete(&self, id: &str) -> Result<(), RuntimeError> {
        self.delete_container(id).await
    }

    async fn list(&self) -> Result<Vec<ContainerInfo>, RuntimeError> {
        self.list_containers().await
    }

    async fn exec(&self, id: &str, spec: &ExecSpec) -> Result<ExecSession, RuntimeError> {
        let (this, object, spec) = (self.clone(), id.to_owned(), spec.clone());
        // Spawned so that a cancelled caller (such as a timed-out probe) leaves no half-started exec: the start
        // completes, and the driver then sees the dropped session and kills and deletes the process.
        let started = task::spawn(async move { this.start_exec(&object, &spec).await });
        started
            .await
            .unwrap_or_else(|error| Err(RuntimeError::Invalid(format!("cannot run a command in {id}: {error}"))))
    }

    async fn close_input(&self, id: &str) -> Result<(), RuntimeError> {
        self.close_stdin(id, "").await
    }

    async fn update(&self, id: &str, limits: &CgroupLimits) -> Result<(), RuntimeError> {
        self.update_task(id, limits).await
    }

    async fn disk_use(&self, id: &str) -> Result<DiskUsage, RuntimeError> {
        self.snapshot_usage(id).await
    }

    async fn resize(&self, id: &str, width: u32, height: u32) -> Result<(), RuntimeError> {
        self.resize_terminal(id, "", (width, height)).await
    }
}
