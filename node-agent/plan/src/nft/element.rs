//! Elements of the maps and sets, and the chains they lead to, as nft writes them.

use std::fmt;
use std::net::IpAddr;

use xebec_api::family::Family;

use super::{Endpoint, HostPort, MARK_BASE, OUTSIDE, Protocol};
use crate::policy::AddressRange;

/// What tells a client of a service from others.
const CLIENT: &str = "ip saddr . ip daddr . meta l4proto . th dport";

/// Where traffic for a service arrives.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Destination {
    /// At the service's own address.
    Vip,
    /// At a node's address.
    Node,
}

/// A chain that picks one of `count` endpoints.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Balancer {
    /// Which map it looks in.
    pub destination: Destination,
    /// Among how many.
    pub count: u32,
    /// For how many seconds a client keeps its choice; 0 is not at all.
    pub affinity_seconds: u32,
    /// Whether it is for clients from outside, who keep their addresses.
    pub is_outside: bool,
}

/// One element. The order groups them by map.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Element {
    /// Traffic to a service's address goes to that chain.
    Service {
        /// The service's address.
        vip: IpAddr,
        /// Of the port.
        protocol: Protocol,
        /// The port.
        port: u16,
        /// Where it goes.
        balancer: Balancer,
    },
    /// Traffic to a node's port goes to that chain.
    NodePort {
        /// Of the port.
        protocol: Protocol,
        /// The port.
        port: u16,
        /// Where it goes.
        balancer: Balancer,
    },
    /// The same for who comes from outside to a service that leads them to endpoints of this node only. Without any they are left to
    /// find another node.
    OutsideService {
        /// The service's address.
        vip: IpAddr,
        /// Of the port.
        protocol: Protocol,
        /// The port.
        port: u16,
        /// Where it goes.
        balancer: Option<Balancer>,
    },
    /// The same for a node port.
    OutsidePort {
        /// Of the port.
        protocol: Protocol,
        /// The port.
        port: u16,
        /// Where it goes.
        balancer: Option<Balancer>,
    },
    /// An address and port that not everybody may come to.
    Guarded {
        /// The address.
        vip: IpAddr,
        /// Of the port.
        protocol: Protocol,
        /// The port.
        port: u16,
    },
    /// Who may.
    Source {
        /// The address.
        vip: IpAddr,
        /// Of the port.
        protocol: Protocol,
        /// The port.
        port: u16,
        /// The clients' addresses.
        clients: AddressRange,
    },
    /// One endpoint of a service's port.
    Endpoint {
        /// The service's address.
        vip: IpAddr,
        /// Of the port.
        protocol: Protocol,
        /// The port.
        port: u16,
        /// Its slot; for sticky clients its number.
        index: u32,
        /// The endpoint.
        to: Endpoint,
    },
    /// The same for a node port.
    NodeEndpoint {
        /// Of the port.
        protocol: Protocol,
        /// The node port.
        port: u16,
        /// Its slot; for sticky clients its number.
        index: u32,
        /// The endpoint.
        to: Endpoint,
    },
    /// Who chooses this slot is to remember that number.
    Choice {
        /// The service's address; absent for a node port.
        vip: Option<IpAddr>,
        /// Of the port.
        protocol: Protocol,
        /// The port.
        port: u16,
        /// The slot.
        slot: u32,
        /// The number of the endpoint there.
        number: u32,
    },
    /// A node port whose service has no endpoints.
    RejectedPort {
        /// Of the port.
        protocol: Protocol,
        /// The node port.
        port: u16,
    },
    /// An endpoint on this node, which may talk to itself through its service.
    Hairpin(IpAddr),
    /// An address from which another node sends.
    Node(IpAddr),
    /// A port of this node that leads to a pod on it.
    HostPort(HostPort),
    /// Where such a port leads.
    HostEndpoint {
        /// Of the port.
        protocol: Protocol,
        /// The pod's address and port.
        to: Endpoint,
    },
}

