//! Encodes payloads as WebSocket messages: binary, or text for clients without binary support.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use tokio_tungstenite::tungstenite::Message;

use super::channels::{self, ChannelError};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MessageEncoding {
    /// Binary messages.
    Binary,
    /// Text messages, for payloads that are already text.
    Plain,
    /// The channel number as an ASCII digit, followed by the payload in base64.
    Base64Channels,
    /// The whole payload in base64.
    Base64,
}

impl MessageEncoding {
    /// Encodes a payload as a message.
    pub(super) fn write(self, payload: Bytes) -> Message {
        match self {
            MessageEncoding::Binary => Message::Binary(payload),
            MessageEncoding::Plain => payload.clone().try_into().map_or(Message::Binary(payload), Message::Text),
            MessageEncoding::Base64 => Message::Text(STANDARD.encode(payload).into()),
            MessageEncoding::Base64Channels => {
                let (channel, rest) = payload.split_first().map_or((0, &[][..]), |(channel, rest)| (*channel, rest));
                let digit = char::from(b'0'.saturating_add(channel));
                Message::Text(format!("{digit}{}", STANDARD.encode(rest)).into())
            }
        }
    }

    /// Decodes a client's message.
    pub(super) fn read(self, message: Bytes) -> Result<Bytes, ChannelError> {
        let decoded = |text: &[u8]| STANDARD.decode(text).map_err(|_| ChannelError::Base64);
        match self {
            MessageEncoding::Binary | MessageEncoding::Plain => Ok(message),
            MessageEncoding::Base64 => decoded(&message).map(Bytes::from),
            MessageEncoding::Base64Channels => {
                let Some((digit, rest)) = message.split_first() else { return Ok(message) };
                Ok(channels::write(digit.wrapping_sub(b'0'), &decoded(rest)?))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_encodings_preserve_the_payload() {
        assert_eq!(MessageEncoding::Base64Channels.write(Bytes::from_static(b"\x01hi")), Message::Text("1aGk=".into()));
        assert_eq!(MessageEncoding::Base64.write(Bytes::from_static(b"hi")), Message::Text("aGk=".into()));
        assert_eq!(MessageEncoding::Plain.write(Bytes::from_static(b"hi")), Message::Text("hi".into()));
        let read = |text: &'static str| MessageEncoding::Base64Channels.read(Bytes::from_static(text.as_bytes()));
        assert_eq!(read("0aGk="), Ok(Bytes::from_static(b"\0hi")));
        assert_eq!(read(""), Ok(Bytes::new()));
        assert_eq!(read("0a"), Err(ChannelError::Base64));
    }
}
