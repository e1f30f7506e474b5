//! Type-checks the expressions of a ValidatingAdmissionPolicy against the kinds that it matches, once per generation,
//! and reports warnings in its status. The result does not affect how the policy is enforced.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use xebec_model::value::number;

use crate::action::{Action, Outcome};
use crate::key::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::state::{ClusterState, Transition};

pub(crate) fn interest(_: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    if change.object.resource == Resource::VALIDATING_POLICIES && change.after.is_some() {
        keys.insert(Key::new(Controller::PolicyTypes, change.object.clone()));
    }
}

pub(crate) fn reconcile(state: &ClusterState, object: &ObjectRef) -> Outcome {
    let Some(entry) = state.get(object) else { return Outcome::default() };
    let policy = entry.object.to_value();
    let number_at = |pointer: &str| number(&policy, pointer).unwrap_or_default();
    let generation = number_at("/metadata/generation");
    if generation <= number_at("/status/observedGeneration") {
        return Outcome::default();
    }
    let found = state.catalogue().type_warnings(&policy);
    let warnings: Vec<Value> =
        found.into_iter().map(|found| json!({"fieldRef": found.field, "warning": found.text})).collect();
    let warnings = if warnings.is_empty() { Value::Null } else { warnings.into() };
    let checked = json!({"observedGeneration": generation, "typeChecking": {"expressionWarnings": warnings}});
    Outcome::of(vec![Action::Patch { target: entry.exact_target(), status: true, patch: json!({"status": checked}) }])
}
