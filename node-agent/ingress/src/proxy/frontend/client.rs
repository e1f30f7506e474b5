//! Determines a client's address, scheme and port, from its connection or from a trusted load balancer in front of the
//! proxy.

use std::net::{IpAddr, SocketAddr};

use http::uri::Authority;
use http::{HeaderMap, HeaderName};
use xebec_proto::headers::list_items;

use crate::table::{EntryPoint, TrustedProxies};

pub(in crate::proxy) const FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
pub(in crate::proxy) const FORWARDED_HOST: HeaderName = HeaderName::from_static("x-forwarded-host");
pub(in crate::proxy) const FORWARDED_PORT: HeaderName = HeaderName::from_static("x-forwarded-port");
pub(in crate::proxy) const FORWARDED_PROTO: HeaderName = HeaderName::from_static("x-forwarded-proto");

/// The origin of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::proxy) struct Client {
    pub(in crate::proxy) address: IpAddr,
    /// The connection's remote address: the client itself, or a load balancer.
    pub(in crate::proxy) peer: IpAddr,
    /// The entry point that accepted the connection.
    pub(in crate::proxy) entry_point: EntryPoint,
    /// Whether the client uses TLS, to this proxy or to the load balancer.
    pub(in crate::proxy) is_secure: bool,
    /// The port that the client connected to.
    pub(in crate::proxy) port: u16,
    /// Whether the `X-Forwarded-*` headers are trusted.
    pub(in crate::proxy) is_forwarded: bool,
}

impl Client {
    /// A directly connected client.
    pub(in crate::proxy) fn new(peer: IpAddr, entry_point: EntryPoint) -> Client {
        let (is_secure, port) = (entry_point.is_secure(), entry_point.port());
        Client { address: peer, peer, entry_point, is_secure, port, is_forwarded: false }
    }

    /// Whether the connection starts with a PROXY protocol header. It never does on a Gateway's dedicated ports.
    pub(in crate::proxy) fn uses_proxy_protocol(self, trusted_proxies: &TrustedProxies) -> bool {
        let is_shared = !matches!(self.entry_point, EntryPoint::Own { .. });
        is_shared && trusted_proxies.expects_proxy_protocol_from(self.peer)
    }

    /// Applies the source and destination of a PROXY protocol header. Port 443 implies TLS, which the load balancer may
    /// have terminated.
    pub(in crate::proxy) fn with_proxy_addresses(self, (from, to): (SocketAddr, SocketAddr)) -> Client {
        let is_secure = self.is_secure || to.port() == EntryPoint::Https.port();
        Client { address: from.ip().to_canonical(), is_secure, port: to.port(), ..self }
    }

    /// Applies the `X-Forwarded-*` headers if the peer is trusted.
    pub(in crate::proxy) fn with_forwarded_headers(
        self,
        headers: &HeaderMap,
        trusted_proxies: &TrustedProxies,
    ) -> Client {
        if !trusted_proxies.trusts_headers_from(self.peer) {
            return self;
        }
        let has_proxy_address = self.uses_proxy_protocol(trusted_proxies);
        let address = if has_proxy_address { self.address } else { origin(headers, self.peer, trusted_proxies) };
        let scheme = list_items(headers, FORWARDED_PROTO).next();
        let is_secure = scheme.map_or(self.is_secure, |scheme| scheme.eq_ignore_ascii_case("https"));
        let client = Client { address, is_forwarded: true, ..self }.with_scheme(is_secure);
        let port = list_items(headers, FORWARDED_PORT).next().and_then(|port| port.parse().ok());
        Client { port: port.unwrap_or(client.port), ..client }
    }

    /// Returns the host from `X-Forwarded-Host`, if that header is trusted.
    pub(in crate::proxy) fn forwarded_host(self, headers: &HeaderMap) -> Option<Authority> {
        let host = list_items(headers, FORWARDED_HOST).next().filter(|host| self.is_forwarded && !host.contains('@'));
        host?.parse().ok()
    }

    fn with_scheme(self, is_secure: bool) -> Client {
        let default_entry_point = if is_secure { EntryPoint::Https } else { EntryPoint::Http };
        let port = if is_secure == self.is_secure { self.port } else { default_entry_point.port() };
        Client { is_secure, port, ..self }
    }
}

/// Returns the last untrusted address in `X-Forwarded-For`. Earlier entries may have been forged by that client.
fn origin(headers: &HeaderMap, peer: IpAddr, trusted_proxies: &TrustedProxies) -> IpAddr {
    let values = headers.get_all(FORWARDED_FOR).iter().rev();
    // Parsed entry by entry, so that an invalid value from the client cannot make the rest unreadable.
    let mut entries = values.flat_map(|value| value.as_bytes().rsplit(|byte| *byte == b','));
    let mut address = peer;
    while trusted_proxies.contains(address)
        && let Some(next) = entries.next().and_then(parse_address)
    {
        address = next;
    }
    address
}

