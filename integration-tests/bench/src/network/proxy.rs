//! HTTPS load against an Ingress of the cluster and against nginx.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures::future::try_join_all;
use http::Method;
use rustls::ClientConfig;
use serde_json::json;
use tokio::time::Instant;
use xebec_integration_tests::wait;
use xebec_proto::tls::client_config;

use super::baselines::PAGE_BYTES;
use super::services::create;
use crate::api::administrator::request;
use crate::api::client::Connection;
use crate::load::{RunStats, micros};

const SECRETS: &str = "/api/v1/namespaces/default/secrets";
const INGRESSES: &str = "/apis/networking.k8s.io/v1/namespaces/default/ingresses";
/// Each client has its own connection and one request in flight.
const CLIENTS: usize = 32;
/// Long, because each node first builds the image of its proxy.
const START_TIMEOUT: Duration = Duration::from_secs(180);
const SERVICE: &str = "page";

/// Creates an Ingress for all hosts that routes to one server, using the certificate in `certificates`.
pub(super) async fn create_ingress(connection: &Connection, certificates: &Path, to: SocketAddr) -> Result<()> {
    let read = |name: &str| {
        let path = certificates.join(name);
        std::fs::read(&path).map(|text| STANDARD.encode(text)).with_context(|| format!("read {}", path.display()))
    };
    let data = json!({"tls.crt": read("leaf.pem")?, "tls.key": read("key.pem")?});
    let secret = json!({"metadata": {"name": SERVICE}, "type": "kubernetes.io/tls", "data": data});
    request(connection, Method::POST, SECRETS, &secret).await?;
    create(connection, SERVICE, to).await?;
    let backend = json!({"service": {"name": SERVICE, "port": {"number": 80}}});
    let paths = json!([{"path": "/", "pathType": "Prefix", "backend": backend}]);
    let spec = json!({
        "ingressClassName": "xebec", "rules": [{"http": {"paths": paths}}], "tls": [{"secretName": SERVICE}],
    });
    request(connection, Method::POST, INGRESSES, &json!({"metadata": {"name": SERVICE}, "spec": spec})).await.map(drop)
}

/// Returns a TLS client configuration that trusts the CA in `certificates`.
pub(super) fn client_tls(certificates: &Path) -> Result<Arc<ClientConfig>> {
    let ca = std::fs::read(certificates.join("ca.pem")).context("read the CA certificate")?;
    let mut config = Arc::unwrap_or_clone(client_config(&ca, None)?);
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(Arc::new(config))
}

/// Waits until the address serves the page.
pub(super) async fn wait_until_serving(address: SocketAddr, tls: &Arc<ClientConfig>) -> Result<()> {
    let page = async || get(&Connection::open(address, tls).await?).await;
    wait::until_async(&format!("the page at {address}"), START_TIMEOUT, page).await
}

/// Requests the page repeatedly for the given time.
pub(super) async fn load(address: SocketAddr, tls: &Arc<ClientConfig>, time: Duration) -> Result<RunStats> {
    let connections = try_join_all((0..CLIENTS).map(|_| Connection::open(address, tls))).await?;
    let start = Instant::now();
    let clients = connections.iter().map(|connection| async move {
        let mut latencies = Vec::new();
        while start.elapsed() < time {
            let sent = Instant::now();
            get(connection).await?;
            latencies.push(micros(sent.elapsed()));
        }
        anyhow::Ok(latencies)
    });
    let latencies = try_join_all(clients).await?.concat();
    Ok(RunStats::new(latencies, start.elapsed()))
}

async fn get(connection: &Connection) -> Result<()> {
    let response = connection.request(Method::GET, "/", Bytes::new()).await?;
    let size = response.expect(200)?.size();
    ensure!(size == PAGE_BYTES, "the page has {size} bytes");
    Ok(())
}
