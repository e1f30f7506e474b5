//! A second containerd with its CRI plugin enabled. It creates containers but never starts them, since their
//! specifications are complete by then.

use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use containerd_client::services::v1::GetContainerRequest;
use containerd_client::services::v1::containers_client::ContainersClient;
use serde_json::{Value, json};
use tokio::process::{Child, Command};
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status};
use xebec_test_support::wait;

use super::messages::*;
use super::{TEST_TIMEOUT, containerd_binary};
use crate::resources::cgroups::Cgroups;
use crate::unix_socket::connector;

/// The sandbox image.
pub(super) const PAUSE: &str = "docker.io/library/cri:pause";

/// A CNI plugin that reports an address and changes nothing.
const NOOP_CNI_PLUGIN: &str = r#"#!/bin/sh
cat > /dev/null
echo '{"cniVersion": "0.3.1", "supportedVersions": ["0.3.1"], "interfaces": [{"name": "'$CNI_IFNAME'"}],
  "ips": [{"version": "4", "address": "192.0.2.2/24", "interface": 0}]}'
"#;

pub(super) struct CriPlugin {
    pub(super) version: String,
    process: Child,
    socket: PathBuf,
    channel: Channel,
    cgroup: String,
    /// Sandbox IDs by namespace modes. The plugin takes everything else from the container request.
    sandboxes: BTreeMap<[i32; 3], String>,
}

impl CriPlugin {
    /// Starts containerd and imports the images of an archive. Sandboxes are created under `cgroup`.
    pub(super) async fn start(directory: PathBuf, archive: &Path, cgroup: &str) -> CriPlugin {
        let (config, socket) = (write_configuration(&directory), directory.join("c.sock"));
        let log = std::fs::File::create(directory.join("log")).unwrap();
        let mut command = Command::new(containerd_binary());
        let process = command.arg("--config").arg(config).stderr(log).kill_on_drop(true).spawn().unwrap();
        let channel = Endpoint::from_static("http://localhost")
            .timeout(TEST_TIMEOUT)
            .connect_with_connector_lazy(connector(socket.clone()));
        let (cgroup, sandboxes) = (cgroup.to_owned(), BTreeMap::new());
        let mut plugin = CriPlugin { version: String::new(), process, socket, channel, cgroup, sandboxes };
        let response = until("the CRI plugin responds", async || {
            plugin.call::<_, Version>("RuntimeService/Version", Empty {}).await.ok()
        });
        plugin.version = response.await.runtime_version;
        let mut ctr = Command::new("ctr");
        ctr.arg("--address").arg(&plugin.socket).args(["--namespace", "k8s.io", "images", "import"]).arg(archive);
        let imported = tokio::time::timeout(TEST_TIMEOUT, ctr.output()).await.unwrap().unwrap();
        assert!(imported.status.success(), "{}", String::from_utf8_lossy(&imported.stderr));
        plugin.image_user(PAUSE).await;
        plugin
    }

    async fn call<Q, A>(&self, method: &str, request: Q) -> Result<A, Status>
    where
        Q: prost::Message + 'static,
        A: prost::Message + Default + 'static,
    {
        let mut client = tonic::client::Grpc::new(self.channel.clone());
        client.ready().await.map_err(|error| Status::unavailable(error.to_string()))?;
        let path = format!("/runtime.v1.{method}").parse().unwrap();
        Ok(client.unary(Request::new(request), path, tonic_prost::ProstCodec::<Q, A>::default()).await?.into_inner())
    }

    /// Returns the image's user as a kubelet would get it. Retries, because the plugin notices imported images with a
    /// delay.
    pub(super) async fn image_user(&self, name: &str) -> Image {
        let request = ImageStatusRequest { image: Some(Id { id: name.to_owned() }) };
        let status =
            async || self.call::<_, ImageStatusResponse>("ImageService/ImageStatus", request.clone()).await.ok()?.image;
        until("the CRI plugin has the image", status).await
    }

    /// Creates a container, and returns its ID and OCI specification.
    pub(super) async fn create(&mut self, mut request: CreateContainerRequest) -> Result<(String, Value), Status> {
        request.pod_sandbox_id = self.sandbox(request.sandbox_config.clone().unwrap()).await;
        let Id { id } = self.call("RuntimeService/CreateContainer", request).await?;
        let spec = stored_spec(&self.socket, "k8s.io", &id).await;
        Ok((id, spec))
    }

