//! The numbers in nftables' netlink messages, and the requests that list objects. Values are in network byte order.
//! See `linux/netfilter/nf_tables.h`.

use std::io;

use nix::sys::socket::SockProtocol;

use crate::netlink::raw_socket::RawNetlinkSocket;
use crate::netlink::wire::{DUMP, REQUEST, attribute, attributes, bytes_at, message, text};

pub(super) const SUBSYSTEM: u8 = 10;
const NFTABLES: u16 = (SUBSYSTEM as u16) << 8;
pub(super) const GET_TABLE: u16 = NFTABLES | 1;
pub(super) const GET_CHAIN: u16 = NFTABLES | 4;
pub(super) const NEW_RULE: u16 = NFTABLES | 6;
pub(super) const GET_RULE: u16 = NFTABLES | 7;
pub(super) const DELETE_RULE: u16 = NFTABLES | 8;
pub(super) const GET_SET: u16 = NFTABLES | 10;
pub(super) const GET_ELEMENT: u16 = NFTABLES | 13;
pub(super) const GET_GENERATION: u16 = NFTABLES | 16;

/// The attribute with the table name, in every kind of object.
pub(super) const TABLE: u16 = 1;
/// The attribute with the set name, in sets and in lists of their elements.
pub(super) const SET: u16 = 2;
pub(super) const ELEMENTS: u16 = 3;
pub(super) const CHAIN_NAME: u16 = 3;
pub(super) const CHAIN_POLICY: u16 = 5;
pub(super) const RULE_CHAIN: u16 = 2;
pub(super) const RULE_HANDLE: u16 = 3;
pub(super) const RULE_EXPRESSIONS: u16 = 4;
pub(super) const RULE_USER_DATA: u16 = 7;
/// The type of a comment in a rule's user data.
pub(super) const COMMENT: u8 = 0;
pub(super) const EXPRESSION_NAME: u16 = 1;
pub(super) const EXPRESSION_DATA: u16 = 2;
/// Attributes of an iptables match or target.
pub(super) const EXTENSION_NAME: u16 = 1;
pub(super) const EXTENSION_INFO: u16 = 3;
pub(super) const IMMEDIATE_DATA: u16 = 2;
pub(super) const VERDICT: u16 = 2;
pub(super) const VERDICT_CODE: u16 = 1;

pub(super) fn open() -> io::Result<RawNetlinkSocket> {
    RawNetlinkSocket::open(SockProtocol::NetlinkNetFilter)
}

/// Returns the message header for a table of the family `ip`, `ip6` or `inet`.
pub(super) fn family_header(family: &str) -> [u8; 4] {
    let number = match family {
        "ip" => libc::NFPROTO_IPV4,
        "ip6" => libc::NFPROTO_IPV6,
        _ => libc::NFPROTO_INET,
    };
    [number as u8, 0, 0, 0]
}

/// Builds a request for all objects of a kind. The kernel ignores `filter` for some kinds.
pub(super) fn dump(kind: u16, family: &str, filter: &[u8]) -> Vec<u8> {
    message(kind, REQUEST | DUMP, family_header(family), filter)
}

/// Returns a text attribute; empty if it is missing.
pub(super) fn name(object: &[u8], kind: u16) -> &str {
    text(attribute(object, kind).unwrap_or_default())
}

pub(super) fn number(object: &[u8], kind: u16) -> Option<i32> {
    bytes_at(attribute(object, kind)?, 0).map(i32::from_be_bytes)
}

/// Returns the name and the attributes of each expression of a rule.
pub(super) fn expressions(rule: &[u8]) -> impl Iterator<Item = (&str, &[u8])> {
    attributes(attribute(rule, RULE_EXPRESSIONS).unwrap_or_default()).map(|expression| {
        (name(expression.value, EXPRESSION_NAME), attribute(expression.value, EXPRESSION_DATA).unwrap_or_default())
    })
}
