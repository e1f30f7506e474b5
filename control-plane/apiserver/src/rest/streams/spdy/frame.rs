//! Encodes and decodes SPDY/3.1 frames, without I/O.
//!
//! Data is emitted as it arrives, because a data frame may be up to 16 MiB. Control frames are short, and oversized
//! ones are rejected.

use bytes::{Buf, BufMut, Bytes, BytesMut};

/// Size of the frame header.
const HEADER_LEN: usize = 8;
/// The headers of one stream take a few hundred bytes.
const MAX_CONTROL: usize = 64 * 1024;
/// The largest payload that fits into a frame's length field.
const MAX_DATA: usize = 0x00ff_ffff;
const VERSION: u16 = 3;
const CONTROL: u8 = 0x80;
const FIN: u8 = 1;
const STREAM_ID_MASK: u32 = 0x7fff_ffff;

const SYN_STREAM: u16 = 1;
const SYN_REPLY: u16 = 2;
const RST_STREAM: u16 = 3;
const PING: u16 = 6;
const GOAWAY: u16 = 7;
const HEADERS: u16 = 8;

/// Why a stream is reset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u32)]
pub(super) enum Reset {
    /// There are too many streams.
    Refused = 3,
    /// The stream is no longer needed.
    Cancel = 5,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Frame {
    /// Opens a stream, with compressed headers.
    SynStream { stream: u32, fin: bool, headers: Bytes },
    /// Accepts a stream.
    SynReply { stream: u32, headers: Bytes },
    /// Aborts a stream.
    Reset { stream: u32, status: u32 },
    /// A ping, which is answered with the same frame.
    Ping { id: u32 },
    /// No more streams will be opened.
    GoAway { last: u32 },
    /// Additional headers. They must be decompressed to keep the zlib state valid for later ones.
    Headers { headers: Bytes },
    /// All or part of a data frame.
    Data { stream: u32, fin: bool, bytes: Bytes },
    /// An ignored frame, such as settings or a window update.
    Other,
}

/// Malformed input.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum FrameError {
    #[error("SPDY version {0} is not supported")]
    Version(u16),
    #[error("a control frame of {0} bytes is too long")]
    TooLong(usize),
    #[error("a control frame of type {0} is truncated")]
    Short(u16),
}

/// Splits a connection's bytes into frames.
#[derive(Debug, Default)]
pub(super) struct Decoder {
    /// The data frame that has arrived only partially.
    open: Option<PartialData>,
}

#[derive(Clone, Copy, Debug)]
struct PartialData {
    stream: u32,
    fin: bool,
    remaining: usize,
}

impl Decoder {
    /// Returns the next frame, or `None` if more bytes are needed.
    pub(super) fn next(&mut self, buffer: &mut BytesMut) -> Result<Option<Frame>, FrameError> {
        if let Some(open) = self.open.take() {
            return Ok(self.partial_data(open, buffer));
        }
        let Some(head) = buffer.first_chunk::<HEADER_LEN>().copied() else { return Ok(None) };
        let [first, second, third, fourth, flags, long, middle, short] = head;
        let length = u32::from_be_bytes([0, long, middle, short]) as usize;
        if first & CONTROL == 0 {
            buffer.advance(HEADER_LEN);
            let stream = u32::from_be_bytes([first, second, third, fourth]);
            return Ok(self.partial_data(PartialData { stream, fin: flags & FIN != 0, remaining: length }, buffer));
        }
        let version = u16::from_be_bytes([first & !CONTROL, second]);
        if version != VERSION {
            return Err(FrameError::Version(version));
        }
        if length > MAX_CONTROL {
            return Err(FrameError::TooLong(length));
        }
        if buffer.len() < HEADER_LEN + length {
            return Ok(None);
        }
        buffer.advance(HEADER_LEN);
        let payload = buffer.split_to(length).freeze();
        let kind = u16::from_be_bytes([third, fourth]);
        control(kind, flags, payload).ok_or(FrameError::Short(kind)).map(Some)
    }

