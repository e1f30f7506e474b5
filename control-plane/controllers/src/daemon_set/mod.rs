//! DaemonSets: a pod on each node that fits, by the scheduler's own rules (fit.rs).
//!
//! ```text
//!  adopt or release pods and revisions ─▶ the template's revision (workload/revisions.rs) ─▶ node by node: pods that are missing,
//!  finished or too many (node.rs), and over all nodes: pods of older templates (update.rs) ─▶ drop old history
//! ```
//!
//! A pod is made for one node and says so by its affinity (pod.rs); the scheduler binds it, so nothing is put where there is no room.
//! One look at the world gives a step for each node; the next follow when the world shows these. Of nodes that are alike it looks at one,
//! and at more only to act on them (`world/daemons/`).

pub(crate) mod fit;
mod node;
mod pod;
mod set;
mod status;
mod update;

use std::collections::BTreeSet;

use crate::action::{Action, Outcome};
use crate::controller::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::time::Moment;
use crate::workload::owners::{Workloads, claim, claim_among};
use crate::workload::revisions::OF_POD;
use crate::world::{Transition, World};
pub use fit::tolerate;
use set::Set;

const COMPONENT: &str = "daemonset-controller";

const DAEMON_SETS: Workloads = Workloads { controller: Controller::DaemonSet, resource: Resource::DAEMON_SETS };

/// Pods made or deleted at once. The rest follows when these show in the world.
const BURST: usize = 500;

pub(crate) fn interest(world: &World, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    match change.object.resource {
        Resource::DAEMON_SETS if change.after.is_some() => {
            keys.insert(DAEMON_SETS.key(change.object));
        }
        Resource::PODS | Resource::CONTROLLER_REVISIONS => {
            change.sides().for_each(|one| DAEMON_SETS.of_owned(world, one, keys));
        }
        Resource::NODES if fit::may_differ(change) => {
            keys.extend(world.all(Resource::DAEMON_SETS).map(|set| DAEMON_SETS.key(&set.reference)));
        }
        _ => {}
    }
}

pub(crate) fn reconcile(world: &World, object: &ObjectRef, now: Moment) -> Outcome {
    let Some(entry) = world.get(object) else { return Outcome::default() };
    let Some((selector, nodes)) = entry.facts.selector().zip(world.daemon_nodes(entry)) else {
        return Outcome::default();
    };
    let unselected = nodes.unselected().filter_map(|pod| world.get(pod));
    let pods = claim_among(world, entry, selector, Resource::PODS, unselected, |_| true);
    let revisions = claim(world, entry, selector, Resource::CONTROLLER_REVISIONS);
    let settling: Vec<Action> = pods.actions.into_iter().chain(revisions.actions).collect();
    if !settling.is_empty() {
        return Outcome::of(settling);
    }
    let Some(set) = Set::read(world, entry, nodes, &revisions.owned, now) else { return Outcome::default() };
    if entry.is_deleting() {
        return status::report(&set, Vec::new());
    }
    match set.revisions.settle(world, OF_POD) {
        Some(action) => Outcome::of(vec![action]),
        None => status::report(&set, step(&set)),
    }
}

/// The next steps; none if all is as it should be.
fn step(set: &Set<'_>) -> Vec<Action> {
    let unsettled = set.nodes(|node| !node::settle(set, node).is_empty());
    let steps = unsettled.flat_map(|node| node::settle(set, node)).chain(update::advance(set));
    let steps: Vec<_> = steps.take(BURST).collect();
    if steps.is_empty() { set.clean_up() } else { pod::carry_out(set, steps) }
}
