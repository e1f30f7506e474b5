//! gRPC client for the Node service of one CSI driver.

use std::path::Path;
use std::time::Duration;

use tonic::transport::Channel;
use tonic::{Request, Response, Status};
use xebec_node_plan::storage::csi::plugin::NodeInfo;
use xebec_node_plan::storage::csi::request::{DriverVolume, Expansion};
use xebec_proto::csi::access_mode::Mode;
use xebec_proto::csi::node_client::NodeClient;
use xebec_proto::csi::node_service_capability::rpc;
use xebec_proto::csi::{
    AccessMode, BlockVolume, CapacityRange, MountVolume, NodeExpandVolumeRequest, NodeGetCapabilitiesRequest,
    NodeGetInfoRequest, NodeGetVolumeStatsRequest, NodePublishVolumeRequest, NodeStageVolumeRequest,
    NodeUnpublishVolumeRequest, NodeUnstageVolumeRequest, VolumeCapability, VolumeUsage,
};

use super::CsiError;
use crate::plugins::{CallError, REGISTRATION_TIMEOUT, call, timed};
use crate::unix_socket::channel;

/// The same timeout as the kubelet's: some drivers format a disk during a call.
const CALL_TIMEOUT: Duration = Duration::from_secs(120);

/// A client of a registered driver. Cheap to clone; reconnects after the driver restarts.
#[derive(Clone, Debug)]
pub(super) struct DriverClient {
    client: NodeClient<Channel>,
    name: String,
    /// The optional RPCs that the driver supports.
    capabilities: Vec<rpc::Type>,
}