    /// Returns the part of a data frame that has arrived.
    fn partial_data(&mut self, open: PartialData, buffer: &mut BytesMut) -> Option<Frame> {
        let count = open.remaining.min(buffer.len());
        if count == 0 && open.remaining > 0 {
            self.open = Some(open);
            return None;
        }
        let (bytes, remaining) = (buffer.split_to(count).freeze(), open.remaining - count);
        if remaining > 0 {
            self.open = Some(PartialData { remaining, ..open });
        }
        Some(Frame::Data { stream: open.stream, fin: open.fin && remaining == 0, bytes })
    }
}

/// Returns `None` if the payload is too short.
fn control(kind: u16, flags: u8, mut payload: Bytes) -> Option<Frame> {
    let fin = flags & FIN != 0;
    Some(match kind {
        SYN_STREAM => {
            let stream = number(&mut payload)? & STREAM_ID_MASK;
            // Skip the associated stream and the priority, which are not used.
            let headers = payload.get(6..).map(|rest| payload.slice_ref(rest))?;
            Frame::SynStream { stream, fin, headers }
        }
        SYN_REPLY => Frame::SynReply { stream: number(&mut payload)? & STREAM_ID_MASK, headers: payload },
        RST_STREAM => Frame::Reset { stream: number(&mut payload)? & STREAM_ID_MASK, status: number(&mut payload)? },
        PING => Frame::Ping { id: number(&mut payload)? },
        GOAWAY => Frame::GoAway { last: number(&mut payload)? & STREAM_ID_MASK },
        HEADERS => {
            number(&mut payload)?;
            Frame::Headers { headers: payload }
        }
        _ => Frame::Other,
    })
}

fn number(payload: &mut Bytes) -> Option<u32> {
    payload.try_get_u32().ok()
}

/// Encodes a frame.
pub(super) fn encode(frame: Frame, out: &mut BytesMut) {
    match frame {
        Frame::SynStream { stream, fin, headers } => {
            head(SYN_STREAM, if fin { FIN } else { 0 }, 10 + headers.len(), out);
            out.put_u32(stream);
            out.put_bytes(0, 6);
            out.put(headers);
        }
        Frame::SynReply { stream, headers } => numbered(SYN_REPLY, stream, &headers, out),
        Frame::Headers { headers } => numbered(HEADERS, 0, &headers, out),
        Frame::Reset { stream, status } => numbered(RST_STREAM, stream, &status.to_be_bytes(), out),
        Frame::Ping { id } => numbered(PING, id, &[], out),
        Frame::GoAway { last } => numbered(GOAWAY, last, &0_u32.to_be_bytes(), out),
        Frame::Data { stream, fin, bytes } => data(stream, fin, bytes, out),
        Frame::Other => {}
    }
}

fn head(kind: u16, flags: u8, length: usize, out: &mut BytesMut) {
    out.put_u16(u16::from(CONTROL) << 8 | VERSION);
    out.put_u16(kind);
    out.put_u8(flags);
    out.put_uint(length as u64, 3);
}

/// Encodes a control frame whose payload starts with a 32-bit number.
fn numbered(kind: u16, number: u32, rest: &[u8], out: &mut BytesMut) {
    head(kind, 0, 4 + rest.len(), out);
    out.put_u32(number);
    out.put(rest);
}

