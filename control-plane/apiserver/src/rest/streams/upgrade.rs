//! The HTTP upgrade handshake: negotiates the protocol and hands the connection to a session task.

use std::time::Duration;

use axum::body::Body;
use axum::response::Response;
use http::header::{
    CONNECTION, HeaderName, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_PROTOCOL, SEC_WEBSOCKET_VERSION,
    UPGRADE,
};
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use hyper::upgrade::{OnUpgrade, Upgraded};
use hyper_util::rt::TokioIo;
use tokio::sync::SemaphorePermit;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;
use xebec_model::Status;
use xebec_proto::headers::list_items;

use crate::request::RevocableAccess;

/// The header in which SPDY clients offer subprotocols, and the server returns its choice.
const STREAM_PROTOCOL: HeaderName = HeaderName::from_static("x-stream-protocol-version");
const SPDY: &str = "SPDY/3.1";
/// Time allowed from the response headers to the upgraded connection: enough to write a few hundred bytes.
const UPGRADE_TIMEOUT: Duration = Duration::from_secs(10);
/// Length of sixteen bytes in base64.
const KEY_LENGTH: usize = 24;

/// The connection after the upgrade.
pub(super) type Connection = TokioIo<Upgraded>;

/// The requested upgrade, with the subprotocols that the client offers.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Handshake {
    WebSocket { key: String, offered: Vec<String> },
    Spdy { offered: Vec<String> },
}

impl Handshake {
    /// Parses the upgrade headers of a request.
    pub(super) fn read(method: &Method, headers: &HeaderMap) -> Result<Handshake, Status> {
        let requests = |word: &str| list_items(headers, UPGRADE).any(|offered| offered.eq_ignore_ascii_case(word));
        if !list_items(headers, CONNECTION).any(|word| word.eq_ignore_ascii_case("upgrade")) {
            return Err(Handshake::missing());
        }
        if requests(SPDY) {
            return Ok(Handshake::Spdy { offered: list(headers, STREAM_PROTOCOL) });
        }
        if !requests("websocket") {
            return Err(Handshake::missing());
        }
        let key = list_items(headers, SEC_WEBSOCKET_KEY).next().unwrap_or_default();
        let is_13 = list_items(headers, SEC_WEBSOCKET_VERSION).eq(["13"]);
        if method != Method::GET || !is_13 || key.len() != KEY_LENGTH {
            return Err(Status::bad_request(
                "a WebSocket request must be a GET with Sec-WebSocket-Version 13 and a Sec-WebSocket-Key",
            ));
        }
        Ok(Handshake::WebSocket { key: key.to_owned(), offered: list(headers, SEC_WEBSOCKET_PROTOCOL) })
    }

    /// The error for a request without an upgrade.
    pub(super) fn missing() -> Status {
        Status::bad_request("unable to upgrade: the request must ask for websocket or SPDY/3.1 over HTTP/1.1")
    }

