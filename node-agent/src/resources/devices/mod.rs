//! Devices managed by vendor device plugins, such as GPUs.
//!
//! Plugins run in pods or next to the agent and implement the Kubernetes device plugin API.
//! [`xebec_node_plan::resources::devices`] decides which devices a container gets; this module calls the plugins. Each allocation
//! is stored with its container in the runtime, so a restarted agent can recover it.
//!
//! ```text
//! plugin_watcher ───────────┐
//! plugin ── Register ──▶ Registrar ── ListAndWatch ──▶ Devices ── amounts ──▶ Uplink
//!                                                        ▲
//!                        steps::start ── allocate ───────┴── Allocate, PreStartContainer ──▶ plugin
//! ```

#[cfg(test)]
pub(crate) mod fake;
mod plugin;
mod registrar;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use k8s_openapi::api::core::v1::{Container, PodSpec};
use plugin::Plugin;
pub(crate) use registrar::{Registrar, clear};
use xebec_node_host::clock::now;
use xebec_node_plan::resources::devices::{
    Candidates, Device, DeviceAllocations, DeviceChoice, DeviceCounts, DeviceGrant, DeviceGrants, DeviceRequest,
    DeviceShortage, Inventory, LocatedDevice, choose, device_requests,
};
use xebec_node_plan::unix_millis::UnixMillis;

use crate::containerd::ContainerInfo;

/// If a container cannot get its devices within this time, its pod is evicted so that a replacement can be scheduled
/// elsewhere.
const ALLOCATION_TIMEOUT: Duration = Duration::from_secs(300);

