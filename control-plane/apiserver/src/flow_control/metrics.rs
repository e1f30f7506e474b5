//! API Priority and Fairness metrics.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct FlowLabels {
    priority_level: String,
    flow_schema: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct RejectionLabels {
    priority_level: String,
    flow_schema: String,
    reason: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct LevelLabels {
    priority_level: String,
}

/// Label values are names of objects that administrators created, so cardinality is bounded.
#[derive(Clone, Default)]
pub(super) struct FairnessMetrics {
    dispatched: Family<FlowLabels, Counter>,
    rejected: Family<RejectionLabels, Counter>,
    nominal: Family<LevelLabels, Gauge>,
    seats: Family<LevelLabels, Gauge>,
    waiting: Family<LevelLabels, Gauge>,
}

impl FairnessMetrics {
    pub(super) fn register(&self, registry: &mut Registry) {
        let prefix = "apiserver_flowcontrol";
        let dispatched = self.dispatched.clone();
        registry.register(
            format!("{prefix}_dispatched_requests"),
            "Number of requests that were dispatched",
            dispatched,
        );
        registry.register(
            format!("{prefix}_rejected_requests"),
            "Number of requests that were rejected",
            self.rejected.clone(),
        );
        registry.register(
            format!("{prefix}_nominal_limit_seats"),
            "Nominal number of seats of each priority level",
            self.nominal.clone(),
        );
        registry.register(
            format!("{prefix}_current_executing_seats"),
            "Number of seats currently in use",
            self.seats.clone(),
        );
        registry.register(
            format!("{prefix}_current_inqueue_requests"),
            "Number of requests currently waiting in queues",
            self.waiting.clone(),
        );
    }

    pub(super) fn dispatched(&self, level: &str, schema: &str) {
        let labels = FlowLabels { priority_level: level.to_owned(), flow_schema: schema.to_owned() };
        self.dispatched.get_or_create(&labels).inc();
    }

    pub(super) fn rejected(&self, level: &str, schema: &str, reason: &'static str) {
        let labels = RejectionLabels { priority_level: level.to_owned(), flow_schema: schema.to_owned(), reason };
        self.rejected.get_or_create(&labels).inc();
    }

    pub(super) fn set_load(&self, level: &str, [nominal, seats]: [u32; 2], waiting: usize) {
        let labels = LevelLabels { priority_level: level.to_owned() };
        self.nominal.get_or_create(&labels).set(i64::from(nominal));
        self.seats.get_or_create(&labels).set(i64::from(seats));
        self.waiting.get_or_create(&labels).set(i64::try_from(waiting).unwrap_or(i64::MAX));
    }
}
