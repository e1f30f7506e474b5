//! A fake device plugin for tests. Its devices are only names, of which it prefers the last ones. It records its calls.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::StreamExt;
use futures::stream::BoxStream;
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_stream::wrappers::{UnixListenerStream, WatchStream};
use tokio_util::sync::{CancellationToken, DropGuard};
use tonic::transport::Server;
use tonic::{Request, Response, Status};
use xebec_node_host::clock::now;
use xebec_node_plan::resources::devices::DeviceCounts;
use xebec_proto::device_plugin::device_plugin_server::{DevicePlugin, DevicePluginServer};
use xebec_proto::device_plugin::registration_client::RegistrationClient;
use xebec_proto::device_plugin::{
    AllocateRequest, AllocateResponse, ContainerAccess, Device, DeviceList, DeviceNode, DevicePluginOptions, Empty,
    PreStartContainerRequest, PreferredAllocationRequest, PreferredAllocationResponse, PreferredDevices,
    RegisterRequest,
};
use xebec_proto::plugin_registration::PluginInfo;
use xebec_proto::task;
use xebec_test_support::wait;

use super::{Devices, Registrar};
use crate::config::AgentConfig;
use crate::plugins::fake::{SocketServer, registration_service, serve};
use crate::unix_socket::channel;

/// The resource that the plugin manages.
pub(crate) const RESOURCE: &str = "example.com/gpu";
/// File name of the plugin's socket.
const SOCKET: &str = "gpu.sock";
/// Generous timeout for waits on a loaded machine.
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// The agent's side: a running registration server.
pub(crate) struct RegistrationTask {
    stop: CancellationToken,
    task: JoinHandle<()>,
}

impl RegistrationTask {
    pub(crate) fn start(config: &AgentConfig, devices: &Arc<Devices>) -> RegistrationTask {
        let registrar = Registrar::open(config, devices.clone()).unwrap();
        let stop = CancellationToken::new();
        RegistrationTask { task: task::spawn(registrar.serve(stop.clone())), stop }
    }

    pub(crate) async fn shutdown(self) {
        self.stop.cancel();
        self.task.await.unwrap();
    }
}

/// A fake device plugin. Clones share the same state.
#[derive(Clone)]
pub(crate) struct FakePlugin {
    directory: PathBuf,
    healthy: watch::Sender<BTreeMap<String, bool>>,
    hangs: watch::Sender<bool>,
    log: Arc<Mutex<Vec<String>>>,
}

/// A running plugin, which stops when this is dropped.
pub(crate) struct RunningPlugin {
    server: JoinHandle<()>,
    _stop: DropGuard,
}

impl Drop for RunningPlugin {
    fn drop(&mut self) {
        self.server.abort();
    }
}

impl FakePlugin {
    /// Creates a plugin with these healthy devices on the node with this data directory.
    pub(crate) fn new(data_dir: &Path, devices: &[&str]) -> FakePlugin {
        FakePlugin {
            directory: data_dir.join("kubelet/device-plugins"),
            healthy: watch::Sender::new(devices.iter().map(|id| ((*id).to_owned(), true)).collect()),
            hangs: watch::Sender::new(false),
            log: Arc::default(),
        }
    }

    /// Starts the plugin and registers it as soon as the agent is listening.
    pub(crate) async fn start(&self) -> RunningPlugin {
        let running = self.serve().await;
        RegistrationClient::new(channel(&self.agent_socket())).register(self.register_request()).await.unwrap();
        running
    }

    /// Starts the plugin as soon as the agent is listening, without registering it.
    pub(crate) async fn serve(&self) -> RunningPlugin {
        wait_for_socket(&self.agent_socket()).await;
        let socket = self.directory.join(SOCKET);
        std::fs::remove_file(&socket).ok();
        let clients = UnixListenerStream::new(UnixListener::bind(socket).unwrap());
        let stop = CancellationToken::new();
        let service = DevicePluginServer::new(Service { plugin: self.clone(), stop: stop.clone() });
        let server = Server::builder().add_service(service).serve_with_incoming(clients);
        RunningPlugin { server: task::spawn(async move { server.await.unwrap() }), _stop: stop.drop_guard() }
    }

    /// Starts the plugin in the plugin registry directory. It serves everything on one socket, so it reports no
    /// endpoint.
    pub(crate) fn announce(&self) -> (SocketServer, DropGuard) {
        let stop = CancellationToken::new();
        let plugin = PluginInfo {
            r#type: "DevicePlugin".to_owned(),
            name: RESOURCE.to_owned(),
            endpoint: String::new(),
            supported_versions: vec!["v1beta1".to_owned()],
        };
        let service = DevicePluginServer::new(Service { plugin: self.clone(), stop: stop.clone() });
        let router = Server::builder().add_service(registration_service(plugin)).add_service(service);
        (serve(&self.directory.with_file_name("plugins_registry").join(SOCKET), router), stop.drop_guard())
    }

