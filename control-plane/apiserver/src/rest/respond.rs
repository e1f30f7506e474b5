//! Builds responses: objects, statuses and byte streams.

use std::pin::Pin;
use std::task::{Context, Poll};

use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use futures::Stream;
use http::header::{CACHE_CONTROL, CONTENT_TYPE, RETRY_AFTER};
use http::{HeaderValue, StatusCode};
use http_body::{Frame, SizeHint};
use serde_json::Value;
use xebec_kinds::{Kind, protobuf};
use xebec_model::{Details, Status};

const JSON: HeaderValue = HeaderValue::from_static("application/json");
const PROTOBUF: HeaderValue = HeaderValue::from_static(protobuf::MEDIA_TYPE);
const NO_CACHE: HeaderValue = HeaderValue::from_static("no-cache, private");

fn with_body(code: StatusCode, content_type: HeaderValue, body: Body) -> Response {
    let mut response = Response::new(body);
    *response.status_mut() = code;
    response.headers_mut().insert(CONTENT_TYPE, content_type);
    response.headers_mut().insert(CACHE_CONTROL, NO_CACHE);
    response
}

/// Responds with already encoded JSON.
pub(super) fn json_bytes(code: StatusCode, json: impl Into<Bytes>) -> Response {
    with_body(code, JSON, Body::from(json.into()))
}

pub(super) fn json(code: StatusCode, value: &Value) -> Response {
    json_bytes(code, value.to_string())
}

/// Responds with JSON under a more specific content type.
pub(super) fn json_as(content_type: &'static str, value: &Value) -> Response {
    with_body(StatusCode::OK, HeaderValue::from_static(content_type), Body::from(value.to_string()))
}

/// Responds with bytes of the given content type.
pub(super) fn bytes_as(content_type: &'static str, bytes: Bytes) -> Response {
    with_body(StatusCode::OK, HeaderValue::from_static(content_type), Body::from(bytes))
}

pub(super) fn text(code: StatusCode, text: &'static str) -> Response {
    with_body(code, HeaderValue::from_static("text/plain; charset=utf-8"), Body::from(text))
}

/// Streams JSON.
pub(super) fn json_stream(stream: impl Stream<Item = Bytes> + Send + 'static) -> Response {
    with_body(StatusCode::OK, JSON, stream_body(stream))
}

/// Streams JSON of at least `min_size` bytes.
pub(super) fn json_of_size(stream: impl Stream<Item = Bytes> + Send + 'static, min_size: u64) -> Response {
    with_body(StatusCode::OK, JSON, Body::new(MinSizeBody { inner: stream_body(stream), min_size }))
}

pub(super) fn protobuf(code: StatusCode, body: Vec<u8>) -> Response {
    with_body(code, PROTOBUF, Body::from(body))
}

/// Streams protobuf of at least `min_size` bytes.
pub(super) fn protobuf_of_size(stream: impl Stream<Item = Bytes> + Send + 'static, min_size: u64) -> Response {
    with_body(StatusCode::OK, PROTOBUF, Body::new(MinSizeBody { inner: stream_body(stream), min_size }))
}

/// Streams the frames of a protobuf watch.
pub(super) fn protobuf_watch(stream: impl Stream<Item = Bytes> + Send + 'static) -> Response {
    with_body(StatusCode::OK, HeaderValue::from_static(protobuf::WATCH_MEDIA_TYPE), stream_body(stream))
}

/// A body with a lower bound on its size.
struct MinSizeBody {
    inner: Body,
    min_size: u64,
}

impl http_body::Body for MinSizeBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let frame = std::task::ready!(Pin::new(&mut self.inner).poll_frame(cx));
        let sent = frame.as_ref().and_then(|frame| frame.as_ref().ok()).and_then(Frame::data_ref);
        self.min_size = self.min_size.saturating_sub(sent.map_or(0, |data| data.len() as u64));
        Poll::Ready(frame)
    }

    fn size_hint(&self) -> SizeHint {
        let mut hint = SizeHint::new();
        hint.set_lower(self.min_size);
        hint
    }
}

/// Streams plain text.
pub(super) fn text_stream(stream: impl Stream<Item = Bytes> + Send + 'static) -> Response {
    with_body(StatusCode::OK, HeaderValue::from_static("text/plain"), stream_body(stream))
}

fn stream_body(stream: impl Stream<Item = Bytes> + Send + 'static) -> Body {
    use futures::StreamExt;
    Body::from_stream(stream.map(Ok::<Bytes, std::convert::Infallible>))
}

/// Responds with an error Status.
pub(super) fn status(status: &Status) -> Response {
    let code = StatusCode::from_u16(status.code).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let mut response = json(code, &status.to_json());
    let seconds = status.details.as_ref().map_or(0, |details| details.retry_after_seconds);
    if seconds > 0 {
        response.headers_mut().insert(RETRY_AFTER, HeaderValue::from(seconds));
    }
    response
}

/// The success Status of a collection delete whose objects are too large to return.
pub(super) fn deleted_many(kind: &Kind) -> Value {
    let details = Details { group: kind.group.to_owned(), kind: kind.plural.to_owned(), ..Details::default() };
    xebec_model::status::success(&details)
}

/// Adds each warning as a `Warning` header, with its text as an HTTP quoted string.
pub(super) fn warn(response: &mut Response, warnings: &[String]) {
    for warning in warnings {
        let text = warning.replace(char::is_control, " ").replace('\\', r"\\").replace('"', r#"\""#);
        if let Ok(value) = HeaderValue::from_bytes(format!("299 - \"{text}\"").as_bytes()) {
            response.headers_mut().append(http::header::WARNING, value);
        }
    }
}
