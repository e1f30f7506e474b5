//! Tears down a pod whose containers have exited: containers, network, cgroups, namespaces, volumes, and NFS and driver
//! resources. The order matters, because each holds the next. Any of them may already be gone.

use std::path::PathBuf;

use xebec_node_network::NetworkError;
use xebec_node_plan::pod::observed::{ContainerPhase, Observed};
use xebec_proto::task;

use super::start::container_id;
use super::{PodContext, device_claims, image_volumes, nfs};
pub use crate::compat::deprecated_steps_release_aliases::*;
use crate::containerd::RuntimeError;
use crate::linux::removal::remove_tree;
use crate::resources::device_claims::DeviceClaimError;
use crate::sandbox::{SandboxError, unpin};
use crate::volumes::csi::CsiError;
use crate::volumes::nfs::NfsError;
use crate::volumes::{self, VolumeError};

/// An error tearing down a pod; the teardown is retried.
#[derive(Debug, thiserror::Error)]
pub enum ReleaseError {
    #[error(transparent)]
    Container(#[from] RuntimeError),
    #[error("cannot detach the pod from the network")]
    Network(#[from] NetworkError),
    #[error(transparent)]
    Sandbox(#[from] SandboxError),
    #[error(transparent)]
    Volume(#[from] VolumeError),
    /// A CSI driver failed to release a volume.
    #[error(transparent)]
    Storage(#[from] CsiError),
    /// A DRA driver failed to unprepare a device.
    #[error(transparent)]
    Devices(#[from] DeviceClaimError),
    #[error("cannot unmount NFS volumes")]
    Nfs(#[from] NfsError),
    #[error("cannot remove {path}")]
    Remove {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
}

/// Releases everything that the pod runs or holds. Its logs and saved state remain.
pub async fn release(pod: &PodContext, observed: &Observed) -> Result<(), ReleaseError> {
    // The pod's init sorts first by name, and is deleted last: a runtime's sandbox ends with it.
    for (name, record) in observed.containers.iter().rev() {
        // An instance that could not be recorded as started has the next number after the last.
        let newest = record.starts.saturating_sub(u32::from(!matches!(record.phase, ContainerPhase::Waiting(_))));
        for attempt in newest.saturating_sub(1)..=newest {
            pod.node.runtime.delete(&container_id(pod.uid(), name, attempt)).await?;
        }
    }
    pod.node.network.detach(pod.uid()).await?;
    pod.node.cgroups.remove_pod(pod.uid());
    pod.node.update_cgroup_shares();
    pod.node.devices.release(pod.uid());
    let worker = pod.clone();
    let result = task::spawn_blocking(move || release_host_resources(&worker)).await;
    result.expect("the teardown task neither panics nor is cancelled")?;
    image_volumes::release(pod).await?;
    nfs::unmount(pod).await?;
    // Concurrently, so that a slow driver does not block another's volumes or devices.
    let (volumes, devices) = tokio::join!(pod.node.csi.unmount(pod.uid()), device_claims::unprepare(pod));
    volumes.inspect_err(|error| pod.node.warning_event(&pod.desired.pod, "FailedUnmount", &error.to_string()))?;
    Ok(devices?)
}

fn release_host_resources(pod: &PodContext) -> Result<(), ReleaseError> {
    pod.node.cpus.release(pod.uid());
    pod.node.numa.release(pod.uid());
    unpin(&pod.namespaces())?;
    volumes::tear_down(&pod.volumes())?;
    for directory in [pod.volumes(), pod.directory().join("fifo"), pod.directory().join("etc")] {
        remove(directory)?;
    }
    Ok(())
}

/// Removes all of a pod's files, including its logs. Blocking.
pub fn remove_files(pod: &PodContext) -> Result<(), ReleaseError> {
    remove(pod.directory())?;
    let path = pod.node.layout.logs();
    pod.node.logs.remove_pod(&pod.desired.pod).map_err(|source| ReleaseError::Remove { path, source })
}

fn remove(path: PathBuf) -> Result<(), ReleaseError> {
    remove_tree(&path).map_err(|source| ReleaseError::Remove { path, source })
}
