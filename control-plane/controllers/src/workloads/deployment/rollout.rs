//! A Deployment and its ReplicaSets as observed during one reconcile.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, json};

use super::COMPONENT;
use crate::action::{Action, EventType, ObjectEvent};
use crate::int_or_percent::{Rounding, percent};
use crate::resource::Resource;
use crate::state::{ClusterState, Entry};
use crate::workloads::spec_and_status::SpecAndStatus;
use crate::workloads::strategy::UpdateStrategy;

/// Annotation: the revision of a ReplicaSet, or the latest revision of a Deployment.
pub(super) const REVISION_ANNOTATION: &str = "deployment.kubernetes.io/revision";
/// Annotation: the Deployment's `spec.replicas` when the ReplicaSet was last scaled.
pub(super) const DESIRED_REPLICAS_ANNOTATION: &str = "deployment.kubernetes.io/desired-replicas";
/// Annotation: the Deployment's `spec.replicas` plus `maxSurge` when the ReplicaSet was last scaled.
pub(super) const MAX_REPLICAS_ANNOTATION: &str = "deployment.kubernetes.io/max-replicas";
/// The label that distinguishes the pods of different templates.
pub(super) const HASH_LABEL: &str = "pod-template-hash";
/// The default `maxSurge` and `maxUnavailable`, in percent.
const DEFAULT_PERCENT: i64 = 25;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct DeploymentSpec {
    pub(super) replicas: Option<i64>,
    #[serde(default)]
    pub(super) paused: bool,
    pub(super) progress_deadline_seconds: Option<u32>,
    pub(super) revision_history_limit: Option<usize>,
    #[serde(default)]
    pub(super) min_ready_seconds: u32,
    pub(super) selector: Value,
    pub(super) template: Value,
    #[serde(default)]
    pub(super) strategy: UpdateStrategy,
}

impl DeploymentSpec {
    pub(super) fn desired_replicas(&self) -> i64 {
        self.replicas.unwrap_or(1).max(0)
    }

    pub(super) fn recreates(&self) -> bool {
        self.strategy.is("Recreate")
    }

    /// How many pods may exist above the desired number. Percentages round up.
    pub(super) fn max_surge(&self) -> i64 {
        if self.recreates() {
            return 0;
        }
        self.strategy
            .max_surge(self.desired_replicas())
            .unwrap_or_else(|| percent(DEFAULT_PERCENT, self.desired_replicas(), Rounding::Up))
    }

    /// How many of the desired pods may be unavailable. Percentages round down. Without surge it is at least 1, or the
    /// rollout could never progress.
    pub(super) fn max_unavailable(&self) -> i64 {
        let desired = self.desired_replicas();
        if self.recreates() || desired == 0 {
            return 0;
        }
        let configured = self.strategy.max_unavailable(desired, Rounding::Down);
        let floor = i64::from(self.max_surge() == 0);
        configured.unwrap_or_else(|| percent(DEFAULT_PERCENT, desired, Rounding::Down)).clamp(floor, desired)
    }
}

pub(super) struct OwnedReplicaSet<'a> {
    pub(super) entry: &'a Entry,
    /// The ReplicaSet's `spec.replicas`.
    pub(super) replicas: i64,
    pub(super) min_ready_seconds: u32,
    /// The pod template without the `pod-template-hash` label.
    pub(super) template: Value,
    pub(super) status: SetStatus,
}

