//! The namespace controller: empties a namespace that is being deleted, then finalizes it.
//!
//! Nothing can be created in a terminating namespace. Its pods are deleted first, so that none keeps running without
//! its policies, ServiceAccounts and claims; then everything else, in any order. The status reports what blocks the
//! deletion (`status.rs`). Once the last object is removed, so is this controller's finalizer; the namespace is removed
//! with its last finalizer.

mod status;

use std::collections::BTreeSet;

use serde_json::{Value, json};
use xebec_model::kinds::Scope;
use xebec_model::value;

use crate::action::{Action, Outcome, Propagation};
use crate::key::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::state::{ClusterState, Entry, Transition};
use crate::time::ClockReading;

/// This controller's entry in `spec.finalizers`.
const FINALIZER: &str = "kubernetes";
/// Maximum number of deletions per reconcile. The next batch follows once these are observed.
const BATCH: usize = 500;

pub(crate) fn interest(state: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let namespace = match change.object.resource {
        Resource::NAMESPACES => &change.object.name,
        _ if change.object.namespace.is_empty() => return,
        _ => &change.object.namespace,
    };
    let namespace = ObjectRef::cluster(Resource::NAMESPACES, namespace);
    if state.get(&namespace).is_some_and(Entry::is_deleting) {
        keys.insert(Key::new(Controller::Namespace, namespace));
    }
}

pub(crate) fn reconcile(state: &ClusterState, object: &ObjectRef, now: ClockReading) -> Outcome {
    let Some(namespace) = state.get(object).filter(|entry| entry.is_deleting()) else { return Outcome::default() };
    let is_empty = contents(state, &object.name).next().is_none();
    let mut actions = if is_empty { finalize(namespace) } else { delete_next(state, &object.name) };
    let failure = state.failure(&Key::new(Controller::Namespace, object.clone()));
    if actions.is_empty() || (failure.is_some() && !is_empty) {
        actions.extend(status::report(namespace, contents(state, &object.name), failure, now));
    }
    Outcome::of(actions)
}

/// Deletes the next batch of objects that are not yet being deleted: only pods, as long as any exist.
fn delete_next(state: &ClusterState, namespace: &str) -> Vec<Action> {
    let mut pods = state.in_namespace(Resource::PODS, namespace).peekable();
    if pods.peek().is_some() { delete(pods) } else { delete(contents(state, namespace)) }
}

fn contents<'a>(state: &'a ClusterState, namespace: &'a str) -> impl Iterator<Item = &'a Entry> {
    let namespaced = state.catalogue().persisted().filter(|kind| kind.scope == Scope::Namespaced);
    namespaced.flat_map(move |kind| state.in_namespace(kind.into(), namespace))
}

fn delete<'a>(entries: impl Iterator<Item = &'a Entry>) -> Vec<Action> {
    let remaining = entries.filter(|entry| !entry.is_deleting()).take(BATCH);
    let propagation = Some(Propagation::Background);
    remaining.map(|entry| Action::Delete { target: entry.uid_target(), grace_seconds: None, propagation }).collect()
}

fn finalize(namespace: &Entry) -> Vec<Action> {
    let value = namespace.object.to_value();
    let finalizers = value::list(&value, "/spec/finalizers");
    if !finalizers.iter().any(|finalizer| finalizer == FINALIZER) {
        return Vec::new();
    }
    let remaining: Vec<&Value> = finalizers.iter().filter(|finalizer| *finalizer != FINALIZER).collect();
    let patch = json!({"spec": {"finalizers": remaining}});
    vec![Action::Patch { target: namespace.exact_target(), status: false, patch }]
}
