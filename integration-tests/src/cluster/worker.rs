//! A worker of a test cluster: `xebec agent` on its own host, with its own containerd.
//!
//! Workers on one machine share nothing: the data directory, containerd's root, state and socket, and the cgroup root
//! are all derived from the host name.

use std::ops::{Deref, DerefMut};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use super::Daemon;
use crate::hosts::ClusterPlan;

/// Hard eviction thresholds for test nodes. They are low because the disk of a build machine may be fuller than a
/// node's should be.
pub const EVICTION_THRESHOLDS: &str = "nodefs.available<100Mi,nodefs.inodesFree<1%";

/// A script that sets the host name, mounts private directories over those that drivers use, and then executes its
/// remaining arguments.
const ISOLATE_SCRIPT: &str = r#"set -e
name=$1 own=$2 kubelet=$3; shift 3
echo "$name" > /proc/sys/kernel/hostname
mkdir -p "$own/kubelet" "$own/cdi" "$kubelet" /run/cdi
mount --bind "$own/kubelet" "$kubelet"
mount --bind "$own/cdi" /run/cdi
mount --make-rshared /
XEBEC_KUBELET_DIR=$kubelet exec "$@"
"#;

/// A worker and its host.
pub struct Worker(Daemon);

impl Worker {
    /// Creates the `index`-th worker without starting it.
    pub fn new(plan: &ClusterPlan, index: u8) -> Worker {
        Worker(Daemon::new(plan, plan.worker(index)))
    }

    /// Returns the directory from which the agent imports image archives.
    pub fn images(&self) -> PathBuf {
        self.directory().join("images")
    }

    /// Returns the directory of the static pod manifests.
    pub fn manifests(&self) -> PathBuf {
        self.directory().with_extension("manifests")
    }

    /// Gives the worker its own host name and mount namespace, so that `kubelet` is a different directory on each
    /// worker. The agent cannot be restarted afterwards, because a new process would not see the mounts of the old one.
    pub(super) fn isolate(&mut self, kubelet: &Path) {
        let unshare =
            ["unshare", "--mount", "--uts", "--propagation=slave", "sh", "-c", ISOLATE_SCRIPT, "sh", &self.host.name];
        let directories = [self.directory(), kubelet].map(|path| path.display().to_string());
        self.launcher = unshare.map(str::to_owned).into_iter().chain(directories).collect();
    }

    /// Starts the agent. `token` may be omitted only if the worker has joined before. Images come from its import
    /// directory, never from a registry.
    ///
    /// Options that older agents do not support are passed as environment variables, which those agents ignore.
    /// `extra_env` are passed the same way and override the variables set here.
    pub fn start(
        &mut self,
        binary: &Path,
        servers: &[String],
        token: Option<&str>,
        extra_env: &[(&'static str, String)],
    ) -> Result<()> {
        let resolv_conf = self.resolv_conf()?;
        std::fs::create_dir_all(self.directory()).with_context(|| format!("create {}", self.directory().display()))?;
        let addresses: Vec<String> = self.host.addresses().map(|address| address.to_string()).collect();
        let flags = [
            ("--node-name", self.host.name.clone()),
            ("--data-dir", self.directory().display().to_string()),
            ("--node-address", addresses.join(",")),
            ("--root-cgroup", self.host.namespace.clone()),
        ];
        let manifests = self.manifests().display().to_string();
        self.environment = vec![
            ("XEBEC_EVICTION_HARD", EVICTION_THRESHOLDS.to_owned()),
            ("XEBEC_RESOLV_CONF", resolv_conf.display().to_string()),
            ("XEBEC_POD_MANIFEST_PATH", manifests),
        ];
        let without_registries = without_registries(self.directory())?;
        self.environment.extend(without_registries);
        self.environment.extend(extra_env.iter().cloned());
        let servers = servers.iter().flat_map(|server| ["--server".to_owned(), server.clone()]);
        let token = token.into_iter().flat_map(|token| ["--token".to_owned(), token.to_owned()]);
        self.start_as(binary, "agent", &flags, servers.chain(token).collect())
    }

    /// Writes a resolv.conf that sends queries for external names to the host itself, where a test may run a DNS
    /// server. The machine's resolvers are never used.
    fn resolv_conf(&self) -> Result<PathBuf> {
        let path = self.directory().with_extension("resolv.conf");
        let text = format!("nameserver {}\n", self.host.address);
        std::fs::write(&path, text).with_context(|| format!("write {}", path.display()))?;
        Ok(path)
    }
}

/// Returns the environment variables that keep a node from pulling from any registry. `directory` is the node's data
/// directory.
pub fn without_registries(directory: &Path) -> Result<[(&'static str, String); 3]> {
    let registries = directory.with_extension("registries.yaml");
    std::fs::write(&registries, "mirrors: {'*': {}}\n").with_context(|| format!("write {}", registries.display()))?;
    Ok([
        ("XEBEC_PRIVATE_REGISTRY", registries.display().to_string()),
        ("XEBEC_REGISTRY_CONFIG_PATH", "/nonexistent".to_owned()),
        ("XEBEC_DISABLE_DEFAULT_REGISTRY_ENDPOINT", "true".to_owned()),
    ])
}

impl Deref for Worker {
    type Target = Daemon;

    fn deref(&self) -> &Daemon {
        &self.0
    }
}

impl DerefMut for Worker {
    fn deref_mut(&mut self) -> &mut Daemon {
        &mut self.0
    }
}
