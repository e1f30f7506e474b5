//! Sets a FlowSchema's `Dangling` condition if its priority level does not exist. Request matching skips such a schema.

use std::collections::BTreeSet;

use xebec_model::meta::conditions::Condition;
use xebec_model::value::text;

use crate::action::Outcome;
use crate::key::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::state::{ClusterState, Transition};
use crate::time::ClockReading;

/// There are only a few dozen FlowSchemas, and priority levels are rarely created or deleted, so each such change
/// requeues all schemas.
pub(crate) fn interest(state: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let key = |schema: &ObjectRef| Key::new(Controller::FlowSchema, schema.clone());
    match change.object.resource {
        Resource::FLOW_SCHEMAS if change.after.is_some() => drop(keys.insert(key(change.object))),
        Resource::PRIORITY_LEVELS if change.before.is_some() != change.after.is_some() => {
            keys.extend(state.all(Resource::FLOW_SCHEMAS).map(|schema| key(&schema.reference)));
        }
        _ => {}
    }
}

pub(crate) fn reconcile(state: &ClusterState, object: &ObjectRef, now: ClockReading) -> Outcome {
    let Some(entry) = state.get(object).filter(|entry| !entry.is_deleting()) else { return Outcome::default() };
    let schema = entry.object.to_value();
    let level = text(&schema, "/spec/priorityLevelConfiguration/name").unwrap_or_default();
    let exists = state.get(&ObjectRef::cluster(Resource::PRIORITY_LEVELS, level)).is_some();
    let (status, reason, suffix) =
        if exists { ("False", "Found", "and it exists") } else { ("True", "NotFound", "but there is no such object") };
    let message =
        format!("This FlowSchema references the PriorityLevelConfiguration object named \"{level}\" {suffix}");
    let condition = Condition { condition_type: "Dangling", status, reason, message: &message };
    Outcome::of(entry.with_condition(condition, now).into_iter().collect())
}
