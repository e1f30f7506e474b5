//! Headers on their way through: what concerns one connection stays behind, and the pod is told who asks, and how.
//!
//! What a client says about that itself is dropped: anybody can write `X-Forwarded-For`. What a trusted load balancer says has [`Client`].

use http::header::{CONNECTION, CONTENT_LENGTH, COOKIE, EXPECT, HOST, TE, TRANSFER_ENCODING, UPGRADE};
use http::uri::Authority;
use http::{HeaderMap, HeaderName, HeaderValue};
use xebec_proto::headers::{drop_of_one_connection, words};

use super::client::{Client, FORWARDED_FOR, FORWARDED_HOST, FORWARDED_PORT, FORWARDED_PROTO};
use crate::table::HeaderChange;

const REAL_IP: HeaderName = HeaderName::from_static("x-real-ip");

/// Makes a client's headers ready for a pod, which speaks HTTP/2 or not.
pub(super) fn onward(headers: &mut HeaderMap, client: Client, authority: &Authority, is_http2: bool) {
    let takes_trailers = is_http2 && words(headers, TE).any(|word| word.eq_ignore_ascii_case("trailers"));
    drop_of_one_connection(headers);
    let is_forwarded = |name: &HeaderName| client.is_forwarded && name.as_str().starts_with("x-forwarded-");
    // This proxy answers an expectation as it takes the body, and tells the host anew.
    let stays_behind = |name: &HeaderName| name == EXPECT || name == HOST || (is_claim(name) && !is_forwarded(name));
    remove_where(headers, stays_behind);
    join_cookies(headers);
    // gRPC wants to hear it.
    if takes_trailers {
        headers.insert(TE, HeaderValue::from_static("trailers"));
    }
    let scheme = HeaderValue::from_static(if client.is_secure { "https" } else { "http" });
    let (address, host) =
        (HeaderValue::try_from(client.address.to_string()), HeaderValue::from_str(authority.as_str()));
    let (address, host) = (address.ok(), host.ok());
    let told = [
        (FORWARDED_FOR, address.clone()),
        (FORWARDED_HOST, host.clone()),
        (FORWARDED_PORT, Some(port(client.port))),
        (FORWARDED_PROTO, Some(scheme)),
        (REAL_IP, address),
        // HTTP/2 has the host in the request's target.
        (HOST, host.filter(|_| !is_http2)),
    ];
    for (name, value) in told.into_iter().filter_map(|(name, value)| Some((name, value?))) {
        headers.insert(name, value);
    }
}

/// The usual ones take no memory.
fn port(number: u16) -> HeaderValue {
    match number {
        80 => HeaderValue::from_static("80"),
        443 => HeaderValue::from_static("443"),
        other => other.into(),
    }
}

/// Says how long the body is, if that is known: as it comes, whatever the client said of it. A pod that counted otherwise would take the rest
/// for another request.
pub(super) fn frame(headers: &mut HeaderMap, length: Option<u64>, is_http2: bool) {
    let was_told = headers.remove(CONTENT_LENGTH).is_some();
    let (name, value) = match length {
        Some(0) if !was_told => return,
        Some(length) => (CONTENT_LENGTH, length.into()),
        None if is_http2 => return,
        // Unless it is told so, hyper sends no body of unknown length with GET.
        None => (TRANSFER_ENCODING, HeaderValue::from_static("chunked")),
    };
    headers.insert(name, value);
}

/// Makes a pod's headers ready for the client. Where the body's length is not known, what they say of it does not count.
pub(super) fn back(headers: &mut HeaderMap, length: Option<u64>) {
    drop_of_one_connection(headers);
    if length.is_none() {
        headers.remove(CONTENT_LENGTH);
    }
}

/// The protocol that a client wants its connection to change to. Not to HTTP/2: requests in there would pass by all rules.
pub(super) fn upgrade(headers: &HeaderMap) -> Option<HeaderValue> {
    let protocol = headers.get(UPGRADE)?;
    let is_wanted = words(headers, CONNECTION).any(|word| word.eq_ignore_ascii_case("upgrade"));
    let is_http2 = words(headers, UPGRADE).any(|word| word.to_ascii_lowercase().starts_with("h2"));
    (is_wanted && !is_http2).then(|| protocol.clone())
}

/// Asks for the change, or agrees to it.
pub(super) fn set_upgrade(headers: &mut HeaderMap, protocol: HeaderValue) {
    headers.insert(CONNECTION, HeaderValue::from_static("upgrade"));
    headers.insert(UPGRADE, protocol);
}

