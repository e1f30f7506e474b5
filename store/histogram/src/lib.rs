//! A minimal replacement for `base2histogram`, the histogram crate that openraft depends on.
//!
//! openraft records batch sizes in a dozen histograms, which are readable only with its `runtime-stats` feature, which
//! Xebec does not use. When the first histogram is created, the upstream crate builds tables for sixteen resolutions.
//! They occupy 27 MB permanently, more than the rest of an idle master's store, and only the 2 KB of one resolution are
//! used. The workspace's `[patch]` section substitutes this crate, which has power-of-two buckets and precomputes
//! nothing.

use std::fmt;
use std::marker::PhantomData;

/// One bucket per bit length, 0 to 64.
const BUCKETS: usize = 65;

/// Counts recorded values by power of two.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Histogram<T = ()> {
    /// Empty until a value is recorded.
    buckets: Vec<u64>,
    slots: PhantomData<T>,
}

impl<T> Histogram<T> {
    pub fn new() -> Histogram<T> {
        Histogram { buckets: Vec::new(), slots: PhantomData }
    }

    /// Records a value.
    pub fn record(&mut self, value: u64) {
        self.record_n(value, 1);
    }

    /// Records a value `count` times.
    pub fn record_n(&mut self, value: u64, count: u64) {
        self.buckets.resize(BUCKETS, 0);
        let bucket = &mut self.buckets[bits(value)];
        *bucket = bucket.saturating_add(count);
    }

    /// Returns the percentiles, each rounded down to a power of two.
    pub fn percentile_stats(&self) -> PercentileStats {
        let at = |permille| self.percentile(permille);
        PercentileStats {
            samples: self.samples(),
            p0_1: at(1),
            p1: at(10),
            p5: at(50),
            p10: at(100),
            p50: at(500),
            p90: at(900),
            p99: at(990),
            p99_9: at(999),
        }
    }

    fn samples(&self) -> u64 {
        self.buckets.iter().fold(0, |sum, count| sum.saturating_add(*count))
    }

    /// Returns the lower bound of the bucket that contains the given quantile, in thousandths.
    fn percentile(&self, permille: u128) -> u64 {
        let rank = (u128::from(self.samples()) * permille).div_ceil(1000);
        let mut seen = 0;
        let bucket = self.buckets.iter().position(|count| {
            seen += u128::from(*count);
            *count > 0 && seen >= rank
        });
        bucket.map_or(0, bucket_lower_bound)
    }
}

impl<T> Default for Histogram<T> {
    fn default() -> Histogram<T> {
        Histogram::new()
    }
}

/// Selected percentiles of a histogram.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PercentileStats {
    pub samples: u64,
    pub p0_1: u64,
    pub p1: u64,
    pub p5: u64,
    pub p10: u64,
    pub p50: u64,
    pub p90: u64,
    pub p99: u64,
    pub p99_9: u64,
}

impl fmt::Display for PercentileStats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} samples, p50 {}, p99 {}", self.samples, self.p50, self.p99)
    }
}

/// Renders histograms as text, one per line.
#[derive(Clone, Debug, Default)]
pub struct AsciiChart {
    lines: Vec<(String, PercentileStats)>,
}

impl AsciiChart {
    pub fn new() -> AsciiChart {
        AsciiChart::default()
    }

    /// Adds a histogram.
    #[must_use]
    pub fn add<T>(mut self, name: impl Into<String>, histogram: Histogram<T>) -> AsciiChart {
        self.lines.push((name.into(), histogram.percentile_stats()));
        self
    }

    /// Does nothing; exists for compatibility with the upstream API.
    #[must_use]
    pub fn detailed(self) -> AsciiChart {
        self
    }
}

impl fmt::Display for AsciiChart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.lines.iter().try_for_each(|(name, stats)| writeln!(f, "{name}: {stats}"))
    }
}

fn bits(value: u64) -> usize {
    (u64::BITS - value.leading_zeros()) as usize
}

/// Returns the smallest value with the given bit length.
fn bucket_lower_bound(bits: usize) -> u64 {
    bits.checked_sub(1).map_or(0, |shift| 1 << shift)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_powers_of_two() {
        let mut histogram = Histogram::<()>::new();
        assert_eq!(histogram.percentile_stats(), PercentileStats::default());
        histogram.record_n(0, 10);
        histogram.record_n(5, 80);
        histogram.record(1000);
        histogram.record_n(u64::MAX, 9);
        let stats = histogram.percentile_stats();
        assert_eq!((stats.samples, stats.p1, stats.p10), (100, 0, 0));
        assert_eq!((stats.p50, stats.p90, stats.p99), (4, 4, 1 << 63));
    }

    #[test]
    fn chart_has_one_line_per_histogram() {
        let mut histogram = Histogram::<()>::new();
        histogram.record(3);
        let chart = AsciiChart::new().add("batch", histogram).detailed();
        assert_eq!(chart.to_string(), "batch: 1 samples, p50 2, p99 2\n");
    }
}
