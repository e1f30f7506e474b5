//! What is counted of questions and their answers, by the names that CoreDNS has for it: dashboards and alerts for that fit here too.
//!
//! CoreDNS tells its servers, zones and views apart. Here there is one of each.

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use hickory_proto::rr::RecordType;
use xebec_proto::metrics::{Histogram, head};

use super::Transport;

const SERVER: &str = r#"server="dns://:53",zone=".",view="""#;
const CACHE: &str = r#"server="dns://:53",zones=".",view="""#;
/// All others are counted together, so that nobody fills the memory with types that do not exist.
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
/// In the order of their numbers.
const CODES: [&str; 6] = ["NOERROR", "FORMERR", "SERVFAIL", "NXDOMAIN", "NOTIMP", "REFUSED"];

/// Who asks what, and how.
pub(super) struct QueryInfo {
    pub(super) transport: Transport,
    pub(super) client: IpAddr,
    pub(super) kind: RecordType,
}

/// See the module's documentation.
#[derive(Debug, Default)]
pub(crate) struct Metrics(Mutex<Counts>);

#[derive(Debug)]
struct Counts {
    /// By protocol, family and the place in [`TYPES`].
    requests: BTreeMap<(Transport, u8, Option<usize>), u64>,
    /// By code; the last are all others.
    responses: [u64; CODES.len() + 1],
    times: Histogram,
    /// Looked for among the replies that came lately, and how many of them were there: with an answer, and without.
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
            times: Histogram::of(bounds),
            cache_requests: 0,
            cache_hits: [0; 2],
            rejects: 0,
        }
    }
}

impl Metrics {
    /// A question has its answer, after so long.
    pub(super) fn answered(&self, asked: &QueryInfo, reply: Option<&[u8]>, time: Duration) {
        let family = if asked.client.is_ipv4() { 1 } else { 2 };
        let kind = TYPES.iter().position(|kind| *kind == asked.kind);
        let code = reply.and_then(|reply| reply.get(3)).map_or(CODES.len(), |flags| usize::from(flags & 0x0f));
        let mut counts = self.lock();
        *counts.requests.entry((asked.transport, family, kind)).or_default() += 1;
        counts.responses[code.min(CODES.len())] += 1;
        counts.times.add(time);
    }

    /// Somebody looked for a reply that came lately, and found this one.
    pub(super) fn looked_up(&self, found: Option<&[u8]>) {
        let mut counts = self.lock();
        counts.cache_requests += 1;
        if let Some(reply) = found {
            let is_denial = reply.get(6..8).is_some_and(|answers| answers == [0, 0]);
            counts.cache_hits[usize::from(is_denial)] += 1;
        }
    }

    /// Too many questions waited for other servers.
    pub(super) fn rejected(&self) {
        self.lock().rejects += 1;
    }

    fn lock(&self) -> MutexGuard<'_, Counts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// As Prometheus reads it.
impl fmt::Display for Metrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counts = self.lock();
        let name = "coredns_dns_requests_total";
        head(f, name, "DNS requests by protocol, family (1: IPv4, 2: IPv6) and type.", "counter")?;
        for ((transport, family, kind), count) in &counts.requests {
            let protocol = match transport {
                Transport::Udp => "udp",
                Transport::Tcp => "tcp",
            };
            let kind = kind.map_or("other", |place| TYPES[place].into());
            writeln!(f, "{name}{{{SERVER},proto=\"{protocol}\",family=\"{family}\",type=\"{kind}\"}} {count}")?;
        }
        let name = "coredns_dns_responses_total";
        head(f, name, "DNS responses by code.", "counter")?;
        for (code, count) in CODES.iter().chain(&["other"]).zip(counts.responses).filter(|(_, count)| *count > 0) {
            writeln!(f, "{name}{{{SERVER},rcode=\"{code}\",plugin=\"\"}} {count}")?;
        }
        let name = "coredns_dns_request_duration_seconds";
        head(f, name, "How long requests took.", "histogram")?;
        counts.times.write(f, name, SERVER)?;
        let name = "coredns_cache_requests_total";
        head(f, name, "Requests for names outside the cluster that came by UDP.", "counter")?;
        writeln!(f, "{name}{{{CACHE}}} {}", counts.cache_requests)?;
        let name = "coredns_cache_hits_total";
        head(f, name, "Those of them that were answered without asking others.", "counter")?;
        for (kind, count) in ["success", "denial"].iter().zip(counts.cache_hits) {
            writeln!(f, "{name}{{{CACHE},type=\"{kind}\"}} {count}")?;
        }
        let name = "coredns_forward_max_concurrent_rejects_total";
        head(f, name, "Requests that were refused because too many waited for other servers.", "counter")?;
        writeln!(f, "{name} {}", counts.rejects)
    }
}
