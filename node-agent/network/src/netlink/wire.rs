//! Encodes and decodes netlink messages and attributes for `raw_socket.rs`.
//!
//! ```text
//! message:   length u32, type u16, flags u16, sequence u32, port u32 | family header, four bytes | attributes
//! attribute: length u16, type u16 | value, padded to four bytes
//! ```
//!
//! Headers are in native byte order. Decoding stops at the first truncated item, whatever the kernel sends.

const HEADER_LEN: usize = 16;
const FAMILY_HEADER_LEN: usize = 4;
const ATTRIBUTE_HEADER_LEN: usize = 4;

const ERROR: u16 = 2;
const DONE: u16 = 3;

/// Message flags.
pub(crate) const REQUEST: u16 = 0x1;
pub(crate) const ACKNOWLEDGE: u16 = 0x4;
pub(crate) const DUMP: u16 = 0x300;

/// The flag bit and the mask of an attribute's type field.
pub(crate) const NESTED: u16 = 0x8000;
const TYPE_MASK: u16 = 0x3fff;

/// A message from the kernel.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Message<'a> {
    /// The attributes of an entry.
    Entry(&'a [u8]),
    /// The end of the response, with an errno or 0.
    End(i32),
}

/// Encodes a message with its family header.
pub(crate) fn message(kind: u16, flags: u16, header: [u8; FAMILY_HEADER_LEN], attributes: &[u8]) -> Vec<u8> {
    let length = u32::try_from(HEADER_LEN + FAMILY_HEADER_LEN + attributes.len()).unwrap_or(u32::MAX);
    let mut message = length.to_ne_bytes().to_vec();
    message.extend(kind.to_ne_bytes());
    message.extend(flags.to_ne_bytes());
    // Sequence and port are unused: there is one request at a time, on its own socket.
    message.extend([0; 8]);
    message.extend(header);
    message.extend(attributes);
    message
}

/// Returns the messages of a datagram, up to the first truncated one.
pub(crate) fn messages(datagram: &[u8]) -> impl Iterator<Item = Message<'_>> {
    frames(datagram).map(|(kind, body)| match kind {
        ERROR | DONE => Message::End(i32::from_ne_bytes(bytes_at(body, 0).unwrap_or_default()).saturating_neg()),
        _ => Message::Entry(after_header(body)),
    })
}

/// Returns the attributes of a message body.
pub(crate) fn after_header(body: &[u8]) -> &[u8] {
    body.get(FAMILY_HEADER_LEN..).unwrap_or_default()
}

/// Returns the type and body of each message in a datagram.
pub(crate) fn frames(mut datagram: &[u8]) -> impl Iterator<Item = (u16, &[u8])> {
    std::iter::from_fn(move || {
        let length = u32::from_ne_bytes(bytes_at(datagram, 0)?) as usize;
        let kind = u16::from_ne_bytes(bytes_at(datagram, 4)?);
        let body = datagram.get(HEADER_LEN..length)?;
        datagram = datagram.get(padded(length)..).unwrap_or_default();
        Some((kind, body))
    })
}

pub(crate) struct Attribute<'a> {
    pub(crate) kind: u16,
    /// [`NESTED`] if the value consists of attributes.
    pub(crate) flags: u16,
    pub(crate) value: &'a [u8],
}

impl Attribute<'_> {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let length = u16::try_from(ATTRIBUTE_HEADER_LEN + self.value.len()).unwrap_or(u16::MAX);
        let mut encoded = length.to_ne_bytes().to_vec();
        encoded.extend((self.kind | self.flags).to_ne_bytes());
        encoded.extend(self.value);
        encoded.resize(padded(encoded.len()), 0);
        encoded
    }
}

/// Encodes an attribute.
pub(crate) fn encode(kind: u16, value: &[u8]) -> Vec<u8> {
    Attribute { kind, flags: 0, value }.encode()
}

/// Encodes an attribute that contains these attributes.
pub(crate) fn nest(kind: u16, parts: &[Vec<u8>]) -> Vec<u8> {
    Attribute { kind, flags: NESTED, value: &parts.concat() }.encode()
}

pub(crate) fn attributes(mut bytes: &[u8]) -> impl Iterator<Item = Attribute<'_>> {
    std::iter::from_fn(move || {
        let length = usize::from(u16::from_ne_bytes(bytes_at(bytes, 0)?));
        let kind = u16::from_ne_bytes(bytes_at(bytes, 2)?);
        let value = bytes.get(ATTRIBUTE_HEADER_LEN..length)?;
        bytes = bytes.get(padded(length)..).unwrap_or_default();
        Some(Attribute { kind: kind & TYPE_MASK, flags: kind & NESTED, value })
    })
}

/// Returns the value of the first attribute of this type.
pub(crate) fn attribute(bytes: &[u8], kind: u16) -> Option<&[u8]> {
    attributes(bytes).find(|attribute| attribute.kind == kind).map(|attribute| attribute.value)
}

/// Returns the value of an attribute that is nested in another.
pub(crate) fn nested(bytes: &[u8], outer: u16, inner: u16) -> Option<&[u8]> {
    attribute(attribute(bytes, outer)?, inner)
}

/// Encodes an attribute whose value is a C string.
pub(crate) fn encode_text(kind: u16, text: &str) -> Vec<u8> {
    encode(kind, &[text.as_bytes(), &[0]].concat())
}

/// Decodes a C string; empty if it is not UTF-8.
pub(crate) fn text(value: &[u8]) -> &str {
    let bytes = value.split(|byte| *byte == 0).next().unwrap_or_default();
    std::str::from_utf8(bytes).unwrap_or_default()
}

/// Returns `N` bytes at `offset`.
pub(crate) fn bytes_at<const N: usize>(bytes: &[u8], offset: usize) -> Option<[u8; N]> {
    bytes.get(offset..offset + N)?.try_into().ok()
}

fn padded(length: usize) -> usize {
    length.next_multiple_of(4)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoded_message_round_trips() {
        let sent = message(7, REQUEST, [1, 2, 0, 0], &nest(3, &[encode(4, &[5]), encode(6, b"abcde")]));
        assert_eq!(sent.len(), u32::from_ne_bytes(bytes_at(&sent, 0).unwrap()) as usize);
        let [Message::Entry(entry)] = messages(&sent).collect::<Vec<_>>()[..] else { panic!("one message") };
        assert_eq!((nested(entry, 3, 4), nested(entry, 3, 6)), (Some(&[5u8][..]), Some(&b"abcde"[..])));
        assert_eq!(nested(entry, 3, 5), None);
    }

    #[test]
    fn truncated_or_empty_input_yields_no_message() {
        let good = message(7, 0, [0; 4], &encode(4, &[5; 40]));
        for cut in 0..good.len() {
            assert_eq!(messages(&good[..cut]).count(), 0);
        }
        let zero_length = [0u8; 64];
        assert_eq!(messages(&zero_length).count(), 0);
        assert_eq!(attributes(&zero_length).count(), 0);
    }

    #[test]
    fn error_message_ends_the_response_with_its_errno() {
        let mut refused = message(ERROR, 0, [0; 4], &[]);
        refused.truncate(HEADER_LEN);
        refused.extend((-libc::ENOENT).to_ne_bytes());
        refused[0] = refused.len() as u8;
        assert_eq!(messages(&refused).collect::<Vec<_>>(), [Message::End(libc::ENOENT)]);
    }
}
