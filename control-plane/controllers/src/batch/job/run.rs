//! A Job with its pods, as one look at the world shows them.

use std::collections::BTreeSet;

use jiff::Timestamp;
use k8s_openapi::api::batch::v1::{PodFailurePolicy, SuccessPolicy};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde::Deserialize;
use serde_json::Value;
use xebec_api::indexes::Indexes;

use super::COMPONENT;
use super::verdict::{self, End, Verdict};
use crate::action::{Action, EventType, ObjectEvent};
use crate::spec_and_status::SpecAndStatus;
use crate::time::Moment;
use crate::workload::pod::Replica;
use crate::world::{Entry, Phase, World};

/// The finalizer by which a pod waits until its Job has taken note of how it ended.
pub(super) const TRACKING: &str = "batch.kubernetes.io/job-tracking";
/// Which part of an indexed Job a pod does.
pub(super) const INDEX: &str = "batch.kubernetes.io/job-completion-index";
/// Who looks after Jobs that name nobody.
const OURSELVES: &str = "kubernetes.io/job-controller";

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Spec {
    pub(super) parallelism: Option<usize>,
    pub(super) completions: Option<usize>,
    completion_mode: Option<String>,
    pub(super) backoff_limit: Option<usize>,
    pub(super) backoff_limit_per_index: Option<usize>,
    pub(super) max_failed_indexes: Option<usize>,
    pub(super) active_deadline_seconds: Option<u64>,
    pub(super) ttl_seconds_after_finished: Option<u64>,
    suspend: Option<bool>,
    managed_by: Option<String>,
    pod_replacement_policy: Option<String>,
    pub(super) pod_failure_policy: Option<PodFailurePolicy>,
    pub(super) success_policy: Option<SuccessPolicy>,
    #[serde(default)]
    pub(super) template: Value,
}

impl Spec {
    pub(super) fn is_indexed(&self) -> bool {
        self.completion_mode.as_deref() == Some("Indexed")
    }

    pub(super) fn is_suspended(&self) -> bool {
        self.suspend == Some(true)
    }

    pub(super) fn is_managed_by_others(&self) -> bool {
        self.managed_by.as_deref().is_some_and(|name| name != OURSELVES)
    }

    /// Whether a pod on its way out has failed already, and is replaced.
    pub(super) fn replaces_ending(&self) -> bool {
        self.pod_replacement_policy.as_deref() != Some("Failed") && self.pod_failure_policy.is_none()
    }
}

/// What the status tells of pods that have ended.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct JobStatus {
    pub(super) start_time: Option<Time>,
    pub(super) succeeded: i64,
    pub(super) failed: i64,
    completed_indexes: String,
    failed_indexes: String,
    pub(super) uncounted_terminated_pods: Uncounted,
}

/// Pods that the status names and does not count yet.
#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct Uncounted {
    pub(super) succeeded: BTreeSet<String>,
    pub(super) failed: BTreeSet<String>,
}

impl Uncounted {
    pub(super) fn has(&self, uid: &str) -> bool {
        self.succeeded.contains(uid) || self.failed.contains(uid)
    }
}

/// Where a pod of a Job stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// It runs, or will.
    Active,
    /// It is being deleted, and may still run.
    Ending,
    /// It has done its part.
    Succeeded,
    /// It has not.
    Failed,
}

/// A pod of a Job.
#[derive(Clone, Copy)]
pub(super) struct Worker<'a> {
    pub(super) replica: Replica<'a>,
    pub(super) stage: Stage,
    pub(super) index: Option<usize>,
}

pub(super) fn is_tracked(pod: &Entry) -> bool {
    pod.meta().finalizers.iter().any(|name| name == TRACKING)
}

impl<'a> Worker<'a> {
    fn read(entry: &'a Entry) -> Option<Self> {
        let replica = Replica::read(entry)?;
        // Who deletes a pod without grace says that nobody runs it any more: its node, or whoever has given the node up.
        let is_over = entry.is_deleting() && entry.meta().deletion_grace_period_seconds == Some(0);
        let stage = match replica.facts.phase {
            Phase::Succeeded => Stage::Succeeded,
            Phase::Failed => Stage::Failed,
            _ if is_over => Stage::Failed,
            _ if entry.is_deleting() => Stage::Ending,
            _ => Stage::Active,
        };
        let worker = Self { replica, stage, index: None };
        Some(Self { index: worker.number(INDEX), ..worker })
    }

