//! Reports how full the store is. Every master exports metrics and logs a warning; the leader also records Events on
//! the Service `default/kubernetes`, which represents the masters.

use std::sync::Arc;
use std::time::Duration;

use prometheus_client::metrics::gauge::Gauge;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use xebec_apiserver::registry::Registry;
use xebec_controllers::{EventType, ObjectEvent, ObjectRef, Resource};
use xebec_kinds::kinds::SERVICE;
use xebec_proto::ticks::every;
use xebec_proto::v1::StoreUsage;
use xebec_store::Leadership;

use super::leader::default_objects::KUBERNETES;
use crate::cluster::quota::StoreQuota;
use crate::controller_manager::{AUTHOR, Recorder, recorder};

const INTERVAL: Duration = Duration::from_secs(2);
/// Events expire after an hour.
const EVENT_REPEAT_INTERVAL: Duration = Duration::from_secs(30 * 60);

/// Monitors the usage of one master's store. Clones share their metrics.
#[derive(Clone)]
pub(super) struct QuotaMonitor {
    quota: Arc<StoreQuota>,
    used: Gauge,
    limit: Gauge,
}

impl QuotaMonitor {
    pub(super) fn new(quota: Arc<StoreQuota>) -> Self {
        Self { quota, used: Gauge::default(), limit: Gauge::default() }
    }

    pub(super) fn register(&self, registry: &mut prometheus_client::registry::Registry) {
        registry.register(
            "xebec_store_used_bytes",
            "Size of the live keys and values, which count towards the quota",
            self.used.clone(),
        );
        registry.register("xebec_store_quota_bytes", "The store quota; 0 if there is none", self.limit.clone());
    }

    /// Runs until shutdown.
    pub(super) async fn run(
        self,
        registry: Registry,
        leadership: watch::Receiver<Leadership>,
        shutdown: CancellationToken,
    ) {
        let (recorder, writing) = recorder(registry.clone(), AUTHOR);
        tokio::select! {
            () = shutdown.cancelled() => {}
            () = writing => {}
            () = self.report(&registry, &leadership, &recorder) => {}
        }
    }

    async fn report(&self, registry: &Registry, leadership: &watch::Receiver<Leadership>, recorder: &Recorder) {
        let (mut ticks, mut reported, mut reported_at) = (every(INTERVAL), (String::new(), false), Instant::now());
        loop {
            let usage = self.quota.usage();
            self.used.set(i64::try_from(usage.used_bytes).unwrap_or(i64::MAX));
            self.limit.set(i64::try_from(usage.quota_bytes).unwrap_or(i64::MAX));
            let is_leader = leadership.borrow().is_leader;
            let current = (usage.warning.clone(), is_leader);
            let is_due =
                !usage.warning.is_empty() && (current != reported || reported_at.elapsed() >= EVENT_REPEAT_INTERVAL);
            if is_due {
                tracing::warn!(used = usage.used_bytes, detail = usage.warning, "the store is near or over its quota");
                reported_at = Instant::now();
            }
            if is_due && is_leader {
                recorder.record(event(registry, usage));
            }
            reported = current;
            ticks.tick().await;
        }
    }
}

fn event(registry: &Registry, usage: StoreUsage) -> ObjectEvent {
    let service = registry.cache().get(&SERVICE, Some("default"), KUBERNETES);
    ObjectEvent {
        regarding: ObjectRef::new(Resource::SERVICES, "default", KUBERNETES),
        uid: service.map(|service| service.object.meta().uid.clone()).unwrap_or_default(),
        kind: EventType::Warning,
        reason: if usage.used_bytes >= usage.quota_bytes { "StoreQuotaExceeded" } else { "StoreQuotaNearlyFull" },
        message: usage.warning,
        component: "xebec-store",
    }
}
