//! The envelope: four magic bytes, then a message that holds the object and identifies its kind.

use serde_json::{Map, Value};
use xebec_model::encoding::decode;
use xebec_model::encoding::decode::MAX_BYTES;
use xebec_model::status::Status;

use super::ProtobufError;
use super::message::MessageDecoder;
use super::wire::WireFields;
use crate::schema::{self, Schema, TypeId};

/// The media type of protobuf bodies.
pub const MEDIA_TYPE: &str = "application/vnd.kubernetes.protobuf";

pub(super) const MAGIC: &[u8] = b"k8s\0";
const DELETE_OPTIONS: &str = "io.k8s.apimachinery.pkg.apis.meta.v1.DeleteOptions";

/// Decodes a body to JSON.
pub fn decode(bytes: &[u8]) -> Result<Value, Status> {
    if bytes.len() > MAX_BYTES {
        return Err(Status::too_large(MAX_BYTES));
    }
    let reader = MessageDecoder { schema: schema::builtin(), depth: 0 };
    decode_envelope(reader, bytes).map_err(|error| Status::bad_request(format!("invalid protobuf: {error}")))
}

pub(super) fn is_magic(bytes: &[u8]) -> bool {
    bytes.starts_with(MAGIC)
}

/// `{1: {1: apiVersion, 2: kind}, 2: the object, 3: content encoding, 4: content type}`.
#[derive(Default)]
struct Envelope<'a> {
    api_version: &'a str,
    kind: &'a str,
    raw: &'a [u8],
    encoding: &'a str,
    content_type: &'a str,
}

impl<'a> Envelope<'a> {
    fn read(bytes: &'a [u8]) -> Result<Self, ProtobufError> {
        let mut out = Self::default();
        for part in WireFields::new(bytes) {
            let part = part?;
            match part.number {
                1 => out.type_meta(part.bytes()?)?,
                2 => out.raw = part.bytes()?,
                3 => out.encoding = part.text()?,
                4 => out.content_type = part.text()?,
                _ => {}
            }
        }
        Ok(out)
    }

    fn type_meta(&mut self, bytes: &'a [u8]) -> Result<(), ProtobufError> {
        for part in WireFields::new(bytes) {
            let part = part?;
            match part.number {
                1 => self.api_version = part.text()?,
                2 => self.kind = part.text()?,
                _ => {}
            }
        }
        Ok(())
    }

    fn type_in(&self, schema: &Schema) -> Option<TypeId> {
        // DeleteOptions exists in every group, always with the same type.
        if self.kind == "DeleteOptions" {
            return schema.named(DELETE_OPTIONS);
        }
        let (group, version) = self.api_version.split_once('/').unwrap_or(("", self.api_version));
        schema.of_kind(group, version, self.kind)
    }
}

/// Decodes an object together with its envelope.
pub(super) fn decode_envelope(reader: MessageDecoder<'_>, bytes: &[u8]) -> Result<Value, ProtobufError> {
    let envelope = Envelope::read(bytes.strip_prefix(MAGIC).ok_or(ProtobufError::Magic)?)?;
    if !envelope.encoding.is_empty() {
        return Err(ProtobufError::Encoding(envelope.encoding.to_owned()));
    }
    if envelope.content_type == "application/json" {
        return decode::json(envelope.raw).map_err(|status| ProtobufError::Raw(status.message));
    }
    let Some(type_id) = envelope.type_in(reader.schema) else {
        let (api_version, kind) = (envelope.api_version.to_owned(), envelope.kind.to_owned());
        return Err(ProtobufError::UnknownKind { api_version, kind });
    };
    let mut object = reader.object(type_id, envelope.raw, Map::new())?;
    object.insert("apiVersion".into(), envelope.api_version.into());
    object.insert("kind".into(), envelope.kind.into());
    Ok(Value::Object(object))
}