    pub(super) fn entry(&self) -> &'a Entry {
        self.replica.entry
    }

    pub(super) fn uid(&self) -> &'a str {
        &self.entry().meta().uid
    }

    pub(super) fn name(&self) -> &'a str {
        &self.entry().reference.name
    }

    /// A number among its annotations.
    pub(super) fn number(&self, annotation: &str) -> Option<usize> {
        self.entry().meta().annotations.get(annotation)?.parse().ok()
    }

    /// When it ended, as well as anybody knows.
    pub(super) fn ended(&self) -> Option<Timestamp> {
        let facts = self.replica.facts;
        facts.ended.as_deref().copied().or(facts.ready_since).or_else(|| self.entry().created())
    }
}

/// A Job that has not ended.
pub(super) struct Run<'a> {
    pub(super) world: &'a World,
    pub(super) entry: &'a Entry,
    pub(super) spec: Spec,
    pub(super) status: Value,
    pub(super) reported: JobStatus,
    /// How it will end, once that is decided and written down.
    pub(super) verdict: Option<Verdict>,
    pub(super) workers: Vec<Worker<'a>>,
    pub(super) now: Moment,
}

impl<'a> Run<'a> {
    pub(super) fn new(
        world: &'a World,
        entry: &'a Entry,
        job: SpecAndStatus<Spec>,
        pods: &[&'a Entry],
        now: Moment,
    ) -> Self {
        let SpecAndStatus { spec, status } = job;
        let reported = Deserialize::deserialize(&status).unwrap_or_default();
        let workers = pods.iter().copied().filter_map(Worker::read).collect();
        Self { world, entry, spec, reported, verdict: verdict::written(&status), status, workers, now }
    }

    /// Its pods that run or will.
    pub(super) fn active(&self) -> impl Iterator<Item = &Worker<'a>> {
        self.workers.iter().filter(|pod| pod.stage == Stage::Active)
    }

    pub(super) fn ending(&self) -> impl Iterator<Item = &Worker<'a>> {
        self.workers.iter().filter(|pod| pod.stage == Stage::Ending)
    }

    /// Whether how this pod ends matters: in an indexed Job it must have an index that there is.
    pub(super) fn counts(&self, pod: &Worker<'_>) -> bool {
        !self.spec.is_indexed() || pod.index.is_some_and(|index| index < self.spec.completions.unwrap_or(0))
    }

    /// Whether a pod has failed, or is taken to have.
    pub(super) fn has_failed(&self, pod: &Worker<'_>) -> bool {
        let fails = self.verdict.as_ref().is_some_and(|verdict| verdict.end == End::Failure);
        pod.stage == Stage::Failed || pod.stage == Stage::Ending && (fails || self.spec.replaces_ending())
    }

    /// The indexes that the status tells to be done, and those that it has given up.
    pub(super) fn told_indexes(&self) -> [Indexes; 2] {
        [&self.reported.completed_indexes, &self.reported.failed_indexes].map(|text| {
            let mut indexes = Indexes::parse(text).unwrap_or_default();
            indexes.truncate(self.spec.completions.unwrap_or(0));
            indexes
        })
    }

    /// Stops a pod, which counts as failed.
    pub(super) fn delete(&self, pod: &Entry) -> Action {
        let delete = Action::Delete { target: pod.exactly(), grace_seconds: None, propagation: None };
        delete.followed_by(self.deleted(pod))
    }

    /// Stops a pod that does not count.
    pub(super) fn give_up(&self, pod: &Entry) -> Action {
        if !is_tracked(pod) {
            return self.delete(pod);
        }
        let delete = Action::Delete { target: pod.anyhow(), grace_seconds: None, propagation: None };
        Action::InOrder(vec![pod.without_finalizer(TRACKING), delete.followed_by(self.deleted(pod))])
    }

    /// What there is to do for the pods of a Job that goes: nobody asks how they end.
    pub(super) fn let_go_of_all(&self) -> Vec<Action> {
        let tracked = self.workers.iter().map(Worker::entry).filter(|pod| is_tracked(pod));
        tracked.take(super::BURST).map(|pod| pod.without_finalizer(TRACKING)).collect()
    }

    fn deleted(&self, pod: &Entry) -> ObjectEvent {
        self.event("SuccessfulDelete", format!("Deleted pod: {}", pod.reference.name))
    }

    /// Good news of the Job.
    pub(super) fn event(&self, reason: &'static str, message: String) -> ObjectEvent {
        event(self.entry, EventType::Normal, reason, message)
    }
}

/// Something to tell of a Job.
pub(super) fn event(job: &Entry, kind: EventType, reason: &'static str, message: String) -> ObjectEvent {
    job.event(COMPONENT, kind, reason, message)
}
