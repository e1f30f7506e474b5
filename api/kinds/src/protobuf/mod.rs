//! Converts between protobuf bodies and the JSON that the rest of the API uses.
//!
//! Typed Go clients exchange built-in kinds as protobuf. There are no generated messages here: the schema gives the tag
//! and type of each field. [`decode`] reads requests, and [`Message`] writes responses.
//!
//! ```text
//!  k8s\0 · Unknown { TypeMeta { apiVersion, kind }, raw } ─ envelope ─► type in the schema
//!                                              raw bytes ─ message ──► JSON, field by field
//! ```
//!
//! Go encodes non-pointer fields even when they are zero. Its JSON omits them, and so does this decoder; the schema
//! marks which ([`crate::schema::Field::zero_is_unset`]). Unknown fields are skipped, as protobuf requires.
//!
//! Bodies are untrusted: size and depth are limited, and any malformed input is an error.

mod envelope;
mod json_cursor;
mod message;
mod response;
mod scalar;
mod transcode;
mod wire;
mod writer;

pub use envelope::{MEDIA_TYPE, decode};
pub use response::{Message, WATCH_MEDIA_TYPE, list_head, list_metadata};

/// The error for an invalid protobuf body.
#[derive(Debug, PartialEq, thiserror::Error)]
pub enum ProtobufError {
    #[error("the body does not begin with the magic bytes of a Kubernetes object")]
    Magic,
    #[error("the body ends too early")]
    Truncated,
    #[error("a varint is longer than ten bytes")]
    Varint,
    /// A field number is zero or too large.
    #[error("invalid field number")]
    FieldNumber,
    /// A field's wire type does not match its schema type.
    #[error("field {field} has unexpected wire type {found}")]
    WireType { field: u32, found: u8 },
    #[error("field {field} is not UTF-8")]
    Utf8 { field: u32 },
    #[error("a time is out of range")]
    Time,
    /// NaN or infinity, which JSON cannot represent.
    #[error("a number is not finite")]
    NotFinite,
    #[error("nested deeper than {} levels", xebec_model::encoding::decode::MAX_DEPTH)]
    Depth,
    /// The kind in the body is not in the schema.
    #[error("there is no kind {kind:?} in version {api_version:?}")]
    UnknownKind { api_version: String, kind: String },
    /// The object is compressed or otherwise encoded.
    #[error("content encoding {0:?} is not supported")]
    Encoding(String),
    /// Embedded JSON is invalid.
    #[error("a raw value is malformed: {0}")]
    Raw(String),
}
