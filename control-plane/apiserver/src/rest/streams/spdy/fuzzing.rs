//! Fuzzing of SPDY frames and header blocks, exported by `crate::fuzzing`.

use bytes::BytesMut;

use super::frame::{Decoder, Frame, encode};
use super::headers::{Deflater, Inflater};

/// The control frames are the same whether the input arrives at once or in reads of `chunk` bytes, which must not be 0.
pub fn spdy_frames(bytes: &[u8], chunk: usize) {
    let unchunked = read(bytes, bytes.len().max(1));
    let chunked = read(bytes, chunk);
    assert_eq!(control(&unchunked), control(&chunked));
    let mut inflater = Inflater::new();
    for frame in unchunked {
        let block = match &frame {
            Frame::SynStream { headers, .. } | Frame::Headers { headers } => Some(headers),
            _ => None,
        };
        if block.is_some_and(|block| inflater.read(block).is_err()) {
            inflater = Inflater::new();
        }
        encode(frame, &mut BytesMut::new());
    }
}

fn control(frames: &[Frame]) -> Vec<&Frame> {
    frames.iter().filter(|frame| !matches!(frame, Frame::Data { .. })).collect()
}

fn read(bytes: &[u8], chunk: usize) -> Vec<Frame> {
    let (mut decoder, mut buffer, mut frames) = (Decoder::default(), BytesMut::new(), Vec::new());
    for chunk in bytes.chunks(chunk) {
        buffer.extend_from_slice(chunk);
        loop {
            match decoder.next(&mut buffer) {
                Ok(Some(frame)) => frames.push(frame),
                Ok(None) => break,
                Err(_) => return frames,
            }
        }
    }
    frames
}

/// A header block that decodes survives a round trip.
pub fn spdy_headers(block: &[u8]) {
    let Ok(headers) = Inflater::new().read(block) else { return };
    assert_eq!(Inflater::new().read(&Deflater::new().write(&headers)), Ok(headers));
}
