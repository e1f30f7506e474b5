//! Builds an autoscaler's status, warning events and history annotation.

use serde_json::{Value, json};
use xebec_model::meta::conditions::{self, Condition};
use xebec_model::value::list;

use super::COMPONENT;
use super::history::{ANNOTATION, History};
use crate::action::{Action, EventType, ObjectEvent};
use crate::diff::merge_diff;
use crate::state::Entry;
use crate::time::ClockReading;

pub(super) struct StatusReport<'a> {
    pub(super) entry: &'a Entry,
    pub(super) history: History,
    /// The stored status.
    stored: Value,
    /// An object that holds the desired status.
    object: Value,
    warnings: Vec<Action>,
    now: ClockReading,
}

impl<'a> StatusReport<'a> {
    pub(super) fn new(entry: &'a Entry, stored: Value, now: ClockReading) -> Self {
        let object = json!({ "status": stored.as_object().cloned().unwrap_or_default() });
        Self { entry, history: History::read(entry.meta(), now), stored, object, warnings: Vec::new(), now }
    }

    pub(super) fn condition(&mut self, condition_type: &str, holds: bool, reason: &str, message: &str) {
        let status = if holds { "True" } else { "False" };
        conditions::set(&mut self.object, Condition { condition_type, status, reason, message }, &self.now.rfc3339());
    }

    /// Whether a stored condition already has this reason.
    pub(super) fn has_condition_reason(&self, reason: &str) -> bool {
        list(&self.stored, "/conditions").iter().any(|condition| condition["reason"] == reason)
    }

    pub(super) fn warn(&mut self, reason: &'static str, message: String) {
        self.warnings.push(Action::Emit(event(self.entry, EventType::Warning, reason, message)));
    }

    pub(super) fn metrics(&mut self, current: Vec<Value>) {
        self.object["status"]["currentMetrics"] = Value::Array(current);
    }

    /// Sets the current replicas, and the desired replicas if they are known.
    pub(super) fn set_replicas(&mut self, current: i64, desired: Option<i64>) {
        let Some(status) = self.object["status"].as_object_mut() else { return };
        status.remove("currentReplicas");
        // The API omits the field when it is zero.
        status.extend((current > 0).then(|| ("currentReplicas".to_owned(), json!(current))));
        status.extend(desired.map(|desired| ("desiredReplicas".to_owned(), json!(desired))));
    }

    pub(super) fn rescaled(&mut self, from: i64, to: i64) {
        let message = format!("the HPA controller was able to update the target scale to {to}");
        self.condition("AbleToScale", true, "SucceededRescale", &message);
        self.object["status"]["lastScaleTime"] = json!(self.now.rfc3339());
        self.history.record_scale(to - from);
    }

    /// Returns the patch, if anything changed, and the warning events.
    pub(super) fn actions(self) -> Vec<Action> {
        let mut patch = json!({});
        if let Some(status) = merge_diff(&self.stored, &self.object["status"]) {
            patch["status"] = status;
        }
        let history = self.history.write();
        if self.entry.meta().annotations.get(ANNOTATION) != Some(&history) {
            patch["metadata"] = json!({"annotations": {ANNOTATION: history}});
        }
        let has_changes = patch.as_object().is_some_and(|patch| !patch.is_empty());
        let patch = has_changes.then(|| Action::Patch { target: self.entry.exact_target(), status: true, patch });
        patch.into_iter().chain(self.warnings).collect()
    }
}

pub(super) fn event(autoscaler: &Entry, kind: EventType, reason: &'static str, message: String) -> ObjectEvent {
    autoscaler.event(COMPONENT, kind, reason, message)
}