    /// Returns the first supported protocol that the client offers. An empty name matches clients that offer none.
    pub(super) fn choose<P: Copy>(&self, supported: &[(&'static str, P)]) -> Result<(&'static str, P), Status> {
        let (Handshake::WebSocket { offered, .. } | Handshake::Spdy { offered }) = self;
        let is_offered =
            |name: &str| offered.iter().any(|word| word == name) || (offered.is_empty() && name.is_empty());
        supported.iter().find(|(name, _)| is_offered(name)).copied().ok_or_else(|| {
            let names: Vec<&str> = supported.iter().map(|(name, _)| *name).filter(|name| !name.is_empty()).collect();
            Status::bad_request(format!("unable to upgrade: the client must offer one of: {}", names.join(", ")))
        })
    }

    fn accept(&self, protocol: &'static str) -> Response {
        let mut response = Response::new(Body::empty());
        *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
        let headers = response.headers_mut();
        headers.insert(CONNECTION, HeaderValue::from_static("Upgrade"));
        let protocol = HeaderValue::from_static(protocol);
        match self {
            Handshake::Spdy { .. } => {
                headers.insert(UPGRADE, HeaderValue::from_static(SPDY));
                headers.insert(STREAM_PROTOCOL, protocol);
            }
            Handshake::WebSocket { key, .. } => {
                let accepted = HeaderValue::from_str(&derive_accept_key(key.as_bytes())).expect("base64 is ASCII");
                headers.insert(UPGRADE, HeaderValue::from_static("websocket"));
                headers.insert(SEC_WEBSOCKET_ACCEPT, accepted);
                if !protocol.is_empty() {
                    headers.insert(SEC_WEBSOCKET_PROTOCOL, protocol);
                }
            }
        }
        response
    }
}

/// A request that may be upgraded to a stream.
pub(super) struct UpgradeRequest {
    pub(super) handshake: Handshake,
    pub(super) upgrade: OnUpgrade,
    pub(super) slot: SemaphorePermit<'static>,
    pub(super) access: Option<RevocableAccess>,
}

impl UpgradeRequest {
    /// Returns the 101 response, and spawns a task that passes the connection to `session`.
    pub(super) fn accept<S, F>(self, protocol: &'static str, session: S) -> Response
    where
        S: FnOnce(Connection) -> F + Send + 'static,
        F: Future<Output = ()> + Send,
    {
        let UpgradeRequest { handshake, upgrade, slot, access } = self;
        tokio::spawn(async move {
            match tokio::time::timeout(UPGRADE_TIMEOUT, upgrade).await {
                Ok(Ok(upgraded)) => {
                    RevocableAccess::limit(access, session(TokioIo::new(upgraded))).await.unwrap_or_default()
                }
                Ok(Err(error)) => tracing::debug!(%error, "connection upgrade failed"),
                Err(_) => tracing::debug!("connection upgrade timed out"),
            }
            drop(slot);
        });
        handshake.accept(protocol)
    }
}

fn list(headers: &HeaderMap, name: HeaderName) -> Vec<String> {
    list_items(headers, name).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(method: Method, pairs: &[(&'static str, &'static str)]) -> Result<Handshake, u16> {
        let mut headers = HeaderMap::new();
        for (name, value) in pairs {
            headers.append(*name, HeaderValue::from_static(value));
        }
        Handshake::read(&method, &headers).map_err(|status| status.code)
    }

    const KEY: (&str, &str) = ("sec-websocket-key", "dGhlIHNhbXBsZSBub25jZQ==");
    const VERSION: (&str, &str) = ("sec-websocket-version", "13");

    #[test]
    fn offered_protocols_are_negotiated() {
        let socket = [("connection", "keep-alive, Upgrade"), ("upgrade", "WebSocket"), KEY, VERSION];
        let offered = [("sec-websocket-protocol", "v5.channel.k8s.io, v4.channel.k8s.io")];
        let handshake = read(Method::GET, &[&socket[..], &offered].concat()).unwrap();
        assert_eq!(handshake.choose(&[("v4.channel.k8s.io", 4), ("x", 0)]), Ok(("v4.channel.k8s.io", 4)));
        assert_eq!(handshake.choose(&[("v3.channel.k8s.io", 3)]).unwrap_err().code, 400);
        let accepted = handshake.accept("v4.channel.k8s.io");
        assert_eq!(accepted.headers()["sec-websocket-accept"], "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=");
        let without_protocols = read(Method::GET, &socket).unwrap();
        assert_eq!(without_protocols.choose(&[("v4.channel.k8s.io", 4), ("", 1)]), Ok(("", 1)));
        assert_eq!(without_protocols.accept("").headers().get("sec-websocket-protocol"), None);
        let spdy = [("connection", "Upgrade"), ("upgrade", "SPDY/3.1")];
        let offered = [("x-stream-protocol-version", "v4"), ("x-stream-protocol-version", "v3")];
        let handshake = read(Method::POST, &[&spdy[..], &offered].concat()).unwrap();
        assert_eq!(handshake, Handshake::Spdy { offered: vec!["v4".to_owned(), "v3".to_owned()] });
        assert_eq!(handshake.accept("v4").headers()["x-stream-protocol-version"], "v4");
    }

    #[test]
    fn invalid_upgrade_requests_are_rejected() {
        let socket = [("connection", "upgrade"), ("upgrade", "websocket")];
        assert_eq!(read(Method::GET, &[]), Err(400));
        assert_eq!(read(Method::GET, &socket), Err(400));
        assert_eq!(read(Method::GET, &[socket[1], KEY, VERSION]), Err(400));
        assert_eq!(read(Method::POST, &[socket[0], socket[1], KEY, VERSION]), Err(400));
        assert_eq!(read(Method::GET, &[socket[0], ("upgrade", "h2c")]), Err(400));
        assert_eq!(read(Method::GET, &[socket[0], socket[1], KEY, ("sec-websocket-version", "8")]), Err(400));
    }
}
