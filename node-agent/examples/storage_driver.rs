//! An example CSI driver for testing nodes. Its volumes are directories, which it bind-mounts at the requested target
//! path.
//!
//! It runs in a privileged pod that mounts the node's kubelet directory at the same path with
//! `mountPropagation: Bidirectional`, and takes that path as its argument. A scenario in
//! `integration-tests/tests/cluster/` uses it.

use std::error::Error;
use std::io;
use std::path::{Path, PathBuf};

use nix::mount::{MntFlags, MsFlags, mount, umount2};
use tokio::net::UnixListener;
use tokio_stream::wrappers::UnixListenerStream;
use tonic::transport::Server;
use tonic::{Request, Response, Status};
use xebec_proto::csi::node_server::{Node, NodeServer};
use xebec_proto::csi::{
    NodeExpandVolumeRequest, NodeExpandVolumeResponse, NodeGetCapabilitiesRequest, NodeGetCapabilitiesResponse,
    NodeGetInfoRequest, NodeGetInfoResponse, NodeGetVolumeStatsRequest, NodeGetVolumeStatsResponse,
    NodePublishVolumeRequest, NodePublishVolumeResponse, NodeStageVolumeRequest, NodeStageVolumeResponse,
    NodeUnpublishVolumeRequest, NodeUnpublishVolumeResponse, NodeUnstageVolumeRequest, NodeUnstageVolumeResponse,
};
use xebec_proto::plugin_registration::registration_server::{Registration, RegistrationServer};
use xebec_proto::plugin_registration::{InfoRequest, PluginInfo, RegistrationStatus, RegistrationStatusResponse};

const NAME: &str = "directories.example.com";

#[derive(Clone)]
struct Driver {
    kubelet: PathBuf,
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let kubelet = std::env::args_os().nth(1).ok_or("missing the kubelet directory; usage: storage_driver DIR")?;
    let driver = Driver { kubelet: kubelet.into() };
    let socket = driver.socket();
    // A driver that was killed leaves its socket behind.
    std::fs::remove_file(&socket).or_else(|error| match error.kind() {
        io::ErrorKind::NotFound => Ok(()),
        _ => Err(error),
    })?;
    let incoming = UnixListenerStream::new(UnixListener::bind(socket)?);
    let server = Server::builder().add_service(RegistrationServer::new(driver.clone()));
    server.add_service(NodeServer::new(driver)).serve_with_incoming(incoming).await?;
    Ok(())
}

impl Driver {
    /// The socket for both plugin registration and CSI calls.
    fn socket(&self) -> PathBuf {
        self.kubelet.join("plugins_registry").join(format!("{NAME}.sock"))
    }

    /// The directory that holds a volume's data.
    fn volume_dir(&self, volume: &str) -> PathBuf {
        self.kubelet.join("plugins").join(NAME).join(volume)
    }
}

#[tonic::async_trait]
impl Registration for Driver {
    async fn get_info(&self, _: Request<InfoRequest>) -> Result<Response<PluginInfo>, Status> {
        Ok(Response::new(PluginInfo {
            r#type: "CSIPlugin".to_owned(),
            name: NAME.to_owned(),
            endpoint: self.socket().display().to_string(),
            supported_versions: vec!["1.0.0".to_owned()],
        }))
    }

    async fn notify_registration_status(
        &self,
        _: Request<RegistrationStatus>,
    ) -> Result<Response<RegistrationStatusResponse>, Status> {
        Ok(Response::new(RegistrationStatusResponse {}))
    }
}

fn unsupported<T>(operation: &str) -> Result<Response<T>, Status> {
    Err(Status::unimplemented(format!("this driver does not {operation}")))
}

#[tonic::async_trait]
impl Node for Driver {
    async fn node_get_info(&self, _: Request<NodeGetInfoRequest>) -> Result<Response<NodeGetInfoResponse>, Status> {
        Ok(Response::new(NodeGetInfoResponse { node_id: "here".to_owned(), ..NodeGetInfoResponse::default() }))
    }

    async fn node_get_capabilities(
        &self,
        _: Request<NodeGetCapabilitiesRequest>,
    ) -> Result<Response<NodeGetCapabilitiesResponse>, Status> {
        Ok(Response::new(NodeGetCapabilitiesResponse::default()))
    }

    async fn node_publish_volume(
        &self,
        request: Request<NodePublishVolumeRequest>,
    ) -> Result<Response<NodePublishVolumeResponse>, Status> {
        let publish = request.into_inner();
        let (volume_dir, target) = (self.volume_dir(&publish.volume_id), Path::new(&publish.target_path));
        std::fs::create_dir_all(&volume_dir)?;
        std::fs::create_dir_all(target)?;
        mount(Some(&volume_dir), target, None::<&str>, MsFlags::MS_BIND, None::<&str>).map_err(io::Error::from)?;
        Ok(Response::new(NodePublishVolumeResponse {}))
    }

    async fn node_unpublish_volume(
        &self,
        request: Request<NodeUnpublishVolumeRequest>,
    ) -> Result<Response<NodeUnpublishVolumeResponse>, Status> {
        let target = request.into_inner().target_path;
        umount2(target.as_str(), MntFlags::MNT_DETACH).map_err(io::Error::from)?;
        std::fs::remove_dir(target)?;
        Ok(Response::new(NodeUnpublishVolumeResponse {}))
    }

    async fn node_stage_volume(
        &self,
        _: Request<NodeStageVolumeRequest>,
    ) -> Result<Response<NodeStageVolumeResponse>, Status> {
        unsupported("stage volumes")
    }

    async fn node_unstage_volume(
        &self,
        _: Request<NodeUnstageVolumeRequest>,
    ) -> Result<Response<NodeUnstageVolumeResponse>, Status> {
        unsupported("stage volumes")
    }

    async fn node_get_volume_stats(
        &self,
        _: Request<NodeGetVolumeStatsRequest>,
    ) -> Result<Response<NodeGetVolumeStatsResponse>, Status> {
        unsupported("measure volumes")
    }

    async fn node_expand_volume(
        &self,
        _: Request<NodeExpandVolumeRequest>,
    ) -> Result<Response<NodeExpandVolumeResponse>, Status> {
        unsupported("expand volumes")
    }
}
