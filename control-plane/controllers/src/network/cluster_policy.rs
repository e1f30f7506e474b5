//! Sets a ClusterNetworkPolicy's `Accepted` condition according to whether the whole policy is supported. The masters
//! send the policy to the nodes either way.

use std::collections::BTreeSet;

use xebec_model::cluster_policy::ClusterPolicy;
use xebec_model::meta::conditions::Condition;

use crate::action::Outcome;
use crate::key::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::state::{ClusterState, Transition};
use crate::time::ClockReading;

pub(crate) fn interest(_: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    if change.object.resource == Resource::CLUSTER_POLICIES && change.spec_changed() {
        keys.insert(Key::new(Controller::ClusterPolicy, change.object.clone()));
    }
}

pub(crate) fn reconcile(state: &ClusterState, object: &ObjectRef, now: ClockReading) -> Outcome {
    let Some(entry) = state.get(object).filter(|entry| !entry.is_deleting()) else { return Outcome::default() };
    let errors = ClusterPolicy::read(&entry.object).map_or_else(|error| vec![error.to_string()], |read| read.refusals);
    let (status, reason) = if errors.is_empty() { ("True", "Accepted") } else { ("False", "UnsupportedValue") };
    let message = errors.join(". ");
    let condition = Condition { condition_type: "Accepted", status, reason, message: &message };
    Outcome::of(entry.with_condition(condition, now).into_iter().collect())
}
