//! Rewrites proxied headers: removes hop-by-hop headers and adds `X-Forwarded-*` headers that describe the client.
//!
//! Forwarding headers sent by the client itself are dropped, because anyone can forge `X-Forwarded-For`. Values from a
//! trusted load balancer are taken from [`Client`].

use std::net::IpAddr;

use http::header::{
    CONNECTION, CONTENT_LENGTH, COOKIE, EXPECT, HOST, InvalidHeaderValue, TE, TRANSFER_ENCODING, UPGRADE,
};
use http::uri::Authority;
use http::{HeaderMap, HeaderName, HeaderValue};
use xebec_proto::headers::{list_items, remove_hop_by_hop};

use crate::proxy::frontend::client::{Client, FORWARDED_FOR, FORWARDED_HOST, FORWARDED_PORT, FORWARDED_PROTO};
use crate::table::HeaderChange;

const REAL_IP: HeaderName = HeaderName::from_static("x-real-ip");
const REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");
const SCHEME: HeaderName = HeaderName::from_static("x-scheme");
const FORWARDED_SCHEME: HeaderName = HeaderName::from_static("x-forwarded-scheme");
const FORWARDED_PREFIX: HeaderName = HeaderName::from_static("x-forwarded-prefix");
const ORIGINAL_FORWARDED_FOR: HeaderName = HeaderName::from_static("x-original-forwarded-for");
/// The number of headers that the proxy adds to a typical request.
const ADDED_HEADERS: usize = 9;

/// Makes room for the proxy's headers, so that the map is not grown and rehashed repeatedly.
pub(super) fn reserve(headers: &mut HeaderMap) {
    if let Err(error) = headers.try_reserve(ADDED_HEADERS) {
        tracing::debug!(%error, "failed to reserve room for headers");
    }
}

/// Gives a request for an Ingress an ID unless it has one, and keeps the client's `X-Forwarded-For` under another name.
/// The authentication service, the pod and the error page all get these.
pub(super) fn identify_request(headers: &mut HeaderMap) {
    if headers.get(REQUEST_ID).is_none_or(HeaderValue::is_empty)
        && let Ok(id) = HeaderValue::from_bytes(&hexadecimal(rand::random()))
    {
        headers.insert(REQUEST_ID, id);
    }
    headers.remove(ORIGINAL_FORWARDED_FOR);
    for value in headers.get_all(FORWARDED_FOR).iter().cloned().collect::<Vec<_>>() {
        headers.append(ORIGINAL_FORWARDED_FOR, value);
    }
}

fn hexadecimal(number: u128) -> [u8; 32] {
    let bytes = number.to_be_bytes();
    std::array::from_fn(|at| b"0123456789abcdef"[usize::from((bytes[at / 2] >> (4 - at % 2 * 4)) & 0xf)])
}

/// Adds the headers that ingress-nginx sends in addition to those of [`prepare_request`].
pub(super) fn set_ingress_headers(headers: &mut HeaderMap, prefix: Option<String>) {
    if let Some(scheme) = headers.get(FORWARDED_PROTO).cloned() {
        headers.insert(SCHEME, scheme.clone());
        headers.insert(FORWARDED_SCHEME, scheme);
    }
    if let Some(prefix) = prefix.and_then(|prefix| HeaderValue::try_from(prefix).ok()) {
        headers.insert(FORWARDED_PREFIX, prefix);
    }
}

