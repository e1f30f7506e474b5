//! Writes node metrics in the Prometheus text format.

use std::fmt::{Result, Write};
use std::time::Duration;

pub use crate::compat::deprecated_metrics_aliases::*;

/// Writes the HELP and TYPE lines of a metric.
pub fn write_header(text: &mut impl Write, name: &str, help: &str, kind: &str) -> Result {
    writeln!(text, "# HELP {name} {help}\n# TYPE {name} {kind}")
}

/// A histogram of durations.
#[derive(Clone, Debug)]
pub struct Histogram {
    bounds: Vec<Duration>,
    /// Non-cumulative count per bucket. The last entry counts values above all bounds.
    counts: Vec<u64>,
    total: Duration,
}

impl Histogram {
    /// Creates an empty histogram with ascending bucket bounds in milliseconds.
    pub fn new(bounds_ms: &[u64]) -> Histogram {
        Histogram::with_bounds(bounds_ms.iter().copied().map(Duration::from_millis).collect())
    }

    /// Like `new`, but allows bounds below one millisecond.
    pub fn with_bounds(bounds: Vec<Duration>) -> Histogram {
        Histogram { counts: vec![0; bounds.len() + 1], bounds, total: Duration::ZERO }
    }

    /// Records one observation.
    pub fn observe(&mut self, time: Duration) {
        self.counts[self.bounds.partition_point(|bound| *bound < time)] += 1;
        self.total += time;
    }

    /// Writes the samples with the given labels, such as `name="web"`. `labels` may be empty.
    pub fn write(&self, text: &mut impl Write, name: &str, labels: &str) -> Result {
        let (label_prefix, label_set) = match labels {
            "" => (String::new(), String::new()),
            labels => (format!("{labels},"), format!("{{{labels}}}")),
        };
        let mut sum = 0;
        let bounds = self.bounds.iter().map(|bound| bound.as_secs_f64().to_string());
        for (count, bound) in self.counts.iter().zip(bounds.chain(["+Inf".to_owned()])) {
            sum += count;
            writeln!(text, "{name}_bucket{{{label_prefix}le=\"{bound}\"}} {sum}")?;
        }
        writeln!(text, "{name}_sum{label_set} {}\n{name}_count{label_set} {sum}", self.total.as_secs_f64())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn histogram_buckets_are_cumulative() {
        let mut times = Histogram::new(&[5, 1000]);
        [5, 6, 2000].into_iter().for_each(|time| times.observe(Duration::from_millis(time)));
        let text = |labels| {
            let mut text = String::new();
            times.write(&mut text, "t", labels).unwrap();
            text
        };
        let bare = "t_bucket{le=\"0.005\"} 1\nt_bucket{le=\"1\"} 2\nt_bucket{le=\"+Inf\"} 3\nt_sum 2.011\nt_count 3\n";
        assert_eq!(text(""), bare);
        let labelled = text("a=\"b\"");
        assert!(labelled.starts_with("t_bucket{a=\"b\",le=\"0.005\"} 1\n"), "{labelled}");
        assert!(labelled.ends_with("t_sum{a=\"b\"} 2.011\nt_count{a=\"b\"} 3\n"), "{labelled}");
    }
}
