//! One worker: `xebec agent` on a host of its own, with a containerd of its own.
//!
//! Several on one machine share nothing: data directory, containerd's root, state and socket, and cgroup root all follow from
//! the host's name.

use std::ops::{Deref, DerefMut};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use super::Daemon;
use crate::hosts::Plan;

/// What nodes keep free. The disk of a machine that tests and builds may be fuller than a node's should be.
pub const ROOM: &str = "nodefs.available<100Mi,nodefs.inodesFree<1%";

/// Takes a host name, and has directories of its own in the places of those that drivers use. Then it becomes the rest of its arguments.
const ISOLATE: &str = r#"set -e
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
    /// The `index`-th worker, not started.
    pub fn new(plan: &Plan, index: u8) -> Worker {
        Worker(Daemon::new(plan, plan.worker(index)))
    }

    /// Where it looks for image archives.
    pub fn images(&self) -> PathBuf {
        self.directory().join("images")
    }

    /// Where it looks for pods of its own.
    pub fn manifests(&self) -> PathBuf {
        self.directory().with_extension("manifests")
    }

    /// It will have its own host name and mounts, so that `kubelet` is another directory for each. Its agent cannot be restarted then:
    /// the next would not see what this one has mounted.
    pub(super) fn isolate(&mut self, kubelet: &Path) {
        let unshare =
            ["unshare", "--mount", "--uts", "--propagation=slave", "sh", "-c", ISOLATE, "sh", &self.host.name];
        let directories = [self.directory(), kubelet].map(|path| path.display().to_string());
        self.launcher = unshare.map(str::to_owned).into_iter().chain(directories).collect();
    }

    /// Starts it. Without a token it must have joined before. Its images are in its folder: no registry is ever asked. What agents of an
    /// earlier version do not know is in the environment, where they do not look. So are `settings`, which come before our own.
    pub fn start(
        &mut self,
        program: &Path,
        servers: &[String],
        token: Option<&str>,
        settings: &[(&'static str, String)],
    ) -> Result<()> {
        let resolv_conf = self.resolv_conf()?;
        std::fs::create_dir_all(self.directory()).with_context(|| format!("make {}", self.directory().display()))?;
        let addresses: Vec<String> = self.host.addresses().map(|address| address.to_string()).collect();
        let flags = [
            ("--node-name", self.host.name.clone()),
            ("--data-dir", self.directory().display().to_string()),
            ("--node-address", addresses.join(",")),
            ("--root-cgroup", self.host.namespace.clone()),
        ];
        let manifests = self.manifests().display().to_string();
        self.environment = vec![
            ("XEBEC_EVICTION_HARD", ROOM.to_owned()),
            ("XEBEC_RESOLV_CONF", resolv_conf.display().to_string()),
            ("XEBEC_POD_MANIFEST_PATH", manifests),
        ];
        let without_registries = without_registries(self.directory())?;
        self.environment.extend(without_registries);
        self.environment.extend(settings.iter().cloned());
        let servers = servers.iter().flat_map(|server| ["--server".to_owned(), server.clone()]);
        let token = token.into_iter().flat_map(|token| ["--token".to_owned(), token.to_owned()]);
        self.start_as(program, "agent", &flags, servers.chain(token).collect())
    }

    /// Names outside the cluster are resolved on the host itself, if a test has put somebody there, and never by the machine's resolvers.
    fn resolv_conf(&self) -> Result<PathBuf> {
        let path = self.directory().with_extension("resolv.conf");
        let text = format!("nameserver {}\n", self.host.address);
        std::fs::write(&path, text).with_context(|| format!("write {}", path.display()))?;
        Ok(path)
    }
}

/// The environment of a node that asks no registry for images. `directory` is its data directory.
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
