//! Gives a running container other limits.

use k8s_openapi::api::core::v1::Container;
use xebec_node_plan::pod::event::Problem;
use xebec_proto::causes::chain;

use super::PodContext;
use crate::containerd::RuntimeError;

/// Why limits cannot be set now.
#[derive(Debug, thiserror::Error)]
enum Failure {
    /// The kernel would end the container, or refuse. In a kubelet's words.
    #[error("attempting to set memory limit ({limit}) below current usage ({used})")]
    InUse { used: u64, limit: i64 },
    #[error(transparent)]
    Runtime(#[from] RuntimeError),
}

/// Gives the instance `id` what its container was granted. `in_sandbox`: the pod's runtime keeps its containers in one.
pub async fn resize(pod: &PodContext, container: &Container, id: &str, in_sandbox: bool) -> Result<(), Problem> {
    let name = &container.name;
    match try_resize(pod, container, id, in_sandbox).await {
        Ok(()) => {
            pod.node.normal(&pod.desired.pod, "ResizeCompleted", &format!("Resized container {name} while it runs"));
            Ok(())
        }
        Err(error) => {
            let message = format!("cannot resize container {name}: {}", chain(&error));
            pod.node.warning(&pod.desired.pod, "ResizeError", &message);
            Err(Problem { reason: "ResizeError".to_owned(), message })
        }
    }
}

async fn try_resize(pod: &PodContext, container: &Container, id: &str, in_sandbox: bool) -> Result<(), Failure> {
    let (limits, cgroup) = (pod.limits(container), pod.node.cgroups.container(pod.uid(), id));
    let usage = pod.node.cgroups.usage(&cgroup);
    if let (Some(limit), Some(usage)) = (limits.memory_bytes, usage)
        && usage.memory_bytes > limit.unsigned_abs()
    {
        return Err(Failure::InUse { used: usage.memory_bytes, limit });
    }
    let whole = pod.limits_together(in_sandbox);
    // No container may have more than its pod: that grows first, and shrinks last.
    pod.node.cgroups.limit_pod(pod.uid(), &whole);
    pod.node.runtime.update(id, &limits).await?;
    if !in_sandbox {
        pod.limit_swap(&cgroup, &limits);
    }
    pod.node.cgroups.limit_pod(pod.uid(), &whole);
    pod.node.share_out();
    Ok(())
}
