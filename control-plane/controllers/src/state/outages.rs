//! Records since when each node has been ready or down. The times are the leader's uptime, so neither a clock jump nor
//! a power cut of the masters shortens a wait.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::Taint;
use xebec_model::fit::{NOT_READY, UNREACHABLE};

use super::{ClusterState, Entry, Readiness};
use crate::resource::{ObjectRef, Resource};
use crate::time::ClockReading;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NodeHealth {
    Ready,
    /// Not ready, but the eviction rate limits protect its pods.
    Suspect,
    /// Not ready, and tainted for eviction.
    Down,
}

impl NodeHealth {
    pub(crate) fn of(node: &Entry) -> Option<Self> {
        let info = node.facts.node()?;
        Some(match info.readiness {
            Readiness::Ready => Self::Ready,
            _ if info.taints.iter().any(is_outage_taint) => Self::Down,
            _ => Self::Suspect,
        })
    }
}

/// Whether a taint evicts pods because their node is not ready or unreachable.
pub(crate) fn is_outage_taint(taint: &Taint) -> bool {
    taint.effect == "NoExecute" && [NOT_READY, UNREACHABLE].contains(&taint.key.as_str())
}

#[derive(Default)]
pub(super) struct Outages {
    nodes: BTreeMap<Arc<str>, (NodeHealth, Duration)>,
    configured_toleration: Option<Duration>,
}

impl ClusterState {
    /// Sets the operator's `--unreachable-toleration`. `None` means that the flag is not set.
    pub fn set_configured_toleration(&mut self, toleration: Option<Duration>) {
        self.outages.configured_toleration = toleration;
    }

    pub(crate) fn configured_toleration(&self) -> Option<Duration> {
        self.outages.configured_toleration
    }

    /// Returns for how long a pod's node has had this health, or `None` if it has another.
    pub(crate) fn node_has_been(&self, pod: &Entry, health: NodeHealth, now: ClockReading) -> Option<Duration> {
        let (current, since) = self.outages.nodes.get(pod.facts.pod()?.node.as_ref()?)?;
        (*current == health).then(|| now.uptime.saturating_sub(*since))
    }

    pub(super) fn update_outages(&mut self, changed: &ObjectRef, now: ClockReading) {
        if changed.resource != Resource::NODES {
            return;
        }
        let known = self.outages.nodes.remove(&changed.name);
        if let Some(health) = self.objects.get(changed).and_then(|node| NodeHealth::of(node)) {
            let record = known.filter(|(before, _)| *before == health).unwrap_or((health, now.uptime));
            self.outages.nodes.insert(changed.name.clone(), record);
        }
    }
}