#[derive(Deserialize)]
struct ReplicaSet {
    spec: SetSpec,
    #[serde(default)]
    status: SetStatus,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct SetSpec {
    replicas: Option<i64>,
    #[serde(default)]
    min_ready_seconds: u32,
    #[serde(default)]
    template: Value,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct SetStatus {
    pub(super) replicas: i64,
    pub(super) ready_replicas: i64,
    pub(super) available_replicas: i64,
    pub(super) terminating_replicas: i64,
    pub(super) observed_generation: i64,
    pub(super) conditions: Vec<Value>,
}

impl<'a> OwnedReplicaSet<'a> {
    fn read(entry: &'a Entry) -> Option<Self> {
        let object: ReplicaSet = entry.object.decode().ok()?;
        let template = without_hash_label(object.spec.template);
        let (replicas, min_ready_seconds) = (object.spec.replicas.unwrap_or(1), object.spec.min_ready_seconds);
        Some(Self { entry, replicas, min_ready_seconds, template, status: object.status })
    }

    pub(super) fn name(&self) -> &str {
        &self.entry.reference.name
    }

    pub(super) fn numeric_annotation(&self, annotation: &str) -> Option<i64> {
        self.entry.meta().annotations.get(annotation)?.parse().ok()
    }

    pub(super) fn revision(&self) -> i64 {
        self.numeric_annotation(REVISION_ANNOTATION).unwrap_or(0)
    }

    /// Returns the number of ready pods that the set will retain, whether or not they have been ready for
    /// `minReadySeconds`.
    pub(super) fn ready(&self) -> i64 {
        self.status.ready_replicas.min(self.replicas).max(self.available())
    }

    /// Returns the number of available pods that the set will retain. Pods above `spec.replicas` are about to be
    /// deleted and do not count.
    pub(super) fn available(&self) -> i64 {
        self.status.available_replicas.min(self.replicas)
    }
}

pub(super) struct Rollout<'a> {
    pub(super) state: &'a ClusterState,
    pub(super) entry: &'a Entry,
    pub(super) spec: DeploymentSpec,
    pub(super) status: Value,
    /// The ReplicaSet of the current template.
    pub(super) new: Option<OwnedReplicaSet<'a>>,
    /// All other ReplicaSets, oldest first.
    pub(super) old: Vec<OwnedReplicaSet<'a>>,
}

impl<'a> Rollout<'a> {
    pub(super) fn read(state: &'a ClusterState, entry: &'a Entry, sets: &[&'a Entry]) -> Option<Self> {
        let object: SpecAndStatus<DeploymentSpec> = entry.object.decode().ok()?;
        let mut old: Vec<_> = sets.iter().filter_map(|set| OwnedReplicaSet::read(set)).collect();
        old.sort_by_key(|set| (set.entry.created(), &set.entry.reference.name));
        let desired_template = without_hash_label(object.spec.template.clone());
        let current = old.iter().position(|set| set.template == desired_template);
        let new = current.map(|index| old.remove(index));
        Some(Self { state, entry, spec: object.spec, status: object.status, new, old })
    }

    /// Returns the desired number of pods.
    pub(super) fn replicas(&self) -> i64 {
        self.spec.desired_replicas()
    }

    pub(super) fn paused(&self) -> bool {
        self.spec.paused
    }

    pub(super) fn recreates(&self) -> bool {
        self.spec.recreates()
    }

    pub(super) fn max_surge(&self) -> i64 {
        self.spec.max_surge()
    }

    pub(super) fn max_unavailable(&self) -> i64 {
        self.spec.max_unavailable()
    }

    /// Returns the desired number of pods plus `maxSurge`.
    pub(super) fn max_replicas(&self) -> i64 {
        self.replicas() + self.max_surge()
    }

    /// Returns all ReplicaSets, the current one last.
    pub(super) fn sets(&self) -> impl Iterator<Item = &OwnedReplicaSet<'a>> {
        self.old.iter().chain(&self.new)
    }

    /// Returns the sum of `spec.replicas` over all ReplicaSets.
    pub(super) fn total(&self) -> i64 {
        self.sets().map(|set| set.replicas).sum()
    }

    pub(super) fn namespace(&self) -> &str {
        &self.entry.reference.namespace
    }

    /// Returns the annotations that record on a ReplicaSet which Deployment size it was scaled for.
    pub(super) fn scale_annotations(&self) -> BTreeMap<&'static str, String> {
        BTreeMap::from([
            (DESIRED_REPLICAS_ANNOTATION, self.replicas().to_string()),
            (MAX_REPLICAS_ANNOTATION, self.max_replicas().to_string()),
        ])
    }

    /// Scales a ReplicaSet, and emits an event if its size changes.
    pub(super) fn scale(&self, set: &OwnedReplicaSet<'_>, to: i64) -> Vec<Action> {
        let patch = json!({"metadata": {"annotations": self.scale_annotations()}, "spec": {"replicas": to}});
        let patch = Action::Patch { target: set.entry.exact_target(), status: false, patch };
        vec![if to == set.replicas { patch } else { patch.with_event(self.scaled_event(set.name(), set.replicas, to)) }]
    }

    /// Builds the `ScalingReplicaSet` event.
    pub(super) fn scaled_event(&self, set: &str, from: i64, to: i64) -> ObjectEvent {
        let direction = if to > from { "up" } else { "down" };
        let message = format!("Scaled {direction} replica set {set} from {from} to {to}");
        self.entry.event(COMPONENT, EventType::Normal, "ScalingReplicaSet", message)
    }

    /// Whether any pod of the old ReplicaSets has not terminated, including pods that are being deleted.
    pub(super) fn old_pods_remain(&self) -> bool {
        let pods = self.old.iter().flat_map(|set| self.state.dependents(&set.entry.meta().uid));
        pods.filter(|entry| entry.reference.resource == Resource::PODS)
            .any(|entry| entry.facts.pod().is_none_or(|pod| !pod.phase.is_final()))
    }
}

fn without_hash_label(mut template: Value) -> Value {
    if let Some(labels) = template.pointer_mut("/metadata/labels").and_then(Value::as_object_mut) {
        labels.remove(HASH_LABEL);
    }
    template
}
