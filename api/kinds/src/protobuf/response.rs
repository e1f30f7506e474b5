//! Frames objects as protobuf responses: a body, a list item or a watch event.
//!
//! An object is encoded once and keeps the result. As in its JSON, the resource version is spliced in when it is sent.

use xebec_model::Object;

use super::envelope::MAGIC;
use super::wire::varint;
use super::{transcode, writer};
use crate::schema;

/// The media type of protobuf watches.
pub const WATCH_MEDIA_TYPE: &str = "application/vnd.kubernetes.protobuf;stream=watch";

const METADATA_TAG: u32 = 1;
const RESOURCE_VERSION_TAG: u32 = 6;
const LIST_ITEMS_TAG: u32 = 2;

/// An object in protobuf, at one revision.
#[derive(Clone, Copy, Debug)]
pub struct Message<'a> {
    api_version: &'a str,
    kind: &'a str,
    /// The fields of `metadata`, without the resource version.
    metadata: &'a [u8],
    /// The fields after `metadata`.
    rest: &'a [u8],
    /// Zero if the object has no resource version.
    revision: u64,
}

impl<'a> Message<'a> {
    /// Returns `None` unless the object is of a built-in kind and matches its schema.
    pub fn of(object: &'a Object, revision: u64) -> Option<Self> {
        let meta = object.meta();
        let encoded = object.protobuf_or_init(|json| {
            let (group, version) = meta.api_version.split_once('/').unwrap_or(("", &meta.api_version));
            transcode::object(schema::builtin().of_kind(group, version, &meta.kind)?, json)
        })?;
        let mut fields = encoded;
        (varint(&mut fields).ok()? >> 3 == u64::from(METADATA_TAG)).then_some(())?;
        let length = usize::try_from(varint(&mut fields).ok()?).ok()?;
        let (metadata, rest) = fields.split_at_checked(length)?;
        Some(Self { api_version: &meta.api_version, kind: &meta.kind, metadata, rest, revision })
    }

    /// Reduces the object to a PartialObjectMetadata.
    #[must_use]
    pub fn metadata_only(self) -> Self {
        Self { api_version: "meta.k8s.io/v1", kind: "PartialObjectMetadata", rest: &[], ..self }
    }

    /// Returns the body of a response that holds only this object.
    pub fn to_body(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(self.body_size());
        self.write_body(&mut out);
        out
    }

    /// The number of bytes that [`Self::write_list_item`] appends.
    pub fn list_item_size(&self) -> usize {
        writer::field_size(self.size())
    }

    /// Appends the object to a list that starts with [`list_head`].
    pub fn write_list_item(&self, out: &mut Vec<u8>) {
        writer::header(out, LIST_ITEMS_TAG, self.size());
        self.write(out);
    }

    /// Returns a frame of a watch: its length in four bytes, then `{1: event type, 2: {1: the object's body}}`.
    pub fn to_watch_event(&self, event_type: &str) -> Option<Vec<u8>> {
        let body_size = self.body_size();
        let size = writer::field_size(event_type.len()) + writer::field_size(writer::field_size(body_size));
        let length = u32::try_from(size).ok()?.to_be_bytes();
        let mut out = Vec::with_capacity(length.len() + size);
        out.extend_from_slice(&length);
        writer::bytes(&mut out, 1, event_type.as_bytes());
        writer::header(&mut out, 2, writer::field_size(body_size));
        writer::header(&mut out, 1, body_size);
        self.write_body(&mut out);
        Some(out)
    }

    fn body_size(&self) -> usize {
        MAGIC.len() + writer::field_size(type_meta_size(self.api_version, self.kind)) + writer::field_size(self.size())
    }

    fn write_body(&self, out: &mut Vec<u8>) {
        write_envelope_head(out, self.api_version, self.kind, self.size());
        self.write(out);
    }

    fn size(&self) -> usize {
        writer::field_size(self.metadata_size()) + self.rest.len()
    }

    fn metadata_size(&self) -> usize {
        let version_size = self.revision.checked_ilog10().map_or(0, |log| writer::field_size(log as usize + 1));
        self.metadata.len() + version_size
    }

    fn write(&self, out: &mut Vec<u8>) {
        writer::header(out, METADATA_TAG, self.metadata_size());
        out.extend_from_slice(self.metadata);
        if self.revision != 0 {
            writer::bytes(out, RESOURCE_VERSION_TAG, self.revision.to_string().as_bytes());
        }
        out.extend_from_slice(self.rest);
    }
}

/// Returns the fields of a list's `metadata`.
pub fn list_metadata(revision: u64, continue_token: Option<&str>, remaining: Option<u64>) -> Vec<u8> {
    let mut out = Vec::new();
    writer::bytes(&mut out, 2, revision.to_string().as_bytes());
    if let Some(token) = continue_token {
        writer::bytes(&mut out, 3, token.as_bytes());
    }
    if let Some(remaining) = remaining {
        writer::integer(&mut out, 4, remaining.cast_signed());
    }
    out
}

/// Returns what precedes the items of a list. `metadata` comes from [`list_metadata`], and `items_size` is the sum of
/// their [`Message::list_item_size`].
pub fn list_head(api_version: &str, list_kind: &str, metadata: &[u8], items_size: usize) -> Vec<u8> {
    let mut out = Vec::new();
    write_envelope_head(&mut out, api_version, list_kind, writer::field_size(metadata.len()) + items_size);
    writer::bytes(&mut out, METADATA_TAG, metadata);
    out
}

fn type_meta_size(api_version: &str, kind: &str) -> usize {
    writer::field_size(api_version.len()) + writer::field_size(kind.len())
}

fn write_envelope_head(out: &mut Vec<u8>, api_version: &str, kind: &str, object_size: usize) {
    out.extend_from_slice(MAGIC);
    writer::header(out, 1, type_meta_size(api_version, kind));
    writer::bytes(out, 1, api_version.as_bytes());
    writer::bytes(out, 2, kind.as_bytes());
    writer::header(out, 2, object_size);
}
