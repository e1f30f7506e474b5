//! A StatefulSet and its pods as observed during one reconcile.

use std::collections::BTreeMap;
use std::ops::Range;

use serde::Deserialize;
use serde_json::Value;

use super::{COMPONENT, identity};
use crate::action::{EventType, ObjectEvent};
use crate::int_or_percent::Rounding;
use crate::state::replica::Replica;
use crate::state::{ClusterState, Entry};
use crate::time::ClockReading;
use crate::workloads::revisions::{Revision, Revisions};
use crate::workloads::spec_and_status::SpecAndStatus;
use crate::workloads::strategy::UpdateStrategy;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct StatefulSetSpec {
    replicas: Option<i64>,
    #[serde(default)]
    pub(super) min_ready_seconds: u32,
    pub(super) revision_history_limit: Option<usize>,
    pub(super) service_name: Option<String>,
    pod_management_policy: Option<String>,
    ordinals: Option<Ordinals>,
    #[serde(default)]
    update_strategy: UpdateStrategy,
    pub(super) selector: Value,
    template: Value,
    #[serde(default)]
    pub(super) volume_claim_templates: Vec<Value>,
    #[serde(default)]
    pub(super) persistent_volume_claim_retention_policy: ClaimRetentionPolicy,
}

#[derive(Deserialize)]
struct Ordinals {
    #[serde(default)]
    start: i64,
}

/// The claim retention policy; each field is `Delete` or `Retain`.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ClaimRetentionPolicy {
    when_deleted: Option<String>,
    when_scaled: Option<String>,
}

impl ClaimRetentionPolicy {
    /// Whether claims are deleted with the StatefulSet.
    pub(super) fn deletes_with_set(&self) -> bool {
        self.when_deleted.as_deref() == Some("Delete")
    }

    /// Whether a pod's claims are deleted when it is scaled down.
    pub(super) fn deletes_with_pod(&self) -> bool {
        self.when_scaled.as_deref() == Some("Delete")
    }
}

pub(super) struct StatefulSetContext<'a> {
    pub(super) state: &'a ClusterState,
    pub(super) entry: &'a Entry,
    pub(super) spec: StatefulSetSpec,
    pub(super) status: Value,
    /// By ordinal.
    pub(super) pods: BTreeMap<i64, Replica<'a>>,
    pub(super) revisions: Revisions<'a>,
    pub(super) now: ClockReading,
}

impl<'a> StatefulSetContext<'a> {
    pub(super) fn read(
        state: &'a ClusterState,
        entry: &'a Entry,
        [pods, revisions]: [&[&'a Entry]; 2],
        now: ClockReading,
    ) -> Option<Self> {
        let SpecAndStatus { spec, status } = entry.object.decode::<SpecAndStatus<StatefulSetSpec>>().ok()?;
        let revisions = Revisions::read(entry, revisions, &spec.template, &status);
        let ordinal = |pod: &Entry| identity::ordinal(&entry.reference.name, &pod.reference.name);
        let pods = pods.iter().copied().filter_map(|pod| Some((ordinal(pod)?, Replica::read(pod)?))).collect();
        Some(Self { state, entry, spec, status, pods, revisions, now })
    }

    /// Returns the desired number of pods.
    pub(super) fn replicas(&self) -> i64 {
        self.spec.replicas.unwrap_or(1).max(0)
    }

    /// Returns the desired ordinals.
    pub(super) fn ordinals(&self) -> Range<i64> {
        let start = self.spec.ordinals.as_ref().map_or(0, |ordinals| ordinals.start);
        start..start + self.replicas()
    }

    /// Returns the existing pods with desired ordinals, lowest first.
    pub(super) fn desired_pods(&self) -> impl DoubleEndedIterator<Item = (i64, &Replica<'a>)> {
        self.pods.range(self.ordinals()).map(|(ordinal, pod)| (*ordinal, pod))
    }

    /// Returns the pods outside the desired ordinals, highest first.
    pub(super) fn surplus(&self) -> impl Iterator<Item = &Replica<'a>> {
        let desired = self.ordinals();
        self.pods.iter().rev().filter(move |(ordinal, _)| !desired.contains(*ordinal)).map(|(_, pod)| pod)
    }

    /// Whether pods are created and deleted one at a time.
    pub(super) fn is_ordered(&self) -> bool {
        self.spec.pod_management_policy.as_deref() != Some("Parallel")
    }

    /// Whether a pod is available and not terminating.
    pub(super) fn is_available(&self, pod: &Replica<'_>) -> bool {
        pod.is_active() && pod.is_available(self.spec.min_ready_seconds, self.now)
    }

    /// Whether the update strategy is `OnDelete`.
    pub(super) fn updates_on_delete(&self) -> bool {
        self.spec.update_strategy.is("OnDelete")
    }

    /// How many of the desired pods may be unavailable during an update; at least 1, or the update could never
    /// progress. Percentages round down, so that 50 % of three is one and a database keeps its quorum.
    pub(super) fn max_unavailable(&self) -> i64 {
        self.spec.update_strategy.max_unavailable(self.replicas(), Rounding::Down).unwrap_or(1).max(1)
    }

    /// Whether the pod with this ordinal should have the latest template. Ordinals below the partition keep the
    /// previous one.
    pub(super) fn gets_latest(&self, ordinal: i64) -> bool {
        self.updates_on_delete() || ordinal - self.ordinals().start >= self.spec.update_strategy.partition()
    }

    /// Returns the revision from before the last template change, until all pods are updated.
    pub(super) fn current_revision(&self) -> Option<&Revision<'a>> {
        let name = self.status.get("currentRevision").and_then(Value::as_str);
        name.and_then(|name| self.revisions.named(name)).or_else(|| self.revisions.latest())
    }

    pub(super) fn event(&self, reason: &'static str, message: String) -> ObjectEvent {
        self.entry.event(COMPONENT, EventType::Normal, reason, message)
    }
}
