//! Finalizes CustomResourceDefinitions: deletes the custom resources of a definition that is being deleted, then
//! removes its finalizer. When a definition changes, also makes the registry recheck the definitions that have name
//! conflicts.

use std::collections::BTreeSet;

use serde_json::json;
use xebec_model::kinds::CLEANUP_FINALIZER;

use crate::action::{Action, Outcome, Propagation};
use crate::key::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::state::{ClusterState, Entry, Transition};

/// Maximum number of deletions per reconcile. The next batch follows once these are observed.
const BATCH: usize = 500;

pub(crate) fn interest(state: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let definition = match change.object.resource {
        Resource::DEFINITIONS => {
            let others = state.all(Resource::DEFINITIONS).filter(|other| other.reference != *change.object);
            let conflicting = others.filter(|other| other.facts.names_are_taken());
            keys.extend(conflicting.map(|other| Key::new(Controller::Definition, other.reference.clone())));
            change.object.clone()
        }
        resource => {
            match state.catalogue().resource(resource.group, resource.plural).filter(|_| resource.kind().is_none()) {
                Some(kind) => ObjectRef::cluster(Resource::DEFINITIONS, &kind.resource()),
                None => return,
            }
        }
    };
    if state.get(&definition).is_some_and(Entry::is_deleting) {
        keys.insert(Key::new(Controller::Definition, definition));
    }
}

pub(crate) fn reconcile(state: &ClusterState, object: &ObjectRef) -> Outcome {
    if let Some(conflicting) = state.get(object).filter(|entry| !entry.is_deleting() && entry.facts.names_are_taken()) {
        // An empty patch is enough: the registry recomputes a definition's status on every write, and stores nothing if
        // it is unchanged.
        return Outcome::of(vec![Action::Patch {
            target: conflicting.exact_target(),
            status: false,
            patch: json!({}),
        }]);
    }
    let needs_cleanup =
        |entry: &&Entry| entry.is_deleting() && entry.meta().finalizers.iter().any(|name| name == CLEANUP_FINALIZER);
    let Some(definition) = state.get(object).filter(needs_cleanup) else { return Outcome::default() };
    let kind = state.catalogue().defined_by(&object.name);
    let mut objects = kind.into_iter().flat_map(|kind| state.all(kind.into())).peekable();
    if objects.peek().is_none() {
        return Outcome::of(vec![definition.without_finalizer(CLEANUP_FINALIZER)]);
    }
    Outcome::of(objects.filter(|entry| !entry.is_deleting()).take(BATCH).map(delete).collect())
}

fn delete(entry: &Entry) -> Action {
    let propagation = Some(Propagation::Background);
    Action::Delete { target: entry.uid_target(), grace_seconds: None, propagation }
}
