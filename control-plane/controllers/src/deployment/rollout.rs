//! A Deployment with its ReplicaSets, as one look at the world shows them.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, json};

use super::COMPONENT;
use crate::action::{Action, EventType, ObjectEvent};
use crate::resource::Resource;
use crate::share::{Rounding, percent};
use crate::spec_and_status::SpecAndStatus;
use crate::workload::strategy::Strategy;
use crate::world::{Entry, World};

/// The revision of a ReplicaSet, and the latest of a Deployment.
pub(super) const REVISION: &str = "deployment.kubernetes.io/revision";
/// How many replicas the Deployment had when the ReplicaSet was last scaled.
pub(super) const DESIRED: &str = "deployment.kubernetes.io/desired-replicas";
/// The same with its surge.
pub(super) const MAX: &str = "deployment.kubernetes.io/max-replicas";
/// The label that keeps the pods of one template apart from those of another.
pub(super) const HASH_LABEL: &str = "pod-template-hash";
/// The percentage of pods that may be too many, and missing, where the Deployment does not say.
const USUAL: i64 = 25;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Spec {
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
    pub(super) strategy: Strategy,
}

impl Spec {
    /// How many pods are wanted.
    pub(super) fn wanted(&self) -> i64 {
        self.replicas.unwrap_or(1).max(0)
    }

    pub(super) fn recreates(&self) -> bool {
        self.strategy.is("Recreate")
    }

    /// How many pods there may be beyond those wanted; percentages round up.
    pub(super) fn max_surge(&self) -> i64 {
        if self.recreates() {
            return 0;
        }
        self.strategy.max_surge(self.wanted()).unwrap_or_else(|| percent(USUAL, self.wanted(), Rounding::Up))
    }

    /// How many of those wanted may be missing; percentages round down. With no surge it is at least one: else nothing
    /// could ever move.
    pub(super) fn max_unavailable(&self) -> i64 {
        let wanted = self.wanted();
        if self.recreates() || wanted == 0 {
            return 0;
        }
        let given = self.strategy.max_unavailable(wanted, Rounding::Down);
        let floor = i64::from(self.max_surge() == 0);
        given.unwrap_or_else(|| percent(USUAL, wanted, Rounding::Down)).clamp(floor, wanted)
    }
}

/// A ReplicaSet of the Deployment.
pub(super) struct Set<'a> {
    pub(super) entry: &'a Entry,
    /// Wanted.
    pub(super) replicas: i64,
    pub(super) min_ready_seconds: u32,
    /// Its template without the label that names it.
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

impl<'a> Set<'a> {
    fn read(entry: &'a Entry) -> Option<Self> {
        let object: ReplicaSet = entry.object.decode().ok()?;
        let template = unnamed(object.spec.template);
        let (replicas, min_ready_seconds) = (object.spec.replicas.unwrap_or(1), object.spec.min_ready_seconds);
        Some(Self { entry, replicas, min_ready_seconds, template, status: object.status })
    }

    pub(super) fn name(&self) -> &str {
        &self.entry.reference.name
    }

    /// A number among its annotations.
    pub(super) fn number(&self, annotation: &str) -> Option<i64> {
        self.entry.meta().annotations.get(annotation)?.parse().ok()
    }

    pub(super) fn revision(&self) -> i64 {
        self.number(REVISION).unwrap_or(0)
    }

    /// Ready pods it will keep, whether or not they have been ready for `minReadySeconds`.
    pub(super) fn ready(&self) -> i64 {
        self.status.ready_replicas.min(self.replicas).max(self.available())
    }

    /// Available pods it will keep: those beyond what it now wants are as good as gone.
    pub(super) fn available(&self) -> i64 {
        self.status.available_replicas.min(self.replicas)
    }
}

/// A Deployment and its ReplicaSets.
pub(super) struct Rollout<'a> {
    pub(super) world: &'a World,
    pub(super) entry: &'a Entry,
    pub(super) spec: Spec,
    pub(super) status: Value,
    /// The set of the current template.
    pub(super) new: Option<Set<'a>>,
    /// All others, oldest first.
    pub(super) old: Vec<Set<'a>>,
}

impl<'a> Rollout<'a> {
    pub(super) fn read(world: &'a World, entry: &'a Entry, sets: &[&'a Entry]) -> Option<Self> {
        let object: SpecAndStatus<Spec> = entry.object.decode().ok()?;
        let mut old: Vec<_> = sets.iter().filter_map(|set| Set::read(set)).collect();
        old.sort_by_key(|set| (set.entry.created(), &set.entry.reference.name));
        let wanted = unnamed(object.spec.template.clone());
        let current = old.iter().position(|set| set.template == wanted);
        let new = current.map(|at| old.remove(at));
        Some(Self { world, entry, spec: object.spec, status: object.status, new, old })
    }

    /// Wanted.
    pub(super) fn replicas(&self) -> i64 {
        self.spec.wanted()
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

    /// Wanted, with surge.
    pub(super) fn max_replicas(&self) -> i64 {
        self.replicas() + self.max_surge()
    }

    /// All sets, the current one last.
    pub(super) fn sets(&self) -> impl Iterator<Item = &Set<'a>> {
        self.old.iter().chain(&self.new)
    }

    /// Pods wanted by all sets together.
    pub(super) fn total(&self) -> i64 {
        self.sets().map(|set| set.replicas).sum()
    }

    pub(super) fn namespace(&self) -> &str {
        &self.entry.reference.namespace
    }

    /// The annotations by which a set remembers what it was scaled for.
    pub(super) fn scale_annotations(&self) -> BTreeMap<&'static str, String> {
        BTreeMap::from([(DESIRED, self.replicas().to_string()), (MAX, self.max_replicas().to_string())])
    }

    /// Scales a set, and tells so.
    pub(super) fn scale(&self, set: &Set<'_>, to: i64) -> Vec<Action> {
        let patch = json!({"metadata": {"annotations": self.scale_annotations()}, "spec": {"replicas": to}});
        let patch = Action::Patch { target: set.entry.exactly(), status: false, patch };
        vec![if to == set.replicas { patch } else { patch.followed_by(self.scaled(set.name(), set.replicas, to)) }]
    }

    /// What there is to tell when a set has been scaled.
    pub(super) fn scaled(&self, set: &str, from: i64, to: i64) -> ObjectEvent {
        let direction = if to > from { "up" } else { "down" };
        let message = format!("Scaled {direction} replica set {set} from {from} to {to}");
        self.entry.event(COMPONENT, EventType::Normal, "ScalingReplicaSet", message)
    }

    /// Pods of the old sets that have not ended, those being deleted included.
    pub(super) fn old_pods_remain(&self) -> bool {
        let pods = self.old.iter().flat_map(|set| self.world.dependents(&set.entry.meta().uid));
        pods.filter(|entry| entry.reference.resource == Resource::PODS)
            .any(|entry| entry.facts.pod().is_none_or(|pod| !pod.phase.is_final()))
    }
}

/// A template without the label that names it.
fn unnamed(mut template: Value) -> Value {
    if let Some(labels) = template.pointer_mut("/metadata/labels").and_then(Value::as_object_mut) {
        labels.remove(HASH_LABEL);
    }
    template
}
