//! The ctnetlink messages that the agent uses: list all entries of a family, and delete one.
//!
//! Values are in network byte order. See `linux/netfilter/nfnetlink_conntrack.h`.

use std::net::IpAddr;

use xebec_model::networking::family::Family;
use xebec_node_plan::network::service::Endpoint;

use super::super::wire::{self, ACKNOWLEDGE, DUMP, REQUEST, attribute, attributes, nested};

const CONNTRACK: u16 = 1 << 8;
const GET: u16 = CONNTRACK | 1;
const DELETE: u16 = CONNTRACK | 2;

const TUPLE_ORIGINAL: u16 = 1;
const TUPLE_REPLY: u16 = 2;
const STATUS: u16 = 3;
const PROTOCOL_INFO: u16 = 4;
const ID: u16 = 12;
const ZONE: u16 = 18;
/// Attributes of a tuple.
const TUPLE_IP: u16 = 1;
const TUPLE_PROTOCOL: u16 = 2;
/// Nested attributes of a tuple: source and destination address (IPv4, IPv6), then protocol number and ports.
const IP_SOURCE: [u16; 2] = [1, 3];
const IP_DESTINATION: [u16; 2] = [2, 4];
const PROTOCOL_NUMBER: u16 = 1;
const PROTOCOL_SOURCE: u16 = 2;
const PROTOCOL_DESTINATION: u16 = 3;
const INFO_TCP: u16 = 1;
const TCP_STATE: u16 = 1;
const TIME_WAIT: u8 = 7;
const CLOSE: u8 = 8;
/// Status bits.
const SEEN_REPLY: u32 = 1 << 1;
const ASSURED: u32 = 1 << 2;

/// Whether an entry is still in use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    Open,
    /// A TCP connection that both sides have closed. The kernel keeps it for two minutes.
    Closed,
    /// A connection that was reset, which expires within seconds, or an answered datagram such as a DNS query, which the
    /// kernel evicts when it needs room.
    Expiring,
}

pub(super) fn phase(entry: &[u8]) -> Phase {
    let status = attribute(entry, STATUS).and_then(|status| wire::bytes_at(status, 0)).map_or(0, u32::from_be_bytes);
    match attribute(entry, PROTOCOL_INFO).and_then(|info| nested(info, INFO_TCP, TCP_STATE)) {
        Some([TIME_WAIT]) => Phase::Closed,
        Some([CLOSE]) => Phase::Expiring,
        None if status & (SEEN_REPLY | ASSURED) == SEEN_REPLY => Phase::Expiring,
        _ => Phase::Open,
    }
}

/// A UDP flow or a TCP connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Flow {
    /// The destination that the client sends to.
    pub(crate) service: Endpoint,
    /// The endpoint that receives the packets.
    pub(crate) endpoint: Endpoint,
    /// The attributes that identify the entry to the kernel.
    identity: Vec<u8>,
}

/// Builds a request to dump all entries.
pub(super) fn list(family: Family) -> Vec<u8> {
    message(GET, REQUEST | DUMP, family, &[])
}

/// Builds a request to delete this entry. Without an identity the kernel would delete all entries; a flow always has
/// one.
pub(super) fn delete(flow: &Flow) -> Vec<u8> {
    message(DELETE, REQUEST | ACKNOWLEDGE, Family::of(flow.endpoint.address), &flow.identity)
}

fn message(kind: u16, flags: u16, family: Family, attributes: &[u8]) -> Vec<u8> {
    let family = match family {
        Family::V4 => libc::AF_INET as u8,
        Family::V6 => libc::AF_INET6 as u8,
    };
    wire::message(kind, flags, [family, 0, 0, 0], attributes)
}

/// Parses an entry. Returns `None` if it is not UDP or is malformed.
pub(super) fn flow(entry: &[u8]) -> Option<Flow> {
    let protocol = nested(attribute(entry, TUPLE_ORIGINAL)?, TUPLE_PROTOCOL, PROTOCOL_NUMBER)?;
    if protocol == [libc::IPPROTO_UDP as u8] { connection(entry) } else { None }
}

/// Parses an entry of any protocol that has ports.
pub(super) fn connection(entry: &[u8]) -> Option<Flow> {
    let original = attribute(entry, TUPLE_ORIGINAL)?;
    let reply = attribute(entry, TUPLE_REPLY)?;
    let service = tuple_endpoint(original, IP_DESTINATION, PROTOCOL_DESTINATION)?;
    let endpoint = tuple_endpoint(reply, IP_SOURCE, PROTOCOL_SOURCE)?;
    let identity = attributes(entry).filter(|attribute| [TUPLE_ORIGINAL, ZONE, ID].contains(&attribute.kind));
    let identity = identity.flat_map(|attribute| attribute.encode()).collect();
    Some(Flow { service, endpoint, identity })
}

