//! Who asks, and how: as the connection says it, or a load balancer in front that is trusted.

use std::net::{IpAddr, SocketAddr};

use http::uri::Authority;
use http::{HeaderMap, HeaderName};
use xebec_proto::headers::words;

use crate::table::{EntryPoint, TrustedProxies};

pub(super) const FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
pub(super) const FORWARDED_HOST: HeaderName = HeaderName::from_static("x-forwarded-host");
pub(super) const FORWARDED_PORT: HeaderName = HeaderName::from_static("x-forwarded-port");
pub(super) const FORWARDED_PROTO: HeaderName = HeaderName::from_static("x-forwarded-proto");

/// Who asks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Client {
    pub(super) address: IpAddr,
    /// Who is connected: the client, or who is in front.
    pub(super) peer: IpAddr,
    /// Where it came in.
    pub(super) entry_point: EntryPoint,
    /// It speaks TLS, to us or to who is in front.
    pub(super) is_secure: bool,
    /// The port that it asks.
    pub(super) port: u16,
    /// Headers say who it is, and are to be believed.
    pub(super) is_forwarded: bool,
}

impl Client {
    /// Who is connected, for itself.
    pub(super) fn new(peer: IpAddr, entry_point: EntryPoint) -> Client {
        let (is_secure, port) = (entry_point.is_secure(), entry_point.port());
        Client { address: peer, peer, entry_point, is_secure, port, is_forwarded: false }
    }

    /// Whether a connection begins with the PROXY protocol. At ports of Gateways' own none does.
    pub(super) fn speaks_proxy_protocol(self, trusted_proxies: &TrustedProxies) -> bool {
        let is_shared = !matches!(self.entry_point, EntryPoint::Own { .. });
        is_shared && trusted_proxies.speak_proxy_protocol(self.peer)
    }

    /// Who has connected to whom, as the PROXY protocol says it. Port 443 stands for TLS, which may have ended there.
    pub(super) fn connected(self, (from, to): (SocketAddr, SocketAddr)) -> Client {
        let is_secure = self.is_secure || to.port() == EntryPoint::Https.port();
        Client { address: from.ip().to_canonical(), is_secure, port: to.port(), ..self }
    }

    /// Who asks by these headers.
    pub(super) fn forwarded(self, headers: &HeaderMap, trusted_proxies: &TrustedProxies) -> Client {
        if !trusted_proxies.forward_headers(self.peer) {
            return self;
        }
        let is_known = self.speaks_proxy_protocol(trusted_proxies);
        let address = if is_known { self.address } else { origin(headers, self.peer, trusted_proxies) };
        let scheme = words(headers, FORWARDED_PROTO).next();
        let is_secure = scheme.map_or(self.is_secure, |scheme| scheme.eq_ignore_ascii_case("https"));
        let client = Client { address, is_forwarded: true, ..self }.speaking(is_secure);
        let port = words(headers, FORWARDED_PORT).next().and_then(|port| port.parse().ok());
        Client { port: port.unwrap_or(client.port), ..client }
    }

    /// The host that it asks for, where headers name it.
    pub(super) fn forwarded_host(self, headers: &HeaderMap) -> Option<Authority> {
        let host = words(headers, FORWARDED_HOST).next().filter(|host| self.is_forwarded && !host.contains('@'));
        host?.parse().ok()
    }

    fn speaking(self, is_secure: bool) -> Client {
        let usual = if is_secure { EntryPoint::Https } else { EntryPoint::Http };
        let port = if is_secure == self.is_secure { self.port } else { usual.port() };
        Client { is_secure, port, ..self }
    }
}