/// Prepares a client's request headers for a pod.
pub(super) fn prepare_request(headers: &mut HeaderMap, client: Client, authority: &Authority, is_http2: bool) {
    let accepts_trailers = is_http2 && list_items(headers, TE).any(|word| word.eq_ignore_ascii_case("trailers"));
    remove_hop_by_hop(headers);
    let is_forwarded = |name: &HeaderName| client.is_forwarded && name.as_str().starts_with("x-forwarded-");
    // The proxy handles `Expect` itself when it reads the body, and sets `Host` again below.
    let is_dropped =
        |name: &HeaderName| name == EXPECT || name == HOST || (is_proxy_header(name) && !is_forwarded(name));
    remove_where(headers, is_dropped);
    join_cookies(headers);
    // gRPC requires this header.
    if accepts_trailers {
        headers.insert(TE, HeaderValue::from_static("trailers"));
    }
    let scheme = HeaderValue::from_static(if client.is_secure { "https" } else { "http" });
    let (address, host) = (address_value(client.address), HeaderValue::from_str(authority.as_str()));
    let (address, host) = (address.ok(), host.ok());
    let added = [
        (FORWARDED_FOR, address.clone()),
        (FORWARDED_HOST, host.clone()),
        (FORWARDED_PORT, Some(port(client.port))),
        (FORWARDED_PROTO, Some(scheme)),
        (REAL_IP, address),
        // HTTP/2 carries the host in the request URI.
        (HOST, host.filter(|_| !is_http2)),
    ];
    for (name, value) in added.into_iter().filter_map(|(name, value)| Some((name, value?))) {
        headers.insert(name, value);
    }
}

/// Writes an IPv4 address without the formatting machinery and a growing string.
fn address_value(address: IpAddr) -> Result<HeaderValue, InvalidHeaderValue> {
    let IpAddr::V4(address) = address else { return HeaderValue::try_from(address.to_string()) };
    let mut text = [b'.'; 16];
    let mut length = 0;
    for octet in address.octets() {
        for unit in [100, 10, 1].into_iter().filter(|unit| octet >= *unit || *unit == 1) {
            text[length] = b'0' + octet / unit % 10;
            length += 1;
        }
        length += 1;
    }
    HeaderValue::from_bytes(&text[..length - 1])
}

/// Avoids an allocation for the default ports.
fn port(number: u16) -> HeaderValue {
    match number {
        80 => HeaderValue::from_static("80"),
        443 => HeaderValue::from_static("443"),
        other => other.into(),
    }
}

/// Sets the framing headers from the actual body length, if known, ignoring what the client declared. A pod that used a
/// different length would parse the remainder as another request.
pub(super) fn set_framing(headers: &mut HeaderMap, length: Option<u64>, is_http2: bool) {
    let was_declared = headers.remove(CONTENT_LENGTH).is_some();
    let (name, value) = match length {
        Some(0) if !was_declared => return,
        Some(length) => (CONTENT_LENGTH, length.into()),
        None if is_http2 => return,
        // Without this header, hyper does not send a body of unknown length with GET.
        None => (TRANSFER_ENCODING, HeaderValue::from_static("chunked")),
    };
    headers.insert(name, value);
}

/// Prepares a pod's response headers for the client. Drops `Content-Length` if the body's length is unknown.
pub(super) fn prepare_response(headers: &mut HeaderMap, length: Option<u64>) {
    remove_plain_keep_alive(headers);
    remove_hop_by_hop(headers);
    if length.is_none() {
        headers.remove(CONTENT_LENGTH);
    }
}

/// Removes `Connection: keep-alive`, which most responses have. It names only a header that is hop-by-hop anyway, and
/// without it [`remove_hop_by_hop`] has nothing to parse or allocate.
fn remove_plain_keep_alive(headers: &mut HeaderMap) {
    if headers.get_all(CONNECTION).iter().all(|value| value == "keep-alive") {
        headers.remove(CONNECTION);
    }
}

/// Returns the protocol that the client wants to upgrade to. HTTP/2 is not allowed, because tunnelled requests would
/// bypass all rules.
pub(super) fn upgrade(headers: &HeaderMap) -> Option<HeaderValue> {
    let protocol = headers.get(UPGRADE)?;
    let is_requested = list_items(headers, CONNECTION).any(|word| word.eq_ignore_ascii_case("upgrade"));
    let is_http2 = list_items(headers, UPGRADE).any(|word| word.to_ascii_lowercase().starts_with("h2"));
    (is_requested && !is_http2).then(|| protocol.clone())
}

