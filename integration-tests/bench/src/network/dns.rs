//! DNS queries for Service addresses, sent to a node's DNS server and to CoreDNS.

use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use xebec_proto::datagrams::{self, ReceiveBatch};

use super::services::name;
use super::traffic::{in_namespace, poll_until};
use crate::load::{RunStats, micros};

/// Number of queries in flight.
const MAX_IN_FLIGHT: usize = 64;
/// A response that takes longer counts as lost.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// Time for a new Service's name to resolve.
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(30);
const HEADER_BYTES: usize = 12;

/// The source and destination of queries.
#[derive(Clone, Copy, Debug)]
pub(super) struct QueryRoute {
    /// The client's address; a DNS server only serves its own node.
    pub(super) from: IpAddr,
    pub(super) to: SocketAddr,
}

/// Queries the names of `services` Services in turn, as fast as responses arrive.
pub(super) async fn run_queries(
    namespace: &Path,
    route: QueryRoute,
    services: usize,
    time: Duration,
) -> Result<RunStats> {
    in_namespace(namespace, move || query_loop(route, services, time)).await
}

/// Polls until the Service's name resolves and returns that instant.
pub(super) async fn wait_until_resolved(namespace: &Path, route: QueryRoute, service: String) -> Result<Instant> {
    let poll = move || {
        let (socket, mut response) = (open(route)?, [0; 1500]);
        let is_known = || {
            socket.send(&a_record_query(0, &service)).context("send a DNS query")?;
            let length = socket.recv(&mut response).with_context(|| format!("{} does not respond", route.to))?;
            anyhow::Ok(response_id(&response[..length]).is_ok())
        };
        poll_until(is_known, PROPAGATION_TIMEOUT, &format!("{service} does not resolve"))
    };
    in_namespace(namespace, poll).await
}

fn open(route: QueryRoute) -> Result<UdpSocket> {
    let socket = UdpSocket::bind((route.from, 0)).context("open a socket for DNS queries")?;
    socket.connect(route.to).with_context(|| format!("connect to {}", route.to))?;
    socket.set_read_timeout(Some(RESPONSE_TIMEOUT)).context("set the read timeout")?;
    Ok(socket)
}

/// Queries are numbered and cycle through the Services. They are sent and received in batches, or this thread would be
/// the bottleneck.
fn query_loop(route: QueryRoute, services: usize, time: Duration) -> Result<RunStats> {
    let (socket, mut inbox) = (open(route)?, ReceiveBatch::new(1500));
    let queries: Vec<Vec<u8>> = (0..services).map(|number| a_record_query(0, &name(number))).collect();
    let (start, mut ids, mut latencies) = (Instant::now(), (0..=u16::MAX).cycle(), Vec::new());
    let (mut sent, mut in_flight) = (vec![start; usize::from(u16::MAX) + 1], 0);
    while start.elapsed() < time {
        let build_query = |id: u16| {
            sent[usize::from(id)] = Instant::now();
            (route.to, [&id.to_be_bytes(), &queries[usize::from(id) % services][2..]].concat())
        };
        let next: Vec<_> = ids.by_ref().take(MAX_IN_FLIGHT.saturating_sub(in_flight)).map(build_query).collect();
        in_flight += datagrams::send(&socket, &next).context("send a DNS query")?;
        inbox.receive(&socket).with_context(|| format!("{} does not respond", route.to))?;
        for (_, response) in inbox.iter() {
            latencies.push(micros(sent[usize::from(response_id(response)?)].elapsed()));
            in_flight = in_flight.saturating_sub(1);
        }
    }
    Ok(RunStats::new(latencies, start.elapsed()))
}

/// Builds an A query for a Service.
fn a_record_query(id: u16, service: &str) -> Vec<u8> {
    const ONE_QUESTION: [u8; 10] = [1, 0, 0, 1, 0, 0, 0, 0, 0, 0];
    const ADDRESS: [u8; 5] = [0, 0, 1, 0, 1];
    let mut packet = [&id.to_be_bytes()[..], &ONE_QUESTION].concat();
    for label in [service, "default", "svc", "cluster", "local"] {
        packet.push(u8::try_from(label.len()).unwrap_or_default());
        packet.extend_from_slice(label.as_bytes());
    }
    packet.extend_from_slice(&ADDRESS);
    packet
}

/// Returns the query id of a response that contains an address.
fn response_id(response: &[u8]) -> Result<u16> {
    ensure!(response.len() > HEADER_BYTES, "truncated DNS response");
    let (code, answers) = (response[3] & 0x0f, u16::from_be_bytes([response[6], response[7]]));
    ensure!(code == 0 && answers > 0, "a Service has no address: code {code}, {answers} answers");
    Ok(u16::from_be_bytes([response[0], response[1]]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn response_without_an_address_is_an_error() {
        let mut response = a_record_query(4711, "s-00001");
        assert_eq!(&response[HEADER_BYTES..HEADER_BYTES + 9], b"\x07s-00001\x07");
        assert!(response_id(&response).is_err());
        response[7] = 1;
        assert_eq!(response_id(&response).unwrap(), 4711);
        response[3] = 3;
        assert!(response_id(&response).is_err());
    }
}
