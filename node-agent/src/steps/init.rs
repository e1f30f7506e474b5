//! Starts the init container process of a pod that has a shared PID namespace or a sandboxed runtime. It has no image,
//! only one small executable. It has no access to the host and no privileges, because the pod's other containers can
//! reach into it.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use k8s_openapi::api::core::v1::Container;
use xebec_node_plan::container::process::Process;
use xebec_node_plan::container::security::ContainerSecurity;
use xebec_node_plan::pod::event::{ContainerEvent, Problem};
use xebec_node_plan::pod::observed::InstanceDetails;
use xebec_node_plan::pod_spec::lookup::INIT;
use xebec_node_plan::resources::devices::Hardware;
use xebec_node_plan::resources::{limits, qos_class};
use xebec_node_plan::sandbox::hosts::kernel_hostname;
use xebec_node_plan::sandbox::runtimes::ContainerRunner;
use xebec_proto::causes::chain;

use super::start::{StartOutcome, container_id, launch};
use super::{PodContext, sandbox};
use crate::containerd::{ContainerOwner, ContainerSpec, Image, Mount, RequestedUser, RuntimeError};
use crate::sandbox::init::executable;

/// The executable's path in the container.
const INIT_PATH: &str = "/init";
/// A user that owns no files.
const UNPRIVILEGED_ID: u32 = 65_534;
/// Killing it would end all of the pod's containers, so the OOM killer picks it last among them.
const OOM_SCORE_ADJ: i32 = -998;

/// Starts instance `attempt`.
pub async fn start(pod: &PodContext, attempt: u32, runner: ContainerRunner) -> StartOutcome {
    let event = match try_start(pod, attempt, runner).await {
        Ok((id, pid)) => {
            ContainerEvent::Started { id, pid, image_id: String::new(), shown: InstanceDetails::default() }
        }
        Err(error) => {
            let message = format!("cannot start the pod's init process: {}", chain(&error));
            let reason = "FailedCreatePodSandBox".to_owned();
            pod.node.warning_event(&pod.desired.pod, &reason, &message);
            ContainerEvent::StartFailed(Problem { reason, message })
        }
    };
    StartOutcome { event, pump: None }
}

async fn try_start(pod: &PodContext, attempt: u32, runner: ContainerRunner) -> Result<(String, u32), RuntimeError> {
    let path = pod.file("init");
    write_executable(&path).map_err(|source| RuntimeError::Io { operation: "write", path: path.clone(), source })?;
    let spec = ContainerSpec { runner, ..container_spec(pod, path, attempt) };
    // An interrupted attempt may have left a container behind.
    pod.node.runtime.delete(&spec.id).await?;
    let created = launch(pod, &spec).await?;
    Ok((spec.id, created.pid))
}

/// Writes a new file each time, because the executable of a running instance cannot be overwritten.
fn write_executable(path: &Path) -> std::io::Result<()> {
    let next = path.with_extension("next");
    std::fs::write(&next, executable())?;
    std::fs::set_permissions(&next, std::fs::Permissions::from_mode(0o555))?;
    std::fs::rename(&next, path)
}

fn container_spec(pod: &PodContext, executable: PathBuf, attempt: u32) -> ContainerSpec {
    let id = container_id(pod.uid(), INIT, attempt);
    let (destination, propagation) = (INIT_PATH.to_owned(), "rprivate");
    let executable = Mount { source: executable, destination, read_only: true, propagation, ..Mount::default() };
    ContainerSpec {
        owner: ContainerOwner { pod_uid: pod.uid().to_owned(), container: INIT.to_owned(), attempt },
        runner: ContainerRunner::default(),
        image: Image::default(),
        process: Process { args: vec![INIT_PATH.to_owned()], env: Vec::new(), cwd: "/".to_owned() },
        user: RequestedUser { uid: Some(UNPRIVILEGED_ID), gid: Some(UNPRIVILEGED_ID), ..RequestedUser::default() },
        security: ContainerSecurity { read_only_root: true, no_new_privileges: true, ..ContainerSecurity::default() },
        limits: limits(&Container::default()),
        hardware: Hardware::default(),
        oom_score_adj: OOM_SCORE_ADJ,
        namespaces: sandbox::pod_namespaces(pod).paths(&pod.namespaces()),
        // A sandbox takes its host name from its first container.
        hostname: kernel_hostname(&pod.desired.pod, &pod.node.config.node_name, &pod.node.config.cluster_domain).ok(),
        cgroup: pod.node.cgroups.new_container(pod.uid(), qos_class(pod.desired.spec()), &id),
        mounts: vec![executable],
        devices: Vec::new(),
        scratch: None,
        terminal: false,
        stdin: None,
        stdout: PathBuf::new(),
        stderr: PathBuf::new(),
        id,
    }
}
