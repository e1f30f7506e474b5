//! A storage driver for tests, and the file by which the kernel would say what is mounted. Volumes are directories that the driver makes and
//! writes into that file, and it remembers what it was asked.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use tonic::transport::Server;
use tonic::{Request, Response, Status};
use xebec_node_plan::csi::directories::Directories;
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

use crate::plugins::double::{Served, announce, serve};

/// How the driver answers what it is asked for volumes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Mood {
    /// It does it.
    #[default]
    Willing,
    /// It says no.
    Refusing,
    /// It never answers who wants to have a volume. Who gives one back is answered.
    Hanging,
    /// It says that it has done it, and has done nothing.
    Lying,
}

/// One driver at a time changes what is mounted.
static MOUNTING: Mutex<()> = Mutex::new(());

/// What is mounted on the node whose data directory this is.
pub(crate) fn mounts(data_dir: &Path) -> PathBuf {
    let file = data_dir.join("mounts");
    let _is_there = std::fs::OpenOptions::new().create(true).append(true).open(&file).unwrap();
    file
}

#[derive(Default)]
struct DriverState {
    log: Vec<String>,
    mood: Mood,
    /// How many volumes the node can have; 0: it does not say.
    room: i64,
}

/// See the module's documentation. All clones are the same driver.
#[derive(Clone)]
pub(crate) struct DriverDouble {
    name: String,
    own_socket: PathBuf,
    registration: PathBuf,
    mounts: PathBuf,
    told: Arc<Mutex<DriverState>>,
}

impl DriverDouble {
    /// A driver of this name on the node whose data directory this is.
    pub(crate) fn new(data_dir: &Path, name: &str) -> DriverDouble {
        let directories = Directories::new(&data_dir.join("kubelet"));
        DriverDouble {
            name: name.to_owned(),
            own_socket: directories.plugins().join(name).join("csi.sock"),
            registration: directories.registry().join(format!("{name}-reg.sock")),
            mounts: mounts(data_dir),
            told: Arc::default(),
        }
    }

    /// Starts it. It ends when what this gives is dropped.
    pub(crate) fn start(&self) -> [Served; 2] {
        let node = Server::builder().add_service(NodeServer::new(self.clone()));
        let plugin = PluginInfo {
            r#type: "CSIPlugin".to_owned(),
            name: self.name.clone(),
            endpoint: self.own_socket.display().to_string(),
            supported_versions: vec!["1.0.0".to_owned()],
        };
        [serve(&self.own_socket, node), announce(&self.registration, plugin)]
    }

    pub(crate) fn set_mood(&self, mood: Mood) {
        self.told.lock().unwrap().mood = mood;
    }

    pub(crate) fn set_room(&self, volumes: i64) {
        self.told.lock().unwrap().room = volumes;
    }

    /// What it was asked for volumes.
    pub(crate) fn log(&self) -> Vec<String> {
        self.told.lock().unwrap().log.clone()
    }

    fn hear(&self, asked: String) -> Mood {
        let mut told = self.told.lock().unwrap();
        told.log.push(asked);
        told.mood
    }

    async fn give(&self, asked: String, path: &str) -> Result<(), Status> {
        match self.hear(asked) {
            Mood::Willing => {
                std::fs::create_dir_all(path)?;
                self.set_mounted(path, true);
                Ok(())
            }
            Mood::Refusing => Err(Status::internal("the disk is on fire")),
            Mood::Hanging => std::future::pending().await,
            Mood::Lying => Ok(()),
        }
    }

    fn take_back(&self, asked: String, path: &str) {
        if self.hear(asked) != Mood::Lying {
            self.set_mounted(path, false);
        }
    }

    pub(crate) fn set_mounted(&self, path: &str, is_mounted: bool) {
        let _turn = MOUNTING.lock().unwrap();
        let real = std::fs::canonicalize(path).unwrap_or_else(|_| path.into());
        let line = format!("1 1 0:1 / {} rw shared:1 - double double rw\n", real.display());
        let others = std::fs::read_to_string(&self.mounts).unwrap().replace(&line, "");
        let new = self.mounts.with_extension("new");
        std::fs::write(&new, if is_mounted { others + &line } else { others }).unwrap();
        std::fs::rename(new, &self.mounts).unwrap();
    }
}