fn data(stream: u32, fin: bool, mut bytes: Bytes, out: &mut BytesMut) {
    loop {
        let chunk = bytes.split_to(bytes.len().min(MAX_DATA));
        let is_last = bytes.is_empty();
        out.put_u32(stream & STREAM_ID_MASK);
        out.put_u8(if fin && is_last { FIN } else { 0 });
        out.put_uint(chunk.len() as u64, 3);
        out.put(chunk);
        if is_last {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    fn decode(bytes: &[u8], step: usize) -> Result<Vec<Frame>, FrameError> {
        let (mut decoder, mut buffer, mut frames) = (Decoder::default(), BytesMut::new(), Vec::new());
        for chunk in bytes.chunks(step) {
            buffer.extend_from_slice(chunk);
            while let Some(frame) = decoder.next(&mut buffer)? {
                frames.push(frame);
            }
        }
        Ok(frames)
    }

    /// Reassembles split data frames.
    fn joined(frames: Vec<Frame>) -> Vec<Frame> {
        let mut out: Vec<Frame> = Vec::new();
        for frame in frames {
            match (out.last_mut(), frame) {
                (
                    Some(Frame::Data { stream, fin: fin @ false, bytes }),
                    Frame::Data { stream: next, fin: last, bytes: more },
                ) if *stream == next => {
                    *bytes = [bytes.as_ref(), more.as_ref()].concat().into();
                    *fin = last;
                }
                (_, frame) => out.push(frame),
            }
        }
        out
    }

    #[test]
    fn decodes_syn_stream() {
        let bytes = b"\x80\x03\x00\x01\x01\x00\x00\x0c\x00\x00\x00\x05\x00\x00\x00\x00\x00\x00xy";
        let headers = Bytes::from_static(b"xy");
        assert_eq!(decode(bytes, 1), Ok(vec![Frame::SynStream { stream: 5, fin: true, headers }]));
    }

    #[test]
    fn malformed_frames_are_rejected() {
        assert_eq!(decode(b"\x80\x02\x00\x01\x00\x00\x00\x00", 8), Err(FrameError::Version(2)));
        assert_eq!(decode(b"\x80\x03\x00\x01\x00\xff\xff\xff", 8), Err(FrameError::TooLong(0xff_ffff)));
        assert_eq!(decode(b"\x80\x03\x00\x06\x00\x00\x00\x02\0\0", 8), Err(FrameError::Short(6)));
        assert_eq!(decode(b"\x80\x03\x00\x04\x00\x00\x00\x02\0\0", 8), Ok(vec![Frame::Other]));
    }

    fn frames() -> impl Strategy<Value = Frame> {
        let stream = 1..STREAM_ID_MASK;
        let bytes = || vec(any::<u8>(), 0..300).prop_map(Bytes::from);
        prop_oneof![
            (stream.clone(), any::<bool>(), bytes()).prop_map(|(stream, fin, headers)| Frame::SynStream {
                stream,
                fin,
                headers
            }),
            (stream.clone(), bytes()).prop_map(|(stream, headers)| Frame::SynReply { stream, headers }),
            (stream.clone(), any::<u32>()).prop_map(|(stream, status)| Frame::Reset { stream, status }),
            any::<u32>().prop_map(|id| Frame::Ping { id }),
            (stream.clone()).prop_map(|last| Frame::GoAway { last }),
            (stream, any::<bool>(), bytes()).prop_map(|(stream, fin, bytes)| Frame::Data { stream, fin, bytes }),
        ]
    }

    proptest! {
        #[test]
        fn frames_round_trip_in_chunks_of_any_size(frames in vec(frames(), 0..8), step in 1_usize..64) {
            let mut bytes = BytesMut::new();
            for frame in &frames {
                encode(frame.clone(), &mut bytes);
            }
            prop_assert_eq!(joined(decode(&bytes, step).unwrap()), joined(frames));
        }

        #[test]
        fn decoder_never_panics(bytes in vec(any::<u8>(), 0..200), step in 1_usize..64) {
            let _checked = decode(&bytes, step).is_ok();
        }

        #[test]
        fn control_frame_payloads_never_panic(kind in 0_u16..12, payload in vec(any::<u8>(), 0..40)) {
            let mut bytes = BytesMut::new();
            head(kind, 0, payload.len(), &mut bytes);
            bytes.extend_from_slice(&payload);
            let _checked = decode(&bytes, 64).is_ok();
        }
    }
}
