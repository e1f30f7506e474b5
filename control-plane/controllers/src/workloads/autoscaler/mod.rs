//! The HorizontalPodAutoscaler controller: scales a workload to match its load.
//!
//! The steps are: find the target and its scale, compute the desired replicas from resource, custom and external
//! metrics, apply stabilization and rate limits based on the history, rescale, and update the status.
//!
//! An autoscaler is reconciled every 15 seconds, and immediately when its spec changes. Changes to its pods do not
//! trigger it, because there is no new information until they are measured again.
//!
//! Past recommendations and scale events, which later decisions depend on, are stored in an annotation, so that a new
//! leader does not remove replicas that the old one would have kept.

mod behavior;
mod history;
mod load;
mod metrics_apis;
mod status;
mod target;

use std::collections::BTreeSet;
use std::time::Duration;

use k8s_openapi::api::autoscaling::v2::HorizontalPodAutoscalerSpec;
use serde_json::Value;
use status::StatusReport;
use target::ScaleTarget;

use crate::action::{Action, EventType, ObjectEvent, Outcome};
use crate::key::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::state::{ClusterState, Entry, MetricQuery, Transition};
use crate::time::ClockReading;
use crate::workloads::spec_and_status::SpecAndStatus;

const COMPONENT: &str = "horizontal-pod-autoscaler";
const SYNC_PERIOD: Duration = Duration::from_secs(15);
/// Requeue delay while waiting for the first response to a metric query.
const METRICS_RETRY_DELAY: Duration = Duration::from_secs(1);
/// The condition reason while the target cannot be rescaled.
const FAILED_UPDATE_SCALE: &str = "FailedUpdateScale";

struct Autoscaler<'a> {
    state: &'a ClusterState,
    entry: &'a Entry,
    spec: HorizontalPodAutoscalerSpec,
    now: ClockReading,
}

/// A desired replica count and the reason for it.
struct DesiredReplicas {
    replicas: i64,
    reason: String,
}

pub(crate) fn interest(_: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let spec = |entry: &Entry| entry.object.to_value()["spec"].take();
    let spec_changed = change.object.resource == Resource::AUTOSCALERS
        && change.after.is_some_and(|after| change.before.is_none_or(|before| spec(before) != spec(after)));
    if spec_changed {
        keys.insert(key(change.object));
    }
}

fn key(object: &ObjectRef) -> Key {
    Key::new(Controller::Autoscaler, object.clone())
}

/// Returns the metrics API queries that all autoscalers need. The results are passed to [`ClusterState::set_metrics`].
pub fn metric_queries(state: &ClusterState, now: ClockReading) -> BTreeSet<MetricQuery> {
    let autoscalers = state.all(Resource::AUTOSCALERS).filter_map(|entry| Autoscaler::read(state, entry, now));
    autoscalers.flat_map(|(autoscaler, _)| metrics_apis::queries(&autoscaler)).collect()
}

pub(crate) fn reconcile(state: &ClusterState, object: &ObjectRef, now: ClockReading) -> Outcome {
    let read = state.get(object).and_then(|entry| Some((entry, Autoscaler::read(state, entry, now)?)));
    let Some((entry, (autoscaler, status))) = read else { return Outcome::default() };
    if metrics_apis::queries(&autoscaler).iter().any(|query| state.metric(query).is_none()) {
        return Outcome::requeue_after(METRICS_RETRY_DELAY);
    }
    let mut report = StatusReport::new(entry, status, now);
    let rescale = autoscaler.decide(&mut report);
    Outcome { actions: build_actions(state, rescale, report), requeue: Some(SYNC_PERIOD) }
}

/// Returns the actions for a decision. The status reports a new size only after the rescale succeeds. A failure is
/// reported in the status once; after that the rescale is retried, and recorded in the history if it succeeds.
fn build_actions(state: &ClusterState, rescale: Option<Rescale>, mut report: StatusReport<'_>) -> Vec<Action> {
    let Some(Rescale { action, from, to }) = rescale else { return report.actions() };
    let failure = state.failure(&key(&report.entry.reference));
    if let Some(failure) = failure.filter(|_| !report.has_condition_reason(FAILED_UPDATE_SCALE)) {
        let message = format!("the HPA controller was unable to update the target scale: {}", failure.message);
        report.condition("AbleToScale", false, FAILED_UPDATE_SCALE, &message);
        return [vec![action], report.actions()].concat();
    }
    report.rescaled(from, to);
    vec![Action::InOrder([vec![action], report.actions()].concat())]
}