/// The pod that a path is for.
fn pod(target: &str) -> String {
    let path = Path::new(target);
    let uid = path.iter().skip_while(|part| *part != "pods").nth(1);
    uid.unwrap_or_default().to_string_lossy().into_owned()
}

#[tonic::async_trait]
impl Node for DriverDouble {
    async fn node_get_info(&self, _: Request<NodeGetInfoRequest>) -> Result<Response<NodeGetInfoResponse>, Status> {
        let max_volumes_per_node = self.told.lock().unwrap().room;
        let node_id = "n1".to_owned();
        Ok(Response::new(NodeGetInfoResponse { node_id, max_volumes_per_node, ..NodeGetInfoResponse::default() }))
    }

    async fn node_get_capabilities(
        &self,
        _: Request<NodeGetCapabilitiesRequest>,
    ) -> Result<Response<NodeGetCapabilitiesResponse>, Status> {
        let abilities = [rpc::Type::StageUnstageVolume, rpc::Type::ExpandVolume, rpc::Type::GetVolumeStats];
        let capability = |one: rpc::Type| NodeServiceCapability { rpc: Some(Rpc { r#type: one.into() }) };
        Ok(Response::new(NodeGetCapabilitiesResponse { capabilities: abilities.map(capability).into() }))
    }

    async fn node_stage_volume(
        &self,
        request: Request<NodeStageVolumeRequest>,
    ) -> Result<Response<NodeStageVolumeResponse>, Status> {
        let asked = request.into_inner();
        self.give(format!("stage {}", asked.volume_id), &asked.staging_target_path).await?;
        Ok(Response::new(NodeStageVolumeResponse {}))
    }

    async fn node_unstage_volume(
        &self,
        request: Request<NodeUnstageVolumeRequest>,
    ) -> Result<Response<NodeUnstageVolumeResponse>, Status> {
        let asked = request.into_inner();
        self.take_back(format!("unstage {}", asked.volume_id), &asked.staging_target_path);
        Ok(Response::new(NodeUnstageVolumeResponse {}))
    }

    async fn node_publish_volume(
        &self,
        request: Request<NodePublishVolumeRequest>,
    ) -> Result<Response<NodePublishVolumeResponse>, Status> {
        let asked = request.into_inner();
        let said = format!("publish {} {}", asked.volume_id, pod(&asked.target_path));
        self.give(said, &asked.target_path).await?;
        Ok(Response::new(NodePublishVolumeResponse {}))
    }

    async fn node_unpublish_volume(
        &self,
        request: Request<NodeUnpublishVolumeRequest>,
    ) -> Result<Response<NodeUnpublishVolumeResponse>, Status> {
        let asked = request.into_inner();
        self.take_back(format!("unpublish {} {}", asked.volume_id, pod(&asked.target_path)), &asked.target_path);
        Ok(Response::new(NodeUnpublishVolumeResponse {}))
    }

    async fn node_get_volume_stats(
        &self,
        request: Request<NodeGetVolumeStatsRequest>,
    ) -> Result<Response<NodeGetVolumeStatsResponse>, Status> {
        // Of a kibibyte, each file takes a byte.
        let used = std::fs::read_dir(request.into_inner().volume_path)?.map(|_| 1).sum();
        let usage = vec![VolumeUsage { unit: Unit::Bytes.into(), total: 1024, used, available: 1024 - used }];
        let mut answer = NodeGetVolumeStatsResponse::default();
        answer.usage.extend(usage);
        Ok(Response::new(answer))
    }

    async fn node_expand_volume(
        &self,
        request: Request<NodeExpandVolumeRequest>,
    ) -> Result<Response<NodeExpandVolumeResponse>, Status> {
        let asked = request.into_inner();
        let bytes = asked.capacity_range.unwrap_or_default().required_bytes;
        self.give(format!("grow {} to {bytes}", asked.volume_id), &asked.volume_path).await?;
        Ok(Response::new(NodeExpandVolumeResponse { capacity_bytes: bytes }))
    }
}
