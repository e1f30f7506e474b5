//! Hop-by-hop headers, which a proxy must remove from the requests and responses that it forwards.

use http::header::CONNECTION;
use http::{HeaderMap, HeaderName};

pub use crate::compat::deprecated_headers_aliases::*;

/// `Trailer` is not included: it announces the trailers, which are forwarded too.
fn is_hop_by_hop(name: &HeaderName) -> bool {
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

/// Removes the hop-by-hop headers, including those listed in `Connection`.
pub fn remove_hop_by_hop(headers: &mut HeaderMap) {
    // Scanning the headers that are present is cheaper than looking up every possible name.
    let mut names: Vec<HeaderName> = headers.keys().filter(|name| is_hop_by_hop(name)).cloned().collect();
    if names.contains(&CONNECTION) {
        names.extend(list_items(headers, CONNECTION).filter_map(|item| item.parse().ok()));
    }
    for name in names {
        headers.remove(name);
    }
}

/// Iterates over the items of a comma-separated header.
pub fn list_items(headers: &HeaderMap, name: HeaderName) -> impl Iterator<Item = &str> {
    let values = headers.get_all(name).into_iter().filter_map(|value| value.to_str().ok());
    values.flat_map(|value| value.split(',')).map(str::trim).filter(|item| !item.is_empty())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use http::HeaderValue;

    use super::*;

    #[test]
    fn removes_hop_by_hop_headers() {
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
        remove_hop_by_hop(&mut headers);
        let remaining: BTreeSet<&str> = headers.keys().map(HeaderName::as_str).collect();
        assert_eq!(remaining, BTreeSet::from(["etag", "trailer"]));
    }
}
