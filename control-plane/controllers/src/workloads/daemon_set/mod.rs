//! The DaemonSet controller: runs a pod on every eligible node, judged by the scheduler's own rules
//! (`state/daemons/fit.rs`).
//!
//! ```text
//!  adopt or release pods and revisions ─▶ sync the template's revision (../revisions.rs) ─▶ per node: missing,
//!  finished or excess pods (node.rs); across nodes: pods of older templates (update.rs) ─▶ prune old revisions
//! ```
//!
//! Each pod is pinned to its node by node affinity (pod.rs) and bound by the scheduler, so no pod lands on a node
//! without room. One reconcile takes one step per node; the next steps follow once those changes are observed. Nodes in
//! the same state are grouped: one node per group is evaluated, and the others are visited only to act on them
//! (`state/daemons/`).

mod node;
mod pod;
mod set;
mod status;
mod update;

use std::collections::BTreeSet;

use set::DaemonSetContext;

use crate::action::{Action, Outcome};
use crate::key::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::state::daemons::fit;
pub use crate::state::daemons::fit::add_daemon_tolerations;
use crate::state::replica::REVISION_HASH_LABEL;
use crate::state::{ClusterState, Transition};
use crate::time::ClockReading;
use crate::workloads::adoption::{WorkloadKind, claim, claim_among};

const COMPONENT: &str = "daemonset-controller";

const DAEMON_SETS: WorkloadKind = WorkloadKind { controller: Controller::DaemonSet, resource: Resource::DAEMON_SETS };

/// Maximum number of pods created or deleted per reconcile. The rest follow once these changes are observed.
const BURST: usize = 500;

pub(crate) fn interest(state: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    match change.object.resource {
        Resource::DAEMON_SETS if change.after.is_some() => {
            keys.insert(DAEMON_SETS.key(change.object));
        }
        Resource::PODS | Resource::CONTROLLER_REVISIONS => {
            change.sides().for_each(|object| DAEMON_SETS.enqueue_owners(state, object, keys));
        }
        Resource::NODES if fit::may_affect_fit(change) => {
            keys.extend(state.all(Resource::DAEMON_SETS).map(|set| DAEMON_SETS.key(&set.reference)));
        }
        _ => {}
    }
}

pub(crate) fn reconcile(state: &ClusterState, object: &ObjectRef, now: ClockReading) -> Outcome {
    let Some(entry) = state.get(object) else { return Outcome::default() };
    let Some((selector, nodes)) = entry.facts.selector().zip(state.daemon_nodes(entry)) else {
        return Outcome::default();
    };
    let unselected = nodes.unselected().filter_map(|pod| state.get(pod));
    let pods = claim_among(state, entry, selector, Resource::PODS, unselected, |_| true);
    let revisions = claim(state, entry, selector, Resource::CONTROLLER_REVISIONS);
    let ownership_actions: Vec<Action> = pods.actions.into_iter().chain(revisions.actions).collect();
    if !ownership_actions.is_empty() {
        return Outcome::of(ownership_actions);
    }
    let Some(set) = DaemonSetContext::read(state, entry, nodes, &revisions.owned, now) else {
        return Outcome::default();
    };
    if entry.is_deleting() {
        return status::report(&set, Vec::new());
    }
    match set.revisions.sync_latest(state, REVISION_HASH_LABEL) {
        Some(action) => Outcome::of(vec![action]),
        None => status::report(&set, step(&set)),
    }
}

/// Returns the next actions, or none if the DaemonSet is up to date.
fn step(set: &DaemonSetContext<'_>) -> Vec<Action> {
    let out_of_sync = set.nodes(|node| !node::reconcile_node(set, node).is_empty());
    let steps = out_of_sync.flat_map(|node| node::reconcile_node(set, node)).chain(update::advance(set));
    let steps: Vec<_> = steps.take(BURST).collect();
    if steps.is_empty() { set.clean_up() } else { pod::to_actions(set, steps) }
}
