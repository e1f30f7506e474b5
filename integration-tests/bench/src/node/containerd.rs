//! The containerd that both are measured on: one process on the node's host, with its CRI plugin on, and everything below one directory.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use serde_json::json;
use xebec_integration_tests::command::run;
use xebec_integration_tests::hosts::Host;
use xebec_integration_tests::images::{self, Image};
use xebec_integration_tests::process::Process;
use xebec_integration_tests::wait;

/// Where Debian's package containernetworking-plugins has its programs.
const PLUGINS: &str = "/usr/lib/cni";
/// What keeps a sandbox of the CRI plugin.
const PAUSE: &str = "localhost/pause:1";
const START: Duration = Duration::from_secs(30);

/// A containerd that runs.
pub(super) struct Containerd {
    pub(super) process: Process,
    directory: PathBuf,
    host: Host,
}

impl Containerd {
    /// Starts it on the host; nothing of it is outside the directory.
    pub(super) fn start(host: &Host, directory: &Path) -> Result<Containerd> {
        let networks = directory.join("net.d");
        std::fs::create_dir_all(&networks).with_context(|| format!("make {}", networks.display()))?;
        write(&networks.join("10-bench.conflist"), &network(directory))?;
        let config = directory.join("config.toml");
        write(&config, &configuration(directory))?;
        let arguments = ["--config".to_owned(), config.display().to_string()];
        let log = directory.with_extension("log");
        let process = Process::start(host, Path::new("containerd"), &arguments, &[], &log)?;
        let mut containerd = Containerd { process, directory: directory.to_owned(), host: host.clone() };
        wait::until("containerd to answer", START, || {
            containerd.process.check_running()?;
            containerd.ctr("default", &["version"])
        })?;
        Ok(containerd)
    }

    pub(super) fn socket(&self) -> PathBuf {
        socket(&self.directory)
    }

    /// Gives the CRI plugin the image of its pods, and one that keeps sandboxes: it never ends either.
    pub(super) fn import_images(&self) -> Result<()> {
        let busybox = images::busybox()?;
        let command = super::pods::SLEEP.map(str::to_owned).to_vec();
        let pause = Image { name: PAUSE.to_owned(), command, ..busybox.clone() };
        let archive = images::save(&[busybox, pause], &self.directory, "images")?;
        self.ctr("k8s.io", &["images", "import", &archive.display().to_string()]).map(drop)
    }

    /// Pulls an image by `ctr` and removes it again; gives how long the pull took.
    pub(super) fn pull(&self, image: &str) -> Result<Duration> {
        const NAMESPACE: &str = "ctr";
        let begin = Instant::now();
        self.ctr(NAMESPACE, &["images", "pull", "--plain-http", image])?;
        let elapsed = begin.elapsed();
        self.remove(NAMESPACE, image)?;
        Ok(elapsed)
    }

    /// Its content is gone when this returns. That takes its name by digest too.
    pub(super) fn remove(&self, namespace: &str, image: &str) -> Result<()> {
        let repository = image.rsplit_once(':').map_or(image, |(repository, _)| repository);
        let listed = self.ctr(namespace, &["images", "ls", "--quiet"])?;
        let names: Vec<&str> = listed.lines().filter(|name| name.starts_with(repository)).collect();
        self.ctr(namespace, &[&["images", "rm", "--sync"], &names[..]].concat()).map(drop)
    }

    /// On the host, since its loopback is not ours.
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

/// A bridge and addresses, as most clusters of one node have them. Nothing is masqueraded, which would cost a pod more.
fn network(directory: &Path) -> String {
    let ipam = json!({
        "type": "host-local", "dataDir": directory.join("addresses"), "ranges": [[{"subnet": "10.88.0.0/16"}]],
        "routes": [{"dst": "0.0.0.0/0"}],
    });
    let bridge = json!({"type": "bridge", "bridge": "cni0", "isGateway": true, "ipam": ipam});
    json!({"cniVersion": "0.4.0", "name": "bench", "plugins": [bridge]}).to_string()
}

/// Content is shared by no two namespaces: else the second who pulls an image would get it for nothing.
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
  sandbox_image = "{PAUSE}"
  disable_apparmor = true
  restrict_oom_score_adj = true
  netns_mounts_under_state_dir = true
  [plugins."io.containerd.grpc.v1.cri".cni]
    bin_dir = "{PLUGINS}"
    conf_dir = {:?}
"#,
        path("root"),
        path("state"),
        socket(directory).display().to_string(),
        path("net.d"),
    )
}
