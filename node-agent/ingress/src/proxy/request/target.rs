//! Parses the host and path of a request, and applies the route's redirects and access checks.

use http::header::{CONTENT_LENGTH, HOST};
use http::request::Parts;
use http::uri::Authority;
use http::{StatusCode, Version};

use super::rejection::Rejection;
use crate::proxy::frontend::client::Client;
use crate::table::{RequestUrl, ResolvedRoute, Route, Table, UNNAMED_HOST, Variables, normalize};

/// The host and path of a request.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::proxy) struct RequestTarget {
    /// As sent by the client, including the port, if any.
    pub(in crate::proxy) authority: Authority,
    /// Normalized for rule matching.
    pub(in crate::proxy) host: String,
    /// Normalized for rule matching.
    pub(in crate::proxy) path: Vec<u8>,
}

impl RequestTarget {
    pub(in crate::proxy) fn read(parts: &Parts) -> Result<RequestTarget, Rejection> {
        let authority = authority(parts).filter(|authority| !authority.as_str().contains('@'));
        let (authority, path) = authority.zip(normalize(parts.uri.path())).ok_or(Rejection::Malformed)?;
        let host = authority.host().trim_end_matches('.').to_ascii_lowercase();
        Ok(RequestTarget { authority, host, path })
    }

    pub(in crate::proxy) fn variables<'a>(
        &'a self,
        parts: &'a Parts,
        client: Client,
        route: Option<&'a Route>,
    ) -> Variables<'a> {
        let url = RequestUrl { is_secure: client.is_secure, authority: &self.authority, uri: &parts.uri };
        Variables { url, request: Some(parts), client: Some(client.address), route }
    }

    /// Checks whether the request may be forwarded to its route's backend.
    pub(in crate::proxy) fn admit(
        &self,
        parts: &Parts,
        client: Client,
        table: &Table,
        found: &ResolvedRoute,
    ) -> Result<(), Rejection> {
        let options = &found.route.options;
        let variables = self.variables(parts, client, Some(&found.route));
        if let Some((status, location)) = found.route.redirect(variables, &self.path) {
            return Err(Rejection::Redirect(status, location));
        }
        let redirects_to_https = || options.force_ssl_redirect || (options.ssl_redirect && table.has_https(&self.host));
        if !client.is_secure && redirects_to_https() {
            let rest = parts.uri.path_and_query().map_or("/", |rest| rest.as_str());
            let location = format!("https://{}{rest}", self.authority.host());
            return Err(Rejection::Redirect(StatusCode::PERMANENT_REDIRECT, location));
        }
        if options.is_closed {
            return Err(Rejection::FailedClosed);
        }
        if !options.allows(client.address) {
            return Err(Rejection::Forbidden);
        }
        if let Some(location) = found.route.directory_redirect(variables, &self.path) {
            return Err(Rejection::Redirect(StatusCode::MOVED_PERMANENTLY, location));
        }
        let length = parts.headers.get(CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse::<u64>().ok());
        match options.largest_body {
            Some(limit) if length > Some(limit) => Err(Rejection::TooLarge),
            _ => Ok(()),
        }
    }
}

/// Returns the authority from the URI (HTTP/2) or the `Host` header. Multiple `Host` headers are rejected, because the
/// proxy and the pod might pick different ones.
pub(in crate::proxy) fn authority(parts: &Parts) -> Option<Authority> {
    if let Some(authority) = parts.uri.authority() {
        return Some(authority.clone());
    }
    let mut hosts = parts.headers.get_all(HOST).iter();
    let Some(first) = hosts.next() else {
        return (parts.version == Version::HTTP_10).then(|| Authority::from_static(UNNAMED_HOST));
    };
    if hosts.next().is_some() {
        return None;
    }
    Authority::try_from(first.as_bytes()).ok()
}

#[cfg(test)]
mod tests {
    use http::Request;
    use serde_json::{Value, json};

    use super::*;
    use crate::table::EntryPoint;
    use crate::table::testing::{find, fixture, ingress, path, secret};

    fn parts(uri: &str, headers: &[(&str, &str)]) -> Parts {
        let request = headers.iter().fold(Request::get(uri), |request, (name, value)| request.header(*name, *value));
        request.body(()).unwrap().into_parts().0
    }

    #[test]
    fn host_is_read_from_the_uri_or_a_single_host_header() {
        let host =
            |uri: &str, headers: &[(&str, &str)]| RequestTarget::read(&parts(uri, headers)).map(|target| target.host);
        assert_eq!(host("/", &[("host", "A.example.:8080")]), Ok("a.example".to_owned()));
        assert_eq!(host("http://b.example/", &[("host", "a.example")]), Ok("b.example".to_owned()));
        assert_eq!(host("/", &[("host", "[fd00::1]:80")]), Ok("[fd00::1]".to_owned()));
        for headers in [&[][..], &[("host", "a"), ("host", "b")], &[("host", "a b")], &[("host", "x@a")]] {
            assert_eq!(host("/", headers), Err(Rejection::Malformed), "{headers:?}");
        }
        assert_eq!(host("/../x", &[("host", "a")]), Err(Rejection::Malformed));
    }

    fn admitted(annotation: &str, value: &str, is_secure: bool) -> Result<(), Rejection> {
        let annotations: Value =
            [(format!("nginx.ingress.kubernetes.io/{annotation}"), json!(value))].into_iter().collect();
        let rule = json!({"host": "a.example", "http": {"paths": [path("Prefix", "/", "web")]}});
        let tls = json!([{"hosts": ["a.example"], "secretName": "tls"}]);
        let ingress = ingress("web", "", &annotations, json!({"rules": [rule], "tls": tls}));
        let table = fixture(&[ingress, secret("tls", &["a.example"])]).table();
        let parts = parts("/x?y=1", &[("host", "a.example:80"), ("content-length", "11")]);
        let target = RequestTarget::read(&parts).unwrap();
        let entry_point = if is_secure { EntryPoint::Https } else { EntryPoint::Http };
        let found = find(&table, entry_point, &Request::get("http://a.example/x").body(()).unwrap()).unwrap();
        target.admit(&parts, Client::new([192, 0, 2, 7].into(), entry_point), &table, &found)
    }

    #[test]
    fn host_with_a_certificate_redirects_to_https() {
        let redirect = Err(Rejection::Redirect(StatusCode::PERMANENT_REDIRECT, "https://a.example/x?y=1".to_owned()));
        assert_eq!(admitted("ssl-redirect", "true", false), redirect);
        assert_eq!(admitted("ssl-redirect", "true", true), Ok(()));
        assert_eq!(admitted("ssl-redirect", "false", false), Ok(()));
    }

    #[test]
    fn permanent_redirect_precedes_ssl_redirect() {
        let location = "https://b.example/x?y=1".to_owned();
        let redirect = Err(Rejection::Redirect(StatusCode::MOVED_PERMANENTLY, location));
        assert_eq!(admitted("permanent-redirect", "https://b.example$request_uri", false), redirect);
    }

    #[test]
    fn access_and_body_size_annotations_are_enforced() {
        assert_eq!(admitted("whitelist-source-range", "192.0.2.0/24", true), Ok(()));
        assert_eq!(admitted("whitelist-source-range", "10.0.0.0/8", true), Err(Rejection::Forbidden));
        assert_eq!(admitted("auth-type", "digest", true), Err(Rejection::FailedClosed));
        assert_eq!(admitted("proxy-body-size", "11", true), Ok(()));
        assert_eq!(admitted("proxy-body-size", "10", true), Err(Rejection::TooLarge));
    }
}