impl Element {
    /// The map or set it is in.
    pub fn container(&self) -> &'static str {
        match self {
            Element::Service { .. } => "services",
            Element::NodePort { .. } => "node-ports",
            Element::OutsideService { .. } => "outside-services",
            Element::OutsidePort { .. } => "outside-ports",
            Element::Guarded { .. } => "guarded",
            Element::Source { protocol: Protocol::Tcp, .. } => "tcp-sources",
            Element::Source { protocol: Protocol::Udp, .. } => "udp-sources",
            Element::Source { protocol: Protocol::Sctp, .. } => "sctp-sources",
            Element::Endpoint { .. } => "endpoints",
            Element::NodeEndpoint { .. } => "node-endpoints",
            Element::Choice { vip: Some(_), .. } => "choices",
            Element::Choice { vip: None, .. } => "node-choices",
            Element::RejectedPort { .. } => "rejected-ports",
            Element::Hairpin(_) => "hairpin",
            Element::Node(_) => "nodes",
            Element::HostPort(HostPort { address: None, .. }) => "host-ports",
            Element::HostPort(_) => "host-ports-at",
            Element::HostEndpoint { .. } => "host-endpoints",
        }
    }

    /// Its key.
    pub fn key(&self) -> String {
        match self {
            Element::Service { vip, protocol, port, .. }
            | Element::OutsideService { vip, protocol, port, .. }
            | Element::Guarded { vip, protocol, port } => format!("{vip} . {protocol} . {port}"),
            Element::Source { vip, port, clients, .. } => format!("{vip} . {port} . {clients}"),
            Element::NodePort { protocol, port, .. }
            | Element::OutsidePort { protocol, port, .. }
            | Element::RejectedPort { protocol, port } => format!("{protocol} . {port}"),
            Element::Endpoint { vip, protocol, port, index, .. } => {
                format!("{vip} . {protocol} . {port} . {:#010x}", MARK_BASE + index)
            }
            Element::NodeEndpoint { protocol, port, index, .. } => {
                format!("{protocol} . {port} . {:#010x}", MARK_BASE + index)
            }
            Element::Choice { vip, protocol, port, slot, .. } => {
                let vip = vip.map(|vip| format!("{vip} . ")).unwrap_or_default();
                format!("{vip}{protocol} . {port} . {:#010x}", MARK_BASE + slot)
            }
            Element::Hairpin(address) => format!("{address} . {address}"),
            Element::Node(address) => address.to_string(),
            Element::HostPort(HostPort { address: None, protocol, port, .. }) => format!("{protocol} . {port}"),
            Element::HostPort(HostPort { address: Some(address), protocol, port, .. }) => {
                format!("{address} . {protocol} . {port}")
            }
            Element::HostEndpoint { protocol, to } => format!("{} . {protocol} . {}", to.address, to.port),
        }
    }

    /// Key and value.
    pub fn entry(&self) -> String {
        let key = self.key();
        match self {
            Element::Service { balancer, .. } | Element::NodePort { balancer, .. } => {
                format!("{key} : goto {balancer}")
            }
            Element::OutsideService { balancer, .. } | Element::OutsidePort { balancer, .. } => match balancer {
                Some(balancer) => format!("{key} : goto {balancer}"),
                None => format!("{key} : drop"),
            },
            Element::Endpoint { to, .. } | Element::NodeEndpoint { to, .. } => format!("{key} : {to}"),
            Element::Choice { number, .. } => format!("{key} : {:#010x}", MARK_BASE + number),
            Element::HostPort(HostPort { to, .. }) => format!("{key} : {to}"),
            Element::RejectedPort { .. }
            | Element::Guarded { .. }
            | Element::Source { .. }
            | Element::Hairpin(_)
            | Element::Node(_)
            | Element::HostEndpoint { .. } => key,
        }
    }

    /// The chain it leads to.
    pub fn balancer(&self) -> Option<Balancer> {
        match self {
            Element::Service { balancer, .. } | Element::NodePort { balancer, .. } => Some(*balancer),
            Element::OutsideService { balancer, .. } | Element::OutsidePort { balancer, .. } => *balancer,
            _ => None,
        }
    }
}

impl fmt::Display for Balancer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let destination = match self.destination {
            Destination::Vip => "vip",
            Destination::Node => "node",
        };
        write!(f, "{destination}-{}{}", self.count, if self.is_outside { "-outside" } else { "" })?;
        if self.affinity_seconds > 0 { write!(f, "-sticky-{}", self.affinity_seconds) } else { Ok(()) }
    }
}

impl Balancer {
    /// The chain's rules.
    pub fn rules(&self, family: Family) -> Vec<String> {
        let (key, endpoints, choices) = match self.destination {
            Destination::Vip => ("ip daddr . meta l4proto . th dport", "endpoints", "choices"),
            Destination::Node => ("meta l4proto . th dport", "node-endpoints", "node-choices"),
        };
        let first = MARK_BASE + if self.is_outside { OUTSIDE } else { 0 };
        let choice = format!("meta mark set numgen random mod {} offset {first:#010x}", self.count);
        let dnat = format!("dnat ip to {key} . meta mark map @{endpoints}");
        if self.affinity_seconds == 0 {
            return vec![format!("{choice} {dnat}")];
        }
        let (client, recall) = recall(family);
        let keep = format!("update @affinity {{ {client} timeout {}s : meta mark }}", self.affinity_seconds);
        let anew = format!("delete @affinity {{ {client} : meta mark }} {choice} meta mark set {key} . meta mark");
        let lead = [
            format!("meta mark & 0xffff0000 == {first:#010x} {keep} {dnat}"),
            format!("{anew} map @{choices}"),
            keep,
            dnat,
        ];
        recall.into_iter().chain(lead).collect()
    }
}

/// By what a sticky chain knows a client, and how it first looks for the client's choice. The lookup's rule ends where there is none, which
/// leaves the mark outside of our range.
///
/// Who has chosen an endpoint that is there is led to it by the next rule, which ends where it is not. Then a new choice is made. The old
/// one is forgotten before, for `update` would keep it. Keeping the new one has a rule of its own, which ends when the map is full: the
/// client is served all the same.
///
/// Two addresses of IPv6 are longer than a key may be under which nft keeps something, so there choices are kept under the clients' hashes.
fn recall(family: Family) -> (String, [String; 2]) {
    match family {
        Family::V4 => {
            (CLIENT.to_owned(), ["meta mark set 0".to_owned(), format!("meta mark set {CLIENT} map @affinity")])
        }
        Family::V6 => {
            let hash = format!("jhash {CLIENT} mod 0xffffffff seed {MARK_BASE:#010x}");
            let look = [format!("meta mark set {hash}"), "meta mark set meta mark map @affinity".to_owned()];
            (hash, look)
        }
    }
}
