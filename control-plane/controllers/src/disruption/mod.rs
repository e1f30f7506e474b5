//! Says in the status of a PodDisruptionBudget how many of its pods may be evicted now.
//!
//! `need.rs` says how many pods there should be and how many of them must be healthy. Healthy is a pod that is Ready and not
//! on its way out; what is healthy beyond the need may go.
//!
//! # Why evictions never take too much
//! An eviction takes one disruption from the status, and notes its pod there, in a transaction before the pod is deleted.
//! Until the pod is seen to go it counts as gone; for two minutes, after which the deletion must have failed. The
//! status is written only to the budget as it was read: an eviction in between makes this controller look again.
//!
//! Pods that were to go and stay have keys too (`stale.rs`).

mod need;
mod stale;

use std::collections::BTreeSet;
use std::time::Duration;

use serde::Deserialize;
use serde_json::{Map, Value, json};
use xebec_api::conditions::{self, Condition};

use crate::action::{Action, EventType, Outcome};
use crate::controller::{Controller, Key};
use crate::diff::merge_diff;
use crate::resource::{ObjectRef, Resource};
use crate::time::{Moment, parse};
use crate::world::{Entry, Transition, World};
use need::Need;

/// How long a pod that is to go may take until it is seen to go.
const DELETION: Duration = Duration::from_secs(2 * 60);
const COMPONENT: &str = "disruption-controller";

#[derive(Deserialize)]
struct PodDisruptionBudget {
    spec: need::Spec,
    #[serde(default)]
    status: Value,
}

/// A pod says which budgets it is of; what its owner asks for changes pods too.
pub(crate) fn interest(world: &World, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let key = |budget: &ObjectRef| Key::new(Controller::Disruption, budget.clone());
    match change.object.resource {
        Resource::BUDGETS if change.after.is_some() => drop(keys.insert(key(change.object))),
        Resource::PODS => {
            let budgets = change.sides().flat_map(|pod| world.selecting(Resource::BUDGETS, pod));
            keys.extend(budgets.map(|budget| key(&budget.reference)));
            keys.extend(change.after.filter(|pod| stale::is_to_go(pod)).map(|pod| key(&pod.reference)));
        }
        _ => {}
    }
}

pub(crate) fn reconcile(world: &World, object: &ObjectRef, now: Moment) -> Outcome {
    let Some(entry) = world.get(object).filter(|entry| !entry.is_deleting()) else { return Outcome::default() };
    if object.resource == Resource::PODS {
        return stale::reconcile(entry, now);
    }
    let Ok(PodDisruptionBudget { spec, status }) = entry.object.decode::<PodDisruptionBudget>() else {
        return Outcome::default();
    };
    let pods: Vec<&Entry> = world.pods_of(object).collect();
    let evicted = DisruptedPods::read(&status, &pods, now);
    let is_healthy = |pod: &&&Entry| pod.facts.pod().is_some_and(|facts| facts.ready) && !pod.is_deleting();
    let healthy = pods.iter().filter(is_healthy).filter(|pod| !evicted.holds(pod)).count();
    let need = need::of(world, &spec, &pods);
    let reported = report(entry, &status, BudgetState { need: &need, healthy, evicted: evicted.pods }, now);
    let mut outcome = Outcome { actions: Vec::new(), requeue: evicted.lapses };
    if let Some(patch) = merge_diff(&status, &reported) {
        let patch = json!({ "status": patch });
        outcome.actions.push(Action::Patch { target: entry.exactly(), status: true, patch });
        outcome.actions.extend(need.err().map(|why| complain(entry, why)));
    }
    outcome
}

/// Pods that were evicted and are not seen to go yet, with the time of their eviction.
struct DisruptedPods {
    pods: Map<String, Value>,
    /// When the first of them counts again.
    lapses: Option<Duration>,
}

impl DisruptedPods {
    fn read(status: &Value, pods: &[&Entry], now: Moment) -> Self {
        let mut evicted = Self { pods: Map::new(), lapses: None };
        for pod in pods.iter().filter(|pod| !pod.is_deleting()) {
            let name = &*pod.reference.name;
            let Some(since) = status.get("disruptedPods").and_then(|all| all.get(name)) else { continue };
            let left = since.as_str().and_then(parse).and_then(|since| now.until(since, DELETION));
            if left.is_some() {
                evicted.pods.insert(name.to_owned(), since.clone());
                evicted.lapses = [evicted.lapses, left].into_iter().flatten().min();
            }
        }
        evicted
    }

    fn holds(&self, pod: &Entry) -> bool {
        self.pods.contains_key(&*pod.reference.name)
    }
}

/// What there is to say about a budget.
struct BudgetState<'a> {
    need: &'a Result<Need, String>,
    healthy: usize,
    evicted: Map<String, Value>,
}

/// The status as it should be. Where nobody knows what is needed, nothing may go.
fn report(entry: &Entry, status: &Value, found: BudgetState<'_>, now: Moment) -> Value {
    let healthy = i64::try_from(found.healthy).unwrap_or(i64::MAX);
    let (meta, status) = (entry.meta(), status.as_object().cloned().unwrap_or_default());
    let mut object = json!({"kind": meta.kind, "metadata": {"generation": meta.generation}, "status": status});
    let status = &mut object["status"];
    status["observedGeneration"] = json!(meta.generation);
    let allowed = match found.need {
        Ok(need) => {
            status["currentHealthy"] = json!(healthy);
            status["desiredHealthy"] = json!(need.healthy);
            status["expectedPods"] = json!(need.expected);
            if need.expected > 0 { (healthy - need.healthy).max(0) } else { 0 }
        }
        Err(_) => 0,
    };
    status["disruptionsAllowed"] = json!(allowed);
    match found.evicted.is_empty() {
        true => drop(status.as_object_mut().and_then(|fields| fields.remove("disruptedPods"))),
        false => status["disruptedPods"] = Value::Object(found.evicted),
    }
    let (status, reason, message) = match found.need {
        Err(why) => ("False", "SyncFailed", why.as_str()),
        Ok(_) if allowed > 0 => ("True", "SufficientPods", ""),
        Ok(_) => ("False", "InsufficientPods", ""),
    };
    let condition = Condition { condition_type: "DisruptionAllowed", status, reason, message };
    conditions::set(&mut object, condition, &now.stamp());
    object["status"].take()
}

fn complain(budget: &Entry, why: String) -> Action {
    let message = format!("Failed to calculate the number of expected pods: {why}");
    Action::Emit(budget.event(COMPONENT, EventType::Warning, "CalculateExpectedPodCountFailed", message))
}
