//! An example DRA driver for testing nodes. It advertises one fake device, a lamp: containers get an environment
//! variable and a file that contain its name.
//!
//! It runs in a pod that mounts the node's kubelet directory and `/var/run/cdi` at the same paths, and takes the
//! kubelet directory as its argument. `NODE_NAME` is the name of its node. Its ServiceAccount must be allowed to create
//! ResourceSlices and read ResourceClaims. A scenario in `integration-tests/tests/cluster/` uses it.

use std::error::Error;
use std::io;
use std::path::{Path, PathBuf};

use reqwest::{Client, Method, StatusCode};
use rustls::ClientConfig;
use serde_json::{Value, json};
use tokio::net::UnixListener;
use tokio_stream::wrappers::UnixListenerStream;
use tonic::transport::Server;
use tonic::{Request, Response, Status};
use xebec_proto::dra::v1::dra_plugin_server::{DraPlugin, DraPluginServer};
use xebec_proto::dra::v1::{
    Claim, Device, PrepareRequest, PrepareResponse, Prepared, UnprepareRequest, UnprepareResponse, Unprepared,
};
use xebec_proto::plugin_registration::registration_server::{Registration, RegistrationServer};
use xebec_proto::plugin_registration::{InfoRequest, PluginInfo, RegistrationStatus, RegistrationStatusResponse};
use xebec_proto::tls::{certificates, provider, roots};

const NAME: &str = "lamps.example.com";
/// The CDI kind under which container runtimes know its devices.
const CDI_KIND: &str = "example.com/lamp";
const CDI_DIR: &str = "/var/run/cdi";
const SERVICE_ACCOUNT_DIR: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

type BoxError = Box<dyn Error + Send + Sync>;

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    let kubelet = std::env::args_os().nth(1).ok_or("missing the kubelet directory; usage: device_driver DIR")?;
    let driver = Driver { kubelet: kubelet.into(), api: ApiClient::in_cluster()? };
    driver.api.publish(&std::env::var("NODE_NAME")?).await?;
    let socket = driver.socket();
    // A driver that was killed leaves its socket behind.
    remove(&socket)?;
    let incoming = UnixListenerStream::new(UnixListener::bind(socket)?);
    let server = Server::builder().add_service(RegistrationServer::new(driver.clone()));
    server.add_service(DraPluginServer::new(driver)).serve_with_incoming(incoming).await?;
    Ok(())
}

fn remove(path: &Path) -> io::Result<()> {
    std::fs::remove_file(path).or_else(|error| match error.kind() {
        io::ErrorKind::NotFound => Ok(()),
        _ => Err(error),
    })
}

/// An API server client that authenticates with the pod's ServiceAccount.
#[derive(Clone)]
struct ApiClient {
    client: Client,
    address: String,
}

impl ApiClient {
    fn in_cluster() -> Result<ApiClient, BoxError> {
        let ca_certificates = certificates(&std::fs::read(Path::new(SERVICE_ACCOUNT_DIR).join("ca.crt"))?)?;
        let tls = ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions()?;
        let tls = tls.with_root_certificates(roots(&ca_certificates)?).with_no_client_auth();
        let client = Client::builder().tls_backend_preconfigured(tls).no_proxy().build()?;
        let variable = |name: &str| std::env::var(format!("KUBERNETES_SERVICE_{name}"));
        Ok(ApiClient { client, address: format!("https://{}:{}", variable("HOST")?, variable("PORT")?) })
    }

    async fn request(&self, method: Method, path: &str, body: String) -> Result<(StatusCode, Value), BoxError> {
        let token = std::fs::read_to_string(Path::new(SERVICE_ACCOUNT_DIR).join("token"))?;
        let url = format!("{}/apis/resource.k8s.io/v1/{path}", self.address);
        let builder = self.client.request(method, url).bearer_auth(token.trim());
        let response = builder.header("content-type", "application/json").body(body).send().await?;
        Ok((response.status(), serde_json::from_slice(&response.bytes().await?)?))
    }

    /// Publishes the node's devices in a ResourceSlice. The slice already exists if the driver was restarted.
    async fn publish(&self, node: &str) -> Result<(), BoxError> {
        let pool = json!({"name": node, "generation": 1, "resourceSliceCount": 1});
        let spec = json!({"driver": NAME, "nodeName": node, "pool": pool, "devices": [{"name": "lamp-0"}]});
        let slice = json!({"apiVersion": "resource.k8s.io/v1", "kind": "ResourceSlice",
            "metadata": {"name": format!("{node}-{NAME}")}, "spec": spec});
        match self.request(Method::POST, "resourceslices", slice.to_string()).await? {
            (StatusCode::CREATED | StatusCode::CONFLICT, _) => Ok(()),
            (code, body) => Err(format!("failed to create the ResourceSlice: {code} {body}").into()),
        }
    }

