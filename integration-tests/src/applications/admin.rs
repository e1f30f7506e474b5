//! Administrator access to the test cluster, for installing applications.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use crate::cli::Client;
use crate::cluster::Cluster;

/// The kubectl and helm clients, and the node on which node-local components run.
pub(super) struct AdminContext {
    pub(super) kubectl: Client,
    pub(super) helm: Client,
    /// One node, and its equivalent of `/var/lib/kubelet`, which nodes on one machine cannot share.
    pub(super) node: String,
    pub(super) kubelet: PathBuf,
}

impl AdminContext {
    /// Uses the kubectl and helm binaries in the directory `clients`.
    pub(super) fn new(clients: &Path, cluster: &Cluster) -> Result<AdminContext> {
        let home = cluster.plan.directory().display().to_string();
        let client = |name: &str| Client::new(&clients.join(name), &cluster.kubeconfig()).with_env("HOME", &home);
        let worker = cluster.workers.first().context("the cluster has no worker")?;
        let (node, kubelet) = (worker.host.name.clone(), worker.directory().join("kubelet"));
        Ok(AdminContext { kubectl: client("kubectl"), helm: client("helm"), node, kubelet })
    }

    /// Replaces the placeholders `THE-NODE` and `KUBELET` with the node's name and kubelet directory.
    pub(super) fn on_node(&self, manifests: &str) -> String {
        manifests.replace("KUBELET", &self.kubelet.display().to_string()).replace("THE-NODE", &self.node)
    }

    /// Applies manifests from a string.
    pub(super) fn apply(&self, manifests: &str) -> Result<()> {
        self.kubectl.run_with_input(&["apply", "-f", "-"], manifests).map(drop)
    }

    /// Runs a kubectl command that must succeed and returns its output. Arguments are separated by single spaces.
    pub(super) fn run_kubectl(&self, command: &str) -> Result<String> {
        self.kubectl.run(&command.split(' ').collect::<Vec<_>>())
    }

    /// Returns all pods and warning events, for diagnosing a failure.
    pub(super) fn diagnostics(&self) -> String {
        let output = |command| self.run_kubectl(command).unwrap_or_else(|error| format!("{error:#}\n"));
        output("get pods -A -o wide") + &output("get events -A --field-selector=type=Warning")
    }
}
