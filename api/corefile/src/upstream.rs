//! Upstream DNS servers and their transport protocols.

use std::fmt;
use std::net::{IpAddr, SocketAddr};

use serde::{Deserialize, Serialize};

const PORT: u16 = 53;
const TLS_PORT: u16 = 853;

/// The transport used to query an upstream server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Protocol {
    /// UDP or TCP, whichever the client used.
    Dns,
    /// Always TCP.
    Tcp,
    /// DNS over TLS. The certificate is verified against this name or, if it is empty, the server's address.
    Tls(String),
}

/// An upstream DNS server. Serialized in Corefile syntax: `10.1.2.3` or `tls://9.9.9.9%dns.quad9.net`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Upstream {
    pub address: SocketAddr,
    pub protocol: Protocol,
}

impl Upstream {
    pub(super) fn parse(text: &str) -> Option<Upstream> {
        let (scheme, authority) = text.split_once("://").unwrap_or(("dns", text));
        let (host, name) = authority.split_once('%').unwrap_or((authority, ""));
        // The port may follow the TLS server name.
        let (name, host) = match name.split_once(':') {
            Some((name, port)) => (name, format!("{host}:{port}")),
            None => (name, host.to_owned()),
        };
        let (protocol, port) = match scheme {
            "tls" => (Protocol::Tls(name.to_owned()), TLS_PORT),
            "dns" if name.is_empty() => (Protocol::Dns, PORT),
            "tcp" if name.is_empty() => (Protocol::Tcp, PORT),
            _ => return None,
        };
        let with_default_port = || host.parse::<IpAddr>().ok().map(|address| SocketAddr::new(address, port));
        Some(Upstream { address: host.parse().ok().or_else(with_default_port)?, protocol })
    }
}

impl From<SocketAddr> for Upstream {
    fn from(address: SocketAddr) -> Upstream {
        Upstream { address, protocol: Protocol::Dns }
    }
}

/// The error for an invalid upstream server address.
#[derive(Debug, thiserror::Error)]
#[error("{0:?} is not a valid DNS server address (e.g. 10.1.2.3:53 or tls://9.9.9.9)")]
pub struct UpstreamError(String);

impl TryFrom<String> for Upstream {
    type Error = UpstreamError;

    fn try_from(text: String) -> Result<Upstream, UpstreamError> {
        Upstream::parse(&text).ok_or(UpstreamError(text))
    }
}

impl From<Upstream> for String {
    fn from(upstream: Upstream) -> String {
        upstream.to_string()
    }
}

impl fmt::Display for Upstream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let address = self.address;
        match &self.protocol {
            Protocol::Dns => write!(f, "{address}"),
            Protocol::Tcp => write!(f, "tcp://{address}"),
            Protocol::Tls(name) if name.is_empty() => write!(f, "tls://{address}"),
            Protocol::Tls(name) => write!(f, "tls://{address}%{name}"),
        }
    }
}

impl fmt::Debug for Upstream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}
