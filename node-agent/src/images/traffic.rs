//! Counts the image bytes received and sent since the agent started.

use std::sync::atomic::{AtomicU64, Ordering};

use xebec_proto::v1::ImageTraffic;

/// Byte counters, updated during transfers.
#[derive(Debug, Default)]
pub struct Traffic {
    from_registries: AtomicU64,
    from_nodes: AtomicU64,
    to_nodes: AtomicU64,
}

impl Traffic {
    /// Records bytes received from another node or from a registry.
    pub(super) fn record_received(&self, is_from_node: bool, bytes: u64) {
        let counter = if is_from_node { &self.from_nodes } else { &self.from_registries };
        counter.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Records bytes sent to another node.
    pub(crate) fn record_sent(&self, bytes: u64) {
        self.to_nodes.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Returns the counters as they are reported to the masters.
    pub fn report(&self) -> ImageTraffic {
        let [from_registries, from_nodes, to_nodes] =
            [&self.from_registries, &self.from_nodes, &self.to_nodes].map(|counter| counter.load(Ordering::Relaxed));
        ImageTraffic { from_registries, from_nodes, to_nodes }
    }
}
