//! Resizes a running container in place.

use k8s_openapi::api::core::v1::Container;
use xebec_node_plan::pod::event::Problem;
use xebec_proto::causes::chain;

use super::PodContext;
use crate::containerd::RuntimeError;

/// Why the new limits cannot be applied now.
#[derive(Debug, thiserror::Error)]
enum ResizeError {
    /// The kernel would kill the container, or reject the limit. The message is the kubelet's.
    #[error("attempting to set memory limit ({limit}) below current usage ({used})")]
    InUse { used: u64, limit: i64 },
    #[error(transparent)]
    Runtime(#[from] RuntimeError),
}

/// Applies the container's allocated resources to the instance `id`.
pub async fn resize(
    pod: &PodContext,
    container: &Container,
    id: &str,
    has_sandboxed_runtime: bool,
) -> Result<(), Problem> {
    let name = &container.name;
    match try_resize(pod, container, id, has_sandboxed_runtime).await {
        Ok(()) => {
            pod.node.normal_event(&pod.desired.pod, "ResizeCompleted", &format!("Resized container {name} in place"));
            Ok(())
        }
        Err(error) => {
            let message = format!("cannot resize container {name}: {}", chain(&error));
            pod.node.warning_event(&pod.desired.pod, "ResizeError", &message);
            Err(Problem { reason: "ResizeError".to_owned(), message })
        }
    }
}

async fn try_resize(
    pod: &PodContext,
    container: &Container,
    id: &str,
    has_sandboxed_runtime: bool,
) -> Result<(), ResizeError> {
    let (limits, cgroup) = (pod.limits(container), pod.node.cgroups.container(pod.uid(), id));
    let usage = pod.node.cgroups.usage(&cgroup);
    if let (Some(limit), Some(usage)) = (limits.memory_bytes, usage)
        && usage.memory_bytes > limit.unsigned_abs()
    {
        return Err(ResizeError::InUse { used: usage.memory_bytes, limit });
    }
    let pod_limits = pod.pod_level_limits(has_sandboxed_runtime);
    // A container's limits cannot exceed its pod's, so the pod's are raised first and lowered last.
    pod.node.cgroups.limit_pod(pod.uid(), &pod_limits);
    pod.node.runtime.update(id, &limits).await?;
    if !has_sandboxed_runtime {
        pod.limit_swap(&cgroup, &limits);
    }
    pod.node.cgroups.limit_pod(pod.uid(), &pod_limits);
    pod.node.update_cgroup_shares();
    Ok(())
}