    /// Returns the name of the device that is allocated to a claim.
    async fn lamp(&self, claim: &Claim) -> Result<String, BoxError> {
        let path = format!("namespaces/{}/resourceclaims/{}", claim.namespace, claim.name);
        let (_, resource_claim) = self.request(Method::GET, &path, String::new()).await?;
        let results = resource_claim.pointer("/status/allocation/devices/results").and_then(Value::as_array);
        let allocation = results.into_iter().flatten().find(|result| result["driver"] == NAME);
        let lamp = allocation.and_then(|result| result["device"].as_str()).map(str::to_owned);
        lamp.ok_or_else(|| format!("no lamp is allocated in {resource_claim}").into())
    }
}

#[derive(Clone)]
struct Driver {
    kubelet: PathBuf,
    api: ApiClient,
}

impl Driver {
    /// The socket for both plugin registration and DRA calls.
    fn socket(&self) -> PathBuf {
        self.kubelet.join("plugins_registry").join(format!("{NAME}.sock"))
    }

    /// The file that is mounted into containers.
    fn label(&self, claim: &Claim) -> PathBuf {
        self.kubelet.join("plugins").join(format!("{NAME}-{}", claim.uid))
    }

    /// Writes the CDI spec that gives containers access to the claim's device.
    async fn prepare(&self, claim: &Claim) -> Result<Device, BoxError> {
        let lamp = self.api.lamp(claim).await?;
        let label = self.label(claim);
        std::fs::write(&label, &lamp)?;
        let mount = json!({"hostPath": label, "containerPath": "/etc/lamp", "options": ["ro", "bind"]});
        let edits = json!({"env": [format!("LAMP={lamp}")], "mounts": [mount]});
        let device = json!({"name": claim.uid, "containerEdits": edits});
        let specification = json!({"cdiVersion": "0.6.0", "kind": CDI_KIND, "devices": [device]});
        std::fs::write(cdi_spec_path(claim), specification.to_string())?;
        let cdi_names = vec![format!("{CDI_KIND}={}", claim.uid)];
        Ok(Device { name: lamp, cdi_names, ..Device::default() })
    }
}

/// The path of a claim's Container Device Interface (CDI) spec.
fn cdi_spec_path(claim: &Claim) -> PathBuf {
    Path::new(CDI_DIR).join(format!("{NAME}-{}.json", claim.uid))
}

#[tonic::async_trait]
impl Registration for Driver {
    async fn get_info(&self, _: Request<InfoRequest>) -> Result<Response<PluginInfo>, Status> {
        Ok(Response::new(PluginInfo {
            r#type: "DRAPlugin".to_owned(),
            name: NAME.to_owned(),
            endpoint: self.socket().display().to_string(),
            supported_versions: vec!["v1.DRAPlugin".to_owned()],
        }))
    }

    async fn notify_registration_status(
        &self,
        _: Request<RegistrationStatus>,
    ) -> Result<Response<RegistrationStatusResponse>, Status> {
        Ok(Response::new(RegistrationStatusResponse {}))
    }
}

#[tonic::async_trait]
impl DraPlugin for Driver {
    async fn node_prepare_resources(
        &self,
        request: Request<PrepareRequest>,
    ) -> Result<Response<PrepareResponse>, Status> {
        let mut response = PrepareResponse::default();
        for claim in request.into_inner().claims {
            let prepared = match self.prepare(&claim).await {
                Ok(device) => Prepared { devices: vec![device], error: String::new() },
                Err(error) => Prepared { devices: Vec::new(), error: error.to_string() },
            };
            response.claims.insert(claim.uid, prepared);
        }
        Ok(Response::new(response))
    }

    async fn node_unprepare_resources(
        &self,
        request: Request<UnprepareRequest>,
    ) -> Result<Response<UnprepareResponse>, Status> {
        let mut response = UnprepareResponse::default();
        for claim in request.into_inner().claims {
            remove(&cdi_spec_path(&claim))?;
            remove(&self.label(&claim))?;
            response.claims.insert(claim.uid, Unprepared::default());
        }
        Ok(Response::new(response))
    }
}