    /// Returns the agent's registration socket.
    pub(crate) fn agent_socket(&self) -> PathBuf {
        self.directory.join("kubelet.sock")
    }

    pub(crate) fn register_request(&self) -> RegisterRequest {
        let [version, endpoint, resource_name] = ["v1beta1", SOCKET, RESOURCE].map(str::to_owned);
        RegisterRequest { version, endpoint, resource_name, options: None }
    }

    pub(crate) fn set_healthy(&self, device: &str, healthy: bool) {
        self.healthy.send_modify(|devices| devices.extend([(device.to_owned(), healthy)]));
    }

    /// Sets whether Allocate calls hang. Pending calls complete when this is unset.
    pub(crate) fn set_hanging(&self, hangs: bool) {
        self.hangs.send_replace(hangs);
    }

    /// Waits until this call has been received.
    pub(crate) async fn wait_for_call(&self, call: &str) {
        let was_called = || self.log().iter().any(|received| received == call);
        assert!(wait::becomes_true_async(WAIT_TIMEOUT, was_called).await, "expected {call}, got {:?}", self.log());
    }

    /// Returns the calls received so far.
    pub(crate) fn log(&self) -> Vec<String> {
        self.log.lock().unwrap().clone()
    }

    fn record(&self, call: &str, ids: &[String]) {
        self.log.lock().unwrap().push(format!("{call} {}", ids.join(",")));
    }
}

/// Waits until a socket accepts connections.
pub(crate) async fn wait_for_socket(socket: &Path) {
    let connect = async || UnixStream::connect(socket).await.map_err(wait::reason);
    wait::until_async("the socket", WAIT_TIMEOUT, connect).await.expect("the agent serves the socket");
}

/// Waits until the node has this device capacity and allocatable count.
pub(crate) async fn wait_for_amounts(devices: &Devices, capacity: usize, allocatable: usize) {
    let wanted = Some(DeviceCounts { capacity, allocatable });
    let is_reached = || devices.amounts(now()).get(RESOURCE).copied() == wanted;
    assert!(
        wait::becomes_true_async(WAIT_TIMEOUT, is_reached).await,
        "expected {wanted:?}, got {:?}",
        devices.amounts(now())
    );
}

/// One process of the plugin.
struct Service {
    plugin: FakePlugin,
    stop: CancellationToken,
}

#[tonic::async_trait]
impl DevicePlugin for Service {
    type ListAndWatchStream = BoxStream<'static, Result<DeviceList, Status>>;

    async fn get_device_plugin_options(&self, _: Request<Empty>) -> Result<Response<DevicePluginOptions>, Status> {
        let options = DevicePluginOptions { pre_start_required: true, get_preferred_allocation_available: true };
        Ok(Response::new(options))
    }

    async fn list_and_watch(&self, _: Request<Empty>) -> Result<Response<Self::ListAndWatchStream>, Status> {
        let list = |devices: BTreeMap<String, bool>| {
            let device = |(id, healthy)| Device {
                id,
                health: if healthy { "Healthy" } else { "Unhealthy" }.to_owned(),
                topology: None,
            };
            Ok(DeviceList { devices: devices.into_iter().map(device).collect() })
        };
        let lists = WatchStream::new(self.plugin.healthy.subscribe()).map(list);
        Ok(Response::new(lists.take_until(self.stop.clone().cancelled_owned()).boxed()))
    }

    async fn get_preferred_allocation(
        &self,
        request: Request<PreferredAllocationRequest>,
    ) -> Result<Response<PreferredAllocationResponse>, Status> {
        let received = request.into_inner().containers.remove(0);
        self.plugin.record("prefer among", &received.available);
        let ids = received.available.into_iter().rev().take(usize::try_from(received.size).unwrap()).collect();
        Ok(Response::new(PreferredAllocationResponse { containers: vec![PreferredDevices { ids }] }))
    }

    async fn allocate(&self, request: Request<AllocateRequest>) -> Result<Response<AllocateResponse>, Status> {
        let ids = request.into_inner().containers.remove(0).ids;
        self.plugin.record("allocate", &ids);
        drop(self.plugin.hangs.subscribe().wait_for(|hangs| !hangs).await);
        let node = DeviceNode {
            container_path: "/dev/gpu".to_owned(),
            host_path: "/dev/null".to_owned(),
            permissions: "rw".to_owned(),
        };
        let env = [("GPU".to_owned(), ids.join(","))].into();
        let access = ContainerAccess { env, devices: vec![node], ..ContainerAccess::default() };
        Ok(Response::new(AllocateResponse { containers: vec![access] }))
    }

    async fn pre_start_container(&self, request: Request<PreStartContainerRequest>) -> Result<Response<Empty>, Status> {
        self.plugin.record("prepare", &request.into_inner().ids);
        Ok(Response::new(Empty {}))
    }
}
