//! Asks nftables directly for the generation of its rules, which moves with each change, and for single tables and sets, and reads its
//! notifications. That costs next to nothing, where `nft` takes milliseconds to list rules, and longer the more there are.

use std::io;

use nix::sys::socket::SockProtocol;
use xebec_api::family::Family;
use xebec_node_plan::nft::audit::TransactionAudit;

use super::kernel::Kernel;
use super::wire::{
    ACKNOWLEDGE, DUMP, REQUEST, after_header, attribute, attributes, encode_text, message, nested, text,
};

/// See `linux/netfilter/nf_tables.h`.
const NFTABLES: u16 = 10 << 8;
const GET_TABLE: u16 = NFTABLES | 1;
const NEW_ELEMENT: u16 = NFTABLES | 12;
const GET_ELEMENT: u16 = NFTABLES | 13;
const DELETE_ELEMENT: u16 = NFTABLES | 14;
const NEW_GENERATION: u16 = NFTABLES | 15;
const GET: u16 = NFTABLES | 16;
/// What the answer has it as, in the network's byte order.
const ID: u16 = 1;
/// The program that has made a generation.
const PROGRAM: u16 = 3;
/// Every kind of object has its table's name as this attribute.
const TABLE: u16 = 1;
const SET: u16 = 2;
const ELEMENTS: u16 = 3;
/// Within an element.
const KEY: u16 = 1;
const VALUE: u16 = 1;

/// That of the calling thread's namespace. Blocks.
pub(super) fn generation() -> io::Result<u32> {
    let mut found = None;
    let kernel = Kernel::open(SockProtocol::NetlinkNetFilter)?;
    kernel.ask(&message(GET, REQUEST | ACKNOWLEDGE, [0; 4], &[]), |answer| found = read(answer))?;
    found.ok_or_else(|| io::ErrorKind::InvalidData.into())
}

/// Whether the table exists. Blocks.
pub(super) fn has_table(family: Family, table: &str) -> io::Result<bool> {
    let request = message(GET_TABLE, REQUEST | ACKNOWLEDGE, header(family), &encode_text(TABLE, table));
    match Kernel::open(SockProtocol::NetlinkNetFilter)?.ask(&request, |_| {}) {
        Err(error) if error.raw_os_error() == Some(libc::ENOENT) => Ok(false),
        answer => answer.map(|()| true),
    }
}

/// The elements of a set of device names. Blocks.
pub(super) fn device_names(family: Family, table: &str, set: &str) -> io::Result<Vec<String>> {
    let names = [encode_text(TABLE, table), encode_text(SET, set)].concat();
    let mut found = Vec::new();
    let request = message(GET_ELEMENT, REQUEST | DUMP, header(family), &names);
    Kernel::open(SockProtocol::NetlinkNetFilter)?.ask(&request, |entry| {
        let elements = attributes(attribute(entry, ELEMENTS).unwrap_or_default());
        found.extend(elements.filter_map(|element| Some(text(nested(element.value, KEY, VALUE)?).to_owned())));
    })?;
    Ok(found)
}

/// Passes one notification to the audit.
pub(super) fn account(audit: &mut TransactionAudit, kind: u16, body: &[u8]) {
    let name = |kind| text(attribute(after_header(body), kind).unwrap_or_default());
    if kind != NEW_GENERATION {
        audit.changed(name(TABLE), [NEW_ELEMENT, DELETE_ELEMENT].contains(&kind).then(|| name(SET)));
    } else if let Some(generation) = read(after_header(body)) {
        audit.committed(generation, name(PROGRAM));
    }
}

fn header(family: Family) -> [u8; 4] {
    let family = match family {
        Family::V4 => libc::NFPROTO_IPV4,
        Family::V6 => libc::NFPROTO_IPV6,
    };
    [family as u8, 0, 0, 0]
}

fn read(answer: &[u8]) -> Option<u32> {
    attribute(answer, ID)?.try_into().ok().map(u32::from_be_bytes)
}

#[cfg(test)]
mod tests {
    use super::super::wire::{Message, encode, messages};
    use super::*;

    #[test]
    fn the_kernel_says_the_generation_beside_who_asks() {
        let told = message(NFTABLES | 15, 0, [0; 4], &[encode(ID, &[0, 0, 1, 2]), encode(3, b"agent\0")].concat());
        let Some(Message::Entry(answer)) = messages(&told).next() else { panic!("it is a message") };
        assert_eq!((read(answer), read(&answer[..6])), (Some(258), None));
    }
}
