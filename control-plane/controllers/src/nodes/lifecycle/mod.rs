//! The node lifecycle controller: detects unreachable nodes, taints them, evicts their pods, and reverts this when they
//! recover.
//!
//! ```text
//!  no heartbeat for the grace period ─▶ conditions Unknown (status.rs) ─▶ unreachable taints (taints.rs) ─▶ evictions (evict.rs)
//!                                           └▶ its pods become not Ready, so Services stop routing to them
//!  heartbeats resume ─▶ Unknown conditions removed (status.rs) ─▶ the node's session reports its own ─▶ taints removed
//! ```
//!
//! A node is unreachable when no master receives its heartbeats. Only the leader sets and clears the Unknown
//! conditions. The session that writes the node's reports leaves Unknown conditions alone, so the state does not flap.
//!
//! A node without an agent lives by its Lease (`state/agentless.rs`), and replaces its Unknown conditions itself.
//!
//! If all nodes stop sending heartbeats at once, it is more likely that the masters are partitioned. The nodes become
//! Unknown, but their pods stay Ready: otherwise nodes would find every Service empty when they reconnect.
//!
//! Heartbeat age is measured on the leader's uptime: a wall clock jump makes no node unreachable, and a new leader
//! gives each node the full grace period from its own start. While no node is ready, no pod is evicted for that reason:
//! the masters are probably partitioned, and there is nowhere to reschedule anyway. If most nodes of a zone are not
//! ready, evictions slow down or stop (zone.rs).

mod evict;
mod status;
mod taints;
mod zone;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

pub use status::NODE_STATUS_UNKNOWN;
use zone::EvictionTiming;

use crate::action::Outcome;
use crate::key::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::state::{ClusterState, Entry, Isolation, NodeInfo, Readiness, Transition};
use crate::time::ClockReading;

/// How often a healthy node sends a heartbeat.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);
/// After a partition ends and the first heartbeat arrives, the other nodes have this long to reconnect.
const RECONNECT_GRACE: Duration = Duration::from_secs(10);
const COMPONENT: &str = "node-controller";

pub(crate) fn interest(state: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    match change.object.resource {
        Resource::NODES => {
            if change.after.is_some() {
                keys.insert(key(&change.object.name));
            }
            if state.is_first_ready_node(change) {
                keys.extend(state.all(Resource::NODES).map(|node| key(&node.reference.name)));
            }
            zone::enqueue_on_rate_change(state, change, keys);
        }
        Resource::PODS => {
            let node = change.after.and_then(|pod| pod.facts.pod()?.node.clone());
            let is_unhealthy = |node: &Arc<str>| state.node(node).is_some_and(|info| !is_healthy(info));
            keys.extend(node.filter(is_unhealthy).map(|node| key(&node)));
        }
        _ => {}
    }
}

fn key(node: &str) -> Key {
    Key::new(Controller::NodeLifecycle, ObjectRef::cluster(Resource::NODES, node))
}

/// Whether the node's pods need no action.
fn is_healthy(info: &NodeInfo) -> bool {
    info.readiness == Readiness::Ready && !info.has_no_execute_taint()
}

/// A node and the rest of its grace period, which is `None` once that has expired without a heartbeat.
struct MonitoredNode<'a> {
    entry: &'a Entry,
    info: &'a NodeInfo,
    grace_remaining: Option<Duration>,
}

pub(crate) fn reconcile(state: &ClusterState, object: &ObjectRef, now: ClockReading) -> Outcome {
    let Some(node) = monitored_node(state, object, now) else { return Outcome::default() };
    let mut outcome = Outcome { actions: Vec::new(), requeue: node.grace_remaining };
    let has_agent = state.agentless_alive_until(&object.name).is_none();
    let partition_grace = (has_agent && node.grace_remaining.is_none()).then(|| partition_grace(state, now)).flatten();
    let timing = partition_grace.map_or_else(|| zone::eviction_timing(state, &node, now), EvictionTiming::In);
    let desired = taints::desired(node.info, timing == EvictionTiming::Now);
    let is_unknown = node.info.readiness == Readiness::Unknown;
    match node.grace_remaining {
        None if !is_unknown => outcome.actions.push(status::mark_unknown(&node, now)),
        Some(_) if is_unknown && state.has_heartbeat(&object.name) => {
            outcome.actions.push(status::clear_unknown(&node))
        }
        Some(_) if is_unknown && has_agent => outcome.requeue_within(Some(HEARTBEAT_INTERVAL)),
        _ => outcome.actions.extend(taints::reconcile_taints(&node, &desired, now)),
    }
    if let EvictionTiming::In(wait) = timing {
        outcome.requeue_within(Some(wait));
    }
    // A node that sends heartbeats reports its pods' readiness itself, and would overwrite this.
    if node.grace_remaining.is_none() && partition_grace.is_none() {
        outcome.actions.extend(state.pods_on(&object.name).filter_map(|pod| status::mark_pod_not_ready(pod, now)));
    }
    if node.info.has_no_execute_taint() {
        evict::evict(state, &node, &desired, now, &mut outcome);
    }
    outcome
}

/// Returns how long missing heartbeats are still attributed to a partition of the masters, and so do not affect pods.
fn partition_grace(state: &ClusterState, now: ClockReading) -> Option<Duration> {
    match state.isolation() {
        Isolation::Never => None,
        Isolation::Ongoing => Some(RECONNECT_GRACE),
        Isolation::Ended(at) => (at + RECONNECT_GRACE).checked_sub(now.uptime).filter(|remaining| !remaining.is_zero()),
    }
}

fn monitored_node<'a>(state: &'a ClusterState, object: &ObjectRef, now: ClockReading) -> Option<MonitoredNode<'a>> {
    let entry = state.get(object)?;
    let since_heartbeat = now.uptime.saturating_sub(state.last_heartbeat(&object.name));
    let grace_remaining = match state.agentless_alive_until(&object.name) {
        Some(until) => until.checked_sub(now.uptime),
        None => state.settings().node_monitor_grace.checked_sub(since_heartbeat),
    };
    let grace_remaining = grace_remaining.filter(|remaining| !remaining.is_zero());
    Some(MonitoredNode { entry, info: entry.facts.node()?, grace_remaining })
}
