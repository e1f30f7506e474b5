//! Deletes the conntrack entries of UDP flows to removed endpoints.
//!
//! The Service rules choose an endpoint for the first packet of a flow, and conntrack applies that choice to the rest.
//! A TCP connection to a deleted pod ends by itself, but a UDP flow has no end: a client that reuses its port, as a
//! resolver does, would keep sending to the dead address. Deleting the entry makes the next packet start a new flow.
//!
//! This module uses ctnetlink directly (`wire.rs`), because few machines have the `conntrack` tool.

#[cfg(feature = "fuzzing")]
pub(crate) mod fuzzing;
mod wire;

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;

use ipnetwork::IpNetwork;
use nix::sys::socket::SockProtocol;
pub(crate) use wire::Flow;
use xebec_model::networking::family::Family;

use super::raw_socket::RawNetlinkSocket;

/// Counts the entries that each address in these ranges has opened. Blocking.
pub(crate) fn count_by_client(ranges: &[IpNetwork]) -> io::Result<BTreeMap<IpAddr, u64>> {
    let kernel = RawNetlinkSocket::open(SockProtocol::NetlinkNetFilter)?;
    let mut counts = BTreeMap::new();
    for range in ranges {
        kernel.query(&wire::list(Family::of(range.ip())), |entry| {
            if let Some(client) = wire::client(entry).filter(|client| range.contains(*client)) {
                *counts.entry(client).or_default() += 1;
            }
        })?;
    }
    Ok(counts)
}

/// Deletes this family's `stale` UDP flows in the calling thread's network namespace, and returns how many. Blocking.
pub(crate) fn clear(family: Family, stale: impl Fn(&Flow) -> bool) -> io::Result<usize> {
    let kernel = RawNetlinkSocket::open(SockProtocol::NetlinkNetFilter)?;
    let mut found = Vec::new();
    kernel.query(&wire::list(family), |entry| found.extend(wire::flow(entry).filter(&stale)))?;
    for flow in &found {
        match kernel.query(&wire::delete(flow), |_| {}) {
            // The entry has expired meanwhile.
            Err(error) if error.raw_os_error() == Some(libc::ENOENT) => {}
            other => other?,
        }
    }
    Ok(found.len())
}
