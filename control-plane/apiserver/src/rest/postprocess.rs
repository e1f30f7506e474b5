//! Post-processes a response at the client's request: gzip compression and pretty-printing.

use std::io::Write;
use std::pin::Pin;
use std::task::{Context, Poll};

use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use http::header::{ACCEPT_ENCODING, CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE, ETAG, VARY};
use http::{HeaderMap, HeaderValue};
use http_body::{Body as HttpBody, Frame};
use http_body_util::{BodyExt, Limited};
use serde_json::Value;
use xebec_proto::headers::list_items;

/// Smaller responses are not compressed, since that would cost more than it saves.
pub(super) const MIN_COMPRESSED_BYTES: u64 = 128 * 1024;
/// The fastest level, which gives most of the gain in the least time.
const LEVEL: Compression = Compression::new(1);
/// Larger responses are not pretty-printed, since only tools read them.
const PRETTY_LIMIT: usize = 4 << 20;

/// Whether the client accepts gzip.
pub(super) fn accepts_gzip(headers: &HeaderMap) -> bool {
    list_items(headers, ACCEPT_ENCODING).any(|coding| {
        let (name, parameter) = coding.split_once(';').unwrap_or((coding, ""));
        let is_disabled = parameter.trim().strip_prefix("q=").is_some_and(|q| q.parse() == Ok(0.0_f32));
        matches!(name.trim(), "gzip" | "*") && !is_disabled
    })
}

/// Compresses the response if it is known to be large.
pub(super) fn compressed(response: Response) -> Response {
    let is_large = response.body().size_hint().lower() >= MIN_COMPRESSED_BYTES;
    if !is_large || response.headers().contains_key(CONTENT_ENCODING) {
        return response;
    }
    let mut response = response.map(|body| Body::new(CompressedBody::new(body)));
    let headers = response.headers_mut();
    headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    headers.append(VARY, HeaderValue::from_static("Accept-Encoding"));
    headers.remove(CONTENT_LENGTH);
    response
}

/// Pretty-prints the response, unless it is not JSON or is too large.
pub(super) async fn indented(response: Response) -> Response {
    let is_json =
        response.headers().get(CONTENT_TYPE).is_some_and(|value| value.as_bytes().starts_with(b"application/json"));
    if !is_json || response.headers().contains_key(ETAG) || response.body().size_hint().lower() > PRETTY_LIMIT as u64 {
        return response;
    }
    let (parts, body) = response.into_parts();
    // Nothing has been sent yet, so a response that turns out to be too large can still become an error.
    let collected = Limited::new(body, PRETTY_LIMIT * 4).collect().await;
    let Ok(bytes) = collected.map(http_body_util::Collected::to_bytes) else {
        return super::respond::status(&xebec_model::Status::too_large(PRETTY_LIMIT * 4));
    };
    let pretty = serde_json::from_slice::<Value>(&bytes).and_then(|value| serde_json::to_vec_pretty(&value));
    Response::from_parts(parts, Body::from(pretty.map_or(bytes, Bytes::from)))
}

/// A body that is compressed as it is sent.
struct CompressedBody {
    inner: Body,
    /// `None` once the last bytes have been emitted.
    encoder: Option<GzEncoder<Vec<u8>>>,
}

impl CompressedBody {
    fn new(inner: Body) -> CompressedBody {
        CompressedBody { inner, encoder: Some(GzEncoder::new(Vec::new(), LEVEL)) }
    }

    /// Compresses a chunk and returns the available output, which may be empty while the encoder buffers.
    fn compress(&mut self, chunk: &[u8]) -> std::io::Result<Bytes> {
        let Some(encoder) = &mut self.encoder else { return Ok(Bytes::new()) };
        encoder.write_all(chunk)?;
        Ok(std::mem::take(encoder.get_mut()).into())
    }
}

impl HttpBody for CompressedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        loop {
            if self.encoder.is_none() {
                return Poll::Ready(None);
            }
            let ready = match std::task::ready!(Pin::new(&mut self.inner).poll_frame(cx)) {
                Some(Err(error)) => return Poll::Ready(Some(Err(error))),
                Some(Ok(frame)) => match frame.into_data() {
                    Ok(chunk) => self.compress(&chunk).map_err(axum::Error::new)?,
                    Err(_) => continue,
                },
                None => {
                    let last = self.encoder.take().map(GzEncoder::finish).transpose().map_err(axum::Error::new)?;
                    Bytes::from(last.unwrap_or_default())
                }
            };
            if !ready.is_empty() {
                return Poll::Ready(Some(Ok(Frame::data(ready))));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accept_encoding_decides_on_gzip() {
        let cases = [("gzip", true), ("deflate, gzip;q=0.5", true), ("*", true), ("gzip;q=0", false), ("br", false)];
        for (value, expected) in cases {
            let headers = HeaderMap::from_iter([(ACCEPT_ENCODING, HeaderValue::from_static(value))]);
            assert_eq!(accepts_gzip(&headers), expected, "{value}");
        }
        assert!(!accepts_gzip(&HeaderMap::new()));
    }

    #[tokio::test]
    async fn large_response_round_trips_through_gzip() {
        let chunks: Vec<Bytes> =
            (0..5_000_u32).map(|i| Bytes::from(format!("{i} and forty bytes more or less; "))).collect();
        let concatenated: Vec<u8> = chunks.concat();
        let stream = futures::stream::iter(chunks);
        let response = compressed(super::super::respond::json_of_size(stream, concatenated.len() as u64));
        assert_eq!(response.headers()[CONTENT_ENCODING], "gzip");
        let packed = response.into_body().collect().await.unwrap().to_bytes();
        assert!(packed.len() < concatenated.len() / 2);
        let mut unpacked = Vec::new();
        std::io::Read::read_to_end(&mut flate2::read::GzDecoder::new(&packed[..]), &mut unpacked).unwrap();
        assert_eq!(unpacked, concatenated);
    }

    #[tokio::test]
    async fn small_response_is_not_compressed() {
        let response = compressed(Response::new(Body::from("{}")));
        assert!(!response.headers().contains_key(CONTENT_ENCODING));
    }

    #[tokio::test]
    async fn only_json_is_pretty_printed() {
        let json = super::super::respond::json_bytes(http::StatusCode::OK, r#"{"a":1}"#);
        let bytes = indented(json).await.into_body().collect().await.unwrap().to_bytes();
        assert_eq!(bytes, "{\n  \"a\": 1\n}");
        let text = super::super::respond::text(http::StatusCode::OK, "ok");
        assert_eq!(indented(text).await.into_body().collect().await.unwrap().to_bytes(), "ok");
    }
}
