//! The origin of a server, and which other servers it may redirect the node to.
//!
//! Any user can name a registry in a pod, and a registry can refer the node elsewhere for a token or a layer. A node
//! has network access that its pods lack, so it does not follow every referral.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// Scheme, host and port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerOrigin {
    /// HTTPS rather than HTTP.
    pub secure: bool,
    /// A host name or IP address. IPv6 addresses are in brackets.
    pub host: String,
    /// The port, even if it is the scheme's default.
    pub port: u16,
}

/// The reason why a referral is not followed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReferralError {
    /// Credentials and image names would be sent unencrypted.
    #[error("it uses plain HTTP, but the registry uses HTTPS")]
    Plain,
    /// The address is loopback, link-local or otherwise reserved.
    #[error("it is an address that only the node itself reaches")]
    Local,
}

impl ServerOrigin {
    /// Splits a URL into its origin and its path without a trailing slash. Without a scheme, HTTPS is assumed, or plain
    /// HTTP on loopback.
    pub fn parse(url: &str) -> Option<(ServerOrigin, String)> {
        let (scheme, rest) = url.split_once("://").map_or((None, url), |(scheme, rest)| (Some(scheme), rest));
        let (authority, path) = rest.find('/').map_or((rest, ""), |slash| rest.split_at(slash));
        let secure = match scheme {
            Some("https") => true,
            Some("http") => false,
            Some(_) => return None,
            None => !is_loopback(host_and_port(authority)?.0) || authority.ends_with(":443"),
        };
        let (host, port) = host_and_port(authority)?;
        let port = port.unwrap_or(if secure { 443 } else { 80 });
        let is_plain = !path.contains(['?', '#']) && !path.contains(char::is_whitespace);
        is_plain.then(|| {
            (ServerOrigin { secure, host: host.to_ascii_lowercase(), port }, path.trim_end_matches('/').to_owned())
        })
    }

    /// Returns host and port as in image names, omitting the scheme's default port.
    pub fn authority(&self) -> String {
        let default_port = if self.secure { 443 } else { 80 };
        if self.port == default_port { self.host.clone() } else { format!("{}:{}", self.host, self.port) }
    }

    /// Whether the host is loopback.
    pub fn is_loopback(&self) -> bool {
        is_loopback(&self.host)
    }

    /// Whether the host is a reserved address that no registry has.
    pub fn is_reserved(&self) -> bool {
        address(&self.host).is_some_and(is_reserved)
    }

    /// Checks whether a referral from this server to `next` may be followed.
    pub fn check_referral(&self, next: &ServerOrigin) -> Result<(), ReferralError> {
        if self.secure && !next.secure {
            return Err(ReferralError::Plain);
        }
        let is_node_local = next.is_reserved() || (next.is_loopback() && !self.is_loopback());
        if self.host != next.host && is_node_local { Err(ReferralError::Local) } else { Ok(()) }
    }
}

impl fmt::Display for ServerOrigin {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}://{}", if self.secure { "https" } else { "http" }, self.authority())
    }
}

/// Whether no registry can have this address: link-local addresses, where clouds serve the node's own secrets, other
/// metadata addresses, and multicast or unspecified ones.
pub fn is_reserved(address: IpAddr) -> bool {
    const METADATA: [IpAddr; 2] =
        [IpAddr::V4(Ipv4Addr::new(100, 100, 100, 200)), IpAddr::V6(Ipv6Addr::new(0xfd00, 0xec2, 0, 0, 0, 0, 0, 0x254))];
    let address = address.to_canonical();
    let is_link_local = match address {
        IpAddr::V4(v4) => v4.is_link_local() || v4.is_broadcast(),
        IpAddr::V6(v6) => v6.is_unicast_link_local(),
    };
    is_link_local || address.is_multicast() || address.is_unspecified() || METADATA.contains(&address)
}

fn host_and_port(authority: &str) -> Option<(&str, Option<u16>)> {
    let end = authority.rfind(']').map_or(0, |bracket| bracket + 1);
    let (host, port) = match authority[end..].find(':') {
        Some(colon) => (&authority[..end + colon], Some(authority[end + colon + 1..].parse().ok()?)),
        None => (authority, None),
    };
    is_host(host).then_some((host, port))
}

