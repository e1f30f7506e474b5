//! Taint-based eviction: evicts pods from a node with `NoExecute` taints, immediately or after their
//! `tolerationSeconds`.
//!
//! A node that is silent may still run its pods, and usually returns. Unless the pod's author has asked for it, a pod
//! is therefore evicted for an outage only if that can help.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Taint;
use xebec_model::meta::conditions;
use xebec_model::pod::outage::DEFAULT_TOLERATION_SECONDS;
use xebec_model::value::text;

use super::status::mark_disruption_target;
use super::taints::{StateTaint, is_retained};
use super::{COMPONENT, MonitoredNode};
use crate::action::{Action, EventType, Outcome};
use crate::state::outages::NodeHealth;
use crate::state::replica::Replica;
use crate::state::{ClusterState, Entry};
use crate::time::{ClockReading, parse};
use crate::workloads::replacement::{TolerationSource, can_run_elsewhere, is_pinned_by_data, toleration_source};
use crate::workloads::stand_ins::is_covered;

/// The time after which Kubernetes notices a silent node. The default toleration starts no sooner.
const KUBERNETES_MONITOR_GRACE: Duration = Duration::from_secs(50);
/// How long a pod with a stand-in waits for its node.
const COVERED_TOLERATION: Duration = Duration::from_secs(24 * 3600);
/// How often a pod that stays beyond its toleration is checked again, because other nodes and pods change.
const RECHECK_INTERVAL: Duration = Duration::from_secs(60);

/// How much longer a pod tolerates the node's taints.
enum TolerationTime {
    Forever,
    /// The time that remains until eviction.
    For(Duration),
    Expired,
}

/// Adds the evictions that are due, and requeues for the next one.
pub(super) fn evict(
    state: &ClusterState,
    node: &MonitoredNode<'_>,
    desired: &[StateTaint],
    now: ClockReading,
    outcome: &mut Outcome,
) {
    let name = &node.entry.reference.name;
    let since = |taint| (taint, state.tainted_since(name, taint).unwrap_or(now.wall));
    // A taint that is about to be removed evicts no more pods.
    let taints = node.info.taints.iter().filter(|taint| taint.effect == "NoExecute" && is_retained(taint, desired));
    let taints: Vec<(&Taint, Timestamp)> = taints.map(since).collect();
    for pod in state.pods_on(name) {
        let Some(info) = pod.facts.pod().filter(|_| !pod.is_deleting()) else { continue };
        match tolerated_for(state, Replica { entry: pod, info }, &taints, now) {
            TolerationTime::Forever => {}
            TolerationTime::For(time) => outcome.requeue_within(Some(time)),
            TolerationTime::Expired => {
                // An evicted pod needs no other condition update.
                outcome.actions.retain(|action| !action.patches(&pod.reference));
                outcome.actions.push(delete(pod, now));
            }
        }
    }
}

fn tolerated_for(
    state: &ClusterState,
    pod: Replica<'_>,
    taints: &[(&Taint, Timestamp)],
    now: ClockReading,
) -> TolerationTime {
    let mut shortest = None;
    for (taint, since) in taints {
        let value = taint.value.as_deref().unwrap_or_default();
        let accepting =
            pod.info.demand.tolerations.iter().find(|toleration| toleration.accepts(&taint.key, value, &taint.effect));
        let Some(toleration) = accepting else { return TolerationTime::Expired };
        let Some(seconds) = toleration.seconds else { continue };
        let tolerated = Duration::from_secs(u64::try_from(seconds).unwrap_or(0));
        // A pod scheduled after the taint was added gets the full toleration time; otherwise it would be evicted and
        // rescheduled in a loop.
        let remaining = now.until(*since, tolerated).or_else(|| now.until(scheduled_at(pod.entry)?, tolerated));
        let remaining = remaining.or_else(|| extension(state, pod, taint, now));
        let Some(remaining) = remaining else { return TolerationTime::Expired };
        shortest = Some(shortest.map_or(remaining, |shortest: Duration| shortest.min(remaining)));
    }
    shortest.map_or(TolerationTime::Forever, TolerationTime::For)
}

/// Returns how much longer a pod stays although its `tolerationSeconds` have passed.
fn extension(state: &ClusterState, pod: Replica<'_>, taint: &Taint, now: ClockReading) -> Option<Duration> {
    let stays = match toleration_source(state, pod, taint) {
        TolerationSource::Own => false,
        _ if pod.info.phase.is_final() => true,
        TolerationSource::Flag => is_pinned_by_data(state, pod),
        TolerationSource::Default => {
            let down_for = state.node_has_been(pod.entry, NodeHealth::Down, now).unwrap_or_default();
            let head_start = KUBERNETES_MONITOR_GRACE.saturating_sub(state.settings().node_monitor_grace);
            let tolerated = head_start + Duration::from_secs(DEFAULT_TOLERATION_SECONDS.into());
            if down_for < tolerated {
                return Some(tolerated - down_for);
            }
            !can_run_elsewhere(state, pod) || (down_for < COVERED_TOLERATION && is_covered(state, pod.entry, now))
        }
    };
    stays.then_some(RECHECK_INTERVAL)
}

/// Returns when the pod was scheduled.
fn scheduled_at(pod: &Entry) -> Option<Timestamp> {
    let value = pod.object.to_value();
    let bound = conditions::find(&value, "PodScheduled").and_then(|condition| text(condition, "/lastTransitionTime"));
    parse(bound.or(pod.meta().creation_timestamp.as_deref())?)
}

fn delete(pod: &Entry, now: ClockReading) -> Action {
    let message = format!("Marking for deletion Pod {}/{}", pod.reference.namespace, pod.reference.name);
    let event = pod.event(COMPONENT, EventType::Normal, "TaintManagerEviction", message);
    let delete = Action::Delete { target: pod.uid_target(), grace_seconds: None, propagation: None };
    Action::InOrder(vec![mark_disruption_target(pod, now), delete]).with_event(event)
}
