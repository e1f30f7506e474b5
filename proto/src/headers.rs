//! Headers that concern one connection. Whoever passes a request or an answer on to somebody else leaves them behind.

use http::header::CONNECTION;
use http::{HeaderMap, HeaderName};

/// `Trailer` is none of them: it announces what comes after the body, and that is passed on too.
fn is_of_one_connection(name: &HeaderName) -> bool {
    matches!(
        name.as_str(),
        "connection"
            | "http2-settings"
            | "keep-alive"
            | "proxy-authenticate"
            | "proxy-authorization"
            | "proxy-connection"
            | "te"
            | "transfer-encoding"
            | "upgrade"
    )
}

/// Drops them, and those that `Connection` names.
pub fn drop_of_one_connection(headers: &mut HeaderMap) {
    // Looking at the names that are there takes less than looking up all that might be.
    let mut names: Vec<HeaderName> = headers.keys().filter(|name| is_of_one_connection(name)).cloned().collect();
    if names.contains(&CONNECTION) {
        names.extend(words(headers, CONNECTION).filter_map(|word| word.parse().ok()));
    }
    for name in names {
        headers.remove(name);
    }
}

/// The words of a header that is a list.
pub fn words(headers: &HeaderMap, name: HeaderName) -> impl Iterator<Item = &str> {
    let values = headers.get_all(name).into_iter().filter_map(|value| value.to_str().ok());
    values.flat_map(|value| value.split(',')).map(str::trim).filter(|word| !word.is_empty())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use http::HeaderValue;

    use super::*;

    #[test]
    fn what_concerns_one_connection_stays_behind() {
        let mut headers = HeaderMap::new();
        for (name, value) in [
            ("connection", "keep-alive, X-Private"),
            ("connection", "upgrade, HTTP2-Settings"),
            ("http2-settings", "AAMAAABk"),
            ("keep-alive", "timeout=5"),
            ("proxy-authenticate", "Basic"),
            ("proxy-authorization", "Basic YTpi"),
            ("proxy-connection", "keep-alive"),
            ("te", "trailers"),
            ("transfer-encoding", "chunked"),
            ("upgrade", "h2c"),
            ("x-private", "1"),
            ("trailer", "x-checksum"),
            ("etag", "1"),
        ] {
            headers.append(name, HeaderValue::from_static(value));
        }
        drop_of_one_connection(&mut headers);
        let left: BTreeSet<&str> = headers.keys().map(HeaderName::as_str).collect();
        assert_eq!(left, BTreeSet::from(["etag", "trailer"]));
    }
}
