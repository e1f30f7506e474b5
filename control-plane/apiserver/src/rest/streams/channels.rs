//! The Kubernetes channel protocols, in which every message starts with its channel number.
//!
//! For exec and attach the channels are 0 stdin, 1 stdout, 2 stderr, 3 exit status and 4 terminal size; in v5 a message
//! on channel 255 closes the channel that it names. For port-forward each port has two channels, data and errors, and
//! the server's first message on each is the port number.

use bytes::Bytes;
use serde::Deserialize;

pub(super) const STDIN: u8 = 0;
pub(super) const STDOUT: u8 = 1;
pub(super) const STDERR: u8 = 2;
pub(super) const STATUS: u8 = 3;
const RESIZE: u8 = 4;
const CLOSE: u8 = 255;

/// The version of the channel protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Version {
    /// The original, unnumbered protocol. A failure is reported as plain text.
    V1,
    /// The exit status is a Status object.
    V4,
    /// Also supports closing channels.
    V5,
}

/// A message from the client.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Incoming {
    Stdin(Bytes),
    StdinClosed,
    Resize {
        width: u32,
        height: u32,
    },
    /// A harmless message that is ignored.
    Ignored,
}

/// A protocol violation.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ChannelError {
    #[error("unknown channel {0}")]
    UnknownChannel(u8),
    /// A message of a base64 protocol is not valid base64.
    #[error("a message is not valid base64")]
    Base64,
    #[error("the terminal size must be an object with Width and Height")]
    Size,
}

/// Encodes a message for a channel.
pub(super) fn write(channel: u8, payload: &[u8]) -> Bytes {
    [&[channel], payload].concat().into()
}

/// Splits a message into its channel and payload.
pub(super) fn split(mut message: Bytes) -> Option<(u8, Bytes)> {
    let channel = *message.first()?;
    Some((channel, message.split_off(1)))
}

/// Parses a message of exec or attach.
pub(crate) fn read(version: Version, message: Bytes) -> Result<Incoming, ChannelError> {
    let Some((channel, payload)) = split(message) else { return Ok(Incoming::Ignored) };
    match channel {
        STDIN if payload.is_empty() => Ok(Incoming::Ignored),
        STDIN => Ok(Incoming::Stdin(payload)),
        STDOUT | STDERR | STATUS => Ok(Incoming::Ignored),
        RESIZE => size(&payload),
        CLOSE if version == Version::V5 && payload.as_ref() == [STDIN] => Ok(Incoming::StdinClosed),
        CLOSE if version == Version::V5 => Ok(Incoming::Ignored),
        other => Err(ChannelError::UnknownChannel(other)),
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Size {
    width: u16,
    height: u16,
}

/// Parses a terminal size.
pub(super) fn size(json: &[u8]) -> Result<Incoming, ChannelError> {
    let Size { width, height } = serde_json::from_slice(json).map_err(|_| ChannelError::Size)?;
    Ok(Incoming::Resize { width: width.into(), height: height.into() })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn check(version: Version, message: &'static [u8], expected: Result<Incoming, ChannelError>) {
        assert_eq!(read(version, Bytes::from_static(message)), expected, "{message:?}");
    }

    #[test]
    fn messages_are_parsed_by_channel() {
        use Version::{V4, V5};
        check(V4, b"\0abc", Ok(Incoming::Stdin(Bytes::from_static(b"abc"))));
        check(V4, b"", Ok(Incoming::Ignored));
        check(V4, b"\0", Ok(Incoming::Ignored));
        check(V5, b"\xff\0", Ok(Incoming::StdinClosed));
        check(V5, b"\xff\x01", Ok(Incoming::Ignored));
        check(V5, b"\xff", Ok(Incoming::Ignored));
        check(V4, b"\xff\0", Err(ChannelError::UnknownChannel(255)));
        check(V5, b"\x05", Err(ChannelError::UnknownChannel(5)));
        check(V5, b"\x04{\"Width\":80,\"Height\":24}", Ok(Incoming::Resize { width: 80, height: 24 }));
        check(V5, b"\x04{\"Width\":-1}", Err(ChannelError::Size));
    }

    proptest! {
        #[test]
        fn read_never_panics(message: Vec<u8>, v5: bool) {
            let version = if v5 { Version::V5 } else { Version::V4 };
            let _checked = read(version, message.into()).is_ok();
        }

        #[test]
        fn write_and_split_round_trip(channel: u8, payload: Vec<u8>) {
            prop_assert_eq!(split(write(channel, &payload)), Some((channel, payload.into())));
        }
    }
}
