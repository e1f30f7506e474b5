//! Gives each test client its own ServiceAccount with cluster-admin permissions, so that the audit log distinguishes
//! the clients.

use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use super::Clients;
use super::requests::NAMESPACE;
use crate::cli::Client;
use crate::cluster::Cluster;
use crate::rest;

/// The identity of a test client: name, kubeconfig, namespace and home directory.
#[derive(Clone, Debug)]
pub struct ClientIdentity {
    /// The name of the ServiceAccount, and of the namespace it works in.
    pub name: String,
    /// The client's home directory, for caches and other files that it writes.
    pub home: PathBuf,
    kubeconfig: PathBuf,
}

impl ClientIdentity {
    /// Creates the ServiceAccount, its token and its namespace.
    pub fn new(cluster: &Cluster, clients: &Clients, name: &str) -> Result<ClientIdentity> {
        ClientIdentity::with_kubectl(cluster, &clients.binary("kubectl"), name)
    }

    /// Like [`ClientIdentity::new`], without the compiled clients.
    pub fn create(cluster: &Cluster, name: &str) -> Result<ClientIdentity> {
        ClientIdentity::with_kubectl(cluster, &super::ensure(super::KUBECTL)?, name)
    }

    fn with_kubectl(cluster: &Cluster, kubectl: &Path, name: &str) -> Result<ClientIdentity> {
        let home = cluster.plan.directory().join("clients").join(name);
        std::fs::create_dir_all(&home).with_context(|| format!("create {}", home.display()))?;
        let admin = Client::new(kubectl, &cluster.kubeconfig()).with_env("HOME", path_str(&home)?);
        admin.run_with_input(&["apply", "-f", "-"], &account_manifest(name))?;
        let token = admin.run(&["create", "token", name, "-n", NAMESPACE, "--duration=1h"])?;
        let ca = rest::identity(&cluster.kubeconfig())?.ca;
        let server = cluster.masters.first().context("the cluster has no master")?.api();
        let kubeconfig = home.join("kubeconfig");
        let file = std::fs::File::options().write(true).create(true).truncate(true).mode(0o600).open(&kubeconfig);
        let content = kubeconfig_text(name, &server, &STANDARD.encode(ca), token.trim());
        file.and_then(|mut file| file.write_all(content.as_bytes()))
            .with_context(|| format!("write {}", kubeconfig.display()))?;
        Ok(ClientIdentity { name: name.to_owned(), home, kubeconfig })
    }

    /// Returns a client that runs `binary` with this identity.
    pub fn client_for(&self, binary: &Path) -> Result<Client> {
        // With Go's default, a short kubectl command spends a quarter of its time collecting garbage.
        Ok(Client::new(binary, &self.kubeconfig).with_env("HOME", path_str(&self.home)?).with_env("GOGC", "400"))
    }
}

fn path_str(path: &Path) -> Result<&str> {
    path.to_str().context("path is not valid UTF-8")
}

fn account_manifest(name: &str) -> String {
    format!(
        "apiVersion: v1
kind: Namespace
metadata: {{name: {NAMESPACE}}}
---
apiVersion: v1
kind: Namespace
metadata: {{name: {name}}}
---
apiVersion: v1
kind: ServiceAccount
metadata: {{name: {name}, namespace: {NAMESPACE}}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {{name: client-{name}}}
roleRef: {{apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}}
subjects:
- {{kind: ServiceAccount, name: {name}, namespace: {NAMESPACE}}}
"
    )
}

fn kubeconfig_text(name: &str, server: &str, ca: &str, token: &str) -> String {
    format!(
        "apiVersion: v1
kind: Config
clusters:
- name: xebec
  cluster: {{server: '{server}', certificate-authority-data: {ca}}}
users:
- name: {name}
  user: {{token: {token}}}
contexts:
- name: xebec
  context: {{cluster: xebec, user: {name}, namespace: {name}}}
current-context: xebec
"
    )
}
