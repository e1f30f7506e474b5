//! Queries nftables directly over netlink for the ruleset generation, which changes with every transaction, and for
//! single tables and sets. This is nearly free, whereas `nft` takes milliseconds to list rules, and longer the more
//! there are.

use std::io;

use xebec_model::networking::family::Family;

use super::messages::{ELEMENTS, GET_ELEMENT, GET_GENERATION, GET_TABLE, SET, TABLE, open};
use crate::netlink::raw_socket::RawNetlinkSocket;
use crate::netlink::wire::{ACKNOWLEDGE, DUMP, REQUEST, attribute, attributes, encode_text, message, nested, text};

/// The attribute with the generation ID, in network byte order.
const ID: u16 = 1;
/// Attributes of a set element.
const KEY: u16 = 1;
const VALUE: u16 = 1;

/// Returns the ruleset generation of the calling thread's network namespace. Blocking.
pub(crate) fn generation() -> io::Result<u32> {
    generation_on(&open()?)
}

/// Like [`generation`], but does not block: only closing a socket waits for other processes' transactions.
pub(super) fn generation_on(kernel: &RawNetlinkSocket) -> io::Result<u32> {
    let mut found = None;
    kernel.query(&message(GET_GENERATION, REQUEST | ACKNOWLEDGE, [0; 4], &[]), |response| {
        found = parse_generation(response)
    })?;
    found.ok_or_else(|| io::ErrorKind::InvalidData.into())
}

/// Whether the table exists. Blocking.
pub(crate) fn has_table(family: Family, table: &str) -> io::Result<bool> {
    let request = message(GET_TABLE, REQUEST | ACKNOWLEDGE, header(family), &encode_text(TABLE, table));
    match open()?.query(&request, |_| {}) {
        Err(error) if error.raw_os_error() == Some(libc::ENOENT) => Ok(false),
        response => response.map(|()| true),
    }
}

/// Returns the elements of a set of device names. Blocking.
pub(crate) fn device_names(family: Family, table: &str, set: &str) -> io::Result<Vec<String>> {
    let names = [encode_text(TABLE, table), encode_text(SET, set)].concat();
    let mut found = Vec::new();
    let request = message(GET_ELEMENT, REQUEST | DUMP, header(family), &names);
    open()?.query(&request, |entry| {
        let elements = attributes(attribute(entry, ELEMENTS).unwrap_or_default());
        found.extend(elements.filter_map(|element| Some(text(nested(element.value, KEY, VALUE)?).to_owned())));
    })?;
    Ok(found)
}

fn header(family: Family) -> [u8; 4] {
    let family = match family {
        Family::V4 => libc::NFPROTO_IPV4,
        Family::V6 => libc::NFPROTO_IPV6,
    };
    [family as u8, 0, 0, 0]
}

fn parse_generation(response: &[u8]) -> Option<u32> {
    attribute(response, ID)?.try_into().ok().map(u32::from_be_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::netlink::wire::{Message, encode, messages};

    #[test]
    fn generation_is_parsed_next_to_the_process_name() {
        let datagram = message(GET_GENERATION, 0, [0; 4], &[encode(ID, &[0, 0, 1, 2]), encode(3, b"agent\0")].concat());
        let Some(Message::Entry(response)) = messages(&datagram).next() else { panic!("expected an entry message") };
        assert_eq!((parse_generation(response), parse_generation(&response[..6])), (Some(258), None));
    }
}
