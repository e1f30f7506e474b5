//! The StatefulSet controller: manages pods with a stable ordinal, name and storage.
//!
//! ```text
//!  adopt or release pods and revisions ─▶ sync the template's revision (../revisions.rs) ─▶ claim owners (claims.rs) ─▶
//!  labels of adopted pods (identity.rs) ─▶ missing, finished or excess pods (scale.rs) ─▶ pods of older templates
//!  (update.rs) ─▶ prune old revisions
//! ```
//!
//! One reconcile returns the actions of the first step that has any; the next follow once those changes are observed.
//! Once the revision exists, every reconcile also updates the status.
//!
//! # Why there are never two pods with the same ordinal
//!
//! A pod's name is derived from its ordinal, and names are unique. A pod is replaced only after it is removed, which
//! requires confirmation from its node or from an administrator (`nodes/pod_gc.rs`).

mod claims;
mod identity;
mod scale;
mod set;
mod status;
mod update;

use std::collections::BTreeSet;

pub(crate) use identity::POD_NAME_LABEL;
use set::StatefulSetContext;

use crate::action::{Action, Outcome};
use crate::key::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::state::owners::controlled;
use crate::state::{ClusterState, Entry, Transition};
use crate::time::ClockReading;
use crate::workloads::adoption::{WorkloadKind, claim, claim_among};
use crate::workloads::revisions::Revision;

const COMPONENT: &str = "statefulset-controller";

/// The label that holds a ControllerRevision's hash.
const HASH_LABEL: &str = "controller.kubernetes.io/hash";

const STATEFUL_SETS: WorkloadKind =
    WorkloadKind { controller: Controller::StatefulSet, resource: Resource::STATEFUL_SETS };

pub(crate) fn interest(state: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let mut add = |name: &str| {
        let set = change.object.sibling(Resource::STATEFUL_SETS, name);
        keys.extend(state.get(&set).map(|set| STATEFUL_SETS.key(&set.reference)));
    };
    match change.object.resource {
        Resource::STATEFUL_SETS => add(&change.object.name),
        // A pod without an owner may have been using a name that a StatefulSet is waiting for.
        Resource::PODS => {
            identity::set_of(&change.object.name).into_iter().for_each(add);
            change.sides().for_each(|pod| STATEFUL_SETS.enqueue_owners(state, pod, keys));
        }
        Resource::CLAIMS => claims::sets_of(&change.object.name).for_each(add),
        Resource::CONTROLLER_REVISIONS => {
            change.sides().for_each(|revision| STATEFUL_SETS.enqueue_owners(state, revision, keys))
        }
        _ => {}
    }
}

pub(crate) fn reconcile(state: &ClusterState, object: &ObjectRef, now: ClockReading) -> Outcome {
    let Some(entry) = state.get(object) else { return Outcome::default() };
    let Some(selector) = entry.facts.selector() else { return Outcome::default() };
    let is_own = |pod: &Entry| identity::ordinal(&object.name, &pod.reference.name).is_some();
    let pods = claim_among(state, entry, selector, Resource::PODS, controlled(state, entry, Resource::PODS), is_own);
    let revisions = claim(state, entry, selector, Resource::CONTROLLER_REVISIONS);
    let ownership_actions: Vec<Action> = pods.actions.into_iter().chain(revisions.actions).collect();
    if !ownership_actions.is_empty() {
        return Outcome::of(ownership_actions);
    }
    let Some(set) = StatefulSetContext::read(state, entry, [&pods.owned, &revisions.owned], now) else {
        return Outcome::default();
    };
    if entry.is_deleting() {
        return status::report(&set, Vec::new());
    }
    // No status is reported until the template has a revision: pods of the previous template would be counted as
    // updated.
    match set.revisions.sync_latest(state, HASH_LABEL) {
        Some(action) => Outcome::of(vec![action]),
        None => status::report(&set, step(&set)),
    }
}

/// Returns the next actions, or none if the StatefulSet is up to date.
fn step(set: &StatefulSetContext<'_>) -> Vec<Action> {
    let steps: [fn(&StatefulSetContext<'_>) -> Vec<Action>; 4] =
        [claims::reconcile_claims, identity::restore_labels, scale::advance, clean_up];
    steps.iter().map(|step| step(set)).find(|actions| !actions.is_empty()).unwrap_or_default()
}

fn clean_up(set: &StatefulSetContext<'_>) -> Vec<Action> {
    let pods = set.pods.values().map(|pod| pod.entry);
    set.revisions.clean_up(set.current_revision().map(Revision::name), pods, set.spec.revision_history_limit)
}
