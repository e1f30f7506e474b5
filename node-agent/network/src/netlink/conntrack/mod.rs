//! Deletes the conntrack entries of UDP flows to removed endpoints, and counts those of each pod.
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
use std::time::Duration;

use ipnetwork::IpNetwork;
use nix::sys::socket::SockProtocol;
pub(crate) use wire::Flow;
use wire::Phase;
use xebec_model::networking::family::Family;

use super::raw_socket::RawNetlinkSocket;

/// Maximum number of closed connections that one scan deletes, which bounds its memory and time.
const MAX_DELETIONS: usize = 200_000;
/// A node whose table is nearly full is usually short of CPU too.
const SCAN_TIMEOUT: Duration = Duration::from_secs(60);

/// The result of a scan of a nearly full table.
#[derive(Default)]
pub(crate) struct Census {
    /// The open connections of each pod.
    pub(crate) open: BTreeMap<IpAddr, u64>,
    /// The entries of pods that are no longer in use.
    pub(crate) finished: u64,
}

/// Counts the connections that each address in these ranges has opened. Deletes the closed ones from and to these
/// ranges, because the kernel would drop new connections first. Blocking.
pub(crate) fn count_and_make_room(ranges: &[IpNetwork]) -> io::Result<Census> {
    let open = || RawNetlinkSocket::open(SockProtocol::NetlinkNetFilter);
    let mut census = Census::default();
    for range in ranges {
        let mut closed = Vec::new();
        let listed = open()?.query_within(SCAN_TIMEOUT, &wire::list(Family::of(range.ip())), |entry| {
            let pod = wire::client(entry).filter(|client| range.contains(*client));
            let phase = wire::phase(entry);
            if let Some(pod) = pod.filter(|_| phase == Phase::Open) {
                *census.open.entry(pod).or_default() += 1;
            }
            let flow = (phase != Phase::Open).then(|| wire::connection(entry)).flatten();
            let Some(flow) = flow.filter(|flow| pod.is_some() || range.contains(flow.endpoint.address)) else { return };
            census.finished += 1;
            if phase == Phase::Closed && closed.len() < MAX_DELETIONS {
                closed.push(flow);
            }
        });
        // Also after a timeout, so that the next scan has less to read.
        delete(&open()?, &closed).and(listed)?;
    }
    Ok(census)
}

/// Deletes this family's `stale` UDP flows in the calling thread's network namespace, and returns how many. Blocking.
pub(crate) fn clear(family: Family, stale: impl Fn(&Flow) -> bool) -> io::Result<usize> {
    let kernel = RawNetlinkSocket::open(SockProtocol::NetlinkNetFilter)?;
    let mut found = Vec::new();
    kernel.query(&wire::list(family), |entry| found.extend(wire::flow(entry).filter(&stale)))?;
    delete(&kernel, &found).map(|()| found.len())
}

fn delete(kernel: &RawNetlinkSocket, flows: &[Flow]) -> io::Result<()> {
    for flow in flows {
        match kernel.query(&wire::delete(flow), |_| {}) {
            // The entry has expired meanwhile.
            Err(error) if error.raw_os_error() == Some(libc::ENOENT) => {}
            other => other?,
        }
    }
    Ok(())
}
