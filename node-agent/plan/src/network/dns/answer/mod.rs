//! Computes the answer to a DNS query. Where the specification is silent, the answer is the one that CoreDNS gives; the
//! scenario `network::coredns_parity` compares the two.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv6Addr};

use ipnetwork::Ipv4Network;
use xebec_corefile::Upstream;

use super::names::Names;
use super::node_local::CLUSTER_DNS;
use super::service::{Service, Target, parse_dashed_address};
use crate::network::service::{Endpoint, Port, ServiceName};

/// The version of the Kubernetes DNS specification that is implemented.
const SPEC_VERSION: &str = "1.1.0";
/// The weight of each SRV record is this, divided by the number of address and port pairs in the answer.
const TOTAL_SRV_WEIGHT: usize = 100;

/// The record type of a query. Cluster names have no records of other types.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum QueryType {
    A,
    Aaaa,
    Cname,
    Ns,
    Ptr,
    Soa,
    Srv,
    Txt,
    Other,
}

/// A DNS query.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Question {
    /// The name's labels in lower case, top-level label last.
    pub labels: Vec<String>,
    pub kind: QueryType,
}

/// The data of a record. Names are fully qualified, without the trailing dot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RecordData {
    /// An A or AAAA record.
    Address(IpAddr),
    /// An alias for another name.
    Cname(String),
    Ns(String),
    Ptr(String),
    Soa(SoaData),
    /// An SRV record. All have the same priority.
    Srv {
        /// The relative weight among the records of the answer.
        weight: u16,
        port: u16,
        target: String,
    },
    Txt(&'static str),
}

/// The SOA data of the cluster zone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SoaData {
    /// The name of the primary name server.
    pub server: String,
    /// The administrator's mailbox, encoded as a domain name.
    pub mailbox: String,
    /// Increases with each generation of the records.
    pub serial: u32,
}

/// The outcome of a query.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Answer {
    /// The name exists.
    Records {
        /// The records of the requested type; may be empty.
        answers: Vec<RecordData>,
        /// Addresses of the names that the records refer to.
        additionals: Vec<(String, IpAddr)>,
    },
    /// NXDOMAIN: the name does not exist in the cluster.
    NoName,
    /// Not a cluster name: forward the query to these servers, or to the node's if the list is empty.
    Elsewhere(Vec<Upstream>),
    /// A Corefile `rewrite` rule replaced the name. Resolve the new one with [`Zone::answer_without_rewrite`].
    Rewritten(String),
    /// The Corefile allows no upstream server for this name.
    Nowhere,
    /// The records have not been received from the control plane yet.
    NotYet,
}

impl Answer {
    fn with_records(answers: Vec<RecordData>) -> Answer {
        Answer::Records { answers, additionals: Vec::new() }
    }

    fn addresses(kind: QueryType, addresses: impl IntoIterator<Item = IpAddr>) -> Answer {
        let kind_of = |address: &IpAddr| if address.is_ipv4() { QueryType::A } else { QueryType::Aaaa };
        Answer::with_records(
            addresses.into_iter().filter(|address| kind_of(address) == kind).map(RecordData::Address).collect(),
        )
    }
}

/// The cluster's domain and IPv4 ranges. Its IPv6 ranges arrive with the records.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Zone {
    /// Such as `cluster.local`, in lower case.
    pub domain: String,
    /// The pod CIDR.
    pub pods: Ipv4Network,
    /// The Service CIDR.
    pub services: Ipv4Network,
}

impl Zone {
    /// Answers a query. Corefile settings take precedence over cluster records.
    pub fn answer(&self, names: &Names, question: &Question) -> Answer {
        let other = names.corefile().rewritten(&question.labels.join("."));
        other.map_or_else(|| self.answer_without_rewrite(names, question), Answer::Rewritten)
    }

    /// Like `answer`, without applying rewrite rules. Used for names that were already rewritten.
    pub fn answer_without_rewrite(&self, names: &Names, question: &Question) -> Answer {
        let (corefile, name, kind) = (names.corefile(), question.labels.join("."), question.kind);
        if let Some(addresses) = corefile.host(&name) {
            return Answer::addresses(kind, addresses.iter().copied());
        }
        let labels: Vec<&str> = question.labels.iter().map(String::as_str).collect();
        if let Some(hosts) = parse_reverse_name(&labels).and_then(|address| corefile.hosts_at(address)) {
            let hosts = hosts.iter().filter(|_| kind == QueryType::Ptr);
            return Answer::with_records(hosts.cloned().map(RecordData::Ptr).collect());
        }
        let forward = || corefile.servers(&name).map_or(Answer::Nowhere, Answer::Elsewhere);
        self.answer_in_zone(names, &labels, kind).unwrap_or_else(forward)
    }