/// Whether only a proxy has this to say. Many servers take `X_Forwarded_For` for the same header; and what `Proxy` says, some take for a
/// setting of theirs.
fn is_claim(name: &HeaderName) -> bool {
    let name = as_cgi_reads(name);
    let begins = |with: &str| name.clone().take(with.len()).eq(with.bytes());
    begins("x-forwarded-")
        || ["forwarded", "proxy", "x-real-ip", "x-scheme"].iter().any(|one| name.clone().eq(one.bytes()))
}

/// CGI, WSGI and PHP map `-`, `_` and `.` to one character, so they cannot tell such names apart.
fn as_cgi_reads(name: &HeaderName) -> impl Iterator<Item = u8> + Clone {
    name.as_str().bytes().map(|letter| if letter.is_ascii_alphanumeric() { letter } else { b'-' })
}

/// Drops headers whose names have other characters than letters, digits and hyphens, as nginx does by default. Behind a login, a pod
/// might take one for a header that states the client's identity.
pub(super) fn drop_ambiguous(headers: &mut HeaderMap) {
    remove_where(headers, |name| as_cgi_reads(name).ne(name.as_str().bytes()));
}

/// Drops other spellings of the headers that a filter sets or removes.
pub(super) fn drop_lookalikes(headers: &mut HeaderMap, changes: &[HeaderChange]) {
    for change in changes {
        if let HeaderChange::Set(changed, _) | HeaderChange::Remove(changed) = change {
            remove_where(headers, |name| name != changed && as_cgi_reads(name).eq(as_cgi_reads(changed)));
        }
    }
}

fn remove_where(headers: &mut HeaderMap, is_meant: impl Fn(&HeaderName) -> bool) {
    let names: Vec<HeaderName> = headers.keys().filter(|name| is_meant(name)).cloned().collect();
    for name in names {
        headers.remove(name);
    }
}

/// HTTP/2 may send each cookie in a header of its own; HTTP/1.1 has one for all.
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
    fn the_pod_is_told_who_asks_and_nobody_else_can_say_it() {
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
        onward(&mut sent, client, &Authority::from_static("a.example:8443"), false);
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
    fn grpc_hears_that_trailers_are_taken() {
        let mut sent = headers(&[("te", "trailers"), ("host", "a.example")]);
        let client = Client::new([192, 0, 2, 7].into(), EntryPoint::Http);
        onward(&mut sent, client, &Authority::from_static("a.example"), true);
        assert_eq!((sent.get(TE).unwrap(), sent.get(HOST)), (&HeaderValue::from_static("trailers"), None));
    }

    #[test]
    fn a_body_is_as_long_as_it_comes() {
        type Pairs<'a> = &'a [(&'static str, &'static str)];
        let check = |told: Pairs<'_>, length: Option<u64>, is_http2: bool, expected: Pairs<'_>| {
            let mut sent = headers(told);
            frame(&mut sent, length, is_http2);
            assert_eq!(sent, headers(expected), "{told:?} {length:?}");
        };
        let [five, none] = [("content-length", "5"), ("content-length", "0")];
        check(&[five, five], Some(5), false, &[five]);
        check(&[five, none], None, false, &[("transfer-encoding", "chunked")]);
        check(&[five], None, true, &[]);
        check(&[none], Some(0), false, &[none]);
        check(&[], Some(0), false, &[]);
    }

    #[test]
    fn an_answer_in_chunks_has_no_other_length() {
        let told = [("content-length", "5"), ("transfer-encoding", "chunked"), ("etag", "1")];
        for (length, expected) in [(None, &[told[2]][..]), (Some(5), &[told[0], told[2]][..])] {
            let mut answer = headers(&told);
            back(&mut answer, length);
            assert_eq!(answer, headers(expected));
        }
    }

    #[test]
    fn connections_change_to_anything_but_http() {
        let wanted = |pairs| upgrade(&headers(pairs));
        let websocket = Some(HeaderValue::from_static("websocket"));
        assert_eq!(wanted(&[("connection", "keep-alive, Upgrade"), ("upgrade", "websocket")]), websocket);
        assert_eq!(wanted(&[("upgrade", "websocket")]), None);
        assert_eq!(wanted(&[("connection", "Upgrade, HTTP2-Settings"), ("upgrade", "h2c")]), None);
    }

    #[test]
    fn a_header_that_a_filter_removes_cannot_be_sent_in_another_spelling() {
        let mut sent = headers(&[("x_user", "root"), ("x.user", "root"), ("api_key", "kept")]);
        drop_lookalikes(&mut sent, &[HeaderChange::Remove(HeaderName::from_static("x-user"))]);
        assert_eq!(sent, headers(&[("api_key", "kept")]));
    }
}