/// Returns the source address of an entry, for any protocol.
pub(super) fn client(entry: &[u8]) -> Option<IpAddr> {
    address(attribute(entry, TUPLE_ORIGINAL)?, IP_SOURCE)
}

fn address(tuple: &[u8], [v4, v6]: [u16; 2]) -> Option<IpAddr> {
    Some(match nested(tuple, TUPLE_IP, v4) {
        Some(address) => IpAddr::from(<[u8; 4]>::try_from(address).ok()?),
        None => IpAddr::from(<[u8; 16]>::try_from(nested(tuple, TUPLE_IP, v6)?).ok()?),
    })
}

/// Returns the source or destination of a tuple.
fn tuple_endpoint(tuple: &[u8], kinds: [u16; 2], port: u16) -> Option<Endpoint> {
    let address = address(tuple, kinds)?;
    let port = nested(tuple, TUPLE_PROTOCOL, port)?.try_into().ok()?;
    Some(Endpoint { address, port: u16::from_be_bytes(port) })
}

#[cfg(test)]
mod tests {
    use super::super::super::wire::{Message, encode, messages, nest};
    use super::*;

    fn tuple(kind: u16, protocol: u8, from: ([u8; 4], u16), to: ([u8; 4], u16)) -> Vec<u8> {
        let ip = [encode(IP_SOURCE[0], &from.0), encode(IP_DESTINATION[0], &to.0)];
        let protocol = [
            encode(PROTOCOL_NUMBER, &[protocol]),
            encode(PROTOCOL_SOURCE, &from.1.to_be_bytes()),
            encode(PROTOCOL_DESTINATION, &to.1.to_be_bytes()),
        ];
        nest(kind, &[nest(TUPLE_IP, &ip), nest(TUPLE_PROTOCOL, &protocol)])
    }

    /// An entry in which client 10.42.1.2:5000 sends to 10.43.0.10:53 and is served by `endpoint`.
    fn entry(protocol: u8, endpoint: ([u8; 4], u16)) -> Vec<u8> {
        let client = ([10, 42, 1, 2], 5000);
        [
            tuple(TUPLE_ORIGINAL, protocol, client, ([10, 43, 0, 10], 53)),
            tuple(TUPLE_REPLY, protocol, endpoint, client),
            encode(3, &[0, 0, 0, 8]),
            encode(ID, &[1, 2, 3, 4]),
        ]
        .concat()
    }

    #[test]
    fn entry_is_parsed_and_deleted_by_its_identity() {
        let entry = entry(17, ([10, 42, 1, 9], 5353));
        let flow = flow(&entry).unwrap();
        assert_eq!(flow.service, Endpoint { address: [10, 43, 0, 10].into(), port: 53 });
        assert_eq!(flow.endpoint, Endpoint { address: [10, 42, 1, 9].into(), port: 5353 });
        let request = delete(&flow);
        let Some(Message::Entry(sent)) = messages(&request).next() else { panic!("expected an entry message") };
        let sent: Vec<u16> = attributes(sent).map(|attribute| attribute.kind).collect();
        assert_eq!(sent, [TUPLE_ORIGINAL, ID]);
    }

    #[test]
    fn ipv6_entry_is_deleted_with_the_ipv6_family() {
        let ipv6 = |last: u8| [0xfd, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, last];
        let tuple = |kind: u16, from: [u8; 16], to: [u8; 16]| {
            let ip = [encode(IP_SOURCE[1], &from), encode(IP_DESTINATION[1], &to)];
            let ports = [encode(PROTOCOL_SOURCE, &[0, 53]), encode(PROTOCOL_DESTINATION, &[0, 53])];
            let protocol = [encode(PROTOCOL_NUMBER, &[17]), ports.concat()];
            nest(kind, &[nest(TUPLE_IP, &ip), nest(TUPLE_PROTOCOL, &protocol)])
        };
        let entry = [tuple(TUPLE_ORIGINAL, ipv6(1), ipv6(2)), tuple(TUPLE_REPLY, ipv6(3), ipv6(1))].concat();
        let flow = flow(&entry).unwrap();
        assert_eq!(flow.service, Endpoint { address: "fd00::2".parse().unwrap(), port: 53 });
        assert_eq!(flow.endpoint, Endpoint { address: "fd00::3".parse().unwrap(), port: 53 });
        assert_eq!(delete(&flow)[16], libc::AF_INET6 as u8, "the first byte after the header");
    }

    #[test]
    fn other_protocols_are_ignored() {
        assert_eq!(flow(&entry(6, ([10, 42, 1, 9], 5353))), None);
    }

    #[test]
    fn malformed_input_yields_no_flow_without_an_identity() {
        let good = entry(17, ([10, 42, 1, 9], 5353));
        for cut in 0..good.len() {
            assert_eq!(flow(&good[cut..]).filter(|flow| flow.identity.is_empty()), None);
        }
    }
}
