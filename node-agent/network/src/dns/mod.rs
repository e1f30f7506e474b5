//! The node-local DNS server. It serves the node's pods, and the node itself, at the cluster DNS address.
//!
//! ```text
//! pod ── 10.43.0.10:53 ──▶ nftables ──▶ server ── cluster names ──▶ xebec_node_plan::network::dns
//!                                         └────── other names ──▶ forwarder ──▶ cache, upstream resolvers
//! ```
//!
//! The records received from the control plane are held in memory, so names still resolve while no master is reachable.
//! Clients outside the node get no response. While the agent is down, the `dns_standby` process runs the same server.

pub(crate) mod cache;
mod datagrams;
mod exchange;
mod forwarder;
mod message;
mod metrics;
pub(crate) mod names;
mod reply_cache;
mod resolvers;
pub(crate) mod server;
#[cfg(test)]
pub(crate) mod tests;

pub(crate) use metrics::Metrics;
pub use resolvers::{Resolvers, resolv_conf};
pub use server::NameServer;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Transport {
    Udp,
    Tcp,
}
