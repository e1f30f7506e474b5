//! Removes pods that no node will ever report on again: those bound to a node that does not exist, and those that were
//! to stop on a node that is lost. And the oldest of those that have ended, when there are too many: not all have an owner
//! that does it.
//!
//! To remove pods from a lost node is a choice between two harms. They would stay in the API until their node comes back;
//! removing them gives up knowing that they have stopped. For pods that are one of many that is right. Others must not run
//! twice: those of a StatefulSet, for they have an identity, those of a Job that waits for the end of its pods, and those
//! with a claim that is for one pod. They are removed only when somebody says with the taint
//! `node.kubernetes.io/out-of-service` that the node is down for good.
//!
//! Nobody else will say any more how a pod of such a node has ended, so its status says first that it has failed: a
//! finalizer may keep the object, as that of a Job does until the pod has been counted.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::json;
use xebec_api::conditions::{self, Condition};
use xebec_api::kinds::STATEFUL_SET;

use crate::action::{Action, Outcome};
use crate::batch::job;
use crate::controller::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::stateful_set::POD_NAME;
use crate::time::{Moment, parse};
use crate::world::{Entry, NodeFacts, Readiness, Transition, World};

const OUT_OF_SERVICE: &str = "node.kubernetes.io/out-of-service";
/// A node that registers again within this time finds its pods as it left them.
const MISSING_GRACE: Duration = Duration::from_secs(10);
/// After the end of a pod's own grace; covers what node and leader may be apart in time.
const STOP_GRACE: Duration = Duration::from_secs(5);

/// So many pods that have ended are kept.
const MOST_ENDED: usize = 12_500;
/// Of them removed at once. The rest follows when these are gone.
const BURST: usize = 500;

const ORPHANED: Condition<'_> = Condition {
    condition_type: "DisruptionTarget",
    status: "True",
    reason: "DeletionByPodGC",
    message: "PodGC: node no longer exists",
};

pub(crate) fn interest(world: &World, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    if change.object.resource == Resource::PODS && world.ended_pods() > MOST_ENDED {
        keys.insert(Key::new(Controller::PodGc, ObjectRef::cluster(Resource::PODS, "")));
    }
    let mut consider = |pod: &Entry| {
        if is_stranded(world, pod) {
            keys.insert(Key::new(Controller::PodGc, pod.reference.clone()));
        }
    };
    match change.object.resource {
        Resource::PODS => change.after.into_iter().for_each(consider),
        Resource::NODES => world.pods_on(&change.object.name).for_each(&mut consider),
        _ => {}
    }
}

/// Whether its node is gone, or it is to stop on one that is lost.
fn is_stranded(world: &World, pod: &Entry) -> bool {
    let Some(node) = pod.facts.pod().and_then(|facts| facts.node.as_ref()) else { return false };
    match world.node(node) {
        Some(node) => pod.is_deleting() && (is_lost(node) || is_out_of_service(node)),
        None => world.is_absent(&ObjectRef::cluster(Resource::NODES, node)),
    }
}

fn is_lost(node: &NodeFacts) -> bool {
    node.readiness == Readiness::Unknown
}

/// Whether somebody says that it is down for good.
pub(crate) fn is_out_of_service(node: &NodeFacts) -> bool {
    node.taints.iter().any(|taint| taint.key == OUT_OF_SERVICE)
}

pub(crate) fn reconcile(world: &World, object: &ObjectRef, now: Moment) -> Outcome {
    if object.name.is_empty() {
        // Those that wait for somebody's finalizer are on their way: they keep none of the others.
        let staying = || world.ended_pods_in_order().filter(|pod| !pod.is_deleting());
        let excess = staying().count().saturating_sub(MOST_ENDED).min(BURST);
        return Outcome::of(staying().take(excess).map(delete).collect());
    }
    let Some(pod) = world.get(object) else { return Outcome::default() };
    let Some(node) = pod.facts.pod().and_then(|facts| facts.node.clone()) else { return Outcome::default() };
    if !is_stranded(world, pod) {
        return Outcome::default();
    }
    match world.node(&node) {
        None => {
            let since = world.missing_since(&node).unwrap_or(now.uptime);
            remove_after(pod, (since + MISSING_GRACE).checked_sub(now.uptime), Some(ORPHANED), now)
        }
        Some(facts) if is_out_of_service(facts) => remove_after(pod, None, None, now),
        Some(_) if is_for_one_at_a_time(world, pod) => Outcome::default(),
        Some(_) => {
            let stop_by = pod.meta().deletion_timestamp.as_deref().and_then(parse);
            remove_after(pod, stop_by.and_then(|stop_by| now.until(stop_by, STOP_GRACE)), None, now)
        }
    }
}

/// Whether nobody may take its place while it may still run.
fn is_for_one_at_a_time(world: &World, pod: &Entry) -> bool {
    let owner = pod.controller_uid().and_then(|uid| world.by_uid(uid));
    has_identity(pod) || has_claim_for_itself(world, pod) || owner.is_some_and(job::waits_for_the_end)
}

fn has_claim_for_itself(world: &World, pod: &Entry) -> bool {
    let names = pod.facts.pod().into_iter().flat_map(|facts| facts.claims());
    let mut claims = names.filter_map(|name| world.get(&pod.reference.sibling(Resource::CLAIMS, name))?.facts.claim());
    claims.any(|claim| claim.modes.iter().any(|mode| mode == "ReadWriteOncePod"))
}

/// Sets of other groups that number their pods label them as StatefulSets do.
fn has_identity(pod: &Entry) -> bool {
    let meta = pod.meta();
    meta.controller().is_some_and(|owner| owner.is(&STATEFUL_SET) || meta.labels.contains_key(POD_NAME))
}

fn remove_after(pod: &Entry, wait: Option<Duration>, why: Option<Condition<'_>>, now: Moment) -> Outcome {
    if let Some(wait) = wait.filter(|wait| !wait.is_zero()) {
        return Outcome::again_in(wait);
    }
    let has_ended = pod.facts.pod().is_some_and(|facts| facts.phase.is_final());
    Outcome::of(vec![if has_ended { delete(pod) } else { Action::InOrder(vec![fail(pod, why, now), delete(pod)]) }])
}

fn delete(pod: &Entry) -> Action {
    Action::Delete { target: pod.anyhow(), grace_seconds: Some(0), propagation: None }
}

fn fail(pod: &Entry, why: Option<Condition<'_>>, now: Moment) -> Action {
    let mut patch = json!({"status": {"phase": "Failed"}});
    if let Some(why) = why {
        let mut value = pod.object.to_value();
        conditions::set(&mut value, why, &now.stamp());
        patch["status"]["conditions"] = value["status"]["conditions"].take();
    }
    Action::Patch { target: pod.exactly(), status: true, patch }
}
