//! DNS metrics. They use CoreDNS's metric names, so existing dashboards and alerts work.
//!
//! CoreDNS labels its metrics by server, zone and view. Here there is one of each.

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use hickory_proto::rr::RecordType;
use xebec_proto::metrics::{Histogram, write_header};

use super::Transport;

const SERVER: &str = r#"server="dns://:53",zone=".",view="""#;
const CACHE: &str = r#"server="dns://:53",zones=".",view="""#;
/// All other types are counted together, so that clients cannot exhaust memory with made-up types.
const TYPES: [RecordType; 19] = [
    RecordType::A,
    RecordType::AAAA,
    RecordType::ANY,
    RecordType::AXFR,
    RecordType::CNAME,
    RecordType::DNSKEY,
    RecordType::DS,
    RecordType::HTTPS,
    RecordType::IXFR,
    RecordType::MX,
    RecordType::NS,
    RecordType::NSEC,
    RecordType::NSEC3,
    RecordType::PTR,
    RecordType::RRSIG,
    RecordType::SOA,
    RecordType::SRV,
    RecordType::SVCB,
    RecordType::TXT,
];
/// Indexed by response code.
const CODES: [&str; 6] = ["NOERROR", "FORMERR", "SERVFAIL", "NXDOMAIN", "NOTIMP", "REFUSED"];

pub(super) struct QueryInfo {
    pub(super) transport: Transport,
    pub(super) client: IpAddr,
    pub(super) kind: RecordType,
}

#[derive(Debug, Default)]
pub(crate) struct Metrics(Mutex<Counts>);

#[derive(Debug)]
struct Counts {
    /// Keyed by protocol, address family and index in [`TYPES`].
    requests: BTreeMap<(Transport, u8, Option<usize>), u64>,
    /// Indexed by response code; the last element counts all other codes.
    responses: [u64; CODES.len() + 1],
    durations: Histogram,
    /// Lookups in the cache of upstream replies. `cache_hits` counts positive and negative hits.
    cache_requests: u64,
    cache_hits: [u64; 2],
    rejects: u64,
}

impl Default for Counts {
    fn default() -> Counts {
        // From 0.25 ms to 8 s.
        let bounds = (0..16).map(|power| Duration::from_micros(250 << power)).collect();
        Counts {
            requests: BTreeMap::new(),
            responses: Default::default(),
            durations: Histogram::with_bounds(bounds),
            cache_requests: 0,
            cache_hits: [0; 2],
            rejects: 0,
        }
    }
}

impl Metrics {
    /// Records a completed query and its duration.
    pub(super) fn record_query(&self, query: &QueryInfo, reply: Option<&[u8]>, time: Duration) {
        let family = if query.client.is_ipv4() { 1 } else { 2 };
        let kind = TYPES.iter().position(|kind| *kind == query.kind);
        let code = reply.and_then(|reply| reply.get(3)).map_or(CODES.len(), |flags| usize::from(flags & 0x0f));
        let mut counts = self.lock();
        *counts.requests.entry((query.transport, family, kind)).or_default() += 1;
        counts.responses[code.min(CODES.len())] += 1;
        counts.durations.observe(time);
    }

    /// Records a cache lookup and the reply that it found, if any.
    pub(super) fn record_cache_lookup(&self, found: Option<&[u8]>) {
        let mut counts = self.lock();
        counts.cache_requests += 1;
        if let Some(reply) = found {
            let is_denial = reply.get(6..8).is_some_and(|answers| answers == [0, 0]);
            counts.cache_hits[usize::from(is_denial)] += 1;
        }
    }

    /// Records a query that was rejected because too many forwarded queries were in flight.
    pub(super) fn record_rejection(&self) {
        self.lock().rejects += 1;
    }

    fn lock(&self) -> MutexGuard<'_, Counts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Writes the Prometheus text format.
impl fmt::Display for Metrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counts = self.lock();
        let name = "coredns_dns_requests_total";
        write_header(f, name, "DNS requests by protocol, family (1: IPv4, 2: IPv6) and type.", "counter")?;
        for ((transport, family, kind), count) in &counts.requests {
            let protocol = match transport {
                Transport::Udp => "udp",
                Transport::Tcp => "tcp",
            };
            let kind = kind.map_or("other", |index| TYPES[index].into());
            writeln!(f, "{name}{{{SERVER},proto=\"{protocol}\",family=\"{family}\",type=\"{kind}\"}} {count}")?;
        }
        let name = "coredns_dns_responses_total";
        write_header(f, name, "DNS responses by code.", "counter")?;
        for (code, count) in CODES.iter().chain(&["other"]).zip(counts.responses).filter(|(_, count)| *count > 0) {
            writeln!(f, "{name}{{{SERVER},rcode=\"{code}\",plugin=\"\"}} {count}")?;
        }
        let name = "coredns_dns_request_duration_seconds";
        write_header(f, name, "Duration of DNS requests in seconds.", "histogram")?;
        counts.durations.write(f, name, SERVER)?;
        let name = "coredns_cache_requests_total";
        write_header(f, name, "Cache lookups: UDP requests for names outside the cluster.", "counter")?;
        writeln!(f, "{name}{{{CACHE}}} {}", counts.cache_requests)?;
        let name = "coredns_cache_hits_total";
        write_header(f, name, "Requests that were answered from the cache.", "counter")?;
        for (kind, count) in ["success", "denial"].iter().zip(counts.cache_hits) {
            writeln!(f, "{name}{{{CACHE},type=\"{kind}\"}} {count}")?;
        }
        let name = "coredns_forward_max_concurrent_rejects_total";
        write_header(
            f,
            name,
            "Requests that were rejected because too many forwarded queries were in flight.",
            "counter",
        )?;
        writeln!(f, "{name} {}", counts.rejects)
    }
}
