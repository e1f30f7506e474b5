//! Netlink's messages and their attributes, for what `kernel.rs` is asked.
//!
//! ```text
//! message:   length u32, type u16, flags u16, sequence u32, port u32 | header of its family, four bytes | attributes
//! attribute: length u16, type u16 | value, padded to four
//! ```
//!
//! Headers are in the machine's byte order. Whatever the kernel says, reading it ends at what is cut off.

const HEADER: usize = 16;
const FAMILY_HEADER: usize = 4;
const ATTRIBUTE_HEADER: usize = 4;

const ERROR: u16 = 2;
const DONE: u16 = 3;

/// What a message asks for.
pub(super) const REQUEST: u16 = 0x1;
pub(super) const ACKNOWLEDGE: u16 = 0x4;
pub(super) const DUMP: u16 = 0x300;

/// What an attribute's type says besides.
pub(super) const NESTED: u16 = 0x8000;
const TYPE: u16 = 0x3fff;

/// A message of the kernel.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Message<'a> {
    /// The attributes of an entry.
    Entry(&'a [u8]),
    /// The answer is complete: an error number, or 0.
    End(i32),
}

/// A message of this type with the header of its family.
pub(super) fn message(kind: u16, flags: u16, header: [u8; FAMILY_HEADER], attributes: &[u8]) -> Vec<u8> {
    let length = u32::try_from(HEADER + FAMILY_HEADER + attributes.len()).unwrap_or(u32::MAX);
    let mut message = length.to_ne_bytes().to_vec();
    message.extend(kind.to_ne_bytes());
    message.extend(flags.to_ne_bytes());
    // Sequence and port are of no use here: one request is under way at a time, on a socket of its own.
    message.extend([0; 8]);
    message.extend(header);
    message.extend(attributes);
    message
}

/// The messages of one datagram, up to the first that is cut off.
pub(super) fn messages(datagram: &[u8]) -> impl Iterator<Item = Message<'_>> {
    frames(datagram).map(|(kind, body)| match kind {
        ERROR | DONE => Message::End(i32::from_ne_bytes(part(body, 0).unwrap_or_default()).saturating_neg()),
        _ => Message::Entry(after_header(body)),
    })
}

/// The attributes of a message's body.
pub(super) fn after_header(body: &[u8]) -> &[u8] {
    body.get(FAMILY_HEADER..).unwrap_or_default()
}

/// The type and the body of each message of a datagram.
pub(super) fn frames(mut datagram: &[u8]) -> impl Iterator<Item = (u16, &[u8])> {
    std::iter::from_fn(move || {
        let length = u32::from_ne_bytes(part(datagram, 0)?) as usize;
        let kind = u16::from_ne_bytes(part(datagram, 4)?);
        let body = datagram.get(HEADER..length)?;
        datagram = datagram.get(padded(length)..).unwrap_or_default();
        Some((kind, body))
    })
}

pub(super) struct Attribute<'a> {
    pub(super) kind: u16,
    /// [`NESTED`] where its value is attributes.
    pub(super) flags: u16,
    pub(super) value: &'a [u8],
}

impl Attribute<'_> {
    pub(super) fn encode(&self) -> Vec<u8> {
        let length = u16::try_from(ATTRIBUTE_HEADER + self.value.len()).unwrap_or(u16::MAX);
        let mut encoded = length.to_ne_bytes().to_vec();
        encoded.extend((self.kind | self.flags).to_ne_bytes());
        encoded.extend(self.value);
        encoded.resize(padded(encoded.len()), 0);
        encoded
    }
}

/// An attribute with this value.
pub(super) fn encode(kind: u16, value: &[u8]) -> Vec<u8> {
    Attribute { kind, flags: 0, value }.encode()
}

/// An attribute whose value is these.
pub(super) fn nest(kind: u16, parts: &[Vec<u8>]) -> Vec<u8> {
    Attribute { kind, flags: NESTED, value: &parts.concat() }.encode()
}

pub(super) fn attributes(mut bytes: &[u8]) -> impl Iterator<Item = Attribute<'_>> {
    std::iter::from_fn(move || {
        let length = usize::from(u16::from_ne_bytes(part(bytes, 0)?));
        let kind = u16::from_ne_bytes(part(bytes, 2)?);
        let value = bytes.get(ATTRIBUTE_HEADER..length)?;
        bytes = bytes.get(padded(length)..).unwrap_or_default();
        Some(Attribute { kind: kind & TYPE, flags: kind & NESTED, value })
    })
}

/// The value of the first attribute of that type.
pub(super) fn attribute(bytes: &[u8], kind: u16) -> Option<&[u8]> {
    attributes(bytes).find(|attribute| attribute.kind == kind).map(|attribute| attribute.value)
}

/// That of one inside of another.
pub(super) fn nested(bytes: &[u8], outer: u16, inner: u16) -> Option<&[u8]> {
    attribute(attribute(bytes, outer)?, inner)
}

/// An attribute whose value is a C string.
pub(super) fn encode_text(kind: u16, text: &str) -> Vec<u8> {
    encode(kind, &[text.as_bytes(), &[0]].concat())
}

/// A C string; empty if it is not UTF-8.
pub(super) fn text(value: &[u8]) -> &str {
    let bytes = value.split(|byte| *byte == 0).next().unwrap_or_default();
    std::str::from_utf8(bytes).unwrap_or_default()
}

/// So many bytes from there.
pub(super) fn part<const N: usize>(bytes: &[u8], at: usize) -> Option<[u8; N]> {
    bytes.get(at..at + N)?.try_into().ok()
}

fn padded(length: usize) -> usize {
    length.next_multiple_of(4)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_encoded_is_read() {
        let sent = message(7, REQUEST, [1, 2, 0, 0], &nest(3, &[encode(4, &[5]), encode(6, b"abcde")]));
        assert_eq!(sent.len(), u32::from_ne_bytes(part(&sent, 0).unwrap()) as usize);
        let [Message::Entry(entry)] = messages(&sent).collect::<Vec<_>>()[..] else { panic!("one message") };
        assert_eq!((nested(entry, 3, 4), nested(entry, 3, 6)), (Some(&[5u8][..]), Some(&b"abcde"[..])));
        assert_eq!(nested(entry, 3, 5), None);
    }

    #[test]
    fn garbage_is_no_message() {
        let good = message(7, 0, [0; 4], &encode(4, &[5; 40]));
        for cut in 0..good.len() {
            assert_eq!(messages(&good[..cut]).count(), 0);
        }
        let zero_length = [0u8; 64];
        assert_eq!(messages(&zero_length).count(), 0);
        assert_eq!(attributes(&zero_length).count(), 0);
    }

    #[test]
    fn answers_end_with_an_error_number() {
        let mut refused = message(ERROR, 0, [0; 4], &[]);
        refused.truncate(HEADER);
        refused.extend((-libc::ENOENT).to_ne_bytes());
        refused[0] = refused.len() as u8;
        assert_eq!(messages(&refused).collect::<Vec<_>>(), [Message::End(libc::ENOENT)]);
    }
}