/// A change of the target's replica count.
struct Rescale {
    action: Action,
    from: i64,
    to: i64,
}

impl<'a> Autoscaler<'a> {
    /// Decodes an autoscaler and its status. Returns `None` if it is being deleted.
    fn read(state: &'a ClusterState, entry: &'a Entry, now: ClockReading) -> Option<(Self, Value)> {
        let object =
            entry.object.decode::<SpecAndStatus<HorizontalPodAutoscalerSpec>>().ok().filter(|_| !entry.is_deleting());
        let SpecAndStatus { spec, status } = object?;
        Some((Self { state, entry, spec, now }, status))
    }
}

impl Autoscaler<'_> {
    fn min_replicas(&self) -> i64 {
        self.spec.min_replicas.unwrap_or(1).into()
    }

    fn max_replicas(&self) -> i64 {
        self.spec.max_replicas.into()
    }

    fn decide(&self, report: &mut StatusReport<'_>) -> Option<Rescale> {
        let target = match ScaleTarget::find(self) {
            Ok(target) => target,
            Err(error) => {
                let message = format!("the HPA controller was unable to get the target's current scale: {error}");
                report.condition("AbleToScale", false, "FailedGetScale", &message);
                report.warn("FailedGetScale", error);
                return None;
            }
        };
        let message = "the HPA controller was able to get the target's current scale";
        report.condition("AbleToScale", true, "SucceededGetScale", message);
        let from = target.replicas;
        report.history.initialize(self.now, from);
        let desired = self.desired_replicas(&target, report);
        report.set_replicas(from, desired.as_ref().map(|desired| desired.replicas));
        let DesiredReplicas { replicas: to, reason } = desired.filter(|desired| desired.replicas != from)?;
        let scale = Action::Scale { target: target.entry.uid_target(), replicas: to };
        let event = self.event(EventType::Normal, "SuccessfulRescale", format!("New size: {to}; reason: {reason}"));
        Some(Rescale { action: scale.with_event(event), from, to })
    }

    /// Whether other autoscalers have the same target. They would undo each other's changes, so none of them acts.
    fn has_ambiguous_target(&self, report: &mut StatusReport<'_>) -> bool {
        let autoscalers = self.state.in_namespace(Resource::AUTOSCALERS, &self.entry.reference.namespace);
        let scaled = self.entry.facts.scale_target();
        let same = autoscalers
            .filter(|other| !other.is_deleting() && scaled.is_some() && other.facts.scale_target() == scaled);
        let names: Vec<&str> = same.map(|other| &*other.reference.name).collect();
        if names.len() < 2 {
            return false;
        }
        let message = format!("the target is controlled by multiple HPAs: {}", names.join(", "));
        report.condition("ScalingActive", false, "AmbiguousSelector", &message);
        report.warn("AmbiguousSelector", message);
        true
    }

    /// Returns the desired replicas, or `None` if they cannot be determined.
    fn desired_replicas(&self, target: &ScaleTarget<'_>, report: &mut StatusReport<'_>) -> Option<DesiredReplicas> {
        let (current, min_replicas, max_replicas) = (target.replicas, self.min_replicas(), self.max_replicas());
        let fixed = |replicas, reason: &str| Some(DesiredReplicas { replicas, reason: reason.to_owned() });
        if current == 0 && min_replicas != 0 {
            let message = "scaling is disabled since the replica count of the target is zero";
            report.condition("ScalingActive", false, "ScalingDisabled", message);
            return fixed(0, "");
        }
        if self.has_ambiguous_target(report) {
            return None;
        }
        if current > max_replicas {
            return fixed(max_replicas, "Current number of replicas above Spec.MaxReplicas");
        }
        if current < min_replicas {
            return fixed(min_replicas, "Current number of replicas below Spec.MinReplicas");
        }
        let proposal = load::propose(self, target, report)?;
        let reason = if proposal.replicas > current {
            format!("{} above target", proposal.metric)
        } else {
            "All metrics below target".to_owned()
        };
        Some(DesiredReplicas { replicas: behavior::limit(self, current, proposal.replicas, report), reason })
    }

    fn event(&self, kind: EventType, reason: &'static str, message: String) -> ObjectEvent {
        status::event(self.entry, kind, reason, message)
    }
}
