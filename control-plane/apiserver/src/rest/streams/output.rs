//! Sends one-way streams, such as container logs and watch events, over a WebSocket for clients that need one.

use axum::response::Response;
use bytes::Bytes;
use futures::Stream;
use http::HeaderMap;
use http::header::UPGRADE;
use xebec_model::Status;
use xebec_proto::headers::list_items;

use super::channels::ChannelError;
use super::coding::MessageEncoding;
use super::upgrade::UpgradeRequest;
use super::{upgrade_request, websocket};
use crate::rest::RestRequest;

type Protocols = [(&'static str, MessageEncoding); 3];

/// The protocols for container logs.
const LOG_PROTOCOLS: Protocols = [
    ("binary.k8s.io", MessageEncoding::Binary),
    ("base64.binary.k8s.io", MessageEncoding::Base64),
    ("", MessageEncoding::Binary),
];
/// The protocols for watch events, which are JSON whatever the protocol's name. Browsers require one of the names that
/// they offered.
const WATCH_PROTOCOLS: Protocols = [
    ("base64.binary.k8s.io", MessageEncoding::Plain),
    ("binary.k8s.io", MessageEncoding::Plain),
    ("", MessageEncoding::Plain),
];

/// A request that is upgraded to a WebSocket.
pub(in crate::rest) struct OutputSocket {
    request: UpgradeRequest,
    protocol: &'static str,
    coding: MessageEncoding,
}

impl OutputSocket {
    /// Prepares a WebSocket for container logs. Returns `None` if the client does not request one.
    pub(in crate::rest) fn for_logs(call: &mut RestRequest) -> Result<Option<OutputSocket>, Status> {
        Self::open(call, LOG_PROTOCOLS)
    }

    /// Prepares a WebSocket for a watch. Returns `None` if the client does not request one.
    pub(in crate::rest) fn for_events(call: &mut RestRequest) -> Result<Option<OutputSocket>, Status> {
        Self::open(call, WATCH_PROTOCOLS)
    }

    fn open(call: &mut RestRequest, protocols: Protocols) -> Result<Option<OutputSocket>, Status> {
        if !is_websocket_request(&call.headers) {
            return Ok(None);
        }
        let request = upgrade_request(call)?;
        let (protocol, coding) = request.handshake.choose(&protocols)?;
        Ok(Some(OutputSocket { request, protocol, coding }))
    }

    /// Sends the stream over the WebSocket, then closes it.
    pub(in crate::rest) fn send(self, output: impl Stream<Item = Bytes> + Send + 'static) -> Response {
        let OutputSocket { request, protocol, coding } = self;
        request.accept(protocol, move |connection| websocket::run(connection, coding, Discard, output))
    }
}

fn is_websocket_request(headers: &HeaderMap) -> bool {
    list_items(headers, UPGRADE).any(|word| word.eq_ignore_ascii_case("websocket"))
}

/// Discards the client's messages.
struct Discard;

impl websocket::Incoming for Discard {
    async fn handle(&mut self, _: Bytes) -> Result<(), ChannelError> {
        Ok(())
    }
}
