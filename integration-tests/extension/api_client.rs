//! An API client that authenticates with the pod's ServiceAccount.

use std::net::SocketAddr;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use xebec_integration_tests::rest::{Credentials, Identity, RestClient};

const SERVICE_ACCOUNT_DIR: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// A client of the API server. The token and CA are read for each request, because they are rotated.
pub(crate) struct ApiClient {
    address: SocketAddr,
}

impl ApiClient {
    /// Reads the API server's address from the pod's environment.
    pub(crate) fn in_cluster() -> Result<ApiClient> {
        let variable = |name: &str| std::env::var(name).with_context(|| format!("read {name}"));
        let host_port = format!("{}:{}", variable("KUBERNETES_SERVICE_HOST")?, variable("KUBERNETES_SERVICE_PORT")?);
        Ok(ApiClient { address: host_port.parse().with_context(|| format!("parse the address {host_port}"))? })
    }

    /// Returns the object at `path`.
    pub(crate) fn get(&self, path: &str) -> Result<Value> {
        self.request("GET", path, "")
    }

    /// Posts a review and returns the response.
    pub(crate) fn review(&self, path: &str, review: &Value) -> Result<Value> {
        self.request("POST", path, &review.to_string())
    }

    fn request(&self, method: &str, path: &str, body: &str) -> Result<Value> {
        let token =
            String::from_utf8(read_service_account_file("token")?).context("the ServiceAccount token is not UTF-8")?;
        let identity =
            Identity { ca: read_service_account_file("ca.crt")?, own: Credentials::Token(token.trim().to_owned()) };
        let reply = RestClient::new(self.address, &identity)?.send(method, path, "application/json", body)?;
        ensure!((200..300).contains(&reply.code), "{method} {path}: {} {}", reply.code, reply.text);
        Ok(reply.body)
    }
}

fn read_service_account_file(name: &str) -> Result<Vec<u8>> {
    let path = Path::new(SERVICE_ACCOUNT_DIR).join(name);
    std::fs::read(&path).with_context(|| format!("read {}", path.display()))
}
