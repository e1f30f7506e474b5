//! Adopts a container that a previous agent started, by resuming its log.

use xebec_node_plan::pod::observed::Running;
use xebec_node_plan::pod_spec::lookup::INIT;
use xebec_proto::causes::chain;

use super::PodContext;
use super::start::fifo;
use crate::logs::{LogKey, Pump};

/// Reopens the FIFOs of a running container. If that fails, the container keeps running without a log. The pod's init
/// process has no output.
pub fn reopen(pod: &PodContext, container: &str, attempt: u32, running: &Running) -> Option<Pump> {
    if container == INIT {
        return None;
    }
    let key = LogKey::new(&pod.desired.pod, container, attempt);
    let (stdout, stderr) = (fifo(pod, container, attempt, "out"), fifo(pod, container, attempt, "err"));
    match Pump::spawn(&pod.node.logs, pod.node.config.log_rotation, key.clone(), &stdout, &stderr) {
        Ok(pump) => {
            pod.node.logs.publish(&key, &running.id);
            Some(pump)
        }
        Err(error) => {
            tracing::warn!(id = %running.id, error = chain(&error), "failed to resume the log of an adopted container");
            None
        }
    }
}
