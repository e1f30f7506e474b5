//! The scheduling order of pending pods with the same priority.
//!
//! The pods of a workload are grouped at the position of its first pod. The node ranking that the scheduler computes
//! for one of them can then be reused for the next. If a hundred workloads scaled up at once and their pods were
//! interleaved, the ranking would be lost between any two pods.

use std::collections::BTreeMap;

/// A pod that arrives this many pods after the first of its workload starts a new group. A higher value lets a
/// constantly growing workload delay others for longer. A lower value ranks the nodes more often.
const GROUPING_WINDOW: u64 = 1 << 14;

/// The position of the pod's group, and the pod's position within it.
pub(super) type Position = (u64, u64);

/// Assigns queue positions to pending pods.
#[derive(Default)]
pub(super) struct ArrivalOrder {
    arrivals: u64,
    /// The arrival number of the first pod in each workload's current group.
    workloads: BTreeMap<u64, u64>,
}

impl ArrivalOrder {
    /// Returns the position of a newly arrived pod.
    pub(super) fn add(&mut self, workload: u64) -> Position {
        self.arrivals += 1;
        let now = self.arrivals;
        if self.workloads.len() as u64 >= 2 * GROUPING_WINDOW {
            self.workloads.retain(|_, first| now - *first < GROUPING_WINDOW);
        }
        let first = self.workloads.entry(workload).or_insert(now);
        if now - *first >= GROUPING_WINDOW {
            *first = now;
        }
        (*first, now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interleaved_pods_are_grouped_by_workload() {
        let mut order = ArrivalOrder::default();
        let mut waiting: Vec<(Position, u64)> = (0..15_000).map(|pod| (order.add(pod % 300), pod % 300)).collect();
        waiting.sort_unstable();
        let changes = waiting.windows(2).filter(|pair| pair[0].1 != pair[1].1).count();
        assert_eq!(changes, 299, "nodes are ranked once per workload");
    }

    #[test]
    fn growing_workload_does_not_starve_others() {
        let mut order = ArrivalOrder::default();
        let (first, other) = (order.add(1), order.add(2));
        assert!(order.add(1) < other && first < other);
        let last = (0..GROUPING_WINDOW).map(|_| order.add(1)).max();
        assert!(last > Some(other));
        let positions = (10..4 * GROUPING_WINDOW).map(|workload| order.add(workload));
        assert!(positions.is_sorted());
        assert!(order.workloads.len() as u64 <= 2 * GROUPING_WINDOW);
    }
}