/// Device allocation for a container failed.
#[derive(Debug, thiserror::Error)]
pub enum DeviceError {
    /// Not enough devices are available.
    #[error(transparent)]
    Shortage(#[from] DeviceShortage),
    /// The plugin returned an error.
    #[error("{call} failed in the device plugin of {resource}: {}", .status.message())]
    Refused { resource: String, call: &'static str, status: Box<tonic::Status> },
    /// The plugin call timed out.
    #[error("{call} timed out in the device plugin of {resource}")]
    Silent { resource: String, call: &'static str },
    /// The plugin's Allocate response has no entry for the container.
    #[error("the device plugin of {0} returned an empty Allocate response")]
    Mute(String),
}

/// The node's devices and their allocations.
#[derive(Default)]
pub struct Devices(Mutex<DeviceState>);

#[derive(Default)]
struct DeviceState {
    inventory: Inventory,
    allocations: DeviceAllocations,
    /// Plugins by resource, including disconnected ones, which may come back.
    plugins: BTreeMap<String, Plugin>,
    /// Containers that cannot get their devices, by pod UID and name, with the time and reason of the first failure.
    waiting: BTreeMap<(String, String), (UnixMillis, String)>,
    /// Handles plugin registration while the agent runs.
    registrar: Weak<Registrar>,
}

impl Devices {
    /// Restores the allocation that an earlier agent process made for an existing container.
    pub fn restore(&self, container: &ContainerInfo) {
        if let Some(owner) = &container.owner {
            let granted = container.hardware.devices.clone();
            self.lock().allocations.adopt(&owner.pod_uid, &owner.container, granted);
        }
    }

    /// Allocates devices to a container that is about to start. A restarted container keeps its previous devices.
    pub async fn allocate_for_container(
        &self,
        uid: &str,
        spec: &PodSpec,
        container: &Container,
    ) -> Result<DeviceGrants, DeviceError> {
        let wanted = device_requests(&self.lock().inventory, uid, spec, container);
        let result = self.allocate_all(wanted).await;
        let mut state = self.lock();
        let key = (uid.to_owned(), container.name.clone());
        match &result {
            Ok(_) => drop(state.waiting.remove(&key)),
            Err(error) => _ = state.waiting.entry(key).or_insert_with(|| (now(), error.to_string())),
        }
        result
    }

    async fn allocate_all(&self, wanted: Vec<DeviceRequest>) -> Result<DeviceGrants, DeviceError> {
        let mut granted = DeviceGrants::new();
        for request in wanted {
            let choice = self.change(|inventory, allocations| choose(inventory, allocations, &request))?;
            let grant = match choice {
                DeviceChoice::Kept(grant) => grant,
                DeviceChoice::Open(open) => self.allocate(&request, &open).await?,
            };
            if let Some(plugin) = self.plugin(&request) {
                plugin.pre_start(&grant.ids).await?;
            }
            granted.insert(request.resource, grant);
        }
        Ok(granted)
    }

    async fn allocate(&self, wanted: &DeviceRequest, open: &Candidates) -> Result<DeviceGrant, DeviceError> {
        let plugin = self.plugin(wanted).ok_or_else(|| DeviceShortage::Plugin(wanted.resource.clone()))?;
        let preferred = plugin.preferred(open).await;
        // Other containers may have taken devices during the GetPreferredAllocation call.
        let ids = self.change(|inventory, allocations| allocations.reserve(inventory, wanted, &preferred))?;
        match plugin.allocate(&ids).await {
            Ok(access) => {
                let grant = DeviceGrant { ids, access: Some(access) };
                self.lock().allocations.assign(wanted, grant.clone());
                Ok(grant)
            }
            Err(error) => {
                self.lock().allocations.unassign(wanted);
                Err(error)
            }
        }
    }

    /// Runs `change` on the allocations under the lock.
    pub fn change<T>(&self, change: impl FnOnce(&Inventory, &mut DeviceAllocations) -> T) -> T {
        let DeviceState { inventory, allocations, .. } = &mut *self.lock();
        change(inventory, allocations)
    }

    /// Releases a pod's devices after its containers were deleted.
    pub fn release(&self, uid: &str) {
        let mut state = self.lock();
        state.allocations.release(uid);
        state.waiting.retain(|(pod, _), _| pod != uid);
    }

    /// Returns the devices allocated to a container.
    pub fn of_container(&self, uid: &str, container: &str) -> Vec<LocatedDevice> {
        let state = self.lock();
        let granted = state.allocations.granted(uid, container).into_iter().flatten();
        let named = granted.flat_map(|(resource, grant)| grant.ids.iter().map(move |id| (resource, id)));
        named.map(|(resource, id)| state.inventory.locate(resource, id)).collect()
    }

    /// Returns all healthy devices, whether or not they are allocated.
    pub fn healthy(&self) -> Vec<LocatedDevice> {
        self.lock().inventory.healthy().collect()
    }

    /// Returns the device counts per resource.
    pub(crate) fn amounts(&self, now: UnixMillis) -> BTreeMap<String, DeviceCounts> {
        self.lock().inventory.counts(now)
    }

    /// Returns the pods whose wait for devices has timed out, with the reason. Each is returned only once.
    pub(crate) fn timed_out(&self, now: UnixMillis) -> BTreeMap<String, String> {
        let mut timed_out = BTreeMap::new();
        self.lock().waiting.retain(|(uid, _), (since, reason)| {
            let keep_waiting = now.since(*since) <= ALLOCATION_TIMEOUT;
            if !keep_waiting {
                timed_out.insert(uid.clone(), std::mem::take(reason));
            }
            keep_waiting
        });
        timed_out
    }

    /// Registers a plugin that was discovered in the plugin registry directory and listens at this socket.
    pub(crate) async fn register_discovered(&self, resource: &str, socket: &Path) -> Result<(), tonic::Status> {
        let registrar = self.lock().registrar.upgrade();
        let registrar = registrar
            .ok_or_else(|| tonic::Status::unavailable("the node is not accepting device plugin registrations"))?;
        registrar.register_plugin(resource, socket).await
    }

    /// Sets the registrar that handles plugin registration.
    fn set_registrar(&self, registrar: &Arc<Registrar>) {
        self.lock().registrar = Arc::downgrade(registrar);
    }

    /// Records that a device plugin manages this resource.
    fn add_resource(&self, resource: &str) {
        self.lock().inventory.register(resource, now());
    }

    fn register(&self, resource: &str, plugin: Plugin) {
        self.lock().plugins.insert(resource.to_owned(), plugin);
    }

    fn update_devices(&self, resource: &str, devices: BTreeMap<String, Device>) {
        self.lock().inventory.list(resource, devices);
    }

    fn mark_disconnected(&self, resource: &str) {
        self.lock().inventory.disconnect(resource, now());
    }

    fn plugin(&self, wanted: &DeviceRequest) -> Option<Plugin> {
        self.lock().plugins.get(&wanted.resource).cloned()
    }

    fn lock(&self) -> MutexGuard<'_, DeviceState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
