//! Has DRA drivers prepare and unprepare the devices that the pod claims.

use xebec_node_plan::pod::event::Problem;

use super::PodContext;
use crate::resources::device_claims::DeviceClaimError;

/// The reason in events and statuses.
const PREPARE_FAILED: &str = "FailedPrepareDynamicResources";

/// Called before the pod's sandbox is created. A failure is reported in an event.
pub async fn prepare(pod: &PodContext) -> Result<(), Problem> {
    let prepared = pod.node.device_claims.prepare(&pod.desired).await;
    prepared.map_err(|error| {
        let message = format!("Failed to prepare dynamic resources: {error}");
        pod.node.warning_event(&pod.desired.pod, PREPARE_FAILED, &message);
        Problem { reason: PREPARE_FAILED.to_owned(), message }
    })
}

/// Called after the pod's last container has exited.
pub async fn unprepare(pod: &PodContext) -> Result<(), DeviceClaimError> {
    let unprepared = pod.node.device_claims.unprepare(pod.uid()).await;
    unprepared.inspect_err(|error| {
        let message = format!("Failed to unprepare dynamic resources: {error}");
        pod.node.warning_event(&pod.desired.pod, "FailedUnprepareDynamicResources", &message);
    })
}
