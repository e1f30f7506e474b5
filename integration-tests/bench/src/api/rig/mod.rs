//! Runs API servers as local processes on the same disk.

mod ca;
mod cluster;
mod kubernetes;
mod xebec;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ca::{Ca, CertAndKey};
pub use cluster::Cluster;
use rustls::ClientConfig;
use xebec_proto::tls::{ClientIdentity, client_config};

pub use crate::compat::deprecated_api_rig_aliases::*;
use crate::rig::Process;

/// An API server to benchmark.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// Display name.
    pub name: String,
    pub program: ServerKind,
}

/// The kind of server and its binaries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ServerKind {
    Xebec {
        /// Path of the `xebec` binary.
        path: PathBuf,
        masters: usize,
        /// Extra flags for each master.
        flags: Vec<String>,
    },
    /// kube-apiserver with a single etcd.
    Kubernetes {
        /// Path of the kube-apiserver binary.
        apiserver: PathBuf,
        /// Path of the etcd binary.
        etcd: PathBuf,
    },
}

impl ServerKind {
    /// Xebec masters with default flags.
    pub fn xebec(path: impl Into<PathBuf>, masters: usize) -> ServerKind {
        ServerKind::Xebec { path: path.into(), masters, flags: Vec::new() }
    }
}

/// The running server processes and the credentials needed to call them.
struct Servers {
    processes: Vec<Process>,
    /// The API addresses.
    addresses: Vec<SocketAddr>,
    /// Signs client certificates.
    client_ca: Ca,
    /// The CA of the serving certificates, in PEM.
    serving_ca: String,
}

impl Servers {
    /// Returns a TLS client configuration for this user and group.
    fn client_tls(&self, name: &str, group: Option<&str>) -> Result<Arc<ClientConfig>> {
        let CertAndKey { certificate, key } = self.client_ca.sign(name, group)?;
        let identity = ClientIdentity::from_pem(certificate.as_bytes(), key.as_bytes())?;
        let mut config = Arc::unwrap_or_clone(client_config(self.serving_ca.as_bytes(), Some(identity))?);
        config.alpn_protocols = vec![b"h2".to_vec()];
        Ok(Arc::new(config))
    }

    /// Returns a kubeconfig for this user and group.
    fn kubeconfig(&self, name: &str, group: Option<&str>) -> Result<String> {
        let CertAndKey { certificate, key } = self.client_ca.sign(name, group)?;
        let [authority, certificate, key] = [&self.serving_ca, &certificate, &key].map(|text| STANDARD.encode(text));
        let address = self.addresses.first().context("no server is running")?;
        Ok(format!(
            "apiVersion: v1
kind: Config
clusters:
- name: bench
  cluster:
    server: https://{address}
    certificate-authority-data: {authority}
users:
- name: {name}
  user:
    client-certificate-data: {certificate}
    client-key-data: {key}
contexts:
- name: bench
  context: {{cluster: bench, user: {name}}}
current-context: bench
"
        ))
    }
}

fn read(path: &Path) -> Result<String> {
    std::fs::read_to_string(path).with_context(|| format!("read {}", path.display()))
}
