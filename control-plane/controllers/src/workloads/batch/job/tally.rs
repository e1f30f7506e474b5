//! Counts the results of a Job's pods, including those that the status does not record yet.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use xebec_model::workloads::indexes::Indexes;

use super::context::{JobContext, JobPod, PodStage, is_tracked};
use super::failure_policy::{FailureAction, evaluate_policy};
use super::verdict::JobResult;

/// Annotation: how often the index had failed before this pod was created.
pub(super) const FAILURE_COUNT_ANNOTATION: &str = "batch.kubernetes.io/job-index-failure-count";
/// Annotation: like [`FAILURE_COUNT_ANNOTATION`], for failures that the pod failure policy ignores.
pub(super) const IGNORED_FAILURE_COUNT_ANNOTATION: &str = "batch.kubernetes.io/job-index-ignored-failure-count";

/// The failure counts of one index.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct FailureCounts {
    pub(super) counted: usize,
    pub(super) ignored: usize,
}

impl FailureCounts {
    pub(super) fn total(self) -> usize {
        self.counted + self.ignored
    }
}

/// A failed pod that the status does not list yet.
#[derive(Clone)]
pub(super) struct PodFailure<'a> {
    pub(super) pod: JobPod<'a>,
    pub(super) action: FailureAction,
    /// Earlier failures of the same index.
    pub(super) past: FailureCounts,
}

impl PodFailure<'_> {
    /// Returns the index's failure counts including this failure.
    pub(super) fn counts_including_this(&self) -> FailureCounts {
        let FailureCounts { counted, ignored } = self.past;
        match self.action {
            FailureAction::Ignore => FailureCounts { counted, ignored: ignored + 1 },
            _ => FailureCounts { counted: counted + 1, ignored },
        }
    }

    fn rank(&self) -> (usize, Option<Timestamp>) {
        (self.past.total(), self.pod.finished_at())
    }
}

pub(super) struct Tally<'a> {
    /// Number of succeeded pods, or of completed indexes in an indexed Job.
    pub(super) succeeded: usize,
    /// Number of failed pods, excluding ignored failures.
    pub(super) failed: usize,
    pub(super) completed: Indexes,
    /// Indexes that have failed and are not retried.
    pub(super) failed_indexes: Indexes,
    /// Succeeded pods of a non-indexed Job that the status does not list yet.
    pub(super) successes: Vec<JobPod<'a>>,
    /// Failed pods that the status does not list yet.
    pub(super) failures: Vec<PodFailure<'a>>,
    /// With `backoffLimitPerIndex`, the latest failure of each index. The pod is retained until a replacement exists
    /// that carries the failure count.
    pub(super) held: BTreeMap<usize, PodFailure<'a>>,
    /// Pods whose finalizer can be removed: the status records their result, or the result does not matter.
    pub(super) to_untrack: Vec<JobPod<'a>>,
}

impl<'a> Tally<'a> {
    pub(super) fn of(run: &JobContext<'a>) -> Self {
        let [completed, failed_indexes] = run.reported_indexes();
        let reported_completed = completed.clone();
        let mut tally = Self {
            succeeded: 0,
            failed: 0,
            completed,
            failed_indexes,
            successes: Vec::new(),
            failures: Vec::new(),
            held: BTreeMap::new(),
            to_untrack: Vec::new(),
        };
        run.pods
            .iter()
            .filter(|pod| is_tracked(pod.entry()))
            .for_each(|pod| tally.classify(run, *pod, &reported_completed));
        tally.compute_totals(run);
        if run.spec.backoff_limit_per_index.is_some() && run.verdict.is_none() {
            tally.hold_last_failures(run);
        }
        let failures = std::mem::take(&mut tally.failures).into_iter();
        let (ignored, counted): (Vec<_>, Vec<_>) =
            failures.partition(|failure| failure.action == FailureAction::Ignore);
        tally.failures = counted;
        tally.to_untrack.extend(ignored.into_iter().map(|failure| failure.pod));
        tally
    }

    /// Classifies a pod that still has the tracking finalizer.
    fn classify(&mut self, run: &JobContext<'a>, pod: JobPod<'a>, reported_completed: &Indexes) {
        let has_finished = pod.stage == PodStage::Succeeded || run.has_failed(&pod);
        // When a Job has succeeded, its remaining pods are stopped; they do not count as failures.
        let job_succeeded = run.verdict.as_ref().is_some_and(|verdict| verdict.result == JobResult::Success);
        let is_irrelevant =
            has_finished && !run.is_countable(&pod) || job_succeeded && pod.stage == PodStage::Terminating;
        if is_irrelevant || run.reported.uncounted_terminated_pods.contains(pod.uid()) {
            self.to_untrack.push(pod);
        } else if pod.stage == PodStage::Succeeded {
            match pod.index.filter(|_| run.spec.is_indexed()) {
                Some(index) if reported_completed.contains(index) => self.to_untrack.push(pod),
                Some(index) => self.completed.insert(index),
                None => self.successes.push(pod),
            }
        } else if has_finished {
            let action = evaluate_policy(run.spec.pod_failure_policy.as_ref(), pod.entry());
            let number = |annotation| pod.numeric_annotation(annotation).unwrap_or(0);
            let past = FailureCounts {
                counted: number(FAILURE_COUNT_ANNOTATION),
                ignored: number(IGNORED_FAILURE_COUNT_ANNOTATION),
            };
            self.failures.push(PodFailure { pod, action, past });
        }
    }

    fn compute_totals(&mut self, run: &JobContext<'a>) {
        let total =
            |counted: i64, uncounted: &BTreeSet<String>| usize::try_from(counted).unwrap_or(0) + uncounted.len();
        let uncounted = &run.reported.uncounted_terminated_pods;
        let counted = self.failures.iter().filter(|failure| failure.action != FailureAction::Ignore).count();
        self.failed = total(run.reported.failed, &uncounted.failed) + counted;
        self.succeeded = match run.spec.is_indexed() {
            true => self.completed.len(),
            false => total(run.reported.succeeded, &uncounted.succeeded) + self.successes.len(),
        };
        // Once the Job's result is decided, stopping a pod does not fail its index.
        let Some(limit) = run.spec.backoff_limit_per_index.filter(|_| run.verdict.is_none()) else { return };
        let exhausts_index = |failure: &&PodFailure<'_>| match failure.action {
            FailureAction::FailIndex => true,
            FailureAction::Ignore => false,
            _ => failure.past.counted >= limit,
        };
        let failed_indexes = self.failures.iter().filter(exhausts_index).filter_map(|failure| failure.pod.index);
        self.failed_indexes.union_with(&failed_indexes.collect());
    }

    /// Retains the latest failure of each index that will be retried and has no replacement pod yet.
    fn hold_last_failures(&mut self, run: &JobContext<'a>) {
        let active: BTreeSet<usize> = run.active().filter_map(|pod| pod.index).collect();
        for failure in std::mem::take(&mut self.failures) {
            let is_settled = |index: &usize| {
                active.contains(index) || self.completed.contains(*index) || self.failed_indexes.contains(*index)
            };
            let Some(index) = failure.pod.index.filter(|index| !is_settled(index)) else {
                self.failures.push(failure);
                continue;
            };
            let last = match self.held.remove(&index) {
                Some(other) if other.rank() > failure.rank() => {
                    self.failures.push(failure);
                    other
                }
                other => {
                    self.failures.extend(other);
                    failure
                }
            };
            self.held.insert(index, last);
        }
    }
}
