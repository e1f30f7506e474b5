//! Feeds the controllers with node data that is not in the store: heartbeats and pod resource usage.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;
use xebec_controllers::state::{ContainerUsage, PodUsage};
use xebec_controllers::{ClusterState, Key, ObjectRef, Resource};
use xebec_proto::v1;

use super::uptime::Uptime;
use crate::agent_sessions::{NodeLiveness, NodeUsageReport};

/// The source of node data: this master's sessions, and what other masters report about theirs.
pub trait NodeWatch: Send + Sync {
    /// The time of each node's last heartbeat.
    fn liveness(&self) -> Vec<NodeLiveness>;
    /// Notifies when a node connects, disconnects, or resumes its heartbeats.
    fn changed(&self) -> watch::Receiver<u64>;
    /// The latest pod usage that each node reported.
    fn usage(&self) -> Vec<NodeUsageReport>;
}

/// The maximum age of heartbeat data when a node's liveness is evaluated. It is far below the grace period, so it does
/// not affect the result, and long enough for the timers of thousands of nodes to share one read.
const HEARTBEAT_MAX_AGE: Duration = Duration::from_millis(200);

/// The maximum age of usage data. Its consumers run less often than this.
const USAGE_MAX_AGE: Duration = Duration::from_secs(10);

/// Leases that are due within this time are renewed together, and so share log syncs and messages between masters.
const LEASE_BATCH_INTERVAL: Duration = Duration::from_secs(2);

/// Whether the state already has a heartbeat that keeps the node alive. Newer ones would only postpone its next check,
/// so one sync serves all healthy nodes for most of a grace period.
pub(super) fn is_known_alive(state: &ClusterState, node: &str, uptime: Duration) -> bool {
    let deadline = state.last_heartbeat(node) + state.settings().node_monitor_grace;
    state.has_heartbeat(node) && uptime + HEARTBEAT_MAX_AGE < deadline
}

/// Extends the delay of a Lease's renewal to the next batch.
pub(super) fn lease_delay(uptime: Duration, wait: Duration) -> Duration {
    let due = (uptime + wait).as_millis();
    let extension = due.next_multiple_of(LEASE_BATCH_INTERVAL.as_millis()) - due;
    wait + Duration::from_millis(extension as u64)
}

/// Copies heartbeats and usage into the controllers' state.
#[derive(Default)]
pub(super) struct NodeMonitor {
    heartbeats_synced: Option<Instant>,
    usage_synced: Option<Instant>,
}

impl NodeMonitor {
    /// When the heartbeat data becomes stale. A sync reads all nodes, so it must not run once per node when thousands
    /// connect.
    pub(super) fn stale_at(&self) -> Instant {
        self.heartbeats_synced.map_or_else(Instant::now, |heartbeats_synced| heartbeats_synced + HEARTBEAT_MAX_AGE)
    }

    /// Syncs heartbeats unless that was done very recently.
    pub(super) fn sync_heartbeats_if_stale(
        &mut self,
        nodes: &dyn NodeWatch,
        state: &mut ClusterState,
        uptime: &Uptime,
    ) -> Vec<Key> {
        match self.heartbeats_synced {
            Some(heartbeats_synced) if heartbeats_synced.elapsed() < HEARTBEAT_MAX_AGE => Vec::new(),
            _ => self.sync_heartbeats(nodes, state, uptime),
        }
    }

    /// Copies each node's last heartbeat, and returns the keys of nodes that had been silent for long. Heartbeats from
    /// before this term do not count against a node.
    pub(super) fn sync_heartbeats(
        &mut self,
        nodes: &dyn NodeWatch,
        state: &mut ClusterState,
        uptime: &Uptime,
    ) -> Vec<Key> {
        self.heartbeats_synced = Some(Instant::now());
        let liveness = nodes.liveness().into_iter();
        let keys = liveness.filter_map(|node| state.record_heartbeat(&node.name, uptime.at(node.last_heard))).collect();
        state.check_isolation(uptime.now());
        keys
    }

    /// Copies pod usage if a controller needs it and the last copy is stale.
    pub(super) fn sync_usage(&mut self, nodes: &dyn NodeWatch, state: &mut ClusterState) {
        if !state.needs_pod_usage()
            || self.usage_synced.is_some_and(|usage_synced| usage_synced.elapsed() < USAGE_MAX_AGE)
        {
            return;
        }
        self.usage_synced = Some(Instant::now());
        state.set_pod_usage(nodes.usage().iter().flat_map(|node| &node.usage.pods).map(usage));
    }
}

fn usage(pod: &v1::PodUsage) -> (ObjectRef, PodUsage) {
    let container = |container_usage: &v1::ContainerUsage| ContainerUsage {
        name: container_usage.name.clone(),
        cpu_nanocores: container_usage.cpu_nanocores,
        memory_bytes: container_usage.memory_bytes,
    };
    let containers = pod.containers.iter().map(container).collect();
    let usage = PodUsage { cpu_nanocores: pod.cpu_nanocores, memory_bytes: pod.memory_bytes, containers };
    (ObjectRef::new(Resource::PODS, &pod.namespace, &pod.name), usage)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lease_renewals_are_delayed_to_the_next_batch() {
        let delay = |uptime, wait| lease_delay(Duration::from_millis(uptime), Duration::from_millis(wait)).as_millis();
        assert_eq!([delay(0, 60_000), delay(100, 60_000), delay(1_999, 60_000)], [60_000, 61_900, 60_001]);
    }
}