/// Parses an address. Some proxies include the port.
fn parse_address(text: &[u8]) -> Option<IpAddr> {
    let text = str::from_utf8(text).ok()?.trim();
    let with_port = || Some(text.parse::<SocketAddr>().ok()?.ip());
    Some(text.parse::<IpAddr>().ok().or_else(with_port)?.to_canonical())
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;
    use serde_json::{Value, json};
    use xebec_gateway::protocol::PortProtocol;

    use super::*;
    use crate::table::testing::fixture;

    /// Returns the address, scheme and port determined for a request from 10.0.0.1 with these headers.
    fn describe_client(settings: Value, entry_point: EntryPoint, pairs: &[(HeaderName, &'static str)]) -> String {
        let settings = json!({
            "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "xebec-network", "namespace": "kube-system"}, "data": settings,
        });
        let mut headers = HeaderMap::new();
        for (name, value) in pairs {
            headers.append(name, HeaderValue::from_bytes(value.as_bytes()).unwrap());
        }
        let client = Client::new([10, 0, 0, 1].into(), entry_point);
        let client = client.with_forwarded_headers(&headers, fixture(&[settings]).table().trusted_proxies());
        let scheme = if client.is_secure { "https" } else { "http" };
        format!("{} {scheme} {}", client.address, client.port)
    }

    #[test]
    fn client_is_the_last_untrusted_forwarded_address() {
        let check = |ranges: &str, chain: &'static str, expected: &str| {
            let settings = json!({"use-forwarded-headers": "true", "proxy-real-ip-cidr": ranges});
            let actual = describe_client(settings, EntryPoint::Http, &[(FORWARDED_FOR, chain)]);
            assert_eq!(actual, format!("{expected} http 80"), "{chain} with trusted ranges {ranges}");
        };
        check("10.0.0.0/8", "192.0.2.1, 192.0.2.2", "192.0.2.2");
        check("10.0.0.0/8, 192.0.2.2", "192.0.2.1, 192.0.2.2", "192.0.2.1");
        check("0.0.0.0/0", "192.0.2.1, 192.0.2.2", "192.0.2.1");
        check("10.0.0.0/8", "192.0.2.1:1234", "192.0.2.1");
        check("10.0.0.0/8", "[2001:db8::1]:1234", "2001:db8::1");
        check("10.0.0.0/8", "10.0.0.9 \u{e4}, 192.0.2.1", "192.0.2.1");
        check("10.0.0.0/8", "192.0.2.1, unknown", "10.0.0.1");
        check("172.16.0.0/12", "192.0.2.1", "10.0.0.1");
    }

    #[test]
    fn load_balancer_may_terminate_tls() {
        let trusting = || json!({"use-forwarded-headers": "true"});
        let secure = [(FORWARDED_PROTO, "https")];
        assert_eq!(describe_client(trusting(), EntryPoint::Http, &secure), "10.0.0.1 https 443");
        assert_eq!(describe_client(json!({}), EntryPoint::Http, &secure), "10.0.0.1 http 80");
        assert_eq!(describe_client(trusting(), EntryPoint::Https, &[(FORWARDED_PROTO, "http")]), "10.0.0.1 http 80");
        let other = [(FORWARDED_PROTO, "https"), (FORWARDED_PORT, "8443")];
        assert_eq!(describe_client(trusting(), EntryPoint::Http, &other), "10.0.0.1 https 8443");
    }

    #[test]
    fn proxy_protocol_takes_precedence_over_forwarded_for() {
        let settings = || json!({"use-forwarded-headers": "true", "use-proxy-protocol": "true"});
        assert_eq!(describe_client(settings(), EntryPoint::Http, &[(FORWARDED_FOR, "192.0.2.1")]), "10.0.0.1 http 80");
        let dedicated = EntryPoint::Own { pod_port: 9000, port: 8080, port_protocol: PortProtocol::Http };
        assert_eq!(
            describe_client(settings(), dedicated, &[(FORWARDED_FOR, "192.0.2.1")]),
            "192.0.2.1 http 8080",
            "dedicated ports do not use the PROXY protocol"
        );
        let client = Client::new([10, 0, 0, 1].into(), EntryPoint::Http);
        let client = client.with_proxy_addresses((([192, 0, 2, 1], 5).into(), ([192, 0, 2, 9], 443).into()));
        assert_eq!((client.address.to_string(), client.is_secure, client.port), ("192.0.2.1".to_owned(), true, 443));
        let other = client.with_proxy_addresses((([192, 0, 2, 1], 5).into(), ([192, 0, 2, 9], 8443).into()));
        assert_eq!(other.port, 8443);
    }
}
