//! Runs pods and pulls images through containerd's CRI plugin, with the calls that a kubelet makes.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use futures::future::try_join_all;
use tokio::time::Instant;
use tonic::transport::{Channel, Endpoint};
use xebec_integration_tests::images::BUSYBOX;
use xebec_integration_tests::wait;

use super::pods::{SLEEP, StartupTimes};
use crate::load::micros;
use proto::image_service_client::ImageServiceClient;
use proto::runtime_service_client::RuntimeServiceClient;

mod proto {
    #![allow(dead_code, unreachable_pub, clippy::all, reason = "generated; the .proto file carries the documentation")]
    tonic::include_proto!("runtime.v1");
}

/// Timeout for one CRI call. Pulls take the longest.
const CALL_TIMEOUT: Duration = Duration::from_secs(600);
const STARTUP_TIMEOUT: Duration = Duration::from_secs(30);

/// A client of the CRI plugin, and the pods started through it.
pub(super) struct Cri {
    runtime: RuntimeServiceClient<Channel>,
    images: ImageServiceClient<Channel>,
    logs: PathBuf,
    cgroup: String,
    /// Sandbox IDs of the running pods.
    sandboxes: Vec<String>,
    /// Number of pods created so far.
    count: usize,
}

impl Cri {
    /// Waits for a starting containerd and connects to it. Pod logs go under `logs`, and pods under `cgroup`.
    pub(super) async fn connect(socket: &Path, logs: PathBuf, cgroup: String) -> Result<Cri> {
        let endpoint =
            Endpoint::from_shared(format!("unix://{}", socket.display())).context("parse the socket path")?;
        let channel = endpoint.timeout(CALL_TIMEOUT).connect_lazy();
        let runtime = RuntimeServiceClient::new(channel.clone());
        let version = async || runtime.clone().version(proto::VersionRequest {}).await.map_err(wait::reason);
        wait::until_async("containerd's CRI plugin", STARTUP_TIMEOUT, version).await?;
        let images = ImageServiceClient::new(channel);
        Ok(Cri { runtime, images, logs, cgroup, sandboxes: Vec::new(), count: 0 })
    }

    /// Starts `count` pods concurrently.
    pub(super) async fn run(&mut self, count: usize) -> Result<StartupTimes> {
        let names: Vec<String> = (self.count..self.count + count).map(|number| format!("pod-{number}")).collect();
        self.count += count;
        for name in &names {
            std::fs::create_dir_all(self.logs.join(name)).context("create the log directory")?;
        }
        let start = Instant::now();
        let pods = try_join_all(names.iter().map(|name| self.run_one(name))).await?;
        let elapsed = start.elapsed();
        let (sandboxes, latencies): (Vec<String>, Vec<u32>) = pods.into_iter().unzip();
        self.sandboxes.extend(sandboxes);
        Ok(StartupTimes { latencies, elapsed })
    }

    /// Returns the sandbox ID and the startup latency in microseconds.
    async fn run_one(&self, name: &str) -> Result<(String, u32)> {
        let (start, mut runtime, config) = (Instant::now(), self.runtime.clone(), self.sandbox_config(name));
        let request = proto::RunPodSandboxRequest { config: Some(config.clone()) };
        let pod_sandbox_id =
            runtime.run_pod_sandbox(request).await.context("run a sandbox")?.into_inner().pod_sandbox_id;
        let request = proto::CreateContainerRequest {
            pod_sandbox_id: pod_sandbox_id.clone(),
            config: Some(container_config()),
            sandbox_config: Some(config),
        };
        let container_id =
            runtime.create_container(request).await.context("create a container")?.into_inner().container_id;
        let request = proto::StartContainerRequest { container_id };
        runtime.start_container(request).await.context("start a container")?;
        Ok((pod_sandbox_id, micros(start.elapsed())))
    }

    fn sandbox_config(&self, name: &str) -> proto::PodSandboxConfig {
        let [name, uid, namespace] = [name, name, "bench"].map(str::to_owned);
        let log_directory = self.logs.join(&name).display().to_string();
        let security_context = proto::LinuxSandboxSecurityContext { namespace_options: per_container_pid_namespace() };
        let linux = proto::LinuxPodSandboxConfig {
            cgroup_parent: self.cgroup.clone(),
            security_context: Some(security_context),
        };
        let hostname = name.clone();
        let metadata = Some(proto::PodSandboxMetadata { name, uid, namespace });
        proto::PodSandboxConfig { metadata, hostname, log_directory, linux: Some(linux) }
    }

    /// Removes all pods.
    pub(super) async fn clear(&mut self) -> Result<()> {
        let removals = std::mem::take(&mut self.sandboxes).into_iter().map(|pod_sandbox_id| {
            let mut runtime = self.runtime.clone();
            async move {
                let request = proto::StopPodSandboxRequest { pod_sandbox_id: pod_sandbox_id.clone() };
                runtime.stop_pod_sandbox(request).await.context("stop a sandbox")?;
                let request = proto::RemovePodSandboxRequest { pod_sandbox_id };
                runtime.remove_pod_sandbox(request).await.context("remove a sandbox").map(drop)
            }
        });
        try_join_all(removals).await.map(drop)
    }

    /// Pulls an image and removes it again. Returns the duration of the pull.
    pub(super) async fn pull(&self, image: &str) -> Result<Duration> {
        let (mut images, image) = (self.images.clone(), Some(proto::ImageSpec { image: image.to_owned() }));
        let start = Instant::now();
        images.pull_image(proto::PullImageRequest { image: image.clone() }).await.context("pull an image")?;
        let elapsed = start.elapsed();
        images.remove_image(proto::RemoveImageRequest { image }).await.context("remove an image")?;
        Ok(elapsed)
    }
}

fn container_config() -> proto::ContainerConfig {
    let security_context = proto::LinuxContainerSecurityContext { namespace_options: per_container_pid_namespace() };
    proto::ContainerConfig {
        metadata: Some(proto::ContainerMetadata { name: "main".to_owned() }),
        image: Some(proto::ImageSpec { image: BUSYBOX.to_owned() }),
        command: SLEEP.map(str::to_owned).to_vec(),
        log_path: "main.log".to_owned(),
        linux: Some(proto::LinuxContainerConfig { security_context: Some(security_context) }),
    }
}

/// One PID namespace per container, which is the kubelet's default.
fn per_container_pid_namespace() -> Option<proto::NamespaceOption> {
    Some(proto::NamespaceOption { pid: proto::NamespaceMode::Container.into() })
}
