//! Fills in the rules of aggregated ClusterRoles from the ClusterRoles that their `aggregationRule` selects, in name
//! order.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use xebec_model::value::list;

use crate::action::{Action, Outcome};
use crate::key::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::state::{ClusterState, Entry, Transition};

/// There are only a few dozen ClusterRoles and they rarely change, so any change requeues every aggregated role.
pub(crate) fn interest(state: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    if change.object.resource != Resource::CLUSTER_ROLES {
        return;
    }
    let aggregated = state.all(Resource::CLUSTER_ROLES).filter(|entry| !entry.facts.aggregation_selectors().is_empty());
    keys.extend(aggregated.map(|entry| {
        let name = ObjectRef::cluster(Resource::CLUSTER_ROLES, &entry.meta().name);
        Key::new(Controller::ClusterRoleAggregation, name)
    }));
}

pub(crate) fn reconcile(state: &ClusterState, object: &ObjectRef) -> Outcome {
    let Some(entry) = state.get(object).filter(|entry| !entry.is_deleting()) else { return Outcome::default() };
    let selectors = entry.facts.aggregation_selectors();
    if selectors.is_empty() {
        return Outcome::default();
    }
    let is_part = |part: &&Entry| {
        let selected = selectors.iter().any(|selector| selector.matches(&part.meta().labels));
        selected && part.meta().name != entry.meta().name
    };
    let mut rules: Vec<Value> = Vec::new();
    for part in state.all(Resource::CLUSTER_ROLES).filter(is_part) {
        for rule in list(&part.object.to_value(), "/rules") {
            if !rules.contains(rule) {
                rules.push(rule.clone());
            }
        }
    }
    if list(&entry.object.to_value(), "/rules") == rules {
        return Outcome::default();
    }
    Outcome::of(vec![Action::Patch { target: entry.exact_target(), status: false, patch: json!({ "rules": rules }) }])
}
