//! Tracks the signs of life of nodes without an agent, such as those of KWOK and virtual-kubelet.
//!
//! As in Kubernetes, a sign is a renewal of the node's Lease or a new `lastHeartbeatTime` of its Ready condition. It
//! counts from when the leader observes it, so the node's clock does not matter and a new leader grants the full time.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;
use xebec_model::value::{list, number};

use super::{Entry, Transition, agent_version};
use crate::resource::Resource;

/// The namespace of the nodes' Leases.
pub(crate) const NODE_LEASE_NAMESPACE: &str = "kube-node-lease";
/// The duration of the Leases that the leader keeps for agents: two renewal intervals, so that a Lease stays valid
/// when a new leader is late with the next renewal.
pub(crate) const AGENT_LEASE_SECONDS: i64 = 120;
/// The field manager of the leader's writes.
const LEADER: &str = "kube-controller-manager";
/// Kubernetes' `--node-monitor-grace-period`.
const MONITOR_GRACE: Duration = Duration::from_secs(50);
/// Kubernetes' `--node-startup-grace-period`.
const STARTUP_GRACE: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, PartialEq)]
enum Liveness {
    /// A leader has renewed the node's Lease, so the node has an agent.
    ByHeartbeats,
    /// The node is alive until this leader uptime.
    Until(Duration),
}

#[derive(Default)]
pub(super) struct AgentlessNodes(BTreeMap<Arc<str>, Liveness>);

impl AgentlessNodes {
    /// Returns the leader uptime until which the node is alive, or `None` if it is not known to lack an agent.
    pub(super) fn alive_until(&self, node: &str) -> Option<Duration> {
        match self.0.get(node)? {
            Liveness::ByHeartbeats => None,
            Liveness::Until(uptime) => Some(*uptime),
        }
    }

    pub(super) fn forget(&mut self, node: &str) {
        self.0.remove(node);
    }

    /// Records a change of a Node or of its Lease.
    pub(super) fn observe(&mut self, change: &Transition<'_>, uptime: Duration) {
        let Some(after) = change.after else { return };
        let name = &change.object.name;
        let liveness = if change.object.resource == Resource::LEASES {
            from_lease(change.before, after, uptime)
        } else if self.0.get(name) == Some(&Liveness::ByHeartbeats) {
            None
        } else {
            from_node(change.before, after, uptime)
        };
        self.0.extend(liveness.map(|liveness| (name.clone(), liveness)));
    }
}

fn from_lease(before: Option<&Entry>, after: &Entry, uptime: Duration) -> Option<Liveness> {
    let lease = after.object.to_value();
    if is_renewed_by_leader(&lease) {
        return Some(Liveness::ByHeartbeats);
    }
    let renew_time = &lease["spec"]["renewTime"];
    let is_renewed = before.is_none_or(|before| before.object.to_value()["spec"]["renewTime"] != *renew_time);
    is_renewed.then_some(Liveness::Until(uptime + MONITOR_GRACE))
}

fn is_renewed_by_leader(lease: &Value) -> bool {
    let mut writers = list(lease, "/metadata/managedFields").iter();
    match writers.find(|writer| writer["fieldsV1"]["f:spec"].get("f:renewTime").is_some()) {
        Some(writer) => writer["manager"] == LEADER,
        None => number(lease, "/spec/leaseDurationSeconds") == Some(AGENT_LEASE_SECONDS),
    }
}

fn from_node(before: Option<&Entry>, after: &Entry, uptime: Duration) -> Option<Liveness> {
    let Some(before) = before else {
        // Agents report a version with this build metadata. A node that is new may not have a Lease or a status yet.
        let is_foreign = agent_version(after).is_some_and(|version| !version.contains("+xebec"));
        return (is_foreign || !uptime.is_zero()).then_some(Liveness::Until(uptime + STARTUP_GRACE));
    };
    let posted = status_time(after)?;
    (status_time(before) != Some(posted)).then_some(Liveness::Until(uptime + MONITOR_GRACE))
}

fn status_time(node: &Entry) -> Option<Value> {
    let status: Value = serde_json::from_slice(node.object.member("status")?).ok()?;
    let ready = list(&status, "/conditions").iter().find(|condition| condition["type"] == "Ready")?;
    ready.get("lastHeartbeatTime").cloned()
}
