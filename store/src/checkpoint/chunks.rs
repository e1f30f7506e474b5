//! Splits values into checksummed rows of less than 4 KiB.
//!
//! ```text
//! name | chunk u16 BE  ->  crc32c u32 LE of key and contents | last u8 | part of the value
//! ```

use std::io;
use std::iter::Peekable;

use bytes::Bytes;

use crate::protocol::codec::invalid;

/// Well below the size at which sled moves values into separate blob files.
pub(super) const CHUNK_BYTES: usize = 3_900;

/// The rows of a table, in order.
pub(super) type Rows = Peekable<sled::Iter>;

/// Returns the key of one of a value's rows.
pub(super) fn row_key(name: &[u8], chunk: u16) -> Vec<u8> {
    [name, &chunk.to_be_bytes()].concat()
}

/// Splits a value into rows that are small enough for sled's main file.
pub(super) fn chunks(name: &[u8], bytes: &[u8]) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> {
    let count = bytes.len().div_ceil(CHUNK_BYTES).max(1);
    (0..count).map(move |number| {
        let part = &bytes[number * CHUNK_BYTES..bytes.len().min((number + 1) * CHUNK_BYTES)];
        row(row_key(name, number as u16), part, number + 1 == count)
    })
}

/// Encodes one row.
pub(super) fn row(key: Vec<u8>, part: &[u8], is_last: bool) -> (Vec<u8>, Vec<u8>) {
    let last = u8::from(is_last);
    let value = [&checksum(&key, last, part).to_le_bytes(), &[last][..], part].concat();
    (key, value)
}

/// Reassembles the next value from its consecutive rows, and returns it with its name.
pub(super) fn read_value(rows: &mut Rows) -> io::Result<Option<(Vec<u8>, Bytes)>> {
    let mut bytes = Vec::new();
    for number in 0..=u16::MAX {
        let Some(pair) = rows.next() else {
            return if number == 0 { Ok(None) } else { Err(invalid("the last chunk is missing")) };
        };
        let (key, value) = pair?;
        let name = key.strip_suffix(&number.to_be_bytes()).ok_or_else(|| invalid("a chunk is missing"))?;
        let (last, part) = check_row(&key, &value)?;
        bytes.extend_from_slice(part);
        if last {
            return Ok(Some((name.to_vec(), bytes.into())));
        }
    }
    Err(invalid("a value has no final chunk"))
}

/// Verifies a row's checksum. Returns whether it is its value's last row, and its payload.
pub(super) fn check_row<'a>(key: &[u8], value: &'a [u8]) -> io::Result<(bool, &'a [u8])> {
    let (head, part) = value.split_first_chunk::<5>().ok_or_else(|| invalid("a chunk is too short"))?;
    let [a, b, c, d, last] = *head;
    if u32::from_le_bytes([a, b, c, d]) != checksum(key, last, part) {
        return Err(invalid("a chunk has a bad checksum"));
    }
    Ok((last == 1, part))
}

fn checksum(key: &[u8], last: u8, part: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c_append(crc32c::crc32c(key), &[last]), part)
}
