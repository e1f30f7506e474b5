//! Decides whether an address is local: one of the node's own, or that of a pod attached by a CNI plugin, which can be
//! in any range.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use nix::ifaddrs::getifaddrs;
use nix::sys::socket::SockaddrStorage;
use tokio::sync::watch;

use super::pod_addresses::{KnownAddresses, PodAddresses};

/// Minimum time between reads of the node's addresses. Bounds the cost of a flood from unknown clients.
const REFRESH_INTERVAL: Duration = Duration::from_secs(1);

/// The addresses of the node and of its CNI-attached pods.
pub struct LocalAddresses {
    pods: watch::Receiver<KnownAddresses>,
    /// The node's addresses, and when they were read.
    node: Mutex<(BTreeSet<IpAddr>, Option<Instant>)>,
}

impl LocalAddresses {
    pub(crate) fn new(pods: &PodAddresses) -> LocalAddresses {
        LocalAddresses { pods: pods.subscribe(), node: Mutex::default() }
    }

    /// Whether the address belongs to the node or to one of its pods.
    pub fn contains(&self, address: IpAddr) -> bool {
        address.is_loopback() || self.is_pod_address(address) || self.is_node_address(address)
    }

    fn is_pod_address(&self, address: IpAddr) -> bool {
        self.pods.borrow().pods.values().any(|pod| pod.all().any(|pod_address| pod_address == address))
    }

    /// The node can get a new address at any time, so an unknown one triggers a refresh.
    fn is_node_address(&self, address: IpAddr) -> bool {
        let mut node = self.node.lock().unwrap_or_else(PoisonError::into_inner);
        let (known, refreshed_at) = &mut *node;
        if !known.contains(&address)
            && refreshed_at.is_none_or(|refreshed_at| refreshed_at.elapsed() >= REFRESH_INTERVAL)
        {
            (*known, *refreshed_at) = (device_addresses(), Some(Instant::now()));
        }
        known.contains(&address)
    }
}

impl Default for LocalAddresses {
    /// Starts without any pods.
    fn default() -> LocalAddresses {
        LocalAddresses::new(&PodAddresses::default())
    }
}

/// Returns the addresses of the calling thread's network namespace.
fn device_addresses() -> BTreeSet<IpAddr> {
    let devices = getifaddrs().inspect_err(|error| tracing::warn!(%error, "failed to list the node's addresses"));
    devices.into_iter().flatten().filter_map(|device| ip(&device.address?)).collect()
}

fn ip(address: &SockaddrStorage) -> Option<IpAddr> {
    let v4 = address.as_sockaddr_in().map(|address| IpAddr::V4(address.ip()));
    v4.or_else(|| address.as_sockaddr_in6().map(|address| IpAddr::V6(address.ip())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cni_pod_addresses_are_local_in_any_range() {
        let (pods, address) = (PodAddresses::default(), IpAddr::from([10, 9, 0, 7]));
        let local = LocalAddresses::new(&pods);
        assert!(local.contains([127, 0, 0, 1].into()) && !local.contains(address));
        pods.change("a", Some(address.into()));
        assert!(local.contains(address));
        pods.change("a", None);
        assert!(!local.contains(address));
    }
}
