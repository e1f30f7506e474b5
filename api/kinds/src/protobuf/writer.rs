//! Writes fields in the protobuf wire format.

const VARINT: u64 = 0;
const FIXED_64: u64 = 1;
const DELIMITED: u64 = 2;

pub(super) fn varint(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number.to_le_bytes()[0] | 0x80);
        number >>= 7;
    }
    out.push(number.to_le_bytes()[0]);
}

fn key(out: &mut Vec<u8>, tag: u32, wire_type: u64) {
    varint(out, u64::from(tag) << 3 | wire_type);
}

pub(super) fn integer(out: &mut Vec<u8>, tag: u32, number: i64) {
    key(out, tag, VARINT);
    varint(out, number.cast_unsigned());
}

pub(super) fn double(out: &mut Vec<u8>, tag: u32, number: f64) {
    key(out, tag, FIXED_64);
    out.extend_from_slice(&number.to_le_bytes());
}

/// Starts a length-delimited field whose content the caller appends.
pub(super) fn header(out: &mut Vec<u8>, tag: u32, length: usize) {
    key(out, tag, DELIMITED);
    varint(out, length as u64);
}

pub(super) fn bytes(out: &mut Vec<u8>, tag: u32, content: &[u8]) {
    header(out, tag, content.len());
    out.extend_from_slice(content);
}

/// The size of a length-delimited field with a tag below 16.
pub(super) fn field_size(length: usize) -> usize {
    let length_bytes = (length | 1).ilog2() as usize / 7 + 1;
    1 + length_bytes + length
}

/// Writes a nested message whose length is not known in advance.
pub(super) fn nested(out: &mut Vec<u8>, tag: u32, content: impl FnOnce(&mut Vec<u8>) -> Option<()>) -> Option<()> {
    // Most messages are short enough for a length of one byte. A longer length is appended and rotated into place.
    header(out, tag, 0);
    let start = out.len();
    content(out)?;
    let end = out.len();
    varint(out, (end - start) as u64);
    let length_bytes = out.len() - end;
    out[start - 1] = out.remove(end);
    out[start..].rotate_right(length_bytes - 1);
    Some(())
}
