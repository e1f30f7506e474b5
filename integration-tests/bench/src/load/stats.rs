//! Rates and quantiles.

use std::time::Duration;

/// Throughput and latency of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct RunStats {
    /// Operations per second.
    pub rate: f64,
    /// Median latency.
    pub p50: Duration,
    /// 99th percentile latency.
    pub p99: Duration,
    /// Number of measured operations.
    pub count: usize,
    /// Number of all operations, including warm-up.
    pub done: usize,
}

impl RunStats {
    /// `latencies` are in microseconds.
    pub fn new(mut latencies: Vec<u32>, elapsed: Duration) -> RunStats {
        latencies.sort_unstable();
        RunStats {
            rate: latencies.len() as f64 / elapsed.as_secs_f64().max(f64::EPSILON),
            p50: quantile(&latencies, 50),
            p99: quantile(&latencies, 99),
            count: latencies.len(),
            done: latencies.len(),
        }
    }
}

fn quantile(sorted: &[u32], percent: usize) -> Duration {
    let rank = (sorted.len() * percent).div_ceil(100).max(1) - 1;
    Duration::from_micros(sorted.get(rank).copied().unwrap_or_default().into())
}

/// Converts a duration to microseconds, saturating.
pub(crate) fn micros(duration: Duration) -> u32 {
    u32::try_from(duration.as_micros()).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_are_values_that_occurred() {
        let stats = RunStats::new((1..=200).rev().collect(), Duration::from_secs(2));
        assert_eq!((stats.rate, stats.count), (100.0, 200));
        assert_eq!((stats.p50, stats.p99), (Duration::from_micros(100), Duration::from_micros(198)));
        assert_eq!(RunStats::new(Vec::new(), Duration::from_secs(1)).p99, Duration::ZERO);
    }
}
