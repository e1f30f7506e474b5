//! What nodes say beside what is stored, as the controllers' world has it: that they are there, and what their pods use.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;
use xebec_controllers::world::{ContainerUsage, PodUsage};
use xebec_controllers::{Key, ObjectRef, Resource, World};
use xebec_proto::v1;

use super::uptime::Uptime;
use crate::nodes::{NodeLiveness, NodeUsageReport};

/// Where the runtime learns of nodes: the sessions of this master, and what other masters report of theirs.
pub trait NodeWatch: Send + Sync {
    /// When each node was last heard.
    fn liveness(&self) -> Vec<NodeLiveness>;
    /// Wakes when a node connects, leaves, or is heard again after a silence.
    fn changed(&self) -> watch::Receiver<u64>;
    /// What each node last said that its pods use.
    fn usage(&self) -> Vec<NodeUsageReport>;
}

/// How old what is known of heartbeats may be when a node's silence is judged. Far below the grace, so that it does not
/// matter; and long enough that thousands of nodes' timers share one look.
const FRESH: Duration = Duration::from_millis(200);

/// How old measurements may be. Who goes by them looks less often.
const MEASURED: Duration = Duration::from_secs(10);

/// Takes heartbeats and measurements over into the world.
#[derive(Default)]
pub(super) struct NodeMonitor {
    listened: Option<Instant>,
    measured: Option<Instant>,
}

impl NodeMonitor {
    /// When it is worth listening again, which is to all nodes: where thousands connect, not for each.
    pub(super) fn stale_at(&self) -> Instant {
        self.listened.map_or_else(Instant::now, |listened| listened + FRESH)
    }

    /// Listens, unless that was done a moment ago.
    pub(super) fn freshen(&mut self, nodes: &dyn NodeWatch, world: &mut World, uptime: &Uptime) -> Vec<Key> {
        match self.listened {
            Some(listened) if listened.elapsed() < FRESH => Vec::new(),
            _ => self.listen(nodes, world, uptime),
        }
    }

    /// Takes over when each node was last heard; names the keys of those that were silent for long. What was heard
    /// before this term began does not count against a node.
    pub(super) fn listen(&mut self, nodes: &dyn NodeWatch, world: &mut World, uptime: &Uptime) -> Vec<Key> {
        self.listened = Some(Instant::now());
        let heard = nodes.liveness().into_iter();
        let keys = heard.filter_map(|node| world.heard(&node.name, uptime.at(node.last_heard))).collect();
        world.check_isolation(uptime.now());
        keys
    }

    /// Takes over what pods use, if somebody goes by it, unless that was done not long ago.
    pub(super) fn measure(&mut self, nodes: &dyn NodeWatch, world: &mut World) {
        if !world.wants_usage() || self.measured.is_some_and(|measured| measured.elapsed() < MEASURED) {
            return;
        }
        self.measured = Some(Instant::now());
        world.measured(nodes.usage().iter().flat_map(|node| &node.usage.pods).map(usage));
    }
}

fn usage(pod: &v1::PodUsage) -> (ObjectRef, PodUsage) {
    let container = |one: &v1::ContainerUsage| ContainerUsage {
        name: one.name.clone(),
        cpu_nanocores: one.cpu_nanocores,
        memory_bytes: one.memory_bytes,
    };
    let containers = pod.containers.iter().map(container).collect();
    let usage = PodUsage { cpu_nanocores: pod.cpu_nanocores, memory_bytes: pod.memory_bytes, containers };
    (ObjectRef::new(Resource::PODS, &pod.namespace, &pod.name), usage)
}
