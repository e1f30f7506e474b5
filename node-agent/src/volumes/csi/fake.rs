//! A fake CSI driver and mount table for tests. The driver creates volumes as directories, lists them in the fake mount
//! table and records its calls.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use tonic::transport::Server;
use tonic::{Request, Response, Status};
use xebec_node_plan::storage::csi::directories::KubeletDirectories;
use xebec_proto::csi::node_server::{Node, NodeServer};
use xebec_proto::csi::node_service_capability::{Rpc, rpc};
use xebec_proto::csi::volume_usage::Unit;
use xebec_proto::csi::{
    NodeExpandVolumeRequest, NodeExpandVolumeResponse, NodeGetCapabilitiesRequest, NodeGetCapabilitiesResponse,
    NodeGetInfoRequest, NodeGetInfoResponse, NodeGetVolumeStatsRequest, NodeGetVolumeStatsResponse,
    NodePublishVolumeRequest, NodePublishVolumeResponse, NodeServiceCapability, NodeStageVolumeRequest,
    NodeStageVolumeResponse, NodeUnpublishVolumeRequest, NodeUnpublishVolumeResponse, NodeUnstageVolumeRequest,
    NodeUnstageVolumeResponse, VolumeUsage,
};
use xebec_proto::plugin_registration::PluginInfo;

use crate::plugins::fake::{SocketServer, serve, serve_registration};

/// How the driver responds to volume calls.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Behavior {
    /// Performs the operation.
    #[default]
    Succeed,
    /// Returns an error.
    Fail,
    /// Never responds to stage, publish or expand calls. Unstage and unpublish succeed.
    Hang,
    /// Reports success without doing anything.
    FalseSuccess,
}

/// Serializes changes to the mount table.
static MOUNT_TABLE_LOCK: Mutex<()> = Mutex::new(());

/// Returns the fake mount table of the node with this data directory.
pub(crate) fn mounts(data_dir: &Path) -> PathBuf {
    let file = data_dir.join("mounts");
    let _created = std::fs::OpenOptions::new().create(true).append(true).open(&file).unwrap();
    file
}

#[derive(Default)]
struct DriverState {
    log: Vec<String>,
    behavior: Behavior,
    /// The node's volume limit; 0 means none is reported.
    volume_limit: i64,
}

/// A fake CSI driver. Clones share the same state.
#[derive(Clone)]
pub(crate) struct FakeDriver {
    name: String,
    endpoint: PathBuf,
    registration: PathBuf,
    mounts: PathBuf,
    state: Arc<Mutex<DriverState>>,
}

impl FakeDriver {
    /// Creates a driver on the node with this data directory.
    pub(crate) fn new(data_dir: &Path, name: &str) -> FakeDriver {
        let directories = KubeletDirectories::new(&data_dir.join("kubelet"));
        FakeDriver {
            name: name.to_owned(),
            endpoint: directories.plugins().join(name).join("csi.sock"),
            registration: directories.registry().join(format!("{name}-reg.sock")),
            mounts: mounts(data_dir),
            state: Arc::default(),
        }
    }

    /// Starts the driver. It stops when the returned value is dropped.
    pub(crate) fn start(&self) -> [SocketServer; 2] {
        let node = Server::builder().add_service(NodeServer::new(self.clone()));
        let plugin = PluginInfo {
            r#type: "CSIPlugin".to_owned(),
            name: self.name.clone(),
            endpoint: self.endpoint.display().to_string(),
            supported_versions: vec!["1.0.0".to_owned()],
        };
        [serve(&self.endpoint, node), serve_registration(&self.registration, plugin)]
    }

    pub(crate) fn set_behavior(&self, behavior: Behavior) {
        self.state.lock().unwrap().behavior = behavior;
    }

    pub(crate) fn set_volume_limit(&self, volumes: i64) {
        self.state.lock().unwrap().volume_limit = volumes;
    }

    /// Returns the volume calls received so far.
    pub(crate) fn log(&self) -> Vec<String> {
        self.state.lock().unwrap().log.clone()
    }

    fn record(&self, call: String) -> Behavior {
        let mut state = self.state.lock().unwrap();
        state.log.push(call);
        state.behavior
    }

    async fn handle_mount(&self, call: String, path: &str) -> Result<(), Status> {
        match self.record(call) {
            Behavior::Succeed => {
                std::fs::create_dir_all(path)?;
                self.set_mounted(path, true);
                Ok(())
            }
            Behavior::Fail => Err(Status::internal("the disk is on fire")),
            Behavior::Hang => std::future::pending().await,
            Behavior::FalseSuccess => Ok(()),
        }
    }

    fn handle_unmount(&self, call: String, path: &str) {
        if self.record(call) != Behavior::FalseSuccess {
            self.set_mounted(path, false);
        }
    }

