//! DaemonSet status: how many nodes should run a pod, and how many do.

use serde_json::{Value, json};

use super::node::remaining_backoff;
use super::set::DaemonSetContext;
use crate::action::{Action, Outcome};
use crate::state::DaemonNode;
use crate::state::daemons::fit::NodeFit;
use crate::workloads::status;
use crate::workloads::status::set_count;

/// Adds the status patch to the actions, if anything changed, and requeues for the delays that expire without a watch
/// event.
pub(super) fn report(set: &DaemonSetContext<'_>, actions: Vec<Action>) -> Outcome {
    let mut outcome = Outcome::of(actions);
    for node in set.representative_nodes() {
        outcome.requeue_within(remaining_backoff(set, node));
        let waits = node.active().filter_map(|pod| pod.until_available(set.min_ready_seconds, set.now));
        outcome.requeue_within(waits.min());
    }
    let count = |predicate: &dyn Fn(DaemonNode<'_>) -> bool| {
        set.count(|node| node.fit == NodeFit::ShouldRun && predicate(node))
    };
    let has_pod = |node: DaemonNode<'_>| node.pods().any(|pod| !pod.info.phase.is_final());
    let is_updated = |node: DaemonNode<'_>| node.active().next().is_some_and(|pod| set.revisions.is_latest(pod.entry));
    let (desired, available) = (set.desired(), count(&|node| set.has_available_pod(node)));
    let mut status = set.status.as_object().cloned().unwrap_or_default();
    status.insert("observedGeneration".into(), json!(status::observed_generation(set.entry)));
    status.insert("desiredNumberScheduled".into(), json!(desired));
    status.insert("currentNumberScheduled".into(), json!(count(&has_pod)));
    status.insert("numberReady".into(), json!(count(&|node| node.active().any(|pod| pod.info.ready))));
    let misscheduled =
        set.count(|node| !matches!(node.fit, NodeFit::ShouldRun | NodeFit::NodeMissing) && has_pod(node));
    status.insert("numberMisscheduled".into(), json!(misscheduled));
    set_count(&mut status, "updatedNumberScheduled", count(&is_updated));
    set_count(&mut status, "numberAvailable", available);
    set_count(&mut status, "numberUnavailable", desired - available);
    outcome.actions.extend(status::report(set.entry, &set.status, &Value::Object(status)));
    outcome
}
