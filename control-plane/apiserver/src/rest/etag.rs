//! ETags: a client that already has the current content gets 304 Not Modified.

use axum::body::Body;
use axum::response::Response;
use http::header::{CONTENT_TYPE, ETAG, IF_NONE_MATCH};
use http::{HeaderMap, HeaderValue, StatusCode};
use sha2::{Digest, Sha256};
use xebec_proto::headers::list_items;

/// Returns the quoted ETag of these bytes.
pub(super) fn of(bytes: &[u8]) -> String {
    format!("\"{}\"", digest(bytes))
}

/// Returns the ETag without quotes.
pub(super) fn digest(bytes: &[u8]) -> String {
    Sha256::digest(bytes).iter().map(|byte| format!("{byte:02X}")).collect()
}

/// Adds the ETag, and turns the response into a 304 if the client has it. A 304 has no content type, because a cache
/// would apply it to the cached content.
pub(super) fn tagged(headers: &HeaderMap, tag: &str, mut response: Response) -> Response {
    if client_has(headers, tag) {
        *response.status_mut() = StatusCode::NOT_MODIFIED;
        *response.body_mut() = Body::empty();
        response.headers_mut().remove(CONTENT_TYPE);
    }
    if let Ok(tag) = HeaderValue::from_str(tag) {
        response.headers_mut().insert(ETAG, tag);
    }
    response
}

/// A client may send several tags, and marks one as weak if it has decompressed the content.
fn client_has(headers: &HeaderMap, tag: &str) -> bool {
    list_items(headers, IF_NONE_MATCH).any(|candidate| candidate.strip_prefix("W/").unwrap_or(candidate) == tag)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn if_none_match_accepts_lists_and_weak_tags() {
        let tag = of(b"x");
        let check = |named: &str, expected: bool| {
            let mut headers = HeaderMap::new();
            headers.insert(IF_NONE_MATCH, named.parse().unwrap());
            assert_eq!(client_has(&headers, &tag), expected, "{named}");
        };
        check(&tag, true);
        check(&format!("W/{tag}"), true);
        check(&format!("\"other\", {tag}"), true);
        check("\"other\"", false);
        check(tag.trim_matches('"'), false);
    }
}
