//! Listener protocols: which route kinds each accepts, and which can share a port.

use super::spec::Listener;
use super::{RouteKind, Transport};

/// The protocol of a listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListenerProtocol {
    /// Plain HTTP.
    Http,
    /// HTTP over TLS.
    Https,
    /// Any protocol over TLS, terminated at the Gateway.
    Tls,
    /// TLS passed through to the backend pods.
    Passthrough,
    Tcp,
    Udp,
}

/// The wire protocol of a port, common to all its listeners.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PortProtocol {
    /// Clients start with an HTTP request, which has a `Host` header.
    Http,
    /// Clients start with a ClientHello, which carries the server name.
    Tls,
    /// Plain TCP connections.
    Tcp,
    /// UDP datagrams.
    Udp,
}

impl Listener {
    /// Returns the listener's protocol, or `None` if it is not supported.
    pub fn listener_protocol(&self) -> Option<ListenerProtocol> {
        Some(match self.protocol.as_str() {
            "HTTP" => ListenerProtocol::Http,
            "HTTPS" => ListenerProtocol::Https,
            "TLS" if self.tls.mode == "Passthrough" => ListenerProtocol::Passthrough,
            "TLS" => ListenerProtocol::Tls,
            "TCP" => ListenerProtocol::Tcp,
            "UDP" => ListenerProtocol::Udp,
            _ => return None,
        })
    }

    /// Whether the listener terminates TLS, and so needs certificates.
    pub fn terminates_tls(&self) -> bool {
        self.listener_protocol().is_some_and(ListenerProtocol::terminates_tls)
    }
}

impl ListenerProtocol {
    /// Returns the route kinds that the protocol accepts.
    pub fn kinds(self) -> &'static [RouteKind] {
        match self {
            ListenerProtocol::Http | ListenerProtocol::Https => &[RouteKind::Http, RouteKind::Grpc],
            ListenerProtocol::Tls => &[RouteKind::Tls, RouteKind::Tcp],
            ListenerProtocol::Passthrough => &[RouteKind::Tls],
            ListenerProtocol::Tcp => &[RouteKind::Tcp],
            ListenerProtocol::Udp => &[RouteKind::Udp],
        }
    }

    /// Returns the wire protocol, which all listeners on a port must share.
    pub fn port_protocol(self) -> PortProtocol {
        match self {
            ListenerProtocol::Http => PortProtocol::Http,
            ListenerProtocol::Https | ListenerProtocol::Tls | ListenerProtocol::Passthrough => PortProtocol::Tls,
            ListenerProtocol::Tcp => PortProtocol::Tcp,
            ListenerProtocol::Udp => PortProtocol::Udp,
        }
    }

    /// Whether the Gateway terminates TLS.
    pub fn terminates_tls(self) -> bool {
        matches!(self, ListenerProtocol::Https | ListenerProtocol::Tls)
    }

    /// Whether whole connections or datagrams are forwarded, rather than individual requests.
    pub fn is_stream(self) -> bool {
        !matches!(self, ListenerProtocol::Http | ListenerProtocol::Https)
    }
}

impl PortProtocol {
    /// Whether clients send a hostname, which lets several listeners share a port.
    pub fn carries_hostname(self) -> bool {
        matches!(self, PortProtocol::Http | PortProtocol::Tls)
    }

    pub fn transport(self) -> Transport {
        if self == PortProtocol::Udp { Transport::Udp } else { Transport::Tcp }
    }
}
