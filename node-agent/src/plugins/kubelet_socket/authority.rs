//! Replaces the `:authority` of HTTP/2 requests with a valid one. Everything else is passed through unchanged.
//!
//! HPACK compresses headers with tables that both ends keep in sync (RFC 7541). A value that is replaced at its first
//! occurrence is also replaced in the server's table, so later requests that refer to it by index get the new value
//! too.

use std::io;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, copy as copy_all};

/// Length of the client connection preface.
const PREFACE_LEN: u32 = 24;
/// Length of a frame header: length, type, flags and stream ID.
const FRAME_HEADER_LEN: usize = 9;
const HEADERS: u8 = 1;
const PADDED: u8 = 0x08;
const PRIORITY: u8 = 0x20;
/// The maximum frame size unless the server raises it, which ours does not.
const MAX_FRAME_SIZE: u32 = 16 << 10;
/// Index of `:authority` in the HPACK static table.
const AUTHORITY_INDEX: usize = 1;

/// Copies the client's stream until it ends.
pub(super) async fn copy(
    from: &mut (impl AsyncRead + Unpin + Send),
    to: &mut (impl AsyncWrite + Unpin + Send),
) -> io::Result<()> {
    copy_exact(from, to, PREFACE_LEN).await?;
    loop {
        let mut frame = [0; FRAME_HEADER_LEN];
        match from.read_exact(&mut frame).await {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(()),
            read => read?,
        };
        let length = u32::from_be_bytes([0, frame[0], frame[1], frame[2]]);
        if frame[3] != HEADERS || length > MAX_FRAME_SIZE {
            to.write_all(&frame).await?;
            copy_exact(from, to, length).await?;
            continue;
        }
        let mut payload = vec![0; length as usize];
        from.read_exact(&mut payload).await?;
        let payload = rewrite_authority(&payload, frame[4]).unwrap_or(payload);
        frame[..3].copy_from_slice(&payload.len().to_be_bytes()[size_of::<usize>() - 3..]);
        to.write_all(&frame).await?;
        to.write_all(&payload).await?;
    }
}

async fn copy_exact(
    from: &mut (impl AsyncRead + Unpin + Send),
    to: &mut (impl AsyncWrite + Unpin + Send),
    length: u32,
) -> io::Result<()> {
    let copied = copy_all(&mut from.take(length.into()), to).await?;
    if copied == u64::from(length) { Ok(()) } else { Err(io::ErrorKind::UnexpectedEof.into()) }
}

/// Returns the payload of a HEADERS frame with the authority replaced, or `None` if it has no literal authority.
fn rewrite_authority(payload: &[u8], flags: u8) -> Option<Vec<u8>> {
    let (padding, start) = if flags & PADDED != 0 { (usize::from(*payload.first()?), 1) } else { (0, 0) };
    let start = start + if flags & PRIORITY != 0 { 5 } else { 0 };
    let headers = payload.get(start..payload.len().checked_sub(padding)?)?;
    let (before, after, length) = split_at_authority(headers)?;
    // Not longer than the original, because table entries are evicted by size.
    let authority = &b"localhost"[..length.clamp(1, 9)];
    let new_length = u8::try_from(authority.len()).ok()?;
    let end = &payload[payload.len() - padding..];
    Some([&payload[..start], before, &[new_length], authority, after, end].concat())
}

/// Returns the bytes before and after the authority's value, and the value's length.
fn split_at_authority(headers: &[u8]) -> Option<(&[u8], &[u8], usize)> {
    let mut reader = HpackReader(headers);
    while let Some(first) = reader.0.first() {
        let name = match first {
            // An indexed header field, or a dynamic table size update.
            0x80.. => {
                reader.integer(7)?;
                continue;
            }
            0x20..=0x3f => {
                reader.integer(5)?;
                continue;
            }
            0x40.. => reader.integer(6)?,
            _ => reader.integer(4)?,
        };
        let is_authority = if name == 0 { reader.text()? == b":authority" } else { name == AUTHORITY_INDEX };
        let before = &headers[..headers.len() - reader.0.len()];
        let length = reader.text()?.len();
        if is_authority {
            return Some((before, reader.0, length));
        }
    }
    None
}

/// The unread part of an HPACK header block.
struct HpackReader<'a>(&'a [u8]);

impl<'a> HpackReader<'a> {
    /// Reads an integer with a prefix of `bits` bits.
    fn integer(&mut self, bits: u32) -> Option<usize> {
        let prefix_max = (1 << bits) - 1;
        let mut number = usize::from(self.byte()?) & prefix_max;
        if number < prefix_max {
            return Some(number);
        }
        for shift in [0, 7, 14] {
            let byte = self.byte()?;
            number += usize::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Some(number);
            }
        }
        None
    }

    /// Reads a string's raw bytes, without Huffman decoding.
    fn text(&mut self) -> Option<&'a [u8]> {
        let length = self.integer(7)?;
        let (text, rest) = self.0.split_at_checked(length)?;
        self.0 = rest;
        Some(text)
    }

    fn byte(&mut self) -> Option<u8> {
        let (byte, rest) = self.0.split_first()?;
        self.0 = rest;
        Some(*byte)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `:method POST`, `:scheme http`, `:path /a`, then an authority, then `te trailers`.
    fn headers(name: &[u8], authority: &[u8]) -> Vec<u8> {
        [b"\x83\x86\x44\x02/a".as_slice(), name, authority, b"\x40\x02te\x08trailers"].concat()
    }

    #[test]
    fn socket_path_authority_is_replaced() {
        for name in [b"\x41".as_slice(), b"\x01", b"\x40\x0a:authority"] {
            let rewritten = rewrite_authority(&headers(name, b"\x0d/run/kube.soc"), 0);
            assert_eq!(rewritten, Some(headers(name, b"\x09localhost")));
        }
        assert_eq!(rewrite_authority(b"\x83\x86\xbe", 0), None, "an indexed authority was already rewritten");
        assert_eq!(
            rewrite_authority(b"\x41\xff\xff\xff\xff", 0),
            None,
            "a malformed block is left for the server to reject"
        );
    }

    #[test]
    fn padding_and_priority_fields_are_preserved() {
        let with_authority = |authority: &[u8]| {
            let headers = headers(b"\x41", authority);
            [b"\x02\0\0\0\0\x10".as_slice(), &headers[..], b"\0\0"].concat()
        };
        assert_eq!(rewrite_authority(&with_authority(b"\x03/ab"), PADDED | PRIORITY), Some(with_authority(b"\x03loc")));
    }

    #[tokio::test]
    async fn other_frames_pass_through_unchanged() {
        let frame = |kind: u8, payload: &[u8]| {
            let length = u8::try_from(payload.len()).unwrap();
            [[0, 0, length, kind, 4, 0, 0, 0, 1].as_slice(), payload].concat()
        };
        let client_stream = |authority: &[u8]| {
            let frames = [frame(4, b""), frame(HEADERS, &headers(b"\x41", authority)), frame(0, b"\x41\x01/")];
            [b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".as_slice(), &frames.concat()[..]].concat()
        };
        let mut forwarded = Vec::new();
        copy(&mut client_stream(b"\x05/a/bc").as_slice(), &mut forwarded).await.unwrap();
        assert_eq!(forwarded, client_stream(b"\x05local"));
    }
}
