//! Test helpers: masters on free loopback ports, and clients for them.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http_body_util::{BodyExt, Full};
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use serde_json::Value;
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;
use tonic::transport::Channel;
use xebec_control_plane::server::{Join, Master, ServerConfig};
use xebec_proto::dial::{Endpoint, dial};
use xebec_proto::tls::{ClientIdentity, client_config};
use xebec_proto::token::JoinToken;
use xebec_proto::v1::cluster_client::ClusterClient;
use xebec_test_support::wait;

pub(crate) const TIMEOUT: Duration = Duration::from_secs(10);
const LOOPBACK: [u8; 4] = [127, 0, 0, 1];
const CA_DATA_KEY: &str = "certificate-authority-data:";

/// Returns the configuration of a master that initializes a cluster in `data_dir`.
pub(crate) fn init_config(data_dir: &Path, name: &str) -> ServerConfig {
    ServerConfig { cluster_init: true, ..config(data_dir, name) }
}

/// Returns the configuration of a master that joins `server` with `token`.
pub(crate) fn joining_config(data_dir: &Path, name: &str, server: &Master, token: JoinToken) -> ServerConfig {
    ServerConfig { join: Some(Join { server: endpoint(server), token }), ..config(data_dir, name) }
}

/// Returns the configuration that restarts a master from its data directory.
pub(crate) fn restart_config(data_dir: &Path) -> ServerConfig {
    ServerConfig { data_dir: data_dir.to_owned(), ..ServerConfig::default() }
}

pub(crate) fn config(data_dir: &Path, name: &str) -> ServerConfig {
    let free = SocketAddr::from((LOOPBACK, 0));
    ServerConfig {
        name: name.to_owned(),
        data_dir: data_dir.to_owned(),
        listen: free,
        peer_listen: free,
        advertise_address: "127.0.0.1".to_owned(),
        ..ServerConfig::default()
    }
}

pub(crate) fn endpoint(master: &Master) -> Endpoint {
    master.api_address().parse().unwrap()
}

/// Extracts the token from a join command.
pub(crate) fn token(command: &str) -> JoinToken {
    command.split(['=', ' ']).nth(1).unwrap().parse().unwrap()
}

/// Returns the value of `key` in a kubeconfig file.
pub(crate) fn from_kubeconfig(kubeconfig: &Path, key: &str) -> String {
    value(&std::fs::read_to_string(kubeconfig).unwrap(), key).to_owned()
}

/// Returns the base64-decoded value of `key` in kubeconfig text.
pub(crate) fn inline_data(text: &str, key: &str) -> Vec<u8> {
    STANDARD.decode(value(text, key)).unwrap()
}

fn value<'a>(text: &'a str, key: &str) -> &'a str {
    text.lines().find_map(|line| line.trim().strip_prefix(key)).unwrap().trim()
}

fn decoded(kubeconfig: &Path, key: &str) -> Vec<u8> {
    STANDARD.decode(from_kubeconfig(kubeconfig, key)).unwrap()
}

/// Returns the TLS configuration for the kubeconfig's user.
pub(crate) fn tls_from_kubeconfig(kubeconfig: &Path) -> Arc<ClientConfig> {
    let certificate = decoded(kubeconfig, "client-certificate-data:");
    let identity = ClientIdentity::from_pem(&certificate, &decoded(kubeconfig, "client-key-data:")).unwrap();
    client_config(&decoded(kubeconfig, CA_DATA_KEY), Some(identity)).unwrap()
}

/// Returns a TLS configuration without a client certificate.
pub(crate) fn anonymous_tls_from_kubeconfig(kubeconfig: &Path) -> Arc<ClientConfig> {
    client_config(&decoded(kubeconfig, CA_DATA_KEY), None).unwrap()
}

/// Returns the TLS configuration for the admin.
pub(crate) fn admin(master: &Master) -> Arc<ClientConfig> {
    tls_from_kubeconfig(&master.admin_kubeconfig())
}