impl DriverClient {
    /// Connects to the driver at this socket and queries its node info and capabilities.
    pub(super) async fn connect(name: &str, socket: &Path) -> Result<(DriverClient, NodeInfo), CallError> {
        let mut client = NodeClient::new(channel(socket));
        let node = node_info(name, &mut client).await?;
        let pending = client.node_get_capabilities(Request::new(NodeGetCapabilitiesRequest {}));
        let response = call(name, "NodeGetCapabilities", REGISTRATION_TIMEOUT, pending).await?;
        let capabilities =
            response.capabilities.iter().filter_map(|capability| Some(capability.rpc.as_ref()?.r#type())).collect();
        Ok((DriverClient { client, name: name.to_owned(), capabilities }, node))
    }

    /// Queries the driver's current node info.
    pub(super) async fn node(&self) -> Result<NodeInfo, CallError> {
        node_info(&self.name, &mut self.client.clone()).await
    }

    /// Whether the driver stages a volume once for all pods on the node.
    pub(super) fn supports_staging(&self) -> bool {
        self.supports(rpc::Type::StageUnstageVolume)
    }

    /// Whether the driver applies the pod's `fsGroup` itself.
    pub(super) fn supports_mount_group(&self) -> bool {
        self.supports(rpc::Type::VolumeMountGroup)
    }

    /// Whether the driver supports `NodeExpandVolume`.
    pub(super) fn supports_expansion(&self) -> bool {
        self.supports(rpc::Type::ExpandVolume)
    }

    /// Whether the driver supports `NodeGetVolumeStats`.
    pub(super) fn supports_stats(&self) -> bool {
        self.supports(rpc::Type::GetVolumeStats)
    }

    fn supports(&self, rpc_type: rpc::Type) -> bool {
        self.capabilities.contains(&rpc_type)
    }

    /// Stages the volume at `path`, for all pods on the node.
    pub(super) async fn stage(&self, volume: &DriverVolume, path: &Path) -> Result<(), CsiError> {
        let request = NodeStageVolumeRequest {
            volume_id: volume.handle.clone(),
            publish_context: volume.attachment.clone().unwrap_or_default(),
            staging_target_path: text(path),
            volume_capability: Some(self.capability(volume)),
            secrets: volume.stage_secrets.0.clone(),
            volume_context: volume.context.clone(),
        };
        let mut client = self.client.clone();
        self.await_call("NodeStageVolume", client.node_stage_volume(timed(request, CALL_TIMEOUT))).await
    }

    /// Publishes the volume at `target`, for one pod.
    pub(super) async fn publish(
        &self,
        volume: &DriverVolume,
        staged: Option<&Path>,
        target: &Path,
    ) -> Result<(), CsiError> {
        let request = NodePublishVolumeRequest {
            volume_id: volume.handle.clone(),
            publish_context: volume.attachment.clone().unwrap_or_default(),
            staging_target_path: staged.map(text).unwrap_or_default(),
            target_path: text(target),
            volume_capability: Some(self.capability(volume)),
            readonly: volume.read_only,
            secrets: volume.publish_secrets.0.clone(),
            volume_context: volume.context.clone().into_iter().chain(volume.pod_context.0.clone()).collect(),
        };
        let mut client = self.client.clone();
        self.await_call("NodePublishVolume", client.node_publish_volume(timed(request, CALL_TIMEOUT))).await
    }

    /// Reverses [`DriverClient::publish`].
    pub(super) async fn unpublish(&self, handle: &str, target: &Path) -> Result<(), CsiError> {
        let request = NodeUnpublishVolumeRequest { volume_id: handle.to_owned(), target_path: text(target) };
        let mut client = self.client.clone();
        self.await_call("NodeUnpublishVolume", client.node_unpublish_volume(timed(request, CALL_TIMEOUT))).await
    }

    /// Reverses [`DriverClient::stage`].
    pub(super) async fn unstage(&self, handle: &str, path: &Path) -> Result<(), CsiError> {
        let request = NodeUnstageVolumeRequest { volume_id: handle.to_owned(), staging_target_path: text(path) };
        let mut client = self.client.clone();
        self.await_call("NodeUnstageVolume", client.node_unstage_volume(timed(request, CALL_TIMEOUT))).await
    }

    /// Expands the file system at `target` to the size of its volume.
    pub(super) async fn expand(
        &self,
        volume: &DriverVolume,
        growth: &Expansion,
        staged: Option<&Path>,
        target: &Path,
    ) -> Result<(), CsiError> {
        let request = NodeExpandVolumeRequest {
            volume_id: volume.handle.clone(),
            volume_path: text(target),
            capacity_range: Some(CapacityRange { required_bytes: growth.bytes, limit_bytes: 0 }),
            staging_target_path: staged.map(text).unwrap_or_default(),
            volume_capability: Some(self.capability(volume)),
            secrets: growth.secrets.0.clone(),
        };
        let mut client = self.client.clone();
        self.await_call("NodeExpandVolume", client.node_expand_volume(timed(request, CALL_TIMEOUT))).await
    }

    /// Returns the usage of the volume published at `target`.
    pub(super) async fn usage(
        &self,
        handle: &str,
        staged: Option<&Path>,
        target: &Path,
    ) -> Result<Vec<VolumeUsage>, CsiError> {
        let request = Request::new(NodeGetVolumeStatsRequest {
            volume_id: handle.to_owned(),
            volume_path: text(target),
            staging_target_path: staged.map(text).unwrap_or_default(),
        });
        let mut client = self.client.clone();
        let response =
            call(&self.name, "NodeGetVolumeStats", REGISTRATION_TIMEOUT, client.node_get_volume_stats(request));
        Ok(response.await?.usage)
    }

    /// Awaits a call and discards its response.
    async fn await_call<T>(
        &self,
        name: &'static str,
        response: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<(), CsiError> {
        call(&self.name, name, CALL_TIMEOUT, response).await?;
        Ok(())
    }

    /// Returns the volume's access type and access mode.
    fn capability(&self, volume: &DriverVolume) -> VolumeCapability {
        let group = volume.group.filter(|_| self.supports_mount_group()).map(|group| group.to_string());
        let mount = MountVolume {
            fs_type: volume.fs_type.clone(),
            mount_flags: volume.mount_options.clone(),
            volume_mount_group: group.unwrap_or_default(),
        };
        let mode = access_mode(&volume.access_mode, self.supports(rpc::Type::SingleNodeMultiWriter));
        VolumeCapability {
            block: volume.is_block.then_some(BlockVolume {}),
            mount: (!volume.is_block).then_some(mount),
            access_mode: Some(AccessMode { mode: mode.into() }),
        }
    }
}

async fn node_info(driver: &str, client: &mut NodeClient<Channel>) -> Result<NodeInfo, CallError> {
    let pending = client.node_get_info(Request::new(NodeGetInfoRequest {}));
    let info = call(driver, "NodeGetInfo", REGISTRATION_TIMEOUT, pending).await?;
    let topology = info.accessible_topology.map(|topology| topology.segments).unwrap_or_default();
    Ok(NodeInfo { id: info.node_id, most_volumes: info.max_volumes_per_node, topology })
}

/// `supports_multi_writer` is whether the driver has the `SINGLE_NODE_MULTI_WRITER` capability.
fn access_mode(mode: &str, supports_multi_writer: bool) -> Mode {
    match (mode, supports_multi_writer) {
        ("ReadOnlyMany", _) => Mode::MultiNodeReaderOnly,
        ("ReadWriteMany", _) => Mode::MultiNodeMultiWriter,
        ("ReadWriteOncePod", true) => Mode::SingleNodeSingleWriter,
        (_, true) => Mode::SingleNodeMultiWriter,
        _ => Mode::SingleNodeWriter,
    }
}

fn text(path: &Path) -> String {
    path.display().to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn access_mode_mapping_depends_on_multi_writer_capability() {
        let csi_modes = |supports_multi_writer| {
            let modes = ["ReadWriteOnce", "ReadWriteOncePod", "ReadOnlyMany", "ReadWriteMany"];
            modes.map(|mode| access_mode(mode, supports_multi_writer))
        };
        let (single_node, multi_node) =
            (Mode::SingleNodeWriter, [Mode::MultiNodeReaderOnly, Mode::MultiNodeMultiWriter]);
        assert_eq!(csi_modes(false), [single_node, single_node, multi_node[0], multi_node[1]]);
        assert_eq!(
            csi_modes(true),
            [Mode::SingleNodeMultiWriter, Mode::SingleNodeSingleWriter, multi_node[0], multi_node[1]]
        );
    }
}
