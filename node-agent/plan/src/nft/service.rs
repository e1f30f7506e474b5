//! A service, as far as the node's rules need to know it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use serde::{Deserialize, Serialize};
use xebec_api::family::Family;

use super::Hint;
use crate::policy::AddressRange;

/// Namespace and name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ServiceName {
    /// The namespace.
    pub namespace: String,
    /// The name.
    pub name: String,
}

impl ServiceName {
    /// What comes before all names of the namespace: those of others need not be looked at.
    pub(crate) fn first_of(namespace: &str) -> ServiceName {
        ServiceName { namespace: namespace.to_owned(), name: String::new() }
    }
}

/// A service's addresses, ports and endpoints, of both families.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Service {
    /// Absent for headless services, and for those of IPv6 only.
    pub cluster_ip: Option<Ipv4Addr>,
    /// The same of IPv6.
    pub cluster_ip_v6: Option<Ipv6Addr>,
    /// Which of the two it is known by.
    pub ipv6_first: bool,
    /// Seconds for which a client keeps its endpoint; 0 is none.
    pub affinity_seconds: u32,
    /// Who comes to the cluster address is led to endpoints of this node only.
    pub internal_local: bool,
    /// The same for who comes from outside of the cluster; the client's address is kept.
    pub external_local: bool,
    /// Another proxy leads clients to it, and no rule of this node.
    pub left_to_others: bool,
    /// Where load balancers ask whether this node has endpoints; 0 is nowhere.
    pub health_check_port: u16,
    /// Further addresses at which it answers.
    pub external: BTreeSet<IpAddr>,
    /// Those of them that are its load balancer's.
    pub balancer: BTreeSet<IpAddr>,
    /// Further addresses that nobody has given it: the node has them beside one that it was given.
    pub implied: BTreeSet<IpAddr>,
    /// Who may come to its load balancer's addresses, disjoint; empty: everybody. Those of one family let nobody of the other in.
    pub sources: Vec<AddressRange>,
    /// Further addresses and ports that another service has. [`super::Services`] sees to it.
    pub lost: BTreeSet<Claim>,
    /// Whose clients its endpoints are for.
    pub hints: BTreeSet<Hint>,
    /// By port, addresses of endpoints that are for clients elsewhere. [`super::Services`] sees to it.
    pub far: BTreeSet<(PortKey, IpAddr)>,
    /// Its ports.
    pub ports: Vec<Port>,
    /// By port, endpoints on their way out that still answer. Who finds no others is led to them.
    pub leaving: BTreeMap<PortKey, BTreeSet<Endpoint>>,
}

/// An address from outside, and a port there.
pub type Claim = (IpAddr, Protocol, u16);

/// One port of a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Port {
    /// May be empty when it is the only one.
    pub name: String,
    /// Its protocol.
    pub protocol: Protocol,
    /// The port at the service's address.
    pub port: u16,
    /// The port at every node's address; 0 is none.
    pub node_port: u16,
    /// Who answers.
    pub endpoints: BTreeSet<Endpoint>,
}

/// By what a service's ports are told apart: protocol and number.
pub type PortKey = (Protocol, u16);

impl Service {
    /// All but who answers.
    pub fn without_endpoints(&self) -> Service {
        let port = |port: &Port| Port { name: port.name.clone(), endpoints: BTreeSet::new(), ..*port };
        Service {
            ports: self.ports.iter().map(port).collect(),
            external: self.external.clone(),
            balancer: self.balancer.clone(),
            implied: self.implied.clone(),
            sources: self.sources.clone(),
            lost: self.lost.clone(),
            hints: BTreeSet::new(),
            far: BTreeSet::new(),
            leaving: BTreeMap::new(),
            ..*self
        }
    }

    /// Its cluster address of that family.
    pub fn address(&self, family: Family) -> Option<IpAddr> {
        match family {
            Family::V4 => self.cluster_ip.map(IpAddr::V4),
            Family::V6 => self.cluster_ip_v6.map(IpAddr::V6),
        }
    }

    /// The cluster address by which it is known.
    pub fn first_address(&self) -> Option<IpAddr> {
        let first = if self.ipv6_first { Family::V6 } else { Family::V4 };
        self.address(first).or_else(|| self.address(first.other()))
    }

    /// Whether there are rules of that family for it: where it has a cluster address, and of IPv4 if it has none at all.
    pub(super) fn is_of(&self, family: Family) -> bool {
        self.address(family).is_some() || (family == Family::V4 && self.cluster_ip_v6.is_none())
    }

    /// All further addresses with all ports.
    pub(super) fn claims(&self) -> BTreeSet<Claim> {
        let of = |address: IpAddr| self.ports.iter().map(move |port| (address, port.protocol, port.port));
        self.external.iter().copied().flat_map(of).collect()
    }
}

impl Port {
    /// Tells it from the service's other ports.
    pub fn key(&self) -> PortKey {
        (self.protocol, self.port)
    }
}

/// An address and port that answers for a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Endpoint {
    /// The address.
    pub address: IpAddr,
    /// The port.
    pub port: u16,
}

/// A transport protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Protocol {
    /// TCP
    Tcp,
    /// UDP
    Udp,
    /// SCTP
    Sctp,
}

impl Protocol {
    /// Each has sets of its own where these have ranges. For `meta l4proto` in the key of such a set, nft 1.0.6 asks the kernel to turn
    /// the byte order of one byte, which Linux 7.3 refuses.
    pub(crate) const ALL: [Protocol; 3] = [Protocol::Tcp, Protocol::Udp, Protocol::Sctp];

    /// By its name in the API, where an empty one means TCP.
    pub fn parse(name: &str) -> Option<Protocol> {
        match name {
            "TCP" | "" => Some(Protocol::Tcp),
            "UDP" => Some(Protocol::Udp),
            "SCTP" => Some(Protocol::Sctp),
            _ => None,
        }
    }

    /// nft's name for it, and that of service variables.
    pub fn lower_case(self) -> &'static str {
        match self {
            Protocol::Tcp => "tcp",
            Protocol::Udp => "udp",
            Protocol::Sctp => "sctp",
        }
    }
}

impl fmt::Display for Protocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.lower_case())
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} . {}", self.address, self.port)
    }
}
