//! Prefers nodes whose CPU and memory utilization would be balanced, so that neither is stranded. A profile may list
//! other resources.

use super::{MAX, ScoreInput};

pub(super) fn score(input: &ScoreInput<'_>) -> i64 {
    let resources = &input.profile.balanced_resources;
    if resources.is_empty() {
        let (cpu, memory) = input.utilization;
        return MAX - (cpu - memory).abs() / 2;
    }
    MAX - deviation(&resources.iter().filter_map(|name| input.utilization_of(name)).collect::<Vec<_>>())
}

/// Returns the standard deviation.
fn deviation(shares: &[i64]) -> i64 {
    let count = shares.len().max(1) as f64;
    let mean = shares.iter().sum::<i64>() as f64 / count;
    let squares = shares.iter().map(|share| (*share as f64 - mean).powi(2));
    (squares.sum::<f64>() / count).sqrt() as i64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_resources_deviate_by_half_of_their_difference() {
        assert_eq!([&[][..], &[700], &[1_000, 4_000], &[0, 3_000, 6_000]].map(deviation), [0, 0, 1_500, 2_449]);
    }
}
