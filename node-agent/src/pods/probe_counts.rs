//! Counts a pod's probe results for metrics.
//!
//! As with the kubelet, the counts survive container restarts, and are reset when the agent restarts.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use xebec_node_plan::container::probe::ProbeKind;
use xebec_node_plan::pod::event::{ContainerEvent, PodEvent};
use xebec_proto::v1::{self, ProbeResults};

/// Successes and failures, by container and probe kind.
type Counts = BTreeMap<(String, ProbeKind), (u64, u64)>;

/// A pod's probe result counters. Clones share them.
#[derive(Clone, Default)]
pub struct ProbeCounts(Arc<Mutex<Counts>>);

impl ProbeCounts {
    /// Counts the event if it is a probe result.
    pub(super) fn record(&self, event: &PodEvent) {
        let PodEvent::Container(container, ContainerEvent::ProbeDone(kind, success)) = event else { return };
        let mut counts = self.lock();
        let (successful, failed) = counts.entry((container.clone(), *kind)).or_default();
        *(if *success { successful } else { failed }) += 1;
    }

    /// Returns the counts as they are reported to the masters.
    pub fn report(&self) -> Vec<ProbeResults> {
        let counts = self.lock();
        let results = counts.iter().map(|((container, kind), (successful, failed))| ProbeResults {
            container: container.clone(),
            kind: to_proto_kind(*kind).into(),
            successful: *successful,
            failed: *failed,
        });
        results.collect()
    }

    fn lock(&self) -> MutexGuard<'_, Counts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn to_proto_kind(kind: ProbeKind) -> v1::ProbeKind {
    match kind {
        ProbeKind::Startup => v1::ProbeKind::Startup,
        ProbeKind::Readiness => v1::ProbeKind::Readiness,
        ProbeKind::Liveness => v1::ProbeKind::Liveness,
    }
}