/// Returns a TLS configuration without a client certificate.
pub(crate) fn anonymous(master: &Master) -> Arc<ClientConfig> {
    anonymous_tls_from_kubeconfig(&master.admin_kubeconfig())
}

/// Returns a Cluster service client authenticated as the admin.
pub(crate) async fn cluster(master: &Master) -> ClusterClient<Channel> {
    ClusterClient::new(dial(&endpoint(master), admin(master), TIMEOUT).await.unwrap())
}

/// Sends an HTTP/1.1 request on a new connection and returns the status code and body.
pub(crate) async fn rest(
    master: &Master,
    tls: &Arc<ClientConfig>,
    method: &str,
    path: &str,
    body: Option<Value>,
) -> (u16, Value) {
    let (parts, body) = exchange(master, tls, method, path, &[], body).await;
    (parts.status.as_u16(), body)
}

/// Opens a TLS connection to the master without sending a request.
pub(crate) async fn connect(master: &Master, tls: &Arc<ClientConfig>) -> TlsStream<TcpStream> {
    let endpoint = endpoint(master);
    let tcp = TcpStream::connect(endpoint.to_string()).await.unwrap();
    let name = rustls::pki_types::ServerName::try_from(endpoint.host().to_owned()).unwrap();
    tokio_rustls::TlsConnector::from(tls.clone()).connect(name, tcp).await.unwrap()
}

/// Sends a request with extra headers and returns the response head and body.
pub(crate) async fn exchange(
    master: &Master,
    tls: &Arc<ClientConfig>,
    method: &str,
    path: &str,
    headers: &[(&str, &str)],
    body: Option<Value>,
) -> (http::response::Parts, Value) {
    let endpoint = endpoint(master);
    let stream = connect(master, tls).await;
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await.unwrap();
    tokio::spawn(connection);
    let bytes = body.map(|body| body.to_string()).unwrap_or_default();
    let request = http::Request::builder().method(method).uri(path).header("host", endpoint.to_string());
    let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
    let request = match headers.iter().any(|(name, _)| *name == "content-type") {
        true => request,
        false => request.header("content-type", "application/json"),
    };
    let response = sender.send_request(request.body(Full::new(bytes::Bytes::from(bytes))).unwrap()).await.unwrap();
    let (parts, body) = response.into_parts();
    let body = body.collect().await.unwrap().to_bytes();
    let text = || Value::String(String::from_utf8_lossy(&body).into());
    (parts, serde_json::from_slice(&body).unwrap_or_else(|_| text()))
}

/// Sends a GET request with the identity in `tls`.
pub(crate) async fn get(master: &Master, tls: &Arc<ClientConfig>, path: &str) -> (u16, Value) {
    rest(master, tls, "GET", path, None).await
}

/// Retries `attempt` until it returns a value. Panics after `TIMEOUT`.
pub(crate) async fn eventually<T>(description: &str, mut attempt: impl AsyncFnMut() -> Option<T>) -> T {
    let found =
        wait::until_async(description, TIMEOUT, async || attempt().await.ok_or_else(|| wait::reason("timed out")))
            .await;
    found.unwrap_or_else(|error| panic!("{error:#}"))
}

/// Creates an object as the admin, retrying until it succeeds.
pub(crate) async fn create_with_retry(master: &Master, path: &str, body: Value) {
    eventually(path, async || {
        let (code, _) = rest(master, &admin(master), "POST", path, Some(body.clone())).await;
        (code == 201).then_some(())
    })
    .await;
}

/// Waits until the master's `/readyz` succeeds.
pub(crate) async fn ready(master: &Master) {
    let anonymous = anonymous(master);
    eventually("ready", async || (get(master, &anonymous, "/readyz").await.0 == 200).then_some(())).await;
}

pub(crate) fn config_map(name: &str) -> Value {
    serde_json::json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": {"k": "v"}})
}
