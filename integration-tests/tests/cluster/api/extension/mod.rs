//! An extension server in a pod behind a Service, which the masters call as an aggregated API server and as an
//! admission webhook. Its source is in `integration-tests/extension`.

mod admission;
mod metrics;

use std::net::SocketAddr;
use std::path::Path;

pub(crate) use admission::run as admission;
use anyhow::{Context, Result};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
pub(crate) use metrics::run as metrics;
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::clients::{self, KUBECTL};
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::images;
use xebec_integration_tests::rest::{Credentials, Identity, RestClient};

const SERVER: &str = include_str!("../../testdata/extension/server.yaml");
const NODE_PORT: u16 = 30443;

/// A deployed, ready extension server.
struct Extension {
    /// kubectl with administrator credentials.
    kubectl: Client,
    /// The server's self-signed certificate, in PEM.
    certificate: String,
}

impl Extension {
    /// Deploys the server and waits until it is ready.
    fn deploy(cluster: &Cluster) -> Result<Extension> {
        let image = images::from_binary("localhost/extension:1", Path::new(env!("CARGO_BIN_EXE_extension")))?;
        cluster.workers.iter().try_for_each(|worker| image.save(&worker.images()).map(drop))?;
        let addresses = cluster.workers.iter().map(|worker| worker.host.address.to_string());
        let names = addresses.chain(["extension.harbour.svc".to_owned()]).collect::<Vec<_>>();
        let certified = rcgen::generate_simple_self_signed(names).context("generate a certificate")?;
        let kubectl = Client::new(&clients::ensure(KUBECTL)?, cluster.client().kubeconfig());
        let extension = Extension { kubectl, certificate: certified.cert.pem() };
        extension.apply(&SERVER.replace("KEY", &STANDARD.encode(certified.signing_key.serialize_pem())))?;
        extension.run("rollout status deployment extension -n harbour --timeout=90s")?;
        Ok(extension)
    }

    /// Applies manifests, replacing `CERTIFICATE` with the server's certificate.
    fn apply(&self, manifests: &str) -> Result<()> {
        let manifests = manifests.replace("CERTIFICATE", &STANDARD.encode(&self.certificate));
        self.kubectl.run_with_input(&["apply", "-f", "-"], &manifests).map(drop)
    }

    /// Runs a kubectl command that must succeed. Arguments are separated by single spaces.
    fn run(&self, command: &str) -> Result<String> {
        self.kubectl.run(&command.split(' ').collect::<Vec<_>>())
    }

    /// Returns a client that connects to the server directly, bypassing the masters.
    fn direct_client(&self, cluster: &Cluster, credentials: Credentials) -> Result<RestClient> {
        let worker = cluster.workers.first().context("the cluster has no worker")?;
        let identity = Identity { ca: self.certificate.clone().into_bytes(), own: credentials };
        RestClient::new(SocketAddr::new(worker.host.address, NODE_PORT), &identity)
    }

    /// Deletes the server and its RBAC objects.
    fn remove(&self) -> Result<()> {
        self.run("delete rolebinding harbour-reader -n kube-system")?;
        self.run("delete clusterrolebinding harbour-extension harbour-delegator")?;
        self.run("delete clusterrole harbour-extension")?;
        self.run("delete namespace harbour").map(drop)
    }
}
