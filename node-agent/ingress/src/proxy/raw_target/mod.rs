//! Passes on HTTP/1 request targets that nginx accepts and the `http` crate cannot represent, such as `/?name="a"`.
//!
//! `incoming` percent-encodes such a target before hyper parses it, and adds the original as a header. All routing and
//! access checks see the encoded form, which means the same. `outgoing` restores the original for an HTTP/1 pod.

pub(super) mod incoming;
pub(super) mod outgoing;
pub(crate) mod scanner;

use http::request::Parts;
use http::{HeaderName, HeaderValue, Uri};

const HEADER: HeaderName = HeaderName::from_static("x-xebec-raw-target");

/// The target as the client sent it, kept in the extensions of a request.
#[derive(Clone)]
struct RawTarget(HeaderValue);

/// Moves the original target out of the headers. A client can send the header too, so it counts only if it is a
/// spelling of the request's own target.
pub(super) fn extract(request: &mut Parts) {
    let Some(raw) = request.headers.remove(HEADER) else { return };
    if request.uri.path_and_query().is_some_and(|target| target.as_str() == encode(raw.as_bytes())) {
        request.extensions.insert(RawTarget(raw));
    }
}

/// Returns the URI to give to an HTTP/1 connection, so that the pod gets what a rewrite left of the original target.
pub(super) fn restore(request: &Parts, upstream: &Uri) -> Option<Uri> {
    let raw = request.extensions.get::<RawTarget>()?.0.as_bytes();
    let upstream = upstream.path_and_query()?;
    if Some(upstream) == request.uri.path_and_query() {
        return outgoing::placeholder(raw);
    }
    let query = raw.splitn(2, |byte| *byte == b'?').nth(1)?;
    outgoing::placeholder(&[upstream.as_str().strip_suffix(&encode(query))?.as_bytes(), query].concat())
}

fn is_unusual(byte: u8) -> bool {
    matches!(byte, b'"' | b'<' | b'>' | b'`' | 0x80..)
}

fn encode(target: &[u8]) -> String {
    let mut text = String::with_capacity(target.len());
    for byte in target {
        if is_unusual(*byte) { text += &format!("%{byte:02X}") } else { text.push(char::from(*byte)) }
    }
    text
}