/// The last address that nobody trusted has: what is said of others before it, it may have made up.
fn origin(headers: &HeaderMap, peer: IpAddr, trusted_proxies: &TrustedProxies) -> IpAddr {
    let values = headers.get_all(FORWARDED_FOR).iter().rev();
    // Part by part: what a client has sent must not make the rest unreadable.
    let mut told = values.flat_map(|value| value.as_bytes().rsplit(|byte| *byte == b','));
    let mut address = peer;
    while trusted_proxies.include(address)
        && let Some(next) = told.next().and_then(read_address)
    {
        address = next;
    }
    address
}

/// Some say the port too.
fn read_address(text: &[u8]) -> Option<IpAddr> {
    let text = str::from_utf8(text).ok()?.trim();
    let with_port = || Some(text.parse::<SocketAddr>().ok()?.ip());
    Some(text.parse::<IpAddr>().ok().or_else(with_port)?.to_canonical())
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;
    use serde_json::{Value, json};
    use xebec_api::gateway::protocol::PortProtocol;

    use super::*;
    use crate::table::testing::world;

    /// Address, scheme and port of who asks by these headers from 10.0.0.1.
    fn told(settings: Value, entry_point: EntryPoint, pairs: &[(HeaderName, &'static str)]) -> String {
        let settings = json!({
            "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "xebec-network", "namespace": "kube-system"}, "data": settings,
        });
        let mut headers = HeaderMap::new();
        for (name, value) in pairs {
            headers.append(name, HeaderValue::from_bytes(value.as_bytes()).unwrap());
        }
        let client = Client::new([10, 0, 0, 1].into(), entry_point);
        let client = client.forwarded(&headers, world(&[settings]).table().trusted_proxies());
        let scheme = if client.is_secure { "https" } else { "http" };
        format!("{} {scheme} {}", client.address, client.port)
    }

    #[test]
    fn the_client_is_the_last_whom_nobody_trusts() {
        let check = |ranges: &str, chain: &'static str, expected: &str| {
            let settings = json!({"use-forwarded-headers": "true", "proxy-real-ip-cidr": ranges});
            let told = told(settings, EntryPoint::Http, &[(FORWARDED_FOR, chain)]);
            assert_eq!(told, format!("{expected} http 80"), "{chain} by {ranges}");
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
    fn tls_may_end_in_front() {
        let trusting = || json!({"use-forwarded-headers": "true"});
        let secure = [(FORWARDED_PROTO, "https")];
        assert_eq!(told(trusting(), EntryPoint::Http, &secure), "10.0.0.1 https 443");
        assert_eq!(told(json!({}), EntryPoint::Http, &secure), "10.0.0.1 http 80");
        assert_eq!(told(trusting(), EntryPoint::Https, &[(FORWARDED_PROTO, "http")]), "10.0.0.1 http 80");
        let other = [(FORWARDED_PROTO, "https"), (FORWARDED_PORT, "8443")];
        assert_eq!(told(trusting(), EntryPoint::Http, &other), "10.0.0.1 https 8443");
    }

    #[test]
    fn who_speaks_the_proxy_protocol_has_said_it_already() {
        let settings = || json!({"use-forwarded-headers": "true", "use-proxy-protocol": "true"});
        assert_eq!(told(settings(), EntryPoint::Http, &[(FORWARDED_FOR, "192.0.2.1")]), "10.0.0.1 http 80");
        let own = EntryPoint::Own { pod_port: 9000, port: 8080, port_protocol: PortProtocol::Http };
        assert_eq!(told(settings(), own, &[(FORWARDED_FOR, "192.0.2.1")]), "192.0.2.1 http 8080", "not there");
        let client = Client::new([10, 0, 0, 1].into(), EntryPoint::Http);
        let client = client.connected((([192, 0, 2, 1], 5).into(), ([192, 0, 2, 9], 443).into()));
        assert_eq!((client.address.to_string(), client.is_secure, client.port), ("192.0.2.1".to_owned(), true, 443));
        let other = client.connected((([192, 0, 2, 1], 5).into(), ([192, 0, 2, 9], 8443).into()));
        assert_eq!(other.port, 8443);
    }
}