/// Sets the headers that request or accept an upgrade.
pub(super) fn set_upgrade(headers: &mut HeaderMap, protocol: HeaderValue) {
    headers.insert(CONNECTION, HeaderValue::from_static("upgrade"));
    headers.insert(UPGRADE, protocol);
}

/// Whether only a proxy may set this header. Many servers treat `X_Forwarded_For` like `X-Forwarded-For`, and some read
/// the `Proxy` header as their own proxy setting.
fn is_proxy_header(name: &HeaderName) -> bool {
    let name = cgi_normalized(name);
    let starts_with = |prefix: &str| name.clone().take(prefix.len()).eq(prefix.bytes());
    starts_with("x-forwarded-")
        || ["forwarded", "proxy", "x-real-ip", "x-scheme"].iter().any(|reserved| name.clone().eq(reserved.bytes()))
}

/// Normalizes a header name. CGI, WSGI and PHP map `-`, `_` and `.` to one character, so they cannot distinguish such
/// names.
fn cgi_normalized(name: &HeaderName) -> impl Iterator<Item = u8> + Clone {
    name.as_str().bytes().map(|letter| if letter.is_ascii_alphanumeric() { letter } else { b'-' })
}

/// Drops headers whose names contain characters other than letters, digits and hyphens, as nginx does by default.
/// Behind authentication, a pod might mistake such a header for one that carries the client's identity.
pub(super) fn drop_ambiguous(headers: &mut HeaderMap) {
    remove_where(headers, |name| cgi_normalized(name).ne(name.as_str().bytes()));
}

/// Drops other spellings of the headers that a filter sets or removes.
pub(super) fn drop_lookalikes(headers: &mut HeaderMap, changes: &[HeaderChange]) {
    for change in changes {
        if let HeaderChange::Set(changed, _) | HeaderChange::Remove(changed) = change {
            remove_where(headers, |name| name != changed && cgi_normalized(name).eq(cgi_normalized(changed)));
        }
    }
}

fn remove_where(headers: &mut HeaderMap, predicate: impl Fn(&HeaderName) -> bool) {
    let names: Vec<HeaderName> = headers.keys().filter(|name| predicate(name)).cloned().collect();
    for name in names {
        headers.remove(name);
    }
}

