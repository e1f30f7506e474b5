//! Renews a Lease in `kube-node-lease` for each node that sends heartbeats, for users and tools that read these Leases.
//!
//! The liveness of these nodes is decided from heartbeats, which the masters hold in memory. So the leader renews their
//! Leases infrequently: thousands of nodes cost a few dozen writes per second. Nodes without an agent renew their own.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::json;
use xebec_model::value::text;

use crate::action::{Action, Outcome};
use crate::key::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::state::agentless::{AGENT_LEASE_SECONDS, NODE_LEASE_NAMESPACE as NAMESPACE};
use crate::state::{ClusterState, Entry, Transition};
use crate::time::{ClockReading, parse};

const RENEW_INTERVAL: Duration = Duration::from_secs(60);
/// How often a node without heartbeats is checked again.
const RECHECK_INTERVAL: Duration = Duration::from_secs(5);

pub(crate) fn interest(_: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let node = &change.object.name;
    let is_relevant = match change.object.resource {
        Resource::NODES => change.before.is_none(),
        Resource::LEASES => change.after.is_none() && *change.object.namespace == *NAMESPACE,
        _ => false,
    };
    if is_relevant {
        keys.insert(Key::new(Controller::NodeLease, ObjectRef::cluster(Resource::NODES, node)));
    }
}

pub(crate) fn reconcile(state: &ClusterState, object: &ObjectRef, now: ClockReading) -> Outcome {
    let Some(node) = state.get(object) else { return Outcome::default() };
    let lease = state.get(&ObjectRef::new(Resource::LEASES, NAMESPACE, &object.name));
    if lease.is_some() && state.agentless_alive_until(&object.name).is_some() {
        return Outcome::requeue_after(RENEW_INTERVAL);
    }
    let since_heartbeat = now.uptime.saturating_sub(state.last_heartbeat(&object.name));
    let is_alive = state.has_heartbeat(&object.name) && since_heartbeat < state.settings().node_monitor_grace;
    if !is_alive || state.get(&ObjectRef::cluster(Resource::NAMESPACES, NAMESPACE)).is_none() {
        return Outcome::requeue_after(RECHECK_INTERVAL);
    }
    match lease.and_then(|lease| until_renewal(lease, now)) {
        Some(remaining) => Outcome::requeue_after(remaining),
        None => Outcome { actions: vec![renew(node, lease, now)], requeue: Some(RENEW_INTERVAL) },
    }
}

/// Returns the time until the Lease is due for renewal. A `renewTime` in the future is renewed immediately.
fn until_renewal(lease: &Entry, now: ClockReading) -> Option<Duration> {
    let renewed = text(&lease.object.to_value(), "/spec/renewTime").and_then(parse)?;
    now.until(renewed, RENEW_INTERVAL).filter(|remaining| *remaining <= RENEW_INTERVAL)
}

fn renew(node: &Entry, lease: Option<&Entry>, now: ClockReading) -> Action {
    let (meta, name) = (node.meta(), &*node.reference.name);
    let spec = json!({"holderIdentity": name, "leaseDurationSeconds": AGENT_LEASE_SECONDS, "renewTime": now.rfc3339()});
    if let Some(lease) = lease {
        return Action::Patch { target: lease.exact_target(), status: false, patch: json!({ "spec": spec }) };
    }
    let owner = json!({"apiVersion": "v1", "kind": "Node", "name": name, "uid": meta.uid});
    let object = json!({
        "apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
        "metadata": {"name": name, "namespace": NAMESPACE, "ownerReferences": [owner]}, "spec": spec,
    });
    Action::Create { resource: Resource::LEASES, namespace: NAMESPACE.to_owned(), object }
}