    /// Returns `None` if the name is not in the cluster zone.
    fn answer_in_zone(&self, names: &Names, labels: &[&str], kind: QueryType) -> Option<Answer> {
        if let Some(address) = parse_reverse_name(labels) {
            return self.answer_reverse(names, address, kind);
        }
        let domain: Vec<&str> = self.domain.split('.').collect();
        let below = labels.strip_suffix(domain.as_slice())?;
        if names.generation().is_none() {
            return Some(Answer::NotYet);
        }
        Some(match below {
            [] if kind == QueryType::Soa => Answer::with_records(vec![RecordData::Soa(self.authority(names))]),
            _ if kind == QueryType::Soa => Answer::with_records(Vec::new()),
            [] if kind == QueryType::Ns => self.name_servers(names),
            ["dns-version"] if kind == QueryType::Txt => Answer::with_records(vec![RecordData::Txt(SPEC_VERSION)]),
            [] | [_] | [_, _] if kind == QueryType::Txt => Answer::NoName,
            ["ns", "dns"] if kind != QueryType::Ptr => Answer::addresses(kind, names.servers()),
            [] | ["svc" | "pod"] => Answer::with_records(Vec::new()),
            [namespace, "svc" | "pod"] if names.has_namespace(namespace) => Answer::with_records(Vec::new()),
            [ignored @ .., label, namespace, "pod"] if ignored.len() <= 2 => {
                self.answer_for_pod(label, namespace, kind)
            }
            [host @ .., name, namespace, "svc"] => match names.service(namespace, name) {
                Some(service) => self.answer_for_service(service, &format!("{name}.{namespace}.svc"), host, kind),
                None => Answer::NoName,
            },
            _ => Answer::NoName,
        })
    }

    /// Returns the SOA data, which accompanies negative answers.
    pub fn authority(&self, names: &Names) -> SoaData {
        let serial = names.generation().unwrap_or_default() % (1 << 32);
        SoaData {
            server: self.server(),
            mailbox: format!("hostmaster.{}", self.domain),
            serial: u32::try_from(serial).expect("the serial was reduced modulo 2^32"),
        }
    }

    fn server(&self) -> String {
        format!("ns.dns.{}", self.domain)
    }

    fn name_servers(&self, names: &Names) -> Answer {
        let (namespace, name) = CLUSTER_DNS;
        let server = format!("{name}.{namespace}.svc.{}", self.domain);
        let additionals = names.servers().into_iter().map(|address| (server.clone(), address)).collect();
        Answer::Records { answers: vec![RecordData::Ns(server)], additionals }
    }

    fn answer_for_pod(&self, label: &str, namespace: &str, kind: QueryType) -> Answer {
        match parse_dashed_address(label) {
            Some(address) if kind == QueryType::Srv => {
                srv_records(&[Endpoint { address, port: 0 }], |_| format!("{label}.{namespace}.pod.{}", self.domain))
            }
            Some(address) => Answer::addresses(kind, [address]),
            None => Answer::NoName,
        }
    }

    /// Answers for a name under a Service. `below` holds the labels before the Service's name. A name without an
    /// address does not exist.
    fn answer_for_service(&self, service: &Service, name: &str, below: &[&str], kind: QueryType) -> Answer {
        let addresses: BTreeSet<IpAddr> = match (below, &service.target) {
            ([], Target::Name(other)) => return answer_for_external_name(other, kind),
            ([], Target::Endpoints) => service.endpoints(),
            ([], target) => target.addresses().into_iter().collect(),
            ([host], _) => service.resolve_host(host).into_iter().collect(),
            ([_, _], _) => srv_targets(service, below).iter().map(|target| target.address).collect(),
            _ => return Answer::NoName,
        };
        if addresses.is_empty() {
            return Answer::NoName;
        }
        if kind != QueryType::Srv {
            return Answer::addresses(kind, addresses);
        }
        let mut targets = srv_targets(service, below);
        targets.retain(|target| addresses.contains(&target.address));
        srv_records(&targets, |address| {
            if refers_to_endpoints(service, below) {
                format!("{}.{name}.{}", host_label(service, address), self.domain)
            } else {
                format!("{name}.{}", self.domain)
            }
        })
    }

    /// Answers a reverse lookup. An unused address in the cluster's ranges does not exist; any other unknown address
    /// yields `None`.
    fn answer_reverse(&self, names: &Names, address: IpAddr, kind: QueryType) -> Option<Answer> {
        let (explicit, generated): (Vec<_>, Vec<_>) = names
            .owners(address)
            .map(|(name, service)| self.ptr_name(name, service, address))
            .partition(|(explicit, _)| *explicit);
        // Explicit names take precedence over those generated from the address.
        let records = if explicit.is_empty() { generated } else { explicit };
        let is_cluster_address = self.contains(names, address);
        match (records.is_empty(), is_cluster_address, names.generation()) {
            (false, ..) if kind == QueryType::Ptr => {
                Some(Answer::with_records(records.into_iter().map(|(_, name)| RecordData::Ptr(name)).collect()))
            }
            (_, true, None) => Some(Answer::NotYet),
            (false, ..) | (_, true, _) if kind == QueryType::Soa => Some(Answer::with_records(Vec::new())),
            (_, true, Some(_)) => Some(Answer::NoName),
            (_, false, _) => None,
        }
    }

