//! Starts a candidate and gives access to it while it runs.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use http::Method;
use rustls::ClientConfig;
use serde_json::{Value, json};
use tempfile::TempDir;
use xebec_proto::token::JoinToken;

use super::{Candidate, ServerKind, Servers, kubernetes, xebec};
use crate::api::client::Connection;
use crate::rig::{Usage, write_private};

const START_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The user that generates the load. It is not a superuser, so every request goes through RBAC.
const USER: &str = "bench";
const ADMIN: &str = "admin";
const MASTERS: &str = "system:masters";

/// A running candidate. Dropping it deletes its data.
pub struct Cluster {
    /// The implementation under test.
    pub contestant: Candidate,
    servers: Servers,
    tls: Arc<ClientConfig>,
    /// Dropped last, after the processes have exited.
    dir: TempDir,
}

impl Cluster {
    /// Starts the candidate in an empty directory under `parent`, waits until it is ready, and authorizes the benchmark
    /// user.
    pub async fn start(candidate: &Candidate, parent: &Path) -> Result<Cluster> {
        Cluster::start_with_apiserver_flags(candidate, &[], parent).await
    }

    /// Like [`Cluster::start`], with extra flags if the candidate is kube-apiserver.
    pub(crate) async fn start_with_apiserver_flags(
        candidate: &Candidate,
        flags: &[&str],
        parent: &Path,
    ) -> Result<Cluster> {
        std::fs::create_dir_all(parent).with_context(|| format!("create {}", parent.display()))?;
        let dir = tempfile::Builder::new().prefix("bench-").tempdir_in(parent);
        let dir = dir.with_context(|| format!("create a directory in {}", parent.display()))?;
        let servers = match &candidate.program {
            ServerKind::Xebec { path, masters, flags } => xebec::start(path, *masters, flags, dir.path()).await?,
            ServerKind::Kubernetes { apiserver, etcd } => kubernetes::start(apiserver, flags, etcd, dir.path())?,
        };
        let tls = servers.client_tls(USER, None)?;
        let mut cluster = Cluster { contestant: candidate.clone(), servers, tls, dir };
        cluster.wait_until_ready().await.with_context(|| candidate.name.clone())?;
        Ok(cluster)
    }

    /// Returns the API addresses.
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.servers.addresses
    }

    /// Connects to a server as the benchmark user.
    pub async fn connect(&self, server: usize) -> Result<Connection> {
        Connection::open(self.addresses()[server % self.addresses().len()], &self.tls).await
    }

    /// Writes an admin kubeconfig and returns its path.
    pub fn write_kubeconfig(&self) -> Result<PathBuf> {
        let path = self.dir.path().join("admin.kubeconfig");
        write_private(&path, &self.servers.kubeconfig(ADMIN, Some(MASTERS))?)?;
        Ok(path)
    }

    /// Returns the join token for workers. Xebec only.
    pub fn agent_token(&self) -> Result<JoinToken> {
        let token =
            xebec::agent_token(self.dir.path())?.context("the first master has not logged a join token for workers")?;
        token.parse().context("parse the join token that the first master logged")
    }

    /// Returns the combined resource usage of all its processes.
    pub fn usage(&self) -> Result<Usage> {
        let parts: Vec<Usage> = self.servers.processes.iter().map(|process| process.usage()).collect::<Result<_>>()?;
        Ok(parts.into_iter().sum())
    }

    /// Resets [`Usage::peak`].
    pub fn reset_peaks(&self) -> Result<()> {
        self.servers.processes.iter().try_for_each(|process| process.reset_peak())
    }

    /// Waits until every server is ready and authorizes the benchmark user.
    async fn wait_until_ready(&mut self) -> Result<()> {
        let admin = self.servers.client_tls(ADMIN, Some(MASTERS))?;
        let mut is_bound = false;
        let deadline = Instant::now() + START_TIMEOUT;
        for address in self.servers.addresses.clone() {
            while let Err(error) = self.check_ready(address, &admin, &mut is_bound).await {
                ensure!(Instant::now() < deadline, "not ready within {START_TIMEOUT:?}: {error:#}");
                self.servers.processes.iter_mut().try_for_each(|process| process.check())?;
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
        Ok(())
    }

    async fn check_ready(&self, address: SocketAddr, admin: &Arc<ClientConfig>, is_bound: &mut bool) -> Result<()> {
        let connection = Connection::open(address, admin).await?;
        connection.request(Method::GET, "/readyz", Bytes::new()).await?.expect(200)?;
        if !*is_bound {
            let path = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings";
            connection.request(Method::POST, path, binding().to_string().into()).await?.expect(201)?;
            *is_bound = true;
        }
        let user_connection = Connection::open(address, &self.tls).await?;
        user_connection.request(Method::GET, "/api/v1/namespaces/default", Bytes::new()).await?.expect(200).map(drop)
    }
}

/// Binds the benchmark user to the `cluster-admin` ClusterRole.
fn binding() -> Value {
    json!({
        "metadata": {"name": USER},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "cluster-admin"},
        "subjects": [{"apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": USER}],
    })
}
