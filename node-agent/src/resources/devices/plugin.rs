//! gRPC client for one device plugin.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use tonic::transport::Channel;
use tonic::{Response, Status};
use xebec_node_plan::resources::devices::{Candidates, Device, DeviceAccess, DeviceNode, HostMount};
use xebec_proto::device_plugin::device_plugin_client::DevicePluginClient;
use xebec_proto::device_plugin::{
    self, AllocateRequest, ContainerAccess, ContainerDevices, ContainerPreference, DeviceList, DevicePluginOptions,
    Empty, PreStartContainerRequest, PreferredAllocationRequest,
};

use super::DeviceError;
use crate::unix_socket::channel;

/// Timeout for calls that only return information.
const QUERY_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for calls that may do work, such as resetting a device; the same as the kubelet's. A pod deleted during such
/// a call is stopped afterwards.
const OPERATION_TIMEOUT: Duration = Duration::from_secs(30);

/// A client of a registered plugin. Cheap to clone.
#[derive(Clone, Debug)]
pub(super) struct Plugin {
    client: DevicePluginClient<Channel>,
    resource: String,
    options: DevicePluginOptions,
}

impl Plugin {
    /// Connects to the plugin at this socket and queries its options.
    pub(super) async fn connect(resource: &str, socket: &Path) -> Result<Plugin, DeviceError> {
        let client = DevicePluginClient::new(channel(socket));
        let mut plugin = Plugin { client, resource: resource.to_owned(), options: DevicePluginOptions::default() };
        let mut client = plugin.client.clone();
        let pending = client.get_device_plugin_options(Empty {});
        plugin.options = plugin.call("GetDevicePluginOptions", QUERY_TIMEOUT, pending).await?;
        Ok(plugin)
    }

    /// Calls `on_update` with the full device list, initially and on every change, until the plugin disconnects.
    pub(super) async fn watch(&self, on_update: impl Fn(BTreeMap<String, Device>)) -> Result<(), Status> {
        let mut lists = self.client.clone().list_and_watch(Empty {}).await?.into_inner();
        while let Some(list) = lists.message().await? {
            on_update(devices(list));
        }
        Ok(())
    }

    /// Returns the plugin's preferred devices; empty if it has no preference or the call fails.
    pub(super) async fn preferred(&self, open: &Candidates) -> Vec<String> {
        if !self.options.get_preferred_allocation_available || !open.has_alternatives() {
            return Vec::new();
        }
        let available = open.must.union(&open.from).cloned().collect();
        let must_include = open.must.iter().cloned().collect();
        let size = i32::try_from(open.count).unwrap_or(i32::MAX);
        let container = ContainerPreference { available, must_include, size };
        let mut client = self.client.clone();
        let pending = client.get_preferred_allocation(PreferredAllocationRequest { containers: vec![container] });
        match self.call("GetPreferredAllocation", QUERY_TIMEOUT, pending).await {
            Ok(reply) => reply.containers.into_iter().next().unwrap_or_default().ids,
            Err(error) => {
                tracing::warn!(%error, "allocating devices without the plugin's preferred allocation");
                Vec::new()
            }
        }
    }

    /// Calls Allocate and returns what a container needs to use these devices.
    pub(super) async fn allocate(&self, ids: &BTreeSet<String>) -> Result<DeviceAccess, DeviceError> {
        let container = ContainerDevices { ids: ids.iter().cloned().collect() };
        let mut client = self.client.clone();
        let pending = client.allocate(AllocateRequest { containers: vec![container] });
        let reply = self.call("Allocate", OPERATION_TIMEOUT, pending).await?;
        let access = reply.containers.into_iter().next().map(access);
        access.ok_or_else(|| DeviceError::Mute(self.resource.clone()))
    }

    /// Calls PreStartContainer if the plugin requires it.
    pub(super) async fn pre_start(&self, ids: &BTreeSet<String>) -> Result<(), DeviceError> {
        if !self.options.pre_start_required {
            return Ok(());
        }
        let mut client = self.client.clone();
        let pending = client.pre_start_container(PreStartContainerRequest { ids: ids.iter().cloned().collect() });
        self.call("PreStartContainer", OPERATION_TIMEOUT, pending).await.map(drop)
    }

    /// Awaits a call with a timeout, and adds the resource and call name to any error.
    async fn call<T>(
        &self,
        call: &'static str,
        call_timeout: Duration,
        reply: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<T, DeviceError> {
        let resource = || self.resource.clone();
        match tokio::time::timeout(call_timeout, reply).await {
            Ok(Ok(response)) => Ok(response.into_inner()),
            Ok(Err(status)) => Err(DeviceError::Refused { resource: resource(), call, status: Box::new(status) }),
            Err(_) => Err(DeviceError::Silent { resource: resource(), call }),
        }
    }
}

fn devices(list: DeviceList) -> BTreeMap<String, Device> {
    let device = |reported: device_plugin::Device| {
        let nodes = reported.topology.into_iter().flat_map(|topology| topology.nodes);
        let numa_nodes = nodes.map(|node| node.id).collect();
        (reported.id, Device { healthy: reported.health == "Healthy", numa_nodes })
    };
    list.devices.into_iter().map(device).collect()
}

fn access(reported: ContainerAccess) -> DeviceAccess {
    let mount = |mount: device_plugin::Mount| HostMount {
        source: mount.host_path,
        destination: mount.container_path,
        read_only: mount.read_only,
    };
    let node = |node: device_plugin::DeviceNode| DeviceNode {
        source: node.host_path,
        destination: node.container_path,
        permissions: node.permissions,
    };
    DeviceAccess {
        env: reported.env,
        mounts: reported.mounts.into_iter().map(mount).collect(),
        nodes: reported.devices.into_iter().map(node).collect(),
        annotations: reported.annotations,
        cdi: reported.cdi_devices.into_iter().map(|device| device.name).collect(),
    }
}
