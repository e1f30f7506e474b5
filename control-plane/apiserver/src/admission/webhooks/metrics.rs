//! Admission webhook metrics, with the same names as in Kubernetes.

use std::time::Duration;

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;

use super::hook::Hook;
use crate::admission::Operation;

/// In seconds. The maximum webhook timeout is 30 seconds.
const BUCKETS: [f64; 9] = [0.005, 0.025, 0.1, 0.5, 1.0, 2.5, 5.0, 10.0, 25.0];

/// Whether a webhook is mutating or validating.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WebhookType {
    Mutating,
    Validating,
}

impl WebhookType {
    fn as_str(self) -> &'static str {
        match self {
            WebhookType::Mutating => "admit",
            WebhookType::Validating => "validating",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct CallLabels {
    name: String,
    r#type: &'static str,
    operation: &'static str,
    rejected: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct RejectionLabels {
    name: String,
    r#type: &'static str,
    operation: &'static str,
    error_type: &'static str,
    rejection_code: u16,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct FailOpenLabels {
    name: String,
    r#type: &'static str,
}

/// The labels are webhook names, which administrators create, so their cardinality is bounded.
#[derive(Clone)]
pub struct WebhookMetrics {
    duration: Family<CallLabels, Histogram, fn() -> Histogram>,
    rejections: Family<RejectionLabels, Counter>,
    fail_open: Family<FailOpenLabels, Counter>,
}

impl Default for WebhookMetrics {
    fn default() -> Self {
        let duration = Family::new_with_constructor((|| Histogram::new(BUCKETS)) as fn() -> Histogram);
        WebhookMetrics { duration, rejections: Family::default(), fail_open: Family::default() }
    }
}

impl WebhookMetrics {
    /// Registers the metrics in `registry`.
    pub fn register(&self, registry: &mut Registry) {
        let prefix = "apiserver_admission_webhook";
        let duration = self.duration.clone();
        registry.register(
            format!("{prefix}_admission_duration_seconds"),
            "Admission webhook latency in seconds",
            duration,
        );
        registry.register(
            format!("{prefix}_rejection_count"),
            "Number of requests rejected by admission webhooks",
            self.rejections.clone(),
        );
        registry.register(
            format!("{prefix}_fail_open_count"),
            "Number of admission webhook calls that failed open",
            self.fail_open.clone(),
        );
    }

    pub(super) fn record_call(
        &self,
        hook: &Hook,
        webhook_type: WebhookType,
        operation: Operation,
        is_rejected: bool,
        elapsed: Duration,
    ) {
        let labels = CallLabels {
            name: hook.name.clone(),
            r#type: webhook_type.as_str(),
            operation: operation.as_str(),
            rejected: if is_rejected { "true" } else { "false" },
        };
        self.duration.get_or_create(&labels).observe(elapsed.as_secs_f64());
    }

    pub(super) fn record_rejection(
        &self,
        hook: &Hook,
        webhook_type: WebhookType,
        operation: Operation,
        error_type: &'static str,
        code: u16,
    ) {
        let labels = RejectionLabels {
            name: hook.name.clone(),
            r#type: webhook_type.as_str(),
            operation: operation.as_str(),
            error_type,
            rejection_code: code,
        };
        self.rejections.get_or_create(&labels).inc();
    }

    pub(super) fn record_fail_open(&self, hook: &Hook, webhook_type: WebhookType) {
        self.fail_open.get_or_create(&FailOpenLabels { name: hook.name.clone(), r#type: webhook_type.as_str() }).inc();
    }
}