    pub(crate) fn set_mounted(&self, path: &str, is_mounted: bool) {
        let _guard = MOUNT_TABLE_LOCK.lock().unwrap();
        let real = std::fs::canonicalize(path).unwrap_or_else(|_| path.into());
        let line = format!("1 1 0:1 / {} rw shared:1 - double double rw\n", real.display());
        let others = std::fs::read_to_string(&self.mounts).unwrap().replace(&line, "");
        let new = self.mounts.with_extension("new");
        std::fs::write(&new, if is_mounted { others + &line } else { others }).unwrap();
        std::fs::rename(new, &self.mounts).unwrap();
    }
}

/// Returns the pod UID in a target path.
fn pod(target: &str) -> String {
    let path = Path::new(target);
    let uid = path.iter().skip_while(|part| *part != "pods").nth(1);
    uid.unwrap_or_default().to_string_lossy().into_owned()
}

#[tonic::async_trait]
impl Node for FakeDriver {
    async fn node_get_info(&self, _: Request<NodeGetInfoRequest>) -> Result<Response<NodeGetInfoResponse>, Status> {
        let max_volumes_per_node = self.state.lock().unwrap().volume_limit;
        let node_id = "n1".to_owned();
        Ok(Response::new(NodeGetInfoResponse { node_id, max_volumes_per_node, ..NodeGetInfoResponse::default() }))
    }

    async fn node_get_capabilities(
        &self,
        _: Request<NodeGetCapabilitiesRequest>,
    ) -> Result<Response<NodeGetCapabilitiesResponse>, Status> {
        let supported = [rpc::Type::StageUnstageVolume, rpc::Type::ExpandVolume, rpc::Type::GetVolumeStats];
        let capability = |rpc_type: rpc::Type| NodeServiceCapability { rpc: Some(Rpc { r#type: rpc_type.into() }) };
        Ok(Response::new(NodeGetCapabilitiesResponse { capabilities: supported.map(capability).into() }))
    }

    async fn node_stage_volume(
        &self,
        request: Request<NodeStageVolumeRequest>,
    ) -> Result<Response<NodeStageVolumeResponse>, Status> {
        let call = request.into_inner();
        self.handle_mount(format!("stage {}", call.volume_id), &call.staging_target_path).await?;
        Ok(Response::new(NodeStageVolumeResponse {}))
    }

    async fn node_unstage_volume(
        &self,
        request: Request<NodeUnstageVolumeRequest>,
    ) -> Result<Response<NodeUnstageVolumeResponse>, Status> {
        let call = request.into_inner();
        self.handle_unmount(format!("unstage {}", call.volume_id), &call.staging_target_path);
        Ok(Response::new(NodeUnstageVolumeResponse {}))
    }

    async fn node_publish_volume(
        &self,
        request: Request<NodePublishVolumeRequest>,
    ) -> Result<Response<NodePublishVolumeResponse>, Status> {
        let call = request.into_inner();
        let log_entry = format!("publish {} {}", call.volume_id, pod(&call.target_path));
        self.handle_mount(log_entry, &call.target_path).await?;
        Ok(Response::new(NodePublishVolumeResponse {}))
    }

    async fn node_unpublish_volume(
        &self,
        request: Request<NodeUnpublishVolumeRequest>,
    ) -> Result<Response<NodeUnpublishVolumeResponse>, Status> {
        let call = request.into_inner();
        self.handle_unmount(format!("unpublish {} {}", call.volume_id, pod(&call.target_path)), &call.target_path);
        Ok(Response::new(NodeUnpublishVolumeResponse {}))
    }

    async fn node_get_volume_stats(
        &self,
        request: Request<NodeGetVolumeStatsRequest>,
    ) -> Result<Response<NodeGetVolumeStatsResponse>, Status> {
        // The capacity is 1 KiB, and each file counts as one byte.
        let used = std::fs::read_dir(request.into_inner().volume_path)?.map(|_| 1).sum();
        let usage = vec![VolumeUsage { unit: Unit::Bytes.into(), total: 1024, used, available: 1024 - used }];
        let mut response = NodeGetVolumeStatsResponse::default();
        response.usage.extend(usage);
        Ok(Response::new(response))
    }

    async fn node_expand_volume(
        &self,
        request: Request<NodeExpandVolumeRequest>,
    ) -> Result<Response<NodeExpandVolumeResponse>, Status> {
        let call = request.into_inner();
        let bytes = call.capacity_range.unwrap_or_default().required_bytes;
        self.handle_mount(format!("grow {} to {bytes}", call.volume_id), &call.volume_path).await?;
        Ok(Response::new(NodeExpandVolumeResponse { capacity_bytes: bytes }))
    }
}
