//! Conversion webhook metrics, with the same name as in Kubernetes.

use std::time::Duration;

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::Registry;

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Labels {
    crd_name: String,
    from_version: String,
    to_version: String,
    succeeded: &'static str,
}

/// Label values come from CRDs that administrators created, so cardinality is bounded.
#[derive(Clone)]
pub struct ConversionMetrics {
    duration: Family<Labels, Histogram, fn() -> Histogram>,
}

impl Default for ConversionMetrics {
    fn default() -> Self {
        let histogram = || Histogram::new(exponential_buckets(0.001, 2.0, 15));
        ConversionMetrics { duration: Family::new_with_constructor(histogram as fn() -> Histogram) }
    }
}

impl ConversionMetrics {
    pub fn register(&self, registry: &mut Registry) {
        let name = "apiserver_crd_webhook_conversion_duration_seconds";
        registry.register(
            name,
            "Duration in seconds of conversion webhook requests, each for one or more objects",
            self.duration.clone(),
        );
    }

    /// Records one webhook request. `versions` is (from, to).
    pub(super) fn observe_request(&self, crd_name: &str, versions: (&str, &str), succeeded: bool, duration: Duration) {
        let short = |version: &str| version.rsplit('/').next().unwrap_or_default().to_owned();
        let labels = Labels {
            crd_name: crd_name.to_owned(),
            from_version: short(versions.0),
            to_version: short(versions.1),
            succeeded: if succeeded { "true" } else { "false" },
        };
        self.duration.get_or_create(&labels).observe(duration.as_secs_f64());
    }
}
