//! The patch formats of the PATCH verb.
//!
//! Each format is a function from a value and a patch to a new value. The result is untrusted: the registry checks its
//! schema, applies defaults and validates it like any other update.

pub mod json;
pub mod merge;
pub mod schema;
pub mod strategic;

pub use schema::PatchSchema;
use serde_json::Value;
use xebec_model::status::Status;

use crate::kind::Kind;

/// The name of [`PatchSchema`] in 0.1.0.
pub type Shape<'a> = PatchSchema<'a>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PatchKind {
    /// RFC 6902: a list of operations.
    Json,
    /// RFC 7386: a partial object that is merged in.
    Merge,
    /// A merge patch that merges certain lists by key.
    Strategic,
}

impl PatchKind {
    /// The supported media types, in the order they are advertised.
    pub const MEDIA_TYPES: [&'static str; 3] =
        ["application/json-patch+json", "application/merge-patch+json", "application/strategic-merge-patch+json"];

    /// Returns the format for a `Content-Type`.
    pub fn from_media_type(media_type: &str) -> Option<Self> {
        match media_type.split(';').next()?.trim() {
            "application/json-patch+json" => Some(Self::Json),
            "application/merge-patch+json" => Some(Self::Merge),
            "application/strategic-merge-patch+json" => Some(Self::Strategic),
            _ => None,
        }
    }
}

/// Applies a patch to an object of the given kind.
pub fn apply(kind: &Kind, format: PatchKind, object: &Value, patch: &Value) -> Result<Value, Status> {
    match format {
        PatchKind::Json => json::apply(object, patch),
        PatchKind::Merge => merge::apply(object, patch),
        PatchKind::Strategic if !kind.supports_strategic_merge() => Err(Status::unsupported_media_type(
            "application/strategic-merge-patch+json",
            &["application/json-patch+json", "application/merge-patch+json", "application/apply-patch+yaml"],
        )),
        PatchKind::Strategic => strategic::apply(PatchSchema::of_kind(kind), object, patch),
    }
}
