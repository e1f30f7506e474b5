//! The pod garbage collector. Deletes pods that no node will ever report on again: those bound to a node that does not
//! exist, and terminating pods on an unreachable node. Also deletes the oldest terminated pods when there are too many,
//! because not all have an owner that cleans them up.
//!
//! Force-deleting pods on an unreachable node is a trade-off. They would otherwise stay in the API until the node
//! returns, but deleting them gives up the confirmation that they have stopped. That is acceptable for interchangeable
//! pods without persistent volumes. For all others, something may be waiting for that confirmation. They are deleted
//! only when the taint `node.kubernetes.io/out-of-service` declares the node permanently down.
//!
//! No node will report the result of such a pod, so its phase is set to `Failed` first: a finalizer may retain the
//! object, as a Job's does until the pod is counted.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::json;
use xebec_model::kinds::STATEFUL_SET;
use xebec_model::meta::conditions::{self, Condition};
use xebec_model::pod::outage::is_persistent;

use crate::action::{Action, Outcome};
use crate::key::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::state::{ClusterState, Entry, NodeInfo, Readiness, Transition};
use crate::time::{ClockReading, parse};
use crate::workloads::replacement::{controller, has_persistent_volume, may_surge};
use crate::workloads::stateful_set::POD_NAME_LABEL;

const OUT_OF_SERVICE: &str = "node.kubernetes.io/out-of-service";
/// A node that registers again within this time keeps its pods.
const MISSING_NODE_GRACE: Duration = Duration::from_secs(10);
/// The same for pods that must not run twice, as long as in Kubernetes.
const MISSING_NODE_QUARANTINE: Duration = Duration::from_secs(40);
/// Extra wait after the pod's own grace period; covers clock skew between the node and the leader.
const STOP_GRACE: Duration = Duration::from_secs(5);

/// The number of terminated pods that are retained.
const TERMINATED_POD_THRESHOLD: usize = 12_500;
/// Maximum number of terminated pods deleted per reconcile. The rest follow once these are removed.
const BURST: usize = 500;

const ORPHANED: Condition<'_> = Condition {
    condition_type: "DisruptionTarget",
    status: "True",
    reason: "DeletionByPodGC",
    message: "PodGC: node no longer exists",
};

pub(crate) fn interest(state: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    if change.object.resource == Resource::PODS && state.terminated_pod_count() > TERMINATED_POD_THRESHOLD {
        keys.insert(Key::new(Controller::PodGc, ObjectRef::cluster(Resource::PODS, "")));
    }
    let mut consider = |pod: &Entry| {
        if is_stranded(state, pod) {
            keys.insert(Key::new(Controller::PodGc, pod.reference.clone()));
        }
    };
    match change.object.resource {
        Resource::PODS => change.after.into_iter().for_each(consider),
        Resource::NODES => state.pods_on(&change.object.name).for_each(&mut consider),
        _ => {}
    }
}

/// Whether the pod's node does not exist, or the pod is terminating on an unreachable or out-of-service node.
fn is_stranded(state: &ClusterState, pod: &Entry) -> bool {
    let Some(node) = pod.facts.pod().and_then(|info| info.node.as_ref()) else { return false };
    match state.node(node) {
        Some(node) => pod.is_deleting() && (is_unreachable(node) || is_out_of_service(node)),
        None => state.is_absent(&ObjectRef::cluster(Resource::NODES, node)),
    }
}

fn is_unreachable(node: &NodeInfo) -> bool {
    node.readiness == Readiness::Unknown
}

/// Whether the node has been declared permanently down.
pub(crate) fn is_out_of_service(node: &NodeInfo) -> bool {
    node.taints.iter().any(|taint| taint.key == OUT_OF_SERVICE)
}

pub(crate) fn reconcile(state: &ClusterState, object: &ObjectRef, now: ClockReading) -> Outcome {
    if object.name.is_empty() {
        // Pods that only wait for a finalizer are already being deleted, and do not count towards the threshold.
        let terminated = || state.terminated_pods_in_gc_order().filter(|pod| !pod.is_deleting());
        let excess = terminated().count().saturating_sub(TERMINATED_POD_THRESHOLD).min(BURST);
        return Outcome::of(terminated().take(excess).map(delete).collect());
    }
    let Some(pod) = state.get(object) else { return Outcome::default() };
    let Some(node) = pod.facts.pod().and_then(|info| info.node.clone()) else { return Outcome::default() };
    if !is_stranded(state, pod) {
        return Outcome::default();
    }
    match state.node(&node) {
        None => {
            let since = state.missing_since(&node).unwrap_or(now.uptime);
            let grace = if must_not_run_twice(state, pod) { MISSING_NODE_QUARANTINE } else { MISSING_NODE_GRACE };
            remove_after(pod, (since + grace).checked_sub(now.uptime), Some(ORPHANED), now)
        }
        Some(info) if is_out_of_service(info) => remove_after(pod, None, None, now),
        Some(_) if must_not_run_twice(state, pod) => Outcome::default(),
        Some(_) => {
            let stop_by = pod.meta().deletion_timestamp.as_deref().and_then(parse);
            remove_after(pod, stop_by.and_then(|stop_by| now.until(stop_by, STOP_GRACE)), None, now)
        }
    }
}

/// Whether the pod must not be replaced while it may still be running.
fn must_not_run_twice(state: &ClusterState, pod: &Entry) -> bool {
    let relies_on_confirmation = |owner: &Entry| match owner.reference.resource {
        Resource::REPLICA_SETS => controller(state, owner).is_some() && !may_surge(state, owner),
        Resource::REPLICATION_CONTROLLERS | Resource::DAEMON_SETS => false,
        _ => true,
    };
    let owner = controller(state, pod);
    // A daemon's successor runs on the same node, which guards its own directories.
    let has_data = if owner.is_some_and(|owner| owner.reference.resource == Resource::DAEMON_SETS) {
        pod.object.has_volume(|volume| is_persistent(volume) && volume.host_path.is_none())
    } else {
        has_persistent_volume(pod)
    };
    has_identity(pod) || has_data || owner.is_some_and(relies_on_confirmation)
}

/// Other workload controllers with stable pod identities label their pods as StatefulSets do.
fn has_identity(pod: &Entry) -> bool {
    let meta = pod.meta();
    meta.controller().is_some_and(|owner| owner.is(&STATEFUL_SET) || meta.labels.contains_key(POD_NAME_LABEL))
}

fn remove_after(pod: &Entry, wait: Option<Duration>, condition: Option<Condition<'_>>, now: ClockReading) -> Outcome {
    if let Some(wait) = wait.filter(|wait| !wait.is_zero()) {
        return Outcome::requeue_after(wait);
    }
    let is_terminated = pod.facts.pod().is_some_and(|info| info.phase.is_final());
    Outcome::of(vec![if is_terminated {
        delete(pod)
    } else {
        Action::InOrder(vec![mark_failed(pod, condition, now), delete(pod)])
    }])
}

fn delete(pod: &Entry) -> Action {
    Action::Delete { target: pod.uid_target(), grace_seconds: Some(0), propagation: None }
}

fn mark_failed(pod: &Entry, condition: Option<Condition<'_>>, now: ClockReading) -> Action {
    let mut patch = json!({"status": {"phase": "Failed"}});
    if let Some(condition) = condition {
        let mut value = pod.object.to_value();
        conditions::set(&mut value, condition, &now.rfc3339());
        patch["status"]["conditions"] = value["status"]["conditions"].take();
    }
    Action::Patch { target: pod.exact_target(), status: true, patch }
}
