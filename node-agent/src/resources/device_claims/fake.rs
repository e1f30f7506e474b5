//! A fake DRA driver for tests. It returns one CDI device per claim and records its calls.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tonic::transport::Server;
use tonic::transport::server::Router;
use tonic::{Request, Response, Status};
use xebec_node_plan::storage::csi::directories::KubeletDirectories;
use xebec_proto::dra::v1::dra_plugin_server::{DraPlugin, DraPluginServer};
use xebec_proto::dra::v1::{
    Claim, Device, PrepareRequest, PrepareResponse, Prepared, UnprepareRequest, UnprepareResponse, Unprepared,
};
use xebec_proto::dra::v1beta1::dra_plugin_server::{DraPlugin as OlderPlugin, DraPluginServer as OlderServer};
use xebec_proto::plugin_registration::PluginInfo;
use xebec_test_support::wait;

use crate::plugins::fake::{SocketServer, serve, serve_registration};

/// Generous timeout for waits on a loaded machine.
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// How the driver responds to prepare calls. Unprepare calls always succeed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Behavior {
    /// Prepares the devices.
    #[default]
    Succeed,
    /// Returns an error.
    Fail,
    /// Omits the claim from the response.
    SkipClaim,
    /// Never responds.
    Hang,
}

#[derive(Default)]
struct DriverState {
    log: Vec<String>,
    behavior: Behavior,
}

/// A fake DRA driver. Clones share the same state.
#[derive(Clone)]
pub(crate) struct FakeDriver {
    name: String,
    endpoint: PathBuf,
    registration: PathBuf,
    state: Arc<Mutex<DriverState>>,
}

impl FakeDriver {
    /// Creates a driver on the node with this data directory.
    pub(crate) fn new(data_dir: &Path, name: &str) -> FakeDriver {
        let directories = KubeletDirectories::new(&data_dir.join("kubelet"));
        FakeDriver {
            name: name.to_owned(),
            endpoint: directories.plugins().join(name).join("dra.sock"),
            registration: directories.registry().join(format!("{name}-reg.sock")),
            state: Arc::default(),
        }
    }

    /// Starts the driver. It stops when the returned value is dropped.
    pub(crate) fn start(&self) -> [SocketServer; 2] {
        self.serve_and_register("v1.DRAPlugin", Server::builder().add_service(DraPluginServer::new(self.clone())))
    }

    /// Starts the driver with only the v1beta1 service.
    pub(crate) fn start_v1beta1(&self) -> [SocketServer; 2] {
        self.serve_and_register("v1beta1.DRAPlugin", Server::builder().add_service(OlderServer::new(self.clone())))
    }

    fn serve_and_register(&self, service: &str, router: Router) -> [SocketServer; 2] {
        let plugin = PluginInfo {
            r#type: "DRAPlugin".to_owned(),
            name: self.name.clone(),
            endpoint: self.endpoint.display().to_string(),
            supported_versions: vec![service.to_owned()],
        };
        [serve(&self.endpoint, router), serve_registration(&self.registration, plugin)]
    }

    pub(crate) fn set_behavior(&self, behavior: Behavior) {
        self.state.lock().unwrap().behavior = behavior;
    }

    /// Returns the calls received so far.
    pub(crate) fn log(&self) -> Vec<String> {
        self.state.lock().unwrap().log.clone()
    }

    /// Waits until exactly these calls have been received.
    pub(crate) async fn wait_for_calls(&self, expect: &[&str]) {
        assert!(
            wait::becomes_true_async(WAIT_TIMEOUT, || self.log() == expect).await,
            "expected {expect:?}, got {:?}",
            self.log()
        );
    }

    fn record(&self, call: &str, claim: &Claim) -> Behavior {
        let mut state = self.state.lock().unwrap();
        state.log.push(format!("{call} {}/{}", claim.namespace, claim.name));
        state.behavior
    }

    async fn prepare(&self, request: PrepareRequest) -> Result<Response<PrepareResponse>, Status> {
        let mut response = PrepareResponse::default();
        for claim in request.claims {
            let (devices, error) = match self.record("prepare", &claim) {
                Behavior::Succeed => (vec![device(&claim.name)], String::new()),
                Behavior::Fail => (Vec::new(), "the device is on fire".to_owned()),
                Behavior::SkipClaim => continue,
                Behavior::Hang => std::future::pending().await,
            };
            response.claims.insert(claim.uid, Prepared { devices, error });
        }
        Ok(Response::new(response))
    }

    fn unprepare(&self, request: UnprepareRequest) -> Response<UnprepareResponse> {
        let unprepare_claim = |claim: Claim| {
            self.record("unprepare", &claim);
            (claim.uid, Unprepared::default())
        };
        Response::new(UnprepareResponse { claims: request.claims.into_iter().map(unprepare_claim).collect() })
    }
}

fn device(claim: &str) -> Device {
    let cdi_names = vec![format!("example.com/device={claim}")];
    Device { requests: Vec::new(), pool: "n1".to_owned(), name: format!("of-{claim}"), cdi_names }
}

#[tonic::async_trait]
impl DraPlugin for FakeDriver {
    async fn node_prepare_resources(
        &self,
        request: Request<PrepareRequest>,
    ) -> Result<Response<PrepareResponse>, Status> {
        self.prepare(request.into_inner()).await
    }

    async fn node_unprepare_resources(
        &self,
        request: Request<UnprepareRequest>,
    ) -> Result<Response<UnprepareResponse>, Status> {
        Ok(self.unprepare(request.into_inner()))
    }
}

#[tonic::async_trait]
impl OlderPlugin for FakeDriver {
    async fn node_prepare_resources(
        &self,
        request: Request<PrepareRequest>,
    ) -> Result<Response<PrepareResponse>, Status> {
        self.prepare(request.into_inner()).await
    }

    async fn node_unprepare_resources(
        &self,
        request: Request<UnprepareRequest>,
    ) -> Result<Response<UnprepareResponse>, Status> {
        Ok(self.unprepare(request.into_inner()))
    }
}
