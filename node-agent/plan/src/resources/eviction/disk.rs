//! Selects the pod to evict for disk space or inodes. The disk is often filled by persistent volumes or by the host,
//! which no eviction frees, so a pod is evicted only if that helps.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::rank::{EvictionCandidate, select_victim};
use super::shortages::Shortage;

/// One shortage, from its first observation until it ends.
#[derive(Debug, Default)]
pub struct DiskShortage {
    /// By UID: the pod's usage and the node's free amount, when the pod was first measured.
    at_first: BTreeMap<String, (u64, u64)>,
}

impl DiskShortage {
    /// Returns a pod whose eviction is needed to end the shortage, or else one that is using up what remains.
    pub fn select_victim(
        &mut self,
        mut pods: Vec<EvictionCandidate>,
        shortage: &Shortage,
    ) -> Option<EvictionCandidate> {
        let first = |pod: &EvictionCandidate| self.at_first.get(&pod.uid).copied().unwrap_or((pod.used, shortage.left));
        self.at_first = pods.iter().map(|pod| (pod.uid.clone(), first(pod))).collect();
        let target = if shortage.left < shortage.least { shortage.least } else { shortage.wanted };
        let deficit = target.saturating_sub(shortage.left);
        pods.sort_by_key(|pod| Reverse(pod.order()));
        first_needed(&pods, deficit).cloned().or_else(|| {
            pods.retain(|pod| {
                self.at_first.get(&pod.uid).is_some_and(|(used, left)| pod.used.saturating_sub(*used) > left / 2)
            });
            select_victim(pods, deficit)
        })
    }
}

/// Takes pods in order until they cover the deficit, and returns the first one without which they would not.
fn first_needed(ranked: &[EvictionCandidate], deficit: u64) -> Option<&EvictionCandidate> {
    let mut freed = 0_u64;
    for pod in ranked {
        freed = freed.saturating_add(pod.used);
        if let Some(spare) = freed.checked_sub(deficit) {
            return ranked.iter().find(|pod| pod.used > spare);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::resources::eviction::thresholds::Signal;

    /// The pods are named by their priorities.
    fn victim(state: &mut DiskShortage, left: u64, usage: &[u64]) -> Option<i32> {
        let pod = |(priority, used): (i32, &u64)| EvictionCandidate {
            uid: priority.to_string(),
            priority,
            requested: 0,
            used: *used,
        };
        let shortage =
            Shortage { signal: Signal::Disk, least: 100, left, wanted: 100, is_due: true, grace: Duration::ZERO };
        state.select_victim((0..).zip(usage).map(pod).collect(), &shortage).map(|pod| pod.priority)
    }

    #[test]
    fn only_pods_that_are_needed_to_end_the_shortage_are_evicted() {
        for (usage, expected) in [([4, 5], None), ([5, 5], Some(0)), ([4, 50], Some(1)), ([10, 50], Some(0))] {
            assert_eq!(victim(&mut DiskShortage::default(), 90, &usage), expected, "{usage:?}");
        }
    }

    #[test]
    fn pod_that_uses_up_the_remainder_is_evicted() {
        let mut state = DiskShortage::default();
        assert_eq!(victim(&mut state, 40, &[5, 5]), None);
        assert_eq!(victim(&mut state, 29, &[6, 15]), None);
        assert_eq!(victim(&mut state, 18, &[6, 26]), Some(1));
    }
}
