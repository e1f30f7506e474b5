//! Rewrites proxied headers, removing hop-by-hop headers and credentials.

use std::net::IpAddr;

use http::header::{
    ACCESS_CONTROL_ALLOW_CREDENTIALS, ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS,
    ACCESS_CONTROL_ALLOW_ORIGIN, AUTHORIZATION, EXPECT, HOST, SEC_WEBSOCKET_PROTOCOL,
};
use http::{HeaderMap, HeaderName, HeaderValue};
use xebec_proto::headers::{list_items, remove_hop_by_hop};

use crate::aggregation::identity;
use crate::authn::bearer;

const FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
const FORWARDED_HOST: HeaderName = HeaderName::from_static("x-forwarded-host");
const FORWARDED_PROTO: HeaderName = HeaderName::from_static("x-forwarded-proto");
const FORWARDED_URI: HeaderName = HeaderName::from_static("x-forwarded-uri");
/// Prefixes of impersonation headers, and of the identity headers that only a front proxy may set.
const IDENTITY_PREFIXES: [&str; 2] = ["impersonate-", identity::PREFIX];

const CROSS_ORIGIN: [HeaderName; 4] = [
    ACCESS_CONTROL_ALLOW_CREDENTIALS,
    ACCESS_CONTROL_ALLOW_HEADERS,
    ACCESS_CONTROL_ALLOW_METHODS,
    ACCESS_CONTROL_ALLOW_ORIGIN,
];

/// The origin of a request, for the `X-Forwarded-*` headers.
#[derive(Debug, Default)]
pub(super) struct Origin {
    /// The client's address.
    pub(super) client: Option<IpAddr>,
    /// The host name by which the client addressed this master.
    pub(super) host: String,
    /// The path that the client requested.
    pub(super) path: String,
}

/// Prepares a client's headers for forwarding.
pub(super) fn rewrite_request(headers: &mut HeaderMap, origin: &Origin) {
    remove_hop_by_hop(headers);
    // This master handles `Expect` itself when it reads the body.
    headers.remove(EXPECT);
    headers.remove(AUTHORIZATION);
    let is_identity = |name: &&HeaderName| IDENTITY_PREFIXES.iter().any(|prefix| name.as_str().starts_with(prefix));
    let identity_headers: Vec<HeaderName> = headers.keys().filter(is_identity).cloned().collect();
    for name in identity_headers {
        headers.remove(name);
    }
    drop_bearer_protocol(headers);
    add_client(headers, origin.client);
    for (name, text) in [(HOST, &origin.host), (FORWARDED_HOST, &origin.host), (FORWARDED_URI, &origin.path)] {
        match HeaderValue::from_str(text) {
            Ok(value) => drop(headers.insert(name, value)),
            Err(_) => drop(headers.remove(name)),
        }
    }
    headers.insert(FORWARDED_PROTO, HeaderValue::from_static("https"));
}

/// Prepares a server's headers for the client. CORS headers are removed, because they would apply to this master's
/// origin.
pub(super) fn rewrite_response(headers: &mut HeaderMap) {
    remove_hop_by_hop(headers);
    for name in CROSS_ORIGIN {
        headers.remove(name);
    }
}

fn drop_bearer_protocol(headers: &mut HeaderMap) {
    let subprotocols: Vec<&str> = list_items(headers, SEC_WEBSOCKET_PROTOCOL).collect();
    if !subprotocols.iter().any(|word| word.starts_with(bearer::SUBPROTOCOL_PREFIX)) {
        return;
    }
    let rest: Vec<&str> =
        subprotocols.into_iter().filter(|word| !word.starts_with(bearer::SUBPROTOCOL_PREFIX)).collect();
    let rest = HeaderValue::from_str(&rest.join(", ")).ok().filter(|value| !value.is_empty());
    match rest {
        Some(value) => drop(headers.insert(SEC_WEBSOCKET_PROTOCOL, value)),
        None => drop(headers.remove(SEC_WEBSOCKET_PROTOCOL)),
    }
}

fn add_client(headers: &mut HeaderMap, client: Option<IpAddr>) {
    let Some(client) = client else { return };
    let before = headers.get_all(FORWARDED_FOR).iter().filter_map(|value| value.to_str().ok());
    let chain: Vec<String> = before.map(str::to_owned).chain([client.to_string()]).collect();
    if let Ok(value) = HeaderValue::from_str(&chain.join(", ")) {
        headers.insert(FORWARDED_FOR, value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(pairs: &[(&'static str, &'static str)]) -> HeaderMap {
        let mut headers = HeaderMap::new();
        for (name, value) in pairs {
            headers.append(*name, HeaderValue::from_static(value));
        }
        headers
    }

    #[test]
    fn credentials_and_hop_by_hop_headers_are_removed() {
        let mut sent = headers(&[
            ("host", "m1:6443"),
            ("authorization", "Bearer secret"),
            ("impersonate-user", "jane"),
            ("x-remote-group", "system:masters"),
            ("connection", "keep-alive, x-private"),
            ("x-private", "1"),
            ("te", "trailers"),
            ("sec-websocket-protocol", "base64url.bearer.authorization.k8s.io.c2VjcmV0, chat"),
            ("x-forwarded-for", "192.0.2.1"),
            ("accept", "text/html"),
        ]);
        let origin = Origin {
            client: Some("10.0.0.9".parse().unwrap()),
            host: "m1:6443".to_owned(),
            path: "/api/v1/nodes/n1/proxy/".to_owned(),
        };
        rewrite_request(&mut sent, &origin);
        let expected = headers(&[
            ("host", "m1:6443"),
            ("sec-websocket-protocol", "chat"),
            ("x-forwarded-for", "192.0.2.1, 10.0.0.9"),
            ("x-forwarded-host", "m1:6443"),
            ("x-forwarded-proto", "https"),
            ("x-forwarded-uri", "/api/v1/nodes/n1/proxy/"),
            ("accept", "text/html"),
        ]);
        assert_eq!(sent, expected);
    }

    #[test]
    fn bearer_token_subprotocol_is_removed() {
        let mut sent = headers(&[("sec-websocket-protocol", "base64url.bearer.authorization.k8s.io.c2VjcmV0")]);
        rewrite_request(&mut sent, &Origin::default());
        assert_eq!(sent.get(SEC_WEBSOCKET_PROTOCOL), None);
    }

    #[test]
    fn cors_headers_are_removed_from_responses() {
        let mut response = headers(&[("access-control-allow-origin", "*"), ("keep-alive", "5"), ("etag", "\"1\"")]);
        rewrite_response(&mut response);
        assert_eq!(response, headers(&[("etag", "\"1\"")]));
    }
}
