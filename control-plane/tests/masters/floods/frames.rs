//! Builds raw HTTP/2 frames for the flood tests.

pub(super) const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
pub(super) const END_STREAM: u8 = 1;
pub(super) const END_HEADERS: u8 = 4;

pub(super) const HEADERS: u8 = 1;
pub(super) const RST_STREAM: u8 = 3;
pub(super) const SETTINGS: u8 = 4;
pub(super) const PING: u8 = 6;
pub(super) const CONTINUATION: u8 = 9;

pub(super) fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let mut out = u32::try_from(payload.len()).unwrap().to_be_bytes()[1..].to_vec();
    out.extend([kind, flags]);
    out.extend(stream.to_be_bytes());
    out.extend(payload);
    out
}

/// Returns the client connection preface followed by an empty SETTINGS frame.
pub(super) fn connection_preface() -> Vec<u8> {
    [PREFACE, &frame(SETTINGS, 0, 0, &[])].concat()
}

/// Returns the HPACK header block for a `GET` or `POST` of `path`.
pub(super) fn header_block(method: &str, path: &str) -> Vec<u8> {
    let method = if method == "GET" { 0x82 } else { 0x83 };
    let mut out = vec![method, 0x87];
    for (name, value) in [(0x04, path), (0x01, "victim")] {
        out.push(name);
        out.push(u8::try_from(value.len()).unwrap());
        out.extend(value.as_bytes());
    }
    out
}

/// Returns a header block with one 3,000-byte header followed by `times` one-byte references to it.
pub(super) fn hpack_bomb(times: usize) -> Vec<u8> {
    let mut out = header_block("GET", "/livez");
    // A literal header with indexing: a one-byte name and a value of 127 + 2,873 bytes.
    out.extend([0x40, 1, b'x', 0x7f, 0xb9, 0x16]);
    out.extend(vec![b'y'; 3_000]);
    out.extend(vec![0xbe; times]);
    out
}
