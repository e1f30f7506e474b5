//! The encoding of commands, outcomes and states. It uses protobuf, so that masters of adjacent versions interoperate
//! and old logs stay readable.
//!
//! Decoding copies keys and values out of the input buffer, so that a small key does not keep a large batch alive.

mod command;
mod outcome;
mod record;

use bytes::Bytes;

pub use command::{decode_body, encode_body};
pub use outcome::{decode_outcome, encode_outcome};
pub use record::{decode_header, decode_record, encode_header, encode_record};

/// A decoding error.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WireError {
    /// The bytes are not a protobuf encoding of the expected message.
    #[error("malformed message")]
    Malformed(#[from] prost::DecodeError),
    /// A required field is missing.
    #[error("message without {0}")]
    Missing(&'static str),
}

fn owned(bytes: &Bytes) -> Bytes {
    Bytes::copy_from_slice(bytes)
}