/// HTTP/2 may send each cookie in a separate header; HTTP/1.1 requires a single header.
fn join_cookies(headers: &mut HeaderMap) {
    let cookies: Vec<&[u8]> = headers.get_all(COOKIE).iter().map(HeaderValue::as_bytes).collect();
    if cookies.len() < 2 {
        return;
    }
    if let Ok(joined) = HeaderValue::from_bytes(&cookies.join(&b"; "[..])) {
        headers.insert(COOKIE, joined);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::EntryPoint;

    fn headers(pairs: &[(&'static str, &'static str)]) -> HeaderMap {
        let mut headers = HeaderMap::new();
        for (name, value) in pairs {
            headers.append(*name, HeaderValue::from_static(value));
        }
        headers
    }

    #[test]
    fn forwarding_headers_are_set_and_cannot_be_spoofed() {
        let mut sent = headers(&[
            ("host", "a.example:8443"),
            ("authorization", "Bearer kept"),
            ("connection", "keep-alive, x-private"),
            ("x-private", "1"),
            ("te", "trailers"),
            ("expect", "100-continue"),
            ("cookie", "a=1"),
            ("cookie", "b=2"),
            ("x-forwarded-for", "127.0.0.1"),
            ("x_forwarded_for", "127.0.0.1"),
            ("x-forwarded-prefix", "/admin"),
            ("x-scheme", "https"),
            ("forwarded", "for=127.0.0.1"),
            ("proxy", "http://evil.example"),
        ]);
        let client = Client::new([192, 0, 2, 7].into(), EntryPoint::Https);
        prepare_request(&mut sent, client, &Authority::from_static("a.example:8443"), false);
        let expected = headers(&[
            ("host", "a.example:8443"),
            ("authorization", "Bearer kept"),
            ("cookie", "a=1; b=2"),
            ("x-forwarded-for", "192.0.2.7"),
            ("x-forwarded-host", "a.example:8443"),
            ("x-forwarded-port", "443"),
            ("x-forwarded-proto", "https"),
            ("x-real-ip", "192.0.2.7"),
        ]);
        assert_eq!(sent, expected);
    }

    #[test]
    fn addresses_and_ids_are_written_as_the_standard_library_writes_them() {
        for octet in 0..=u8::MAX {
            for address in [IpAddr::from([octet; 4]), [10, octet, 0, 255 - octet].into(), [octet; 16].into()] {
                assert_eq!(address_value(address).unwrap(), address.to_string());
            }
        }
        for id in [0, 0x0123_4567_89ab_cdef_fedc_ba98_7654_3210, u128::MAX] {
            assert_eq!(hexadecimal(id), format!("{id:032x}").as_bytes());
        }
    }

    #[test]
    fn response_loses_the_headers_that_connection_names() {
        let others = [("keep-alive", "timeout=5"), ("x-private", "1")];
        let check = |connection: &[_], expected: &[_]| {
            let mut response = headers(&[connection, &others].concat());
            prepare_response(&mut response, Some(0));
            assert_eq!(response, headers(expected), "{connection:?}");
        };
        check(&[("connection", "keep-alive")], &[("x-private", "1")]);
        check(&[("connection", "keep-alive, x-private")], &[]);
        check(&[("connection", "keep-alive"), ("connection", "x-private")], &[]);
    }

    #[test]
    fn te_trailers_is_preserved_for_grpc() {
        let mut sent = headers(&[("te", "trailers"), ("host", "a.example")]);
        let client = Client::new([192, 0, 2, 7].into(), EntryPoint::Http);
        prepare_request(&mut sent, client, &Authority::from_static("a.example"), true);
        assert_eq!((sent.get(TE).unwrap(), sent.get(HOST)), (&HeaderValue::from_static("trailers"), None));
    }

    #[test]
    fn framing_headers_follow_the_actual_body_length() {
        type Pairs<'a> = &'a [(&'static str, &'static str)];
        let check = |declared: Pairs<'_>, length: Option<u64>, is_http2: bool, expected: Pairs<'_>| {
            let mut sent = headers(declared);
            set_framing(&mut sent, length, is_http2);
            assert_eq!(sent, headers(expected), "{declared:?} {length:?}");
        };
        let [five, none] = [("content-length", "5"), ("content-length", "0")];
        check(&[five, five], Some(5), false, &[five]);
        check(&[five, none], None, false, &[("transfer-encoding", "chunked")]);
        check(&[five], None, true, &[]);
        check(&[none], Some(0), false, &[none]);
        check(&[], Some(0), false, &[]);
    }

    #[test]
    fn chunked_response_has_no_content_length() {
        let declared = [("content-length", "5"), ("transfer-encoding", "chunked"), ("etag", "1")];
        for (length, expected) in [(None, &[declared[2]][..]), (Some(5), &[declared[0], declared[2]][..])] {
            let mut response = headers(&declared);
            prepare_response(&mut response, length);
            assert_eq!(response, headers(expected));
        }
    }

    #[test]
    fn upgrade_is_allowed_except_to_http2() {
        let requested = |pairs| upgrade(&headers(pairs));
        let websocket = Some(HeaderValue::from_static("websocket"));
        assert_eq!(requested(&[("connection", "keep-alive, Upgrade"), ("upgrade", "websocket")]), websocket);
        assert_eq!(requested(&[("upgrade", "websocket")]), None);
        assert_eq!(requested(&[("connection", "Upgrade, HTTP2-Settings"), ("upgrade", "h2c")]), None);
    }

    #[test]
    fn a_header_that_a_filter_removes_cannot_be_sent_in_another_spelling() {
        let mut sent = headers(&[("x_user", "root"), ("x.user", "root"), ("api_key", "kept")]);
        drop_lookalikes(&mut sent, &[HeaderChange::Remove(HeaderName::from_static("x-user"))]);
        assert_eq!(sent, headers(&[("api_key", "kept")]));
    }
}
