//! Computes container swap limits like the kubelet's `LimitedSwap`.

use k8s_openapi::api::core::v1::{Container, PodSpec};
use xebec_model::pod_resources::containers;

use crate::resources::eviction::rank::is_critical;
use crate::resources::{QosClass, memory_amounts, qos_class};

/// A node's memory and swap capacity, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Swap {
    pub memory_bytes: i64,
    pub swap_bytes: i64,
}

impl Swap {
    /// Returns a container's swap limit in bytes: the same fraction of the node's swap as its request is of the node's
    /// memory. The limit is zero if its request equals its limit, or if the pod is critical or not Burstable.
    pub fn container_limit(&self, spec: &PodSpec, container: &Container) -> i64 {
        let (request, limit) = memory_amounts(container);
        if qos_class(spec) != QosClass::Burstable || is_critical(spec) || request == limit {
            return 0;
        }
        let part = i128::from(request) * i128::from(self.swap_bytes) / i128::from(self.memory_bytes.max(1));
        i64::try_from(part).unwrap_or(i64::MAX).min(self.swap_bytes)
    }

    /// Returns the sum of the swap limits of a pod's containers.
    pub fn pod_limit(&self, spec: &PodSpec) -> i64 {
        containers(spec).map(|container| self.container_limit(spec, container)).fold(0, i64::saturating_add)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const SWAP: Swap = Swap { memory_bytes: 8 << 30, swap_bytes: 2 << 30 };

    /// Returns the swap limit of each container and their sum, given memory requests and limits. All values are in MiB.
    fn swap_limits(amounts: &[(u32, u32)], priority: i32) -> (Vec<i64>, i64) {
        let memory = |mib: u32| if mib == 0 { json!({}) } else { json!({"memory": format!("{mib}Mi")}) };
        let container = |(request, limit): &(u32, u32)| -> Value {
            json!({"name": "a", "resources": {"requests": memory(*request), "limits": memory(*limit)}})
        };
        let containers: Vec<Value> = amounts.iter().map(container).collect();
        let spec: PodSpec = serde_json::from_value(json!({"containers": containers, "priority": priority})).unwrap();
        let container_limits =
            spec.containers.iter().map(|container| SWAP.container_limit(&spec, container) >> 20).collect();
        (container_limits, SWAP.pod_limit(&spec) >> 20)
    }

    #[test]
    fn containers_swap_in_proportion_to_what_they_request() {
        assert_eq!(swap_limits(&[(1024, 0), (512, 2048), (0, 0)], 0), (vec![256, 128, 0], 384));
        assert_eq!(
            swap_limits(&[(1024, 1024), (1024, 0)], 0),
            (vec![0, 256], 256),
            "the first container's request equals its limit"
        );
        assert_eq!(swap_limits(&[(16384, 0)], 0), (vec![2048], 2048), "capped at the node's swap");
    }

    #[test]
    fn best_effort_and_critical_pods_get_no_swap() {
        assert_eq!(swap_limits(&[(0, 0)], 0).1, 0);
        assert_eq!(swap_limits(&[(1024, 0)], 2_000_000_000).1, 0);
    }
}
