//! Tracks UDP flows, which map a client address to a pod. A flow lasts until it is idle or is evicted for another
//! client.
//!
//! Eviction uses the second-chance algorithm: a flow with traffic since its last turn survives until its next turn, so
//! many one-shot clients do not evict an active one.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Number of consecutive sweeps without traffic after which a flow expires.
const MAX_IDLE_SWEEPS: u32 = 6;

/// Number of datagrams forwarded in each direction.
#[derive(Debug, Default)]
pub(super) struct DatagramCounts {
    from_client: AtomicU64,
    from_pod: AtomicU64,
}

impl DatagramCounts {
    pub(super) fn count_from_client(&self) {
        self.from_client.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn count_from_pod(&self) {
        self.from_pod.fetch_add(1, Ordering::Relaxed);
    }

    fn counts(&self) -> (u64, u64) {
        (self.from_client.load(Ordering::Relaxed), self.from_pod.load(Ordering::Relaxed))
    }
}

/// The flow of one client.
struct Flow<W> {
    upstream: W,
    traffic: Arc<DatagramCounts>,
    /// The counts at the last sweep.
    counts_at_sweep: (u64, u64),
    idle_sweeps: u32,
    /// The counts when the flow was last considered for eviction.
    counts_at_turn: (u64, u64),
}

impl<W> Flow<W> {
    /// Returns whether the flow survives this sweep. A flow whose pod is no longer an endpoint survives while the pod
    /// still replies.
    fn survives_sweep(&mut self, has_pod: bool) -> bool {
        let counts = self.traffic.counts();
        self.idle_sweeps = if counts == self.counts_at_sweep { self.idle_sweeps + 1 } else { 0 };
        let pod_replied = counts.1 != self.counts_at_sweep.1;
        self.counts_at_sweep = counts;
        self.idle_sweeps < MAX_IDLE_SWEEPS && (has_pod || pod_replied)
    }
}

/// All flows on one port.
pub(super) struct Flows<W> {
    by_client: BTreeMap<SocketAddr, Flow<W>>,
    /// The clients of `by_client`, next eviction candidate first.
    eviction_queue: VecDeque<SocketAddr>,
}

impl<W> Default for Flows<W> {
    fn default() -> Self {
        Flows { by_client: BTreeMap::new(), eviction_queue: VecDeque::new() }
    }
}

impl<W> Flows<W> {
    pub(super) fn get(&self, client: SocketAddr) -> Option<&W> {
        self.by_client.get(&client).map(|flow| &flow.upstream)
    }

    /// Starts a flow, replacing the client's existing one.
    pub(super) fn insert(&mut self, client: SocketAddr, upstream: W, traffic: Arc<DatagramCounts>) {
        // The datagram that creates the flow does not count as activity.
        let flow = Flow { upstream, traffic, counts_at_sweep: (0, 0), idle_sweeps: 0, counts_at_turn: (1, 0) };
        if self.by_client.insert(client, flow).is_none() {
            self.eviction_queue.push_back(client);
        }
    }

    /// Evicts the next flow that had no traffic since its last turn. Returns false if there are no flows.
    pub(super) fn evict_one(&mut self) -> bool {
        while let Some(client) = self.eviction_queue.pop_front() {
            let Some(flow) = self.by_client.get_mut(&client) else { continue };
            let counts = flow.traffic.counts();
            if flow.counts_at_turn == counts {
                self.by_client.remove(&client);
                return true;
            }
            flow.counts_at_turn = counts;
            self.eviction_queue.push_back(client);
        }
        false
    }

    /// Removes expired flows. Must be called at regular intervals. `has_pod` returns whether an upstream's pod is still
    /// an endpoint.
    pub(super) fn sweep(&mut self, has_pod: impl Fn(&W) -> bool) {
        self.by_client.retain(|_, flow| {
            let has_pod = has_pod(&flow.upstream);
            flow.survives_sweep(has_pod)
        });
        self.eviction_queue.retain(|client| self.by_client.contains_key(client));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn client(port: u16) -> SocketAddr {
        ([192, 0, 2, 1], port).into()
    }

    /// Returns one flow per client port, each after its first datagram.
    fn flows(ports: std::ops::Range<u16>) -> (Flows<u16>, Vec<Arc<DatagramCounts>>) {
        let (mut flows, mut opened) = (Flows::default(), Vec::new());
        for port in ports {
            let traffic = Arc::new(DatagramCounts::default());
            flows.insert(client(port), port, traffic.clone());
            traffic.count_from_client();
            opened.push(traffic);
        }
        (flows, opened)
    }

    fn remaining(flows: &Flows<u16>) -> Vec<u16> {
        assert_eq!(flows.by_client.len(), flows.eviction_queue.len());
        flows.by_client.values().map(|flow| flow.upstream).collect()
    }

    #[test]
    fn active_flow_survives_while_others_are_evicted_in_order() {
        let (mut flows, traffic) = flows(0..4);
        traffic[0].count_from_pod();
        assert!(flows.evict_one());
        assert_eq!(remaining(&flows), [0, 2, 3]);
        assert!(flows.evict_one() && flows.evict_one());
        assert_eq!(remaining(&flows), [0]);
        assert!(flows.evict_one(), "the flow had no traffic since its second chance");
        assert!(!flows.evict_one());
    }

    #[test]
    fn idle_flow_expires() {
        let (mut flows, traffic) = flows(0..2);
        for _ in 0..=MAX_IDLE_SWEEPS {
            assert_eq!(remaining(&flows), [0, 1]);
            traffic[1].count_from_client();
            flows.sweep(|_| true);
        }
        assert_eq!(remaining(&flows), [1]);
    }

    #[test]
    fn removed_endpoint_keeps_its_flows_while_it_replies() {
        let (mut flows, traffic) = flows(0..3);
        traffic[0].count_from_pod();
        flows.sweep(|port| *port == 2);
        assert_eq!(remaining(&flows), [0, 2]);
        traffic[0].count_from_client();
        flows.sweep(|port| *port == 2);
        assert_eq!(remaining(&flows), [2]);
    }
}
