//! A Job and its pods as observed during one reconcile.

use std::collections::BTreeSet;

use jiff::Timestamp;
use k8s_openapi::api::batch::v1::{PodFailurePolicy, SuccessPolicy};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde::Deserialize;
use serde_json::Value;
use xebec_model::workloads::indexes::Indexes;

use super::COMPONENT;
use super::verdict::{self, JobResult, Verdict};
use crate::action::{Action, EventType, ObjectEvent};
use crate::state::replica::Replica;
use crate::state::{ClusterState, Entry, Phase};
use crate::time::ClockReading;
use crate::workloads::spec_and_status::SpecAndStatus;

/// The finalizer that keeps a pod until its Job has recorded the pod's result.
pub(super) const TRACKING_FINALIZER: &str = "batch.kubernetes.io/job-tracking";
/// The label and annotation that hold a pod's completion index.
pub(super) const COMPLETION_INDEX: &str = "batch.kubernetes.io/job-completion-index";
/// The `managedBy` value of the built-in controller, which also manages Jobs that leave the field unset.
const BUILTIN_CONTROLLER: &str = "kubernetes.io/job-controller";

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct JobSpec {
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

impl JobSpec {
    pub(super) fn is_indexed(&self) -> bool {
        self.completion_mode.as_deref() == Some("Indexed")
    }

    pub(super) fn is_suspended(&self) -> bool {
        self.suspend == Some(true)
    }

    pub(super) fn is_managed_externally(&self) -> bool {
        self.managed_by.as_deref().is_some_and(|name| name != BUILTIN_CONTROLLER)
    }

    /// Whether a terminating pod already counts as failed and is replaced.
    pub(super) fn replaces_terminating(&self) -> bool {
        self.pod_replacement_policy.as_deref() != Some("Failed") && self.pod_failure_policy.is_none()
    }
}

/// The status fields that record finished pods.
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

/// UIDs of finished pods that the status lists but has not counted yet.
#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct Uncounted {
    pub(super) succeeded: BTreeSet<String>,
    pub(super) failed: BTreeSet<String>,
}

impl Uncounted {
    pub(super) fn contains(&self, uid: &str) -> bool {
        self.succeeded.contains(uid) || self.failed.contains(uid)
    }
}

/// The lifecycle stage of a Job's pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PodStage {
    /// Pending or running.
    Active,
    /// Being deleted; may still be running.
    Terminating,
    Succeeded,
    Failed,
}

#[derive(Clone, Copy)]
pub(super) struct JobPod<'a> {
    pub(super) replica: Replica<'a>,
    pub(super) stage: PodStage,
    pub(super) index: Option<usize>,
}

pub(super) fn is_tracked(pod: &Entry) -> bool {
    pod.meta().finalizers.iter().any(|name| name == TRACKING_FINALIZER)
}

impl<'a> JobPod<'a> {
    fn read(entry: &'a Entry) -> Option<Self> {
        let replica = Replica::read(entry)?;
        // A deletion with a grace period of zero means that the pod no longer runs: it comes from the pod's node, or
        // from a client that has written the node off.
        let is_force_deleted = entry.is_deleting() && entry.meta().deletion_grace_period_seconds == Some(0);
        let stage = match replica.info.phase {
            Phase::Succeeded => PodStage::Succeeded,
            Phase::Failed => PodStage::Failed,
            _ if is_force_deleted => PodStage::Failed,
            _ if entry.is_deleting() => PodStage::Terminating,
            _ => PodStage::Active,
        };
        let pod = Self { replica, stage, index: None };
        Some(Self { index: pod.numeric_annotation(COMPLETION_INDEX), ..pod })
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

    /// Parses an annotation as a number.
    pub(super) fn numeric_annotation(&self, annotation: &str) -> Option<usize> {
        self.entry().meta().annotations.get(annotation)?.parse().ok()
    }

    /// Returns the best available estimate of when the pod finished.
    pub(super) fn finished_at(&self) -> Option<Timestamp> {
        let info = self.replica.info;
        info.ended.as_deref().copied().or(info.ready_since).or_else(|| self.entry().created())
    }
}

/// The inputs for reconciling one Job.
pub(super) struct JobContext<'a> {
    pub(super) state: &'a ClusterState,
    pub(super) entry: &'a Entry,
    pub(super) spec: JobSpec,
    pub(super) status: Value,
    pub(super) reported: JobStatus,
    /// The Job's result, once it is decided and recorded in the status.
    pub(super) verdict: Option<Verdict>,
    pub(super) pods: Vec<JobPod<'a>>,
    pub(super) now: ClockReading,
}

