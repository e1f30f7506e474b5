//! Reads request bodies within a size limit and a deadline, and decodes them by content type.

use axum::body::Body;
use bytes::Bytes;
use http::HeaderMap;
use http::header::CONTENT_TYPE;
use http_body_util::{BodyExt, LengthLimitError, Limited};
use serde_json::Value;
use tokio::time::Instant;
use xebec_kinds::protobuf;
use xebec_model::encoding::decode;
use xebec_model::encoding::decode::{Lenient, MAX_BYTES};
use xebec_model::{Reason, Status};

const SUPPORTED: &[&str] = &["application/json", "application/yaml", protobuf::MEDIA_TYPE];

/// Reads the whole body, which may be empty.
pub(super) async fn read(body: Body, deadline: Instant) -> Result<Bytes, Status> {
    let limited = Limited::new(body, MAX_BYTES).collect();
    let collected = tokio::time::timeout_at(deadline, limited).await;
    match collected.map_err(|_| Status::timeout("timed out reading the request body"))? {
        Ok(collected) => Ok(collected.to_bytes()),
        Err(error) if error.is::<LengthLimitError>() => Err(Status::too_large(MAX_BYTES)),
        Err(error) => Err(Status::new(Reason::BadRequest, format!("cannot read the request body: {error}"))),
    }
}

/// Returns the body's media type without parameters, or an empty string if the header is missing.
pub(super) fn media_type(headers: &HeaderMap) -> &str {
    let value = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
    value.split(';').next().unwrap_or_default().trim()
}

/// Decodes an object, collecting duplicate fields for the caller to handle.
pub(super) fn lenient(headers: &HeaderMap, bytes: &Bytes) -> Result<Lenient, Status> {
    match media_type(headers) {
        "application/json" => decode::lenient_json(bytes),
        "application/yaml" => decode::lenient_yaml(bytes),
        "" => decode::lenient(bytes),
        _ => decode(headers, bytes).map(|value| Lenient { value, duplicates: Vec::new() }),
    }
}

/// Decodes a body. Without a content type, JSON or YAML is detected from the content.
pub(super) fn decode(headers: &HeaderMap, bytes: &Bytes) -> Result<Value, Status> {
    match media_type(headers) {
        "application/json" => decode::json(bytes),
        "application/yaml" => decode::yaml(bytes),
        protobuf::MEDIA_TYPE => protobuf::decode(bytes),
        "" => decode::json_or_yaml(bytes),
        other => Err(Status::unsupported_media_type(other, SUPPORTED)),
    }
}