/// Whether the text is a valid host name or IP address.
fn is_host(host: &str) -> bool {
    if host.starts_with('[') {
        return matches!(address(host), Some(IpAddr::V6(_)));
    }
    let is_label = |label: &str| {
        let (first, last) = (label.bytes().next(), label.bytes().next_back());
        let is_edge = |byte: Option<u8>| byte.is_some_and(|byte| byte.is_ascii_alphanumeric());
        is_edge(first) && is_edge(last) && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
    };
    host.split('.').all(is_label) && (address(host).is_some() || !is_read_as_address(host))
}

/// Whether URL parsers read the host as an IPv4 address, even in unusual notations such as `127.1`, `2130706433` or
/// `0x7f.0.0.1`.
fn is_read_as_address(host: &str) -> bool {
    let last = host.rsplit('.').next().unwrap_or_default();
    match last.strip_prefix("0x").or_else(|| last.strip_prefix("0X")) {
        Some(digits) => digits.bytes().all(|byte| byte.is_ascii_hexdigit()),
        None => last.bytes().all(|byte| byte.is_ascii_digit()),
    }
}

fn address(host: &str) -> Option<IpAddr> {
    match host.strip_prefix('[') {
        Some(rest) => rest.strip_suffix(']')?.parse().ok().map(IpAddr::V6),
        None => host.parse().ok(),
    }
}

fn is_loopback(host: &str) -> bool {
    host == "localhost"
        || host.ends_with(".localhost")
        || address(host).is_some_and(|address| address.to_canonical().is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn origin(url: &str) -> ServerOrigin {
        ServerOrigin::parse(url).unwrap().0
    }

    #[test]
    fn url_is_split_into_origin_and_path() {
        let check = |url: &str, server: &str, path: &str| {
            let (origin, rest) = ServerOrigin::parse(url).unwrap();
            assert_eq!((origin.to_string().as_str(), rest.as_str()), (server, path), "{url}");
        };
        check("https://Harbor.example.com/v2/proxy/", "https://harbor.example.com", "/v2/proxy");
        check("registry.example.com:5000", "https://registry.example.com:5000", "");
        check("localhost:5000", "http://localhost:5000", "");
        check("127.0.0.1:443", "https://127.0.0.1", "");
        check("http://[::1]:5000/v2", "http://[::1]:5000", "/v2");
        check("registry-1.0xyz.example1", "https://registry-1.0xyz.example1", "");
        for invalid in [
            "ftp://a",
            "https://",
            "https://a b",
            "https://a:port",
            "https://user@a",
            "https://a/?x=1",
            "https://..",
            "https://[::1",
            "127.1:5000",
            "https://2130706433",
            "https://0x7f.0.0.1",
        ] {
            assert_eq!(ServerOrigin::parse(invalid), None, "{invalid}");
        }
    }

    #[test]
    fn referrals_to_node_local_addresses_or_plain_http_are_rejected() {
        let check = |from: &str, to: &str, expect: Result<(), ReferralError>| {
            assert_eq!(origin(from).check_referral(&origin(to)), expect, "{from} to {to}");
        };
        check("https://registry.example.com", "https://login.example.org", Ok(()));
        check("https://ghcr.io", "https://ghcr.io:8443", Ok(()));
        check("https://10.0.0.1", "https://10.0.0.2", Ok(()));
        check("https://r.example.com", "http://r.example.com", Err(ReferralError::Plain));
        check("http://r.example.com", "http://auth.example.com", Ok(()));
        check("http://r.example.com", "http://169.254.169.254", Err(ReferralError::Local));
        check("https://r.example.com", "https://[::ffff:169.254.169.254]", Err(ReferralError::Local));
        check("https://r.example.com", "https://localhost", Err(ReferralError::Local));
        check("http://127.0.0.1:5000", "http://127.0.0.2:5001", Ok(()));
    }
}
