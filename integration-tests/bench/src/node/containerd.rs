//! The containerd on which both Xebec and the CRI plugin are measured: one process on the node's host, with all its
//! files under one directory.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use serde_json::json;
use xebec_integration_tests::command::run;
use xebec_integration_tests::hosts::Host;
use xebec_integration_tests::hosts::process::Process;
use xebec_integration_tests::images::{self, Image};
use xebec_integration_tests::wait;

/// Where Debian's containernetworking-plugins package installs its binaries.
const CNI_BIN_DIR: &str = "/usr/lib/cni";
/// The sandbox image of the CRI plugin.
const PAUSE_IMAGE: &str = "localhost/pause:1";
const START_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct Containerd {
    pub(super) process: Process,
    directory: PathBuf,
    host: Host,
}

impl Containerd {
    /// Starts containerd on the host, with all its files inside `directory`.
    pub(super) fn start(host: &Host, directory: &Path) -> Result<Containerd> {
        let networks = directory.join("net.d");
        std::fs::create_dir_all(&networks).with_context(|| format!("create {}", networks.display()))?;
        write(&networks.join("10-bench.conflist"), &cni_config(directory))?;
        let config = directory.join("config.toml");
        write(&config, &configuration(directory))?;
        let arguments = ["--config".to_owned(), config.display().to_string()];
        let log = directory.with_extension("log");
        let process = Process::start(host, Path::new("containerd"), &arguments, &[], &log)?;
        let mut containerd = Containerd { process, directory: directory.to_owned(), host: host.clone() };
        wait::until("containerd to respond", START_TIMEOUT, || {
            containerd.process.check_running()?;
            containerd.ctr("default", &["version"])
        })?;
        Ok(containerd)
    }

    pub(super) fn socket(&self) -> PathBuf {
        socket(&self.directory)
    }

    /// Imports the pod image and the sandbox image for the CRI plugin. The sandbox image also sleeps forever.
    pub(super) fn import_images(&self) -> Result<()> {
        let busybox = images::busybox()?;
        let command = super::pods::SLEEP.map(str::to_owned).to_vec();
        let pause = Image { name: PAUSE_IMAGE.to_owned(), command, ..busybox.clone() };
        let archive = images::save(&[busybox, pause], &self.directory, "images")?;
        self.ctr("k8s.io", &["images", "import", &archive.display().to_string()]).map(drop)
    }

    /// Pulls an image with `ctr`, removes it again, and returns the duration of the pull.
    pub(super) fn pull(&self, image: &str) -> Result<Duration> {
        const NAMESPACE: &str = "ctr";
        let start = Instant::now();
        self.ctr(NAMESPACE, &["images", "pull", "--plain-http", image])?;
        let elapsed = start.elapsed();
        self.remove(NAMESPACE, image)?;
        Ok(elapsed)
    }

    /// Removes an image and waits until its content is deleted, which also requires removing its digest reference.
    pub(super) fn remove(&self, namespace: &str, image: &str) -> Result<()> {
        let repository = image.rsplit_once(':').map_or(image, |(repository, _)| repository);
        let listed = self.ctr(namespace, &["images", "ls", "--quiet"])?;
        let names: Vec<&str> = listed.lines().filter(|name| name.starts_with(repository)).collect();
        self.ctr(namespace, &[&["images", "rm", "--sync"], &names[..]].concat()).map(drop)
    }

    /// Runs `ctr` in the host's network namespace, whose loopback differs from that of this process.
    fn ctr(&self, namespace: &str, arguments: &[&str]) -> Result<String> {
        let (host, socket) = (self.host.namespace_path(), self.socket());
        let (host, socket) = (format!("--net={}", host.display()), socket.display().to_string());
        let ctr = [host.as_str(), "--", "ctr", "--address", socket.as_str(), "--namespace", namespace];
        run("nsenter", &[&ctr[..], arguments].concat())
    }
}

fn socket(directory: &Path) -> PathBuf {
    directory.join("c.sock")
}

fn write(path: &Path, text: &str) -> Result<()> {
    std::fs::write(path, text).with_context(|| format!("write {}", path.display()))
}

/// The CNI configuration: a bridge with host-local IPAM, as on most single-node clusters. Masquerading is off, since it
/// would slow down pod startup.
fn cni_config(directory: &Path) -> String {
    let ipam = json!({
        "type": "host-local", "dataDir": directory.join("addresses"), "ranges": [[{"subnet": "10.88.0.0/16"}]],
        "routes": [{"dst": "0.0.0.0/0"}],
    });
    let bridge = json!({"type": "bridge", "bridge": "cni0", "isGateway": true, "ipam": ipam});
    json!({"cniVersion": "0.4.0", "name": "bench", "plugins": [bridge]}).to_string()
}

/// Content is not shared between namespaces; otherwise the second pull of an image would download nothing.
fn configuration(directory: &Path) -> String {
    const UNUSED: [&str; 4] = ["aufs", "btrfs", "devmapper", "zfs"];
    let path = |name: &str| directory.join(name).display().to_string();
    let unused = UNUSED.map(|name| format!("io.containerd.snapshotter.v1.{name}"));
    format!(
        r#"version = 2
root = {:?}
state = {:?}
disabled_plugins = {unused:?}
[grpc]
  address = {:?}
[plugins."io.containerd.metadata.v1.bolt"]
  content_sharing_policy = "isolated"
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "{PAUSE_IMAGE}"
  disable_apparmor = true
  restrict_oom_score_adj = true
  netns_mounts_under_state_dir = true
  [plugins."io.containerd.grpc.v1.cri".cni]
    bin_dir = "{CNI_BIN_DIR}"
    conf_dir = {:?}
"#,
        path("root"),
        path("state"),
        socket(directory).display().to_string(),
        path("net.d"),
    )
}
