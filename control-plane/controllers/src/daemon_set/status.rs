//! What a DaemonSet reports: on how many nodes it should run, and does.

use serde_json::{Value, json};

use super::fit::Fit;
use super::node::until_replaced;
use super::set::Set;
use crate::action::{Action, Outcome};
use crate::workload::status::{self, set_count};
use crate::world::DaemonNode;

/// Adds to the actions the status patch, if there is anything new, and the waits that are over without any change.
pub(super) fn report(set: &Set<'_>, actions: Vec<Action>) -> Outcome {
    let mut outcome = Outcome::of(actions);
    for node in set.samples() {
        outcome.look_again(until_replaced(set, node));
        let waits = node.active().filter_map(|pod| pod.until_available(set.min_ready_seconds, set.now));
        outcome.look_again(waits.min());
    }
    let count = |holds: &dyn Fn(DaemonNode<'_>) -> bool| set.count(|node| node.fit == Fit::Runs && holds(node));
    let has_pod = |node: DaemonNode<'_>| node.pods().any(|pod| !pod.facts.phase.is_final());
    let is_updated = |node: DaemonNode<'_>| node.active().next().is_some_and(|pod| set.revisions.is_latest(pod.entry));
    let (wanted, available) = (set.wanted(), count(&|node| set.is_served(node)));
    let mut status = set.status.as_object().cloned().unwrap_or_default();
    status.insert("observedGeneration".into(), json!(set.entry.meta().generation));
    status.insert("desiredNumberScheduled".into(), json!(wanted));
    status.insert("currentNumberScheduled".into(), json!(count(&has_pod)));
    status.insert("numberReady".into(), json!(count(&|node| node.active().any(|pod| pod.facts.ready))));
    let strays = set.count(|node| !matches!(node.fit, Fit::Runs | Fit::Gone) && has_pod(node));
    status.insert("numberMisscheduled".into(), json!(strays));
    set_count(&mut status, "updatedNumberScheduled", count(&is_updated));
    set_count(&mut status, "numberAvailable", available);
    set_count(&mut status, "numberUnavailable", wanted - available);
    outcome.actions.extend(status::report(set.entry, &set.status, &Value::Object(status)));
    outcome
}
