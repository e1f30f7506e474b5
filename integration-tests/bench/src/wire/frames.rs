//! gRPC message framing: a compression flag, a length and the message.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use prost::Message;

/// Size of the flag and the length.
const HEADER_LEN: usize = 5;

/// An error decoding a received frame.
#[derive(Debug, thiserror::Error)]
pub enum FrameError {
    /// The frame is compressed, but no compression was offered.
    #[error("received a compressed message, but compression was not offered")]
    Compressed,
    /// The payload is not a message of the expected type.
    #[error("cannot decode the message")]
    Decode(#[from] prost::DecodeError),
}

/// Encodes a message as a frame.
pub(crate) fn frame(message: &impl Message) -> Bytes {
    let length = message.encoded_len();
    let mut bytes = BytesMut::with_capacity(HEADER_LEN + length);
    bytes.put_u8(0);
    bytes.put_u32(u32::try_from(length).unwrap_or(u32::MAX));
    message.encode(&mut bytes).expect("the buffer has enough capacity");
    bytes.freeze()
}

/// Removes and decodes the next complete message from the buffer, if there is one.
pub(crate) fn take<M: Message + Default>(received: &mut BytesMut) -> Result<Option<M>, FrameError> {
    let Some(mut header) = received.get(..HEADER_LEN) else { return Ok(None) };
    let (compressed, length) = (header.get_u8() != 0, header.get_u32() as usize);
    if compressed {
        return Err(FrameError::Compressed);
    }
    if received.len() < HEADER_LEN + length {
        return Ok(None);
    }
    received.advance(HEADER_LEN);
    Ok(Some(M::decode(received.split_to(length).freeze())?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::PutRequest;

    #[test]
    fn messages_are_taken_whole_and_in_order() {
        let request =
            |text: &'static str| PutRequest { key: Bytes::from_static(text.as_bytes()), ..Default::default() };
        let both = [frame(&request("one")), frame(&request("two"))].concat();
        let mut received = BytesMut::from(&both[..both.len() - 1]);
        assert_eq!(take::<PutRequest>(&mut received).unwrap(), Some(request("one")));
        assert_eq!(take::<PutRequest>(&mut received).unwrap(), None, "its last byte is missing");
        received.put_u8(both[both.len() - 1]);
        assert_eq!(take::<PutRequest>(&mut received).unwrap(), Some(request("two")));
        assert!(take::<PutRequest>(&mut BytesMut::from(&[1, 0, 0, 0, 0][..])).is_err());
    }
}
