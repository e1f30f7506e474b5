//! A master's address: a host and a port, parsed once from user input.

use std::borrow::Cow;
use std::fmt;
use std::str::FromStr;

pub use crate::compat::deprecated_endpoint_aliases::*;

/// The default port of the masters' API.
pub const API_PORT: u16 = 6443;
/// The default port of a URL.
const HTTPS_PORT: u16 = 443;

/// A host (DNS name or IP address, without brackets) and a port.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Endpoint {
    host: String,
    port: u16,
}

/// Formats a host for use in `host:port`, putting an IPv6 address in brackets.
pub fn bracket_ipv6(host: &str) -> Cow<'_, str> {
    if host.contains(':') { format!("[{host}]").into() } else { host.into() }
}

/// An error parsing an endpoint.
#[derive(Debug, thiserror::Error)]
#[error("invalid address {text:?}: expected https://HOST:PORT or HOST:PORT")]
pub struct EndpointError {
    text: String,
}

impl Endpoint {
    /// Creates an endpoint without validating the parts.
    pub fn new(host: impl Into<String>, port: u16) -> Self {
        Self { host: host.into(), port }
    }

    /// Parses the `server` URL of a kubeconfig. The port defaults to 443.
    pub fn from_url(text: &str) -> Result<Self, EndpointError> {
        parse(text, HTTPS_PORT).ok_or_else(|| EndpointError { text: text.to_owned() })
    }

    /// Returns the DNS name or IP address, as it must appear in the server's certificate.
    pub fn host(&self) -> &str {
        &self.host
    }

    pub fn port(&self) -> u16 {
        self.port
    }

    /// Returns `https://host:port`.
    pub fn url(&self) -> String {
        format!("https://{self}")
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", bracket_ipv6(&self.host), self.port)
    }
}

impl FromStr for Endpoint {
    type Err = EndpointError;

    /// Parses `https://host:port`, `host:port`, `host`, `[v6]:port` or `[v6]`. A trailing `/` is allowed.
    fn from_str(text: &str) -> Result<Self, EndpointError> {
        parse(text, API_PORT).ok_or_else(|| EndpointError { text: text.to_owned() })
    }
}

pub(crate) fn parse(text: &str, default_port: u16) -> Option<Endpoint> {
    let authority = text.strip_prefix("https://").unwrap_or(text);
    let authority = authority.strip_suffix('/').unwrap_or(authority);
    let (host, port) = split(authority)?;
    let port = port.map_or(Some(default_port), |port| port.parse().ok().filter(|port| *port != 0))?;
    rustls::pki_types::ServerName::try_from(host).ok()?;
    Some(Endpoint::new(host, port))
}

fn split(authority: &str) -> Option<(&str, Option<&str>)> {
    if let Some(rest) = authority.strip_prefix('[') {
        let (host, rest) = rest.split_once(']')?;
        return if rest.is_empty() { Some((host, None)) } else { Some((host, Some(rest.strip_prefix(':')?))) };
    }
    Some(match authority.split_once(':') {
        Some((host, port)) => (host, Some(port)),
        None => (authority, None),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str, expect: Option<(&str, &str)>) {
        let found = text.parse::<Endpoint>().ok().map(|e| (e.host().to_owned(), e.to_string()));
        assert_eq!(found, expect.map(|(h, s)| (h.to_owned(), s.to_owned())), "{text}");
    }

    #[test]
    fn parses_common_notations() {
        check("https://m1:6443", Some(("m1", "m1:6443")));
        check("https://m1.example.org", Some(("m1.example.org", "m1.example.org:6443")));
        check("10.0.0.1:7000/", Some(("10.0.0.1", "10.0.0.1:7000")));
        check("https://[fd00::1]:6443", Some(("fd00::1", "[fd00::1]:6443")));
        check("[fd00::1]", Some(("fd00::1", "[fd00::1]:6443")));
    }

    #[test]
    fn url_without_port_defaults_to_443() {
        for (text, expected) in
            [("https://m1", "m1:443"), ("https://[fd00::1]/", "[fd00::1]:443"), ("https://m1:6443", "m1:6443")]
        {
            assert_eq!(Endpoint::from_url(text).unwrap().to_string(), expected);
        }
        assert!(Endpoint::from_url("https://m1/path").is_err());
    }

    #[test]
    fn rejects_invalid_addresses() {
        for text in ["", "http://m1:6443", "m1:0", "m1:x", "m1:70000", "fd00::1", "m1/path", "[fd00::1]x", "a b:1"] {
            check(text, None);
        }
    }
}
