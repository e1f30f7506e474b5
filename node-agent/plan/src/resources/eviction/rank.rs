//! Ranks pods for eviction and builds the eviction message.

use std::cmp::Reverse;

use k8s_openapi::api::core::v1::PodSpec;
use xebec_model::pod_resources::pod::{RequirementKind, from_spec};
use xebec_model::quantity::Quantity;

use super::shortages::Shortage;
use super::thresholds::Signal;

/// Pods with at least this priority are critical and are never evicted.
pub const CRITICAL_PRIORITY: i32 = 2_000_000_000;

/// Whether the pod is critical, and so is never evicted regardless of its usage.
pub fn is_critical(spec: &PodSpec) -> bool {
    spec.priority.is_some_and(|priority| priority >= CRITICAL_PRIORITY)
}

/// A pod that could be evicted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EvictionCandidate {
    pub uid: String,
    pub priority: i32,
    /// The pod's request for the scarce resource.
    pub requested: u64,
    /// The pod's usage of the scarce resource.
    pub used: u64,
}

impl EvictionCandidate {
    /// Returns `None` for a critical pod.
    pub fn new(uid: &str, spec: &PodSpec, signal: Signal, used: u64) -> Option<EvictionCandidate> {
        let priority = spec.priority.unwrap_or(0);
        let requested = match signal {
            Signal::Memory | Signal::PodMemory | Signal::Disk => {
                from_spec(spec, RequirementKind::Requests).get(signal.resource()).map_or(0, Quantity::value)
            }
            Signal::Inodes | Signal::Processes => 0,
        };
        let requested = u64::try_from(requested).unwrap_or(0);
        (!is_critical(spec)).then(|| EvictionCandidate { uid: uid.to_owned(), priority, requested, used })
    }

    /// The kubelet's order: pods that exceed their request first, then lowest priority, then largest excess.
    pub(super) fn order(&self) -> (bool, Reverse<i32>, i128) {
        let excess = i128::from(self.used) - i128::from(self.requested);
        (excess > 0, Reverse(self.priority), excess)
    }

    /// Returns the eviction message.
    pub fn message(&self, shortage: &Shortage) -> String {
        let format_amount = |amount: u64| match shortage.signal {
            Signal::Memory | Signal::PodMemory | Signal::Disk => {
                Quantity::bytes(i64::try_from(amount).unwrap_or(i64::MAX)).to_string()
            }
            Signal::Inodes | Signal::Processes => amount.to_string(),
        };
        let [threshold, available, used, requested] =
            [shortage.least, shortage.left, self.used, self.requested].map(format_amount);
        let resource = shortage.signal.resource();
        format!(
            "The node was low on resource: {resource}. Threshold quantity: {threshold}, available: {available}. \
             The pod was using {used}, request is {requested}."
        )
    }
}

/// Returns the pod to evict first when `deficit` must be reclaimed. Pods that use less than 1% of that are skipped,
/// because something else is consuming the resource.
pub fn select_victim(candidates: Vec<EvictionCandidate>, deficit: u64) -> Option<EvictionCandidate> {
    let frees_enough = |candidate: &EvictionCandidate| candidate.used.saturating_mul(100) >= deficit;
    candidates.into_iter().filter(frees_enough).max_by_key(EvictionCandidate::order)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn candidate(uid: &str, priority: i32, requested: u64, used: u64) -> EvictionCandidate {
        EvictionCandidate { uid: uid.to_owned(), priority, requested, used }
    }

    #[test]
    fn pods_are_ranked_by_exceeding_request_then_priority_then_excess() {
        let mut pods = vec![
            candidate("fits", 0, 500, 400),
            candidate("matters", 10, 0, 900),
            candidate("little above", 0, 300, 301),
            candidate("far above", 0, 0, 300),
        ];
        let mut order = Vec::new();
        while let Some(next) = select_victim(pods.clone(), 1) {
            pods.retain(|pod| *pod != next);
            order.push(next.uid);
        }
        assert_eq!(order, ["far above", "little above", "matters", "fits"]);
        assert_eq!(
            select_victim(vec![candidate("small", 0, 0, 9)], 1000),
            None,
            "evicting the pod would not relieve the shortage"
        );
    }

    #[test]
    fn request_matches_the_signal_and_critical_pods_are_exempt() {
        let resources = serde_json::json!({"requests": {"memory": "1Mi", "ephemeral-storage": "2Mi"}});
        let spec = serde_json::json!({"containers": [{"name": "c", "resources": resources}]});
        let mut spec: PodSpec = serde_json::from_value(spec).unwrap();
        let requested = |signal| EvictionCandidate::new("u", &spec, signal, 7).unwrap().requested;
        assert_eq!(
            [requested(Signal::Memory), requested(Signal::Disk), requested(Signal::Inodes)],
            [1 << 20, 2 << 20, 0]
        );
        spec.priority = Some(CRITICAL_PRIORITY);
        assert_eq!(EvictionCandidate::new("u", &spec, Signal::Memory, 7), None);
    }
}
