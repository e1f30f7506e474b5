//! The plugin watcher, for CSI drivers and DRA drivers. Each plugin creates a socket in the registration directory; the
//! agent queries its info there, and notifies it of the registration result. A plugin stays registered as long as its
//! socket exists.
//!
//! ```text
//! plugins_registry/*.sock ── GetInfo ──▶ Csi, DeviceClaims or Devices ── NotifyRegistrationStatus ──▶ the plugin
//! ```
//!
//! Device plugins may use this mechanism too, instead of registering with the agent. They stay registered as long as
//! they are connected.

use std::collections::BTreeMap;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tokio::task::{JoinHandle, JoinSet};
use tokio::time::Instant;
use tonic::Request;
use xebec_node_client::Uplink;
use xebec_node_host::clock::now;
use xebec_node_plan::plugins::{PluginInfo, PluginType, check};
use xebec_node_plan::pod_spec::restart::retry_delay;
use xebec_proto::log_retry;
use xebec_proto::plugin_registration::registration_client::RegistrationClient;
use xebec_proto::plugin_registration::{InfoRequest, RegistrationStatus};
use xebec_proto::retries::FailureStreak;
use xebec_proto::task;
use xebec_proto::ticks::every;

use crate::plugins::{PluginError, REGISTRATION_TIMEOUT, RegisteredPlugins, SocketIdentity, Sockets, call};
use crate::resources::device_claims;
use crate::resources::device_claims::DeviceClaims;
use crate::resources::devices::Devices;
use crate::unix_socket::channel;
use crate::volumes::csi;
use crate::volumes::csi::Csi;

/// How often the directory is scanned; the longest that a plugin goes unnoticed.
const SCAN_INTERVAL: Duration = Duration::from_secs(1);

/// Registers new plugins, unregisters removed ones, and reports them to the masters, until the agent stops.
pub(crate) async fn watch(csi: Arc<Csi>, device_claims: Arc<DeviceClaims>, resources: Arc<Devices>, uplink: Uplink) {
    let (storage, devices) = (csi.drivers().clone(), device_claims.drivers().clone());
    let handlers = PluginHandlers { storage, devices, resources };
    let mut watcher =
        PluginWatcher { directory: csi.directories().registry(), handlers, registrations: BTreeMap::new() };
    let (mut changes, started) = (csi.changes(), Instant::now());
    let (mut tick, mut counting) = (every(SCAN_INTERVAL), JoinSet::new());
    loop {
        let has_changed = tokio::select! {
            _ = tick.tick() => false,
            () = changes.next() => true,
            Some(_) = counting.join_next() => false,
            () = csi.stopped() => return,
        };
        watcher.scan();
        csi.refresh_volume_limits(&mut counting);
        csi.report_drivers(has_changed, watcher.is_complete() || started.elapsed() > REGISTRATION_TIMEOUT);
        uplink.removed_drivers(device_claims.unregistered_drivers(now()));
    }
}

/// The subsystems that accept plugins.
#[derive(Clone)]
struct PluginHandlers {
    storage: csi::Drivers,
    devices: RegisteredPlugins<device_claims::Driver>,
    resources: Arc<Devices>,
}

/// Scans for sockets, and registers the plugin behind each.
struct PluginWatcher {
    directory: PathBuf,
    handlers: PluginHandlers,
    registrations: BTreeMap<PathBuf, (SocketIdentity, JoinHandle<()>)>,
}

impl PluginWatcher {
    /// Reconciles the registered plugins with the sockets that exist now.
    fn scan(&mut self) {
        let found = sockets(&self.directory);
        self.registrations.retain(|socket, (identity, registration)| {
            let exists = found.get(socket) == Some(&*identity);
            if !exists {
                registration.abort();
            }
            exists
        });
        self.handlers.storage.retain(&found);
        self.handlers.devices.retain_sockets(&found);
        for (socket, identity) in found {
            let (handlers, path) = (self.handlers.clone(), socket.clone());
            self.registrations
                .entry(socket)
                .or_insert_with(|| (identity, task::spawn(register_with_retries(handlers, path))));
        }
    }

    /// Whether all registration attempts have finished.
    fn is_complete(&self) -> bool {
        self.registrations.values().all(|(_, registration)| registration.is_finished())
    }
}

impl Drop for PluginWatcher {
    fn drop(&mut self) {
        self.registrations.values().for_each(|(_, registration)| registration.abort());
    }
}

/// Returns the sockets in a directory. Names that start with a dot belong to files that are still being created.
fn sockets(directory: &Path) -> Sockets {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let socket = |entry: std::fs::DirEntry| {
        let found = entry.metadata().ok().filter(|found| found.file_type().is_socket())?;
        let is_hidden = entry.file_name().as_encoded_bytes().starts_with(b".");
        (!is_hidden).then(|| (entry.path(), (found.ino(), found.ctime(), found.ctime_nsec())))
    };
    entries.filter_map(socket).collect()
}

/// Retries until the plugin is registered, since it may still be starting, or turns out to be unsupported.
async fn register_with_retries(handlers: PluginHandlers, socket: PathBuf) {
    let mut failures = 0;
    let mut streak = FailureStreak::default();
    while let Err(error) = register(&handlers, &socket).await {
        failures += 1;
        if matches!(error, PluginError::Unsupported(_)) {
            return tracing::warn!(socket = %socket.display(), %error, "failed to register plugin");
        }
        log_retry!(streak, socket = %socket.display(), failures, %error, "failed to register plugin; check its log");
        tokio::time::sleep(retry_delay(failures)).await;
    }
}

async fn register(handlers: &PluginHandlers, socket: &Path) -> Result<(), PluginError> {
    let mut client = RegistrationClient::new(channel(socket));
    let socket_name = socket.display().to_string();
    let info =
        call(&socket_name, "GetInfo", REGISTRATION_TIMEOUT, client.get_info(Request::new(InfoRequest {}))).await?;
    let plugin = PluginInfo { kind: info.r#type, name: info.name, versions: info.supported_versions };
    // A plugin that names no endpoint serves everything on its registration socket.
    let endpoint = Some(info.endpoint.trim_start_matches("unix://")).filter(|endpoint| !endpoint.is_empty());
    let result = handlers.accept(&plugin, endpoint.map_or(socket, Path::new), socket).await;
    let error = result.as_ref().err().map(PluginError::to_string).unwrap_or_default();
    let status = RegistrationStatus { plugin_registered: result.is_ok(), error };
    let notification = client.notify_registration_status(Request::new(status));
    call(&socket_name, "NotifyRegistrationStatus", REGISTRATION_TIMEOUT, notification).await?;
    result
}

impl PluginHandlers {
    /// Registers a plugin whose endpoint is `endpoint`.
    async fn accept(&self, plugin: &PluginInfo, endpoint: &Path, socket: &Path) -> Result<(), PluginError> {
        match check(plugin)? {
            PluginType::Storage => self.storage.register(&plugin.name, endpoint, socket).await,
            PluginType::Devices(service) => {
                tracing::info!(driver = plugin.name, ?service, "DRA driver registered");
                self.devices.put(socket, device_claims::Driver::new(&plugin.name, service, endpoint));
                Ok(())
            }
            PluginType::Resource => {
                let result = self.resources.register_discovered(&plugin.name, endpoint).await;
                result.map_err(|status| PluginError::Devices(Box::new(status)))
            }
        }
    }
}