impl<'a> JobContext<'a> {
    pub(super) fn new(
        state: &'a ClusterState,
        entry: &'a Entry,
        job: SpecAndStatus<JobSpec>,
        pods: &[&'a Entry],
        now: ClockReading,
    ) -> Self {
        let SpecAndStatus { spec, status } = job;
        let reported = Deserialize::deserialize(&status).unwrap_or_default();
        let job_pods = pods.iter().copied().filter_map(JobPod::read).collect();
        Self { state, entry, spec, reported, verdict: verdict::recorded(&status), status, pods: job_pods, now }
    }

    /// Returns the pending and running pods.
    pub(super) fn active(&self) -> impl Iterator<Item = &JobPod<'a>> {
        self.pods.iter().filter(|pod| pod.stage == PodStage::Active)
    }

    pub(super) fn terminating(&self) -> impl Iterator<Item = &JobPod<'a>> {
        self.pods.iter().filter(|pod| pod.stage == PodStage::Terminating)
    }

    /// Whether the pod's result counts. In an indexed Job, the pod must have an index below `completions`.
    pub(super) fn is_countable(&self, pod: &JobPod<'_>) -> bool {
        !self.spec.is_indexed() || pod.index.is_some_and(|index| index < self.spec.completions.unwrap_or(0))
    }

    /// Whether a pod has failed, or is terminating and treated as failed.
    pub(super) fn has_failed(&self, pod: &JobPod<'_>) -> bool {
        let job_is_failing = self.verdict.as_ref().is_some_and(|verdict| verdict.result == JobResult::Failure);
        pod.stage == PodStage::Failed
            || pod.stage == PodStage::Terminating && (job_is_failing || self.spec.replaces_terminating())
    }

    /// Returns the completed and the failed indexes recorded in the status.
    pub(super) fn reported_indexes(&self) -> [Indexes; 2] {
        [&self.reported.completed_indexes, &self.reported.failed_indexes].map(|text| {
            let mut indexes = Indexes::parse(text).unwrap_or_default();
            indexes.truncate(self.spec.completions.unwrap_or(0));
            indexes
        })
    }

    /// Deletes a pod, which then counts as failed.
    pub(super) fn delete(&self, pod: &Entry) -> Action {
        let delete = Action::Delete { target: pod.exact_target(), grace_seconds: None, propagation: None };
        delete.with_event(self.deleted_event(pod))
    }

    /// Deletes a pod without counting it.
    pub(super) fn discard(&self, pod: &Entry) -> Action {
        if !is_tracked(pod) {
            return self.delete(pod);
        }
        let delete = Action::Delete { target: pod.uid_target(), grace_seconds: None, propagation: None };
        Action::InOrder(vec![pod.without_finalizer(TRACKING_FINALIZER), delete.with_event(self.deleted_event(pod))])
    }

    /// Removes the tracking finalizer from the pods of a Job that is being deleted, since their results no longer
    /// matter.
    pub(super) fn remove_all_finalizers(&self) -> Vec<Action> {
        let tracked = self.pods.iter().map(JobPod::entry).filter(|pod| is_tracked(pod));
        tracked.take(super::BURST).map(|pod| pod.without_finalizer(TRACKING_FINALIZER)).collect()
    }

    fn deleted_event(&self, pod: &Entry) -> ObjectEvent {
        self.event("SuccessfulDelete", format!("Deleted pod: {}", pod.reference.name))
    }

    /// Builds a `Normal` event for the Job.
    pub(super) fn event(&self, reason: &'static str, message: String) -> ObjectEvent {
        event(self.entry, EventType::Normal, reason, message)
    }
}

pub(super) fn event(job: &Entry, kind: EventType, reason: &'static str, message: String) -> ObjectEvent {
    job.event(COMPONENT, kind, reason, message)
}
