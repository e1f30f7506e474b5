//! API requests made as the cluster administrator.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use http::Method;
use rustls::ClientConfig;
use serde_json::Value;
use xebec_integration_tests::rest::{self, Credentials};
use xebec_integration_tests::{cluster, wait};
use xebec_proto::tls::{ClientIdentity, client_config};

use super::client::Connection;

/// The default ServiceAccount of pods. A new cluster creates it within its first seconds.
const DEFAULT_SERVICE_ACCOUNT: &str = "/api/v1/namespaces/default/serviceaccounts/default";
const SERVICE_ACCOUNT_TIMEOUT: Duration = Duration::from_secs(60);

/// Waits until pods can be created.
pub(crate) async fn wait_for_default_service_account(connection: &Connection) -> Result<()> {
    let get = async || request(connection, Method::GET, DEFAULT_SERVICE_ACCOUNT, &Value::Null).await.map(drop);
    wait::until_async("the default ServiceAccount", SERVICE_ACCOUNT_TIMEOUT, get).await
}

/// Sends a request and returns the JSON response. Fails unless the status is 2xx.
pub(crate) async fn request(connection: &Connection, method: Method, path: &str, body: &Value) -> Result<Value> {
    let body = if body.is_null() { Bytes::new() } else { body.to_string().into() };
    let response = connection.request(method, path, body).await?;
    ensure!(
        (200..300).contains(&response.code),
        "{path}: {} {}",
        response.code,
        String::from_utf8_lossy(&response.body())
    );
    serde_json::from_slice(&response.body()).context("parse the response as JSON")
}

/// Returns the TLS client configuration from the administrator's kubeconfig.
pub(crate) fn admin_tls_config(hosts: &cluster::Cluster) -> Result<Arc<ClientConfig>> {
    let identity = rest::identity(&hosts.kubeconfig())?;
    let Credentials::Certificate(certificate, key) = identity.own else {
        bail!("the administrator's kubeconfig has no client certificate")
    };
    let client_identity = ClientIdentity::from_pem(&certificate, &key)?;
    let mut config = Arc::unwrap_or_clone(client_config(&identity.ca, Some(client_identity))?);
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(Arc::new(config))
}
