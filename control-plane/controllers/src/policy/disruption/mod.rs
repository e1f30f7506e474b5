//! The disruption controller: reports in a PodDisruptionBudget's status how many of its pods may be evicted now.
//!
//! `requirement.rs` computes how many pods are expected and how many of them must be healthy. A pod is healthy if it is
//! Ready and not terminating; healthy pods above the requirement may be evicted.
//!
//! # Why evictions never exceed the budget
//!
//! Before its pod is deleted, an eviction decrements `disruptionsAllowed` and adds the pod to `disruptedPods` in one
//! transaction. Until the deletion is observed the pod counts as deleted, for at most two minutes, after which the
//! deletion must have failed. The status is written only if the budget is unchanged since it was read, so a concurrent
//! eviction causes another reconcile.
//!
//! Pods that were marked for disruption but not deleted are reconciled too (`stale.rs`).

mod requirement;
mod stale;

use std::collections::BTreeSet;
use std::time::Duration;

use requirement::BudgetRequirement;
use serde::Deserialize;
use serde_json::{Map, Value, json};
use xebec_model::meta::conditions::{self, Condition};

use crate::action::{Action, EventType, Outcome};
use crate::diff::merge_diff;
use crate::key::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::state::{ClusterState, Entry, Transition};
use crate::time::{ClockReading, parse};

/// How long to wait for the deletion of a disrupted pod to be observed.
const DELETION_TIMEOUT: Duration = Duration::from_secs(2 * 60);
const COMPONENT: &str = "disruption-controller";

#[derive(Deserialize)]
struct PodDisruptionBudget {
    spec: requirement::BudgetSpec,
    #[serde(default)]
    status: Value,
}

/// Budgets are found through their pods. Scaling an owner needs no handler of its own, because it also changes pods.
pub(crate) fn interest(state: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let key = |budget: &ObjectRef| Key::new(Controller::Disruption, budget.clone());
    match change.object.resource {
        Resource::BUDGETS if change.after.is_some() => drop(keys.insert(key(change.object))),
        Resource::PODS => {
            let budgets = change.sides().flat_map(|pod| state.selecting(Resource::BUDGETS, pod));
            keys.extend(budgets.map(|budget| key(&budget.reference)));
            keys.extend(change.after.filter(|pod| stale::has_pending_disruption(pod)).map(|pod| key(&pod.reference)));
        }
        _ => {}
    }
}

pub(crate) fn reconcile(state: &ClusterState, object: &ObjectRef, now: ClockReading) -> Outcome {
    let Some(entry) = state.get(object).filter(|entry| !entry.is_deleting()) else { return Outcome::default() };
    if object.resource == Resource::PODS {
        return stale::reconcile(entry, now);
    }
    let Ok(PodDisruptionBudget { spec, status }) = entry.object.decode::<PodDisruptionBudget>() else {
        return Outcome::default();
    };
    let pods: Vec<&Entry> = state.pods_of(object).collect();
    let evicted = DisruptedPods::read(&status, &pods, now);
    let is_healthy = |pod: &&&Entry| pod.facts.pod().is_some_and(|info| info.ready) && !pod.is_deleting();
    let healthy = pods.iter().filter(is_healthy).filter(|pod| !evicted.contains(pod)).count();
    let required = requirement::compute(state, &spec, &pods);
    let desired =
        desired_status(entry, &status, BudgetState { required: &required, healthy, evicted: evicted.pods }, now);
    let mut outcome = Outcome { actions: Vec::new(), requeue: evicted.next_expiry };
    if let Some(patch) = merge_diff(&status, &desired) {
        let patch = json!({ "status": patch });
        outcome.actions.push(Action::Patch { target: entry.exact_target(), status: true, patch });
        outcome.actions.extend(required.err().map(|error| sync_failed_event(entry, error)));
    }
    outcome
}

/// Evicted pods whose deletion has not been observed yet, with their eviction times.
struct DisruptedPods {
    pods: Map<String, Value>,
    /// The time until the first entry expires.
    next_expiry: Option<Duration>,
}

impl DisruptedPods {
    fn read(status: &Value, pods: &[&Entry], now: ClockReading) -> Self {
        let mut evicted = Self { pods: Map::new(), next_expiry: None };
        for pod in pods.iter().filter(|pod| !pod.is_deleting()) {
            let name = &*pod.reference.name;
            let Some(since) = status.get("disruptedPods").and_then(|disrupted_pods| disrupted_pods.get(name)) else {
                continue;
            };
            let remaining = since.as_str().and_then(parse).and_then(|since| now.until(since, DELETION_TIMEOUT));
            if remaining.is_some() {
                evicted.pods.insert(name.to_owned(), since.clone());
                evicted.next_expiry = [evicted.next_expiry, remaining].into_iter().flatten().min();
            }
        }
        evicted
    }

    fn contains(&self, pod: &Entry) -> bool {
        self.pods.contains_key(&*pod.reference.name)
    }
}

/// The inputs for a budget's status.
struct BudgetState<'a> {
    required: &'a Result<BudgetRequirement, String>,
    healthy: usize,
    evicted: Map<String, Value>,
}

/// Returns the desired status. If the requirement cannot be computed, no disruption is allowed.
fn desired_status(entry: &Entry, status: &Value, budget: BudgetState<'_>, now: ClockReading) -> Value {
    let healthy = i64::try_from(budget.healthy).unwrap_or(i64::MAX);
    let (meta, status) = (entry.meta(), status.as_object().cloned().unwrap_or_default());
    let mut object = json!({"kind": meta.kind, "metadata": {"generation": meta.generation}, "status": status});
    let status = &mut object["status"];
    status["observedGeneration"] = json!(meta.generation);
    let allowed = match budget.required {
        Ok(required) => {
            status["currentHealthy"] = json!(healthy);
            status["desiredHealthy"] = json!(required.healthy);
            status["expectedPods"] = json!(required.expected);
            if required.expected > 0 { (healthy - required.healthy).max(0) } else { 0 }
        }
        Err(_) => 0,
    };
    status["disruptionsAllowed"] = json!(allowed);
    match budget.evicted.is_empty() {
        true => drop(status.as_object_mut().and_then(|fields| fields.remove("disruptedPods"))),
        false => status["disruptedPods"] = Value::Object(budget.evicted),
    }
    let (status, reason, message) = match budget.required {
        Err(error) => ("False", "SyncFailed", error.as_str()),
        Ok(_) if allowed > 0 => ("True", "SufficientPods", ""),
        Ok(_) => ("False", "InsufficientPods", ""),
    };
    let condition = Condition { condition_type: "DisruptionAllowed", status, reason, message };
    conditions::set(&mut object, condition, &now.rfc3339());
    object["status"].take()
}

fn sync_failed_event(budget: &Entry, error: String) -> Action {
    let message = format!("Failed to calculate the number of expected pods: {error}");
    Action::Emit(budget.event(COMPONENT, EventType::Warning, "CalculateExpectedPodCountFailed", message))
}