    async fn sandbox(&mut self, mut config: PodSandboxConfig) -> String {
        let linux = config.linux.as_mut().unwrap();
        linux.cgroup_parent = format!("/{}/podall", self.cgroup);
        let modes = linux.security_context.clone().unwrap().namespace_options.unwrap();
        let modes = [modes.network, modes.pid, modes.ipc];
        if !self.sandboxes.contains_key(&modes) {
            let request = RunPodSandboxRequest { config: Some(config) };
            let Id { id } = self.call("RuntimeService/RunPodSandbox", request).await.unwrap();
            self.sandboxes.insert(modes, id);
        }
        self.sandboxes[&modes].clone()
    }

    pub(super) async fn stop(mut self) {
        for id in self.sandboxes.values() {
            for method in ["RuntimeService/StopPodSandbox", "RuntimeService/RemovePodSandbox"] {
                self.call::<_, Empty>(method, Id { id: id.clone() }).await.unwrap();
            }
        }
        // Shims exit shortly after their sandboxes.
        let socket = self.socket.display().to_string();
        let is_shim = |entry: std::fs::DirEntry| {
            std::fs::read_to_string(entry.path().join("cmdline")).is_ok_and(|line| line.contains(&socket))
        };
        until("the shims exit", async || (!std::fs::read_dir("/proc").unwrap().flatten().any(is_shim)).then_some(()))
            .await;
        self.process.kill().await.unwrap();
        let cgroups = Cgroups::new(&self.cgroup);
        cgroups.remove_pod("all");
        cgroups.remove_root().ok();
    }
}

async fn until<T>(description: &str, attempt: impl AsyncFn() -> Option<T>) -> T {
    wait::until_async(description, TEST_TIMEOUT, async || attempt().await.ok_or_else(|| wait::reason("timed out")))
        .await
        .unwrap()
}

/// Returns the OCI specification that containerd has stored for a container.
pub(super) async fn stored_spec(socket: &Path, namespace: &str, id: &str) -> Value {
    let mut request = Request::new(GetContainerRequest { id: id.to_owned() });
    request.metadata_mut().insert("containerd-namespace", namespace.parse().unwrap());
    let mut client = ContainersClient::new(containerd_client::connect(socket).await.unwrap());
    let container = client.get(request).await.unwrap().into_inner().container.unwrap();
    serde_json::from_slice(&container.spec.unwrap().value).unwrap()
}

/// Writes the plugin's default configuration, except that everything stays under the directory and no AppArmor profile
/// is loaded into the kernel. All releases support version 2 of the format.
fn write_configuration(directory: &Path) -> PathBuf {
    let (bin_dir, conf_dir, config) = (directory.join("bin"), directory.join("net.d"), directory.join("config.toml"));
    [&bin_dir, &conf_dir].iter().for_each(|path| std::fs::create_dir_all(path).unwrap());
    for name in ["loopback", "none"] {
        std::fs::write(bin_dir.join(name), NOOP_CNI_PLUGIN).unwrap();
        std::fs::set_permissions(bin_dir.join(name), std::fs::Permissions::from_mode(0o755)).unwrap();
    }
    let network = json!({"cniVersion": "0.3.1", "name": "none", "plugins": [{"type": "none"}]});
    std::fs::write(conf_dir.join("none.conflist"), network.to_string()).unwrap();
    let unused = ["aufs", "btrfs", "devmapper", "zfs"].map(|name| format!("io.containerd.snapshotter.v1.{name}"));
    // Without CAP_SYS_RESOURCE, neither the plugin nor the agent can lower the score.
    let is_restricted = !may_lower_oom_score();
    let directory = directory.display();
    let text = format!(
        r#"version = 2
root = "{directory}/root"
state = "{directory}/state"
disabled_plugins = {unused:?}
[grpc]
  address = "{directory}/c.sock"
[plugins."io.containerd.nri.v1.nri"]
  disable = true
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "{PAUSE}"
  disable_apparmor = true
  disable_hugetlb_controller = false
  restrict_oom_score_adj = {is_restricted}
  netns_mounts_under_state_dir = true
[plugins."io.containerd.grpc.v1.cri".cni]
  bin_dir = "{directory}/bin"
  conf_dir = "{directory}/net.d"
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
  runtime_type = "io.containerd.runc.v2"
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc.options]
  Root = "{directory}/runc"
"#
    );
    std::fs::write(&config, text).unwrap();
    config
}

fn may_lower_oom_score() -> bool {
    let effective = rustix::thread::capabilities(None).unwrap().effective;
    effective.contains(rustix::thread::CapabilitySet::SYS_RESOURCE)
}
