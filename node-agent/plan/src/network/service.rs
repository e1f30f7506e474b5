//! The fields of a Service that the node's rules need.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use serde::{Deserialize, Serialize};
use xebec_model::networking::family::Family;

use crate::network::addresses::AddressRange;

/// The namespace and name of a Service.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ServiceName {
    pub namespace: String,
    pub name: String,
}

impl ServiceName {
    /// Returns the smallest name in a namespace, as the lower bound of a range lookup.
    pub(crate) fn first_of(namespace: &str) -> ServiceName {
        ServiceName { namespace: namespace.to_owned(), name: String::new() }
    }
}

/// A Service's addresses, ports and endpoints, for both IP families.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Service {
    /// The IPv4 cluster IP. `None` for headless and IPv6-only Services.
    pub cluster_ip: Option<Ipv4Addr>,
    /// The IPv6 cluster IP.
    pub cluster_ip_v6: Option<Ipv6Addr>,
    /// Whether IPv6 is the primary family.
    pub ipv6_first: bool,
    /// The session affinity timeout in seconds; 0 disables affinity.
    pub affinity_seconds: u32,
    /// `internalTrafficPolicy: Local`: traffic to the cluster IP goes only to endpoints on this node.
    pub internal_local: bool,
    /// `externalTrafficPolicy: Local`: external traffic goes only to endpoints on this node, and the client address is
    /// preserved.
    pub external_local: bool,
    /// Whether another proxy implements the Service, so that this node has no rules for it.
    pub left_to_others: bool,
    /// The `healthCheckNodePort`, on which load balancers check for local endpoints; 0 if there is none.
    pub health_check_port: u16,
    /// External and load balancer IPs.
    pub external: BTreeSet<IpAddr>,
    /// The load balancer IPs among `external`.
    pub balancer: BTreeSet<IpAddr>,
    /// Additional addresses that were not assigned to the Service, but that the node has alongside an assigned one.
    pub implied: BTreeSet<IpAddr>,
    /// The disjoint `loadBalancerSourceRanges`; empty allows all clients. Ranges of only one family block all clients
    /// of the other.
    pub sources: Vec<AddressRange>,
    /// External addresses and ports that this Service requests, but that are assigned to another Service. Maintained by
    /// `nft::Services`.
    pub lost: BTreeSet<ExternalPort>,
    /// The topology hints of its endpoints.
    pub hints: BTreeSet<Hint>,
    /// By port, the endpoint addresses that hints assign to other nodes or zones. Maintained by `nft::Services`.
    pub far: BTreeSet<(PortKey, IpAddr)>,
    pub ports: Vec<Port>,
    /// By port, the endpoints that are terminating but still serving. They are used only if no endpoint is ready.
    pub leaving: BTreeMap<PortKey, BTreeSet<Endpoint>>,
}

/// An external address, protocol and port that a Service claims.
pub type ExternalPort = (IpAddr, Protocol, u16);

/// One port of a Service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Port {
    /// May be empty if the Service has only one port.
    pub name: String,
    pub protocol: Protocol,
    /// The port on the Service's addresses.
    pub port: u16,
    /// The node port; 0 if there is none.
    pub node_port: u16,
    /// The ready endpoints.
    pub endpoints: BTreeSet<Endpoint>,
}

/// Identifies a port within a Service by protocol and number.
pub type PortKey = (Protocol, u16);

impl Service {
    /// Returns a copy without endpoints and the state derived from them.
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

    /// Returns the cluster IP of this family.
    pub fn address(&self, family: Family) -> Option<IpAddr> {
        match family {
            Family::V4 => self.cluster_ip.map(IpAddr::V4),
            Family::V6 => self.cluster_ip_v6.map(IpAddr::V6),
        }
    }

    /// Returns the primary cluster IP.
    pub fn primary_address(&self) -> Option<IpAddr> {
        let first = if self.ipv6_first { Family::V6 } else { Family::V4 };
        self.address(first).or_else(|| self.address(first.other()))
    }

    /// Whether the Service has rules for this family: it has a cluster IP of that family, or none at all and the family
    /// is IPv4.
    pub(super) fn has_family(&self, family: Family) -> bool {
        self.address(family).is_some() || (family == Family::V4 && self.cluster_ip_v6.is_none())
    }

    /// Returns every combination of external address and port.
    pub(super) fn claims(&self) -> BTreeSet<ExternalPort> {
        let claims_at = |address: IpAddr| self.ports.iter().map(move |port| (address, port.protocol, port.port));
        self.external.iter().copied().flat_map(claims_at).collect()
    }
}

impl Port {
    /// Returns the key that identifies the port within its Service.
    pub fn key(&self) -> PortKey {
        (self.protocol, self.port)
    }
}

/// The address and port of a Service endpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Endpoint {
    pub address: IpAddr,
    pub port: u16,
}

/// A transport protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Protocol {
    Tcp,
    Udp,
    Sctp,
}

impl Protocol {
    /// Interval sets exist once per protocol. With `meta l4proto` in the key of such a set, nft 1.0.6 requests a byte
    /// order conversion of a single byte, which Linux 7.3 rejects.
    pub(crate) const ALL: [Protocol; 3] = [Protocol::Tcp, Protocol::Udp, Protocol::Sctp];

    /// Parses the API name. The empty string means TCP.
    pub fn parse(name: &str) -> Option<Protocol> {
        match name {
            "TCP" | "" => Some(Protocol::Tcp),
            "UDP" => Some(Protocol::Udp),
            "SCTP" => Some(Protocol::Sctp),
            _ => None,
        }
    }

    /// Returns the name used by nft and in Service environment variables.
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

/// The clients that an endpoint is hinted for.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum HintTarget {
    /// Clients on a node.
    Node(String),
    /// Clients in a zone.
    Zone(String),
}

/// A topology hint. An endpoint may have several.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Hint {
    /// The endpoint's address.
    pub address: IpAddr,
    pub audience: HintTarget,
}

/// The endpoints that were added to or removed from one port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EndpointsChange {
    pub port: String,
    pub protocol: Protocol,
    pub added: BTreeSet<Endpoint>,
    pub removed: BTreeSet<Endpoint>,
}

impl EndpointsChange {
    pub(super) fn applies_to(&self, port: &Port) -> bool {
        (&port.name, port.protocol) == (&self.port, self.protocol)
    }

    /// Applies the change. Returns `false` and changes nothing if an endpoint was already added or removed.
    pub(super) fn apply(&self, endpoints: &mut BTreeSet<Endpoint>) -> bool {
        let is_consistent = self.removed.is_subset(endpoints) && self.added.is_disjoint(endpoints);
        if is_consistent {
            for endpoint in &self.removed {
                endpoints.remove(endpoint);
            }
            endpoints.extend(&self.added);
        }
        is_consistent
    }
}
