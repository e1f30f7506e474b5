//! Scores that are normalized across the feasible nodes, as in kube-scheduler: the best node gets [`MAX`], whatever its
//! raw value.

use super::MAX;
use crate::profiles::Weights;

/// A node's raw values for the pod's preferences.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Preferences {
    /// The number of untolerated `PreferNoSchedule` taints.
    pub(crate) taints: i64,
    /// The total weight of the matching preferred node affinity terms.
    pub(crate) node_affinity: i64,
    /// The total weight of the preferred pod affinity and anti-affinity terms.
    pub(crate) pod_affinity: i64,
    /// The weighted number of peer pods in the node's domains; `None` if the node lacks a topology key.
    pub(crate) spread_count: Option<i64>,
}

/// The range of the raw values over the feasible nodes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ScoreRange {
    taints: i64,
    node_affinity: i64,
    pod_affinity: (i64, i64),
    spread_count: (i64, i64),
}

impl ScoreRange {
    pub(crate) fn of(nodes: impl Iterator<Item = Preferences> + Clone) -> Self {
        let max = |value: fn(Preferences) -> i64| nodes.clone().map(value).max().unwrap_or(0);
        let min = |value: fn(Preferences) -> i64| nodes.clone().map(value).min().unwrap_or(0);
        let spread_counts = nodes.clone().filter_map(|node| node.spread_count);
        Self {
            taints: max(|node| node.taints),
            node_affinity: max(|node| node.node_affinity),
            pod_affinity: (min(|node| node.pod_affinity), max(|node| node.pod_affinity)),
            spread_count: (spread_counts.clone().min().unwrap_or(0), spread_counts.max().unwrap_or(0)),
        }
    }

    pub(crate) fn score(&self, node: Preferences, weights: &Weights) -> i64 {
        let (min, max) = self.pod_affinity;
        let spread = |spread_count: i64| {
            share(self.spread_count.1 + self.spread_count.0 - spread_count, self.spread_count.1).unwrap_or(MAX)
        };
        weights.taint_toleration * (MAX - share(node.taints, self.taints).unwrap_or(0))
            + weights.node_affinity * share(node.node_affinity, self.node_affinity).unwrap_or(0)
            + weights.inter_pod_affinity * share(node.pod_affinity - min, max - min).unwrap_or(0)
            + weights.pod_topology_spread * node.spread_count.map_or(0, spread)
    }
}

/// Returns `part / total` scaled to [`MAX`], or `None` unless `total` is positive.
fn share(part: i64, total: i64) -> Option<i64> {
    (total > 0).then(|| part.saturating_mul(MAX) / total)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn best_node_gets_the_maximum_score() {
        let node = |taints, node_affinity, pod_affinity, spread_count| Preferences {
            taints,
            node_affinity,
            pod_affinity,
            spread_count,
        };
        let nodes = [node(0, 40, -10, Some(0)), node(1, 80, 30, Some(4000)), node(2, 0, 10, None)];
        let (scale, weights) = (ScoreRange::of(nodes.into_iter()), Weights::default());
        // The default weights are 3 for taints, and 2 each for node affinity, pod affinity and spread.
        assert_eq!(
            nodes.map(|preferences| scale.score(preferences, &weights)),
            [3 * MAX + MAX + 2 * MAX, 3 * MAX / 2 + 2 * MAX + 2 * MAX, MAX]
        );
    }

    #[test]
    fn identical_nodes_get_the_same_score() {
        let same = Preferences { spread_count: Some(0), ..Preferences::default() };
        let scale = ScoreRange::of([same, same].into_iter());
        assert_eq!(scale.score(same, &Weights::default()), (3 + 2) * MAX);
    }
}
