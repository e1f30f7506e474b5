//! Registers device plugins and watches their device lists until they disconnect.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use serde::{Deserialize, Serialize};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tonic::transport::Server;
use tonic::{Request, Response, Status};
use xebec_node_host::saved::{SaveError, Saved};
use xebec_node_plan::resources::devices::registration::{check, socket};
use xebec_proto::causes::chain;
use xebec_proto::device_plugin::registration_server::{Registration, RegistrationServer};
use xebec_proto::device_plugin::{Empty, RegisterRequest};
use xebec_proto::task;

use super::Devices;
use super::plugin::Plugin;
use crate::config::AgentConfig;
use crate::plugins::kubelet_socket;

/// The file in the data directory that stores the known plugin resources.
const STATE_FILE: &str = "device-plugins.json";
/// The directory of plugin sockets, relative to the kubelet directory.
const PLUGIN_DIR: &str = "device-plugins";

/// Saved across agent restarts, so that a container does not start without its devices while the plugin has not
/// re-registered yet.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct PluginRecord {
    /// The kubelet directory that plugins use.
    root: PathBuf,
    /// The resources that plugins have registered.
    resources: BTreeSet<String>,
}

/// The device plugin registration service.
pub(crate) struct Registrar {
    directory: PathBuf,
    devices: Arc<Devices>,
    record: Mutex<Saved<PluginRecord>>,
    /// The ListAndWatch task of each plugin, by resource.
    listeners: tokio::sync::Mutex<BTreeMap<String, JoinHandle<()>>>,
    /// Cancels those tasks.
    stop: CancellationToken,
}

impl Registrar {
    /// Loads the known resources and enables plugin registration through `devices`.
    pub(crate) fn open(config: &AgentConfig, devices: Arc<Devices>) -> Result<Arc<Registrar>, SaveError> {
        let root = config.kubelet_dir();
        let directory = root.join(PLUGIN_DIR);
        let mut record = Saved::<PluginRecord>::load(&config.data_dir, STATE_FILE)?;
        record.change(|record| record.root = root)?;
        record.value().resources.iter().for_each(|resource| devices.add_resource(resource));
        let (listeners, stop) = (tokio::sync::Mutex::default(), CancellationToken::new());
        let registrar = Arc::new(Registrar { directory, devices, record: Mutex::new(record), listeners, stop });
        registrar.devices.set_registrar(&registrar);
        Ok(registrar)
    }

    /// Serves registrations until the agent stops. Plugins that were already running re-register when they notice that
    /// their socket was deleted or the registration socket was recreated.
    pub(crate) async fn serve(self: Arc<Registrar>, stop: CancellationToken) {
        let _listening = self.stop.clone().drop_guard();
        let directory = self.directory.clone();
        let router = Server::builder().add_service(RegistrationServer::from_arc(self));
        kubelet_socket::serve(&directory, router, stop).await;
    }

    async fn handle_request(&self, registration: &RegisterRequest) -> Result<(), Status> {
        let RegisterRequest { version, endpoint, resource_name: resource, .. } = registration;
        let endpoint_path =
            check(std::slice::from_ref(version), resource).and_then(|()| socket(&self.directory, endpoint));
        self.register_plugin(resource, &endpoint_path.map_err(|error| Status::invalid_argument(error.to_string()))?)
            .await
    }

    /// Registers the plugin that listens at this socket.
    pub(super) async fn register_plugin(&self, resource: &str, socket: &Path) -> Result<(), Status> {
        let plugin = Plugin::connect(resource, socket).await;
        let plugin = plugin.map_err(|error| Status::unavailable(error.to_string()))?;
        self.remember(resource).map_err(|error| Status::internal(chain(&error)))?;
        let mut listeners = self.listeners.lock().await;
        // Wait for the previous watch to end, so that its last update cannot follow the first update of the new one.
        if let Some(previous) = listeners.remove(resource) {
            previous.abort();
            drop(previous.await);
        }
        self.devices.register(resource, plugin.clone());
        let watching = watch_plugin(self.devices.clone(), resource.to_owned(), plugin);
        let stop = self.stop.clone();
        let listener = async move {
            stop.run_until_cancelled(watching).await;
        };
        listeners.insert(resource.to_owned(), task::spawn(listener));
        tracing::info!(resource, "device plugin registered");
        Ok(())
    }

    fn remember(&self, resource: &str) -> Result<(), SaveError> {
        let mut record = self.record.lock().unwrap_or_else(PoisonError::into_inner);
        record.change(|record| record.resources.insert(resource.to_owned()))?;
        self.devices.add_resource(resource);
        Ok(())
    }
}

#[tonic::async_trait]
impl Registration for Registrar {
    async fn register(&self, request: Request<RegisterRequest>) -> Result<Response<Empty>, Status> {
        let registration = request.into_inner();
        let result = self.handle_request(&registration).await;
        result.inspect_err(|status| {
            tracing::warn!(
                resource = registration.resource_name,
                why = status.message(),
                "device plugin registration rejected"
            );
        })?;
        Ok(Response::new(Empty {}))
    }
}

/// Watches a plugin's devices until it disconnects. The plugin re-registers when it comes back.
async fn watch_plugin(devices: Arc<Devices>, resource: String, plugin: Plugin) {
    let ended = plugin.watch(|list| devices.update_devices(&resource, list)).await;
    let reason = ended.as_ref().err().map(Status::message);
    tracing::warn!(resource, why = reason, "device plugin disconnected");
    devices.mark_disconnected(&resource);
}

/// Removes the sockets that a stopped agent left in the kubelet directory, and the directories that become empty.
/// Blocking.
pub(crate) fn clear(data_dir: &Path) -> io::Result<()> {
    if !data_dir.join(STATE_FILE).exists() {
        return Ok(());
    }
    let record = Saved::<PluginRecord>::load(data_dir, STATE_FILE).map_err(io::Error::other)?;
    let root = &record.value().root;
    kubelet_socket::clear(&root.join(PLUGIN_DIR))?;
    kubelet_socket::clear(&root.join(kubelet_socket::POD_RESOURCES_DIR))?;
    // Fails harmlessly if other software has files there.
    drop(std::fs::remove_dir(root));
    Ok(())
}
