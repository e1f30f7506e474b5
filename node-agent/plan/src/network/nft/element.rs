//! The elements of the nftables maps and sets, and the load-balancing chains that they refer to, in nft syntax.

use std::fmt;
use std::net::IpAddr;

use xebec_model::networking::family::Family;

use super::{EXTERNAL_MARK_OFFSET, HostPort, MARK_BASE};
use crate::network::addresses::AddressRange;
use crate::network::service::{Endpoint, Protocol};

/// The key that identifies a client of a Service port for session affinity.
const AFFINITY_KEY: &str = "ip saddr . ip daddr . meta l4proto . th dport";

/// Where traffic for a Service arrives.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Destination {
    /// At an IP address of the Service.
    Vip,
    /// At a node port.
    Node,
}

/// A chain that picks one of `count` endpoints.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct BalancerChain {
    /// Selects the endpoint map.
    pub destination: Destination,
    pub count: u32,
    /// The session affinity timeout in seconds; 0 disables affinity.
    pub affinity_seconds: u32,
    /// Whether the chain is for external clients, whose source address is preserved.
    pub is_outside: bool,
}

/// An element of a map or set. The ordering groups elements by map.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Element {
    /// Sends traffic for a Service IP and port to a load-balancing chain.
    Service { vip: IpAddr, protocol: Protocol, port: u16, balancer: BalancerChain },
    /// Sends traffic for a node port to a load-balancing chain.
    NodePort { protocol: Protocol, port: u16, balancer: BalancerChain },
    /// Like `Service`, for external clients with `externalTrafficPolicy: Local`. Without local endpoints the traffic is
    /// dropped, so that clients try another node.
    OutsideService { vip: IpAddr, protocol: Protocol, port: u16, balancer: Option<BalancerChain> },
    /// Like `OutsideService`, for a node port.
    OutsidePort { protocol: Protocol, port: u16, balancer: Option<BalancerChain> },
    /// An address and port that is restricted by `loadBalancerSourceRanges`.
    Guarded { vip: IpAddr, protocol: Protocol, port: u16 },
    /// A source range that may reach a restricted address and port.
    Source {
        vip: IpAddr,
        protocol: Protocol,
        port: u16,
        /// The allowed client addresses.
        clients: AddressRange,
    },
    /// One endpoint of a Service port.
    Endpoint {
        vip: IpAddr,
        protocol: Protocol,
        port: u16,
        /// The endpoint's slot or, with session affinity, its stable number.
        index: u32,
        to: Endpoint,
    },
    /// Like `Endpoint`, for a node port.
    NodeEndpoint {
        protocol: Protocol,
        port: u16,
        /// The endpoint's slot or, with session affinity, its stable number.
        index: u32,
        to: Endpoint,
    },
    /// Maps a randomly chosen slot to the stable endpoint number that session affinity records.
    Choice {
        /// The Service IP; `None` for a node port.
        vip: Option<IpAddr>,
        protocol: Protocol,
        port: u16,
        slot: u32,
        /// The stable number of the endpoint in that slot.
        number: u32,
    },
    /// A node port whose Service has no endpoints.
    RejectedPort { protocol: Protocol, port: u16 },
    /// A local endpoint, which may reach itself through its Service.
    Hairpin(IpAddr),
    /// A source address of another node.
    Node(IpAddr),
    /// A host port that is forwarded to a local pod.
    HostPort(HostPort),
    /// The target of a host port.
    HostEndpoint {
        protocol: Protocol,
        /// The pod's address and port.
        to: Endpoint,
    },
}

impl Element {
    /// Returns the name of the element's map or set.
    pub fn set_name(&self) -> &'static str {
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

    /// Returns the element in nft syntax: its key and, in a map, its value.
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

    /// Returns the chain that the element refers to, if any.
    pub fn balancer(&self) -> Option<BalancerChain> {
        match self {
            Element::Service { balancer, .. } | Element::NodePort { balancer, .. } => Some(*balancer),
            Element::OutsideService { balancer, .. } | Element::OutsidePort { balancer, .. } => *balancer,
            _ => None,
        }
    }
}

impl fmt::Display for BalancerChain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let destination = match self.destination {
            Destination::Vip => "vip",
            Destination::Node => "node",
        };
        write!(f, "{destination}-{}{}", self.count, if self.is_outside { "-outside" } else { "" })?;
        if self.affinity_seconds > 0 { write!(f, "-sticky-{}", self.affinity_seconds) } else { Ok(()) }
    }
}

impl BalancerChain {
    /// Returns the chain's rules.
    pub fn rules(&self, family: Family) -> Vec<String> {
        let (key, endpoints, choices) = match self.destination {
            Destination::Vip => ("ip daddr . meta l4proto . th dport", "endpoints", "choices"),
            Destination::Node => ("meta l4proto . th dport", "node-endpoints", "node-choices"),
        };
        let first = MARK_BASE + if self.is_outside { EXTERNAL_MARK_OFFSET } else { 0 };
        let choice = format!("meta mark set numgen random mod {} offset {first:#010x}", self.count);
        let dnat = format!("dnat ip to {key} . meta mark map @{endpoints}");
        if self.affinity_seconds == 0 {
            return vec![format!("{choice} {dnat}")];
        }
        let (client, affinity_lookup) = affinity_lookup(family);
        let store_affinity = format!("update @affinity {{ {client} timeout {}s : meta mark }}", self.affinity_seconds);
        let rechoose = format!("delete @affinity {{ {client} : meta mark }} {choice} meta mark set {key} . meta mark");
        let dispatch = [
            format!("meta mark & 0xffff0000 == {first:#010x} {store_affinity} {dnat}"),
            format!("{rechoose} map @{choices}"),
            store_affinity,
            dnat,
        ];
        affinity_lookup.into_iter().chain(dispatch).collect()
    }
}

/// Returns the affinity key of a client and the rules that look up its previous choice. If there is none, the lookup
/// rule ends early and leaves the mark outside our range.
///
/// The next rule in the chain sends the client to its previous endpoint, and ends early if that no longer exists. A new
/// endpoint is then chosen. The old entry is deleted first, because `update` would retain its value. The new entry is
/// stored by a separate rule, so that the client is still served when the map is full.
///
/// Two IPv6 addresses exceed nft's key size for dynamic entries, so for IPv6 the key is a hash of the client.
fn affinity_lookup(family: Family) -> (String, [String; 2]) {
    match family {
        Family::V4 => (
            AFFINITY_KEY.to_owned(),
            ["meta mark set 0".to_owned(), format!("meta mark set {AFFINITY_KEY} map @affinity")],
        ),
        Family::V6 => {
            let hash = format!("jhash {AFFINITY_KEY} mod 0xffffffff seed {MARK_BASE:#010x}");
            let lookup = [format!("meta mark set {hash}"), "meta mark set meta mark map @affinity".to_owned()];
            (hash, lookup)
        }
    }
}
