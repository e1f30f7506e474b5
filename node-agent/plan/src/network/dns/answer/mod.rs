//! Computes the answer to a DNS query.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv6Addr};

use ipnetwork::Ipv4Network;
use xebec_corefile::Upstream;

use super::names::Names;
use super::service::{Service, Target, parse_dashed_address};
use crate::network::service::{Port, ServiceName};

/// The version of the Kubernetes DNS specification that is implemented.
const SPEC_VERSION: &str = "1.1.0";
/// The weights of the SRV records in one answer add up to about this.
const TOTAL_SRV_WEIGHT: usize = 100;

/// The record type of a query. Cluster names have no records of other types.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum QueryType {
    /// IPv4 addresses. Also used for ANY queries.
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

    /// Answers for a name with a single record, of type `record_type`.
    fn single_record(record_type: QueryType, kind: QueryType, data: RecordData) -> Answer {
        Answer::with_records(if record_type == kind { vec![data] } else { Vec::new() })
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
            [] => Answer::single_record(QueryType::Ns, kind, RecordData::Ns(self.server())),
            ["dns-version"] => Answer::single_record(QueryType::Txt, kind, RecordData::Txt(SPEC_VERSION)),
            ["ns", "dns"] => Answer::addresses(kind, names.servers()),
            ["dns" | "svc" | "pod"] | [_, "pod"] => Answer::with_records(Vec::new()),
            [namespace, "svc"] if names.has_namespace(namespace) => Answer::with_records(Vec::new()),
            [address, _, "pod"] => {
                parse_dashed_address(address).map_or(Answer::NoName, |address| Answer::addresses(kind, [address]))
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

    /// Answers for a name under a Service. `below` holds the labels before the Service's name.
    fn answer_for_service(&self, service: &Service, name: &str, below: &[&str], kind: QueryType) -> Answer {
        match below {
            [] => self.answer_for_service_name(service, name, kind),
            [protocol] if protocol.starts_with('_') => match ports(service, None, protocol).next() {
                Some(_) => Answer::with_records(Vec::new()),
                None => Answer::NoName,
            },
            [host] => match service.resolve_host(host) {
                none if none.is_empty() => Answer::NoName,
                addresses => Answer::addresses(kind, addresses),
            },
            [port, protocol] => match ports(service, Some(*port), protocol).collect::<Vec<_>>() {
                none if none.is_empty() => Answer::NoName,
                ports if kind == QueryType::Srv => self.srv_records(service, name, ports.into_iter()),
                _ => Answer::with_records(Vec::new()),
            },
            _ => Answer::NoName,
        }
    }

    fn answer_for_service_name(&self, service: &Service, name: &str, kind: QueryType) -> Answer {
        match &service.target {
            Target::Name(other) => {
                Answer::with_records(vec![RecordData::Cname(other.trim_end_matches('.').to_owned())])
            }
            _ if kind == QueryType::Srv => self.srv_records(service, name, service.ports.iter()),
            Target::Endpoints => Answer::addresses(kind, service.endpoints()),
            target => Answer::addresses(kind, target.addresses()),
        }
    }

    /// Returns the SRV records for these ports of a Service, and the addresses of their targets.
    fn srv_records<'a>(&self, service: &Service, name: &str, ports: impl Iterator<Item = &'a Port>) -> Answer {
        let name = format!("{name}.{}", self.domain);
        let cluster_ips = service.target.addresses();
        let targets: Vec<(u16, String, Vec<IpAddr>)> = if cluster_ips.is_empty() {
            let endpoints = ports.flat_map(|port| &port.endpoints);
            let host = |address| format!("{}.{name}", host_label(service, address));
            endpoints.map(|endpoint| (endpoint.port, host(endpoint.address), vec![endpoint.address])).collect()
        } else {
            ports.map(|port| (port.port, name.clone(), cluster_ips.clone())).collect()
        };
        let hosts = targets.iter().flat_map(|(_, target, target_addresses)| {
            target_addresses.iter().map(move |address| (target.clone(), *address))
        });
        let additionals: BTreeSet<(String, IpAddr)> = hosts.collect();
        // A named dual-stack host gets only one record.
        let mut seen = BTreeSet::new();
        let answers = targets.into_iter().map(|(port, target, _)| (port, target));
        let answers: Vec<(u16, String)> = answers.filter(|target| seen.insert(target.clone())).collect();
        let weight = u16::try_from(TOTAL_SRV_WEIGHT / answers.len().max(1)).unwrap_or_default().max(1);
        let answers = answers.into_iter().map(|(port, target)| RecordData::Srv { weight, port, target }).collect();
        Answer::Records { answers, additionals: additionals.into_iter().collect() }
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
            (false, ..) => Some(Answer::with_records(Vec::new())),
            (true, true, None) => Some(Answer::NotYet),
            (true, true, Some(_)) => Some(Answer::NoName),
            (true, false, _) => None,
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

/// Returns the named ports that match a protocol label such as `_tcp` and an optional port label such as `_http`.
fn ports<'a>(service: &'a Service, name: Option<&'a str>, protocol: &'a str) -> impl Iterator<Item = &'a Port> {
    let is_match = move |port: &&Port| {
        let named = name.is_none_or(|name| name.strip_prefix('_') == Some(port.name.as_str()));
        named && !port.name.is_empty() && protocol.strip_prefix('_') == Some(port.protocol.lower_case())
    };
    service.ports.iter().filter(is_match)
}

/// Returns an endpoint's label under its Service: its host name, or its address with dashes.
fn host_label(service: &Service, address: IpAddr) -> String {
    service.hostname(address).map_or_else(|| address.to_string().replace(['.', ':'], "-"), str::to_owned)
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
