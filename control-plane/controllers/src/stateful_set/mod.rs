//! StatefulSets: pods with a number, a name and storage of their own.
//!
//! ```text
//!  adopt or release pods and revisions ─▶ the template's revision (workload/revisions.rs) ─▶ whose the claims are (claims.rs) ─▶
//!  labels of adopted pods (identity.rs) ─▶ pods that are missing, finished or too many (scale.rs) ─▶ pods of older templates
//!  (update.rs) ─▶ drop old history
//! ```
//!
//! One look at the world gives the actions of the first of these that has any; the next follow when the world shows them. From the
//! revision on, the status is reported with each.
//!
//! # Why there are never two pods of one number
//! A pod's name follows from its number, and names are unique. Nothing takes a pod's place before the pod is gone, which its node says,
//! or a person for it (`pod_gc.rs`).

mod claims;
mod identity;
mod scale;
mod set;
mod status;
mod update;

use std::collections::BTreeSet;

use crate::action::{Action, Outcome};
use crate::controller::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::time::Moment;
use crate::workload::owners::{Workloads, claim, claim_among, controlled};
use crate::workload::revisions::Revision;
use crate::world::{Entry, Transition, World};
pub(crate) use identity::POD_NAME;
use set::Set;

const COMPONENT: &str = "statefulset-controller";

/// The label in which a revision has its hash.
const HASH_LABEL: &str = "controller.kubernetes.io/hash";

const STATEFUL_SETS: Workloads = Workloads { controller: Controller::StatefulSet, resource: Resource::STATEFUL_SETS };

pub(crate) fn interest(world: &World, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let mut add = |name: &str| {
        let set = change.object.sibling(Resource::STATEFUL_SETS, name);
        keys.extend(world.get(&set).map(|set| STATEFUL_SETS.key(&set.reference)));
    };
    match change.object.resource {
        Resource::STATEFUL_SETS => add(&change.object.name),
        // A pod of nobody's may have had a name that a set waits for.
        Resource::PODS => {
            identity::set_of(&change.object.name).into_iter().for_each(add);
            change.sides().for_each(|pod| STATEFUL_SETS.of_owned(world, pod, keys));
        }
        Resource::CLAIMS => claims::sets_of(&change.object.name).for_each(add),
        Resource::CONTROLLER_REVISIONS => change.sides().for_each(|one| STATEFUL_SETS.of_owned(world, one, keys)),
        _ => {}
    }
}

pub(crate) fn reconcile(world: &World, object: &ObjectRef, now: Moment) -> Outcome {
    let Some(entry) = world.get(object) else { return Outcome::default() };
    let Some(selector) = entry.facts.selector() else { return Outcome::default() };
    let is_own = |pod: &Entry| identity::ordinal(&object.name, &pod.reference.name).is_some();
    let pods = claim_among(world, entry, selector, Resource::PODS, controlled(world, entry, Resource::PODS), is_own);
    let revisions = claim(world, entry, selector, Resource::CONTROLLER_REVISIONS);
    let settling: Vec<Action> = pods.actions.into_iter().chain(revisions.actions).collect();
    if !settling.is_empty() {
        return Outcome::of(settling);
    }
    let Some(set) = Set::read(world, entry, [&pods.owned, &revisions.owned], now) else { return Outcome::default() };
    if entry.is_deleting() {
        return status::report(&set, Vec::new());
    }
    // Nothing is said of a template before it has its revision: the pods of the one before would pass for its own.
    match set.revisions.settle(world, HASH_LABEL) {
        Some(action) => Outcome::of(vec![action]),
        None => status::report(&set, step(&set)),
    }
}

/// The next step; none if all is as it should be.
fn step(set: &Set<'_>) -> Vec<Action> {
    let steps: [fn(&Set<'_>) -> Vec<Action>; 4] = [claims::settle, identity::settle, scale::advance, clean_up];
    steps.iter().map(|step| step(set)).find(|actions| !actions.is_empty()).unwrap_or_default()
}

fn clean_up(set: &Set<'_>) -> Vec<Action> {
    let pods = set.pods.values().map(|pod| pod.entry);
    set.revisions.clean_up(set.current_revision().map(Revision::name), pods, set.spec.revision_history_limit)
}