    fn contains(&self, names: &Names, address: IpAddr) -> bool {
        match address {
            IpAddr::V4(address) => self.pods.contains(address) || self.services.contains(address),
            IpAddr::V6(address) => names.ranges_v6().is_some_and(|ranges| ranges.contains(address)),
        }
    }

    /// Returns whether the address has an explicit name within this Service, and its PTR name.
    fn ptr_name(&self, name: &ServiceName, service: &Service, address: IpAddr) -> (bool, String) {
        let service_name = format!("{}.{}.svc.{}", name.name, name.namespace, self.domain);
        if service.target.addresses().contains(&address) {
            return (true, service_name);
        }
        (service.hostname(address).is_some(), format!("{}.{service_name}", host_label(service, address)))
    }
}

/// An IP address is not a valid external name.
fn answer_for_external_name(target: &str, kind: QueryType) -> Answer {
    match kind {
        _ if target.parse::<IpAddr>().is_ok() => Answer::NoName,
        QueryType::A | QueryType::Aaaa | QueryType::Cname => {
            Answer::with_records(vec![RecordData::Cname(target.trim_end_matches('.').to_owned())])
        }
        _ => Answer::with_records(Vec::new()),
    }
}

/// Whether the name with the labels `below` a Service stands for endpoints, rather than for cluster IPs.
fn refers_to_endpoints(service: &Service, below: &[&str]) -> bool {
    service.target == Target::Endpoints || below.len() == 1
}

/// Returns the addresses and port numbers behind the ports that the labels `below` a Service select.
fn srv_targets(service: &Service, below: &[&str]) -> Vec<Endpoint> {
    let ports = service.ports.iter().filter(|port| selects_port(below, port));
    if refers_to_endpoints(service, below) {
        return ports.flat_map(|port| &port.endpoints).copied().collect();
    }
    let cluster_ips = service.target.addresses();
    ports.flat_map(|port| cluster_ips.iter().map(|address| Endpoint { address: *address, port: port.port })).collect()
}

/// Only a pair of labels such as `_http._tcp` excludes ports. The underscores are optional, and a lone one matches all.
fn selects_port(below: &[&str], port: &Port) -> bool {
    let [name, protocol] = below else { return true };
    let is_match = |label: &str, value: &str| label == "_" || label.strip_prefix('_').unwrap_or(label) == value;
    is_match(name, &port.name) && is_match(protocol, port.protocol.lower_case())
}

/// Returns the SRV records for these targets, and the addresses of their names.
fn srv_records(targets: &[Endpoint], name_of: impl Fn(IpAddr) -> String) -> Answer {
    let weight = u16::try_from(TOTAL_SRV_WEIGHT / targets.len().max(1)).unwrap_or_default().max(1);
    let mut answers = Vec::new();
    let mut additionals = BTreeSet::new();
    let mut seen = BTreeSet::new();
    for &Endpoint { address, port } in targets {
        let target = name_of(address);
        additionals.insert((target.clone(), address));
        // A named dual-stack host gets only one record.
        if seen.insert((port, target.clone())) {
            answers.push(RecordData::Srv { weight, port, target });
        }
    }
    Answer::Records { answers, additionals: additionals.into_iter().collect() }
}

/// Returns an endpoint's label under its Service: its host name, or its address with dashes.
fn host_label(service: &Service, address: IpAddr) -> String {
    if let Some(hostname) = service.hostname(address) {
        return hostname.to_owned();
    }
    let dashed = address.to_string().replace(['.', ':'], "-");
    // A host name may not end with a dash.
    if dashed.ends_with('-') { dashed + "0" } else { dashed }
}

/// Parses a reverse lookup name such as `5.0.42.10.in-addr.arpa`, or its IPv6 form under `ip6.arpa`.
fn parse_reverse_name(labels: &[&str]) -> Option<IpAddr> {
    match labels {
        [d, c, b, a, "in-addr", "arpa"] => format!("{a}.{b}.{c}.{d}").parse().map(IpAddr::V4).ok(),
        [digits @ .., "ip6", "arpa"] if digits.len() == 32 => {
            let digit = |text: &&str| u128::from_str_radix(text, 16).ok().filter(|_| text.len() == 1);
            let bits = digits.iter().rev().try_fold(0_u128, |bits, text| Some((bits << 4) | digit(text)?))?;
            Some(Ipv6Addr::from_bits(bits).into())
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests;
