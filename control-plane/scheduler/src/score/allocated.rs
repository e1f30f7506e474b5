//! Scores resource utilization by the profile's strategy: `LeastAllocated`, `MostAllocated` or
//! `RequestedToCapacityRatio`.

use super::{MAX, ScoreInput};
use crate::profiles::ScoringStrategy;

pub(super) fn score(input: &ScoreInput<'_>) -> i64 {
    match &input.profile.strategy {
        ScoringStrategy::LeastAllocated => mean_utilization(input).map_or(0, |utilization| MAX - utilization),
        ScoringStrategy::MostAllocated => mean_utilization(input).unwrap_or(0),
        ScoringStrategy::RequestedToCapacityRatio(shape) => {
            // As in kube-scheduler, a resource with a score of zero is left out of the mean.
            let scores = shares(input).into_iter().map(|(share, weight)| (value(shape, share), weight));
            mean(scores.filter(|(value, _)| *value > 0)).unwrap_or(0)
        }
    }
}

/// Returns the weighted mean utilization, or `None` if the node has none of the scored resources.
fn mean_utilization(input: &ScoreInput<'_>) -> Option<i64> {
    if input.profile.scored_resources.is_empty() {
        let (cpu, memory) = input.utilization;
        return Some((cpu + memory) / 2);
    }
    mean(shares(input).into_iter())
}

/// Returns the utilization and weight of each scored resource.
fn shares(input: &ScoreInput<'_>) -> Vec<(i64, i64)> {
    let resources = &input.profile.scored_resources;
    if resources.is_empty() {
        let (cpu, memory) = input.utilization;
        return vec![(cpu, 1), (memory, 1)];
    }
    resources.iter().filter_map(|(name, weight)| Some((input.utilization_of(name)?, *weight))).collect()
}

fn mean(weighted: impl Iterator<Item = (i64, i64)>) -> Option<i64> {
    let (sum, weights) =
        weighted.fold((0, 0), |(sum, total_weight), (value, weight)| (sum + value * weight, total_weight + weight));
    (weights > 0).then(|| sum / weights)
}

/// Returns the score for a utilization, interpolated linearly between the shape's points.
fn value(shape: &[(i64, i64)], utilization: i64) -> i64 {
    let after = shape.partition_point(|(at, _)| *at <= utilization);
    let before = after.checked_sub(1).map(|before| shape[before]);
    match (before, shape.get(after).copied()) {
        (Some((from, low)), Some((to, high))) => low + (high - low) * (utilization - from) / (to - from),
        (Some((_, only)), None) | (None, Some((_, only))) => only,
        (None, None) => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shape_is_interpolated_between_points_and_constant_beyond_them() {
        let shape = [(2_000, 0), (6_000, 10_000), (8_000, 4_000)];
        let scores = [0, 2_000, 3_000, 6_000, 7_000, 8_000, 10_000].map(|utilization| value(&shape, utilization));
        assert_eq!(scores, [0, 0, 2_500, 10_000, 7_000, 4_000, 4_000]);
        assert_eq!(value(&[], 5_000), 0);
    }
}
