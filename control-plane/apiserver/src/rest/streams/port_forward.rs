//! port-forward: opens connections into a pod's network, over the protocol that the client chooses.

use std::sync::Arc;
use std::time::Duration;

use axum::response::Response;
use bytes::Bytes;
use serde_json::json;
use tokio::time::Instant;
use xebec_model::Status;
use xebec_proto::v1::stream_frame::Frame;
use xebec_proto::v1::{PortForwardStream, StreamFrame, open_stream};

use super::coding::MessageEncoding;
use super::upgrade::{Connection, Handshake, UpgradeRequest};
use super::{open_stream_message, port_forward_spdy, port_forward_websocket, websocket};
use crate::outbound::{NodeStream, NodeStreams};
use crate::registry::{PodAccess, PodLocation, Target, node_error};
use crate::request::query::Query;
use crate::rest::RestRequest;

/// Time to send the request to the node, and for the node to dial back and connect.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(15);
/// Maximum ports per WebSocket. Each uses two of the 256 channels, and is connected immediately.
const MAX_PORTS: usize = 32;

#[derive(Clone, Copy)]
enum Protocol {
    Spdy,
    Tunnel,
    Channels(MessageEncoding),
}

// A tunnel carries any number of connections; the channel protocols carry one per port.
const OVER_WEBSOCKET: &[(&str, Protocol)] = &[
    ("SPDY/3.1+portforward.k8s.io", Protocol::Tunnel),
    ("v4.channel.k8s.io", Protocol::Channels(MessageEncoding::Binary)),
    ("v4.base64.channel.k8s.io", Protocol::Channels(MessageEncoding::Base64Channels)),
    ("", Protocol::Channels(MessageEncoding::Binary)),
];
const OVER_SPDY: &[(&str, Protocol)] = &[("portforward.k8s.io", Protocol::Spdy)];

/// The pod whose ports are forwarded.
pub(super) struct ForwardedPod {
    target: Target,
    location: PodLocation,
    streams: Arc<dyn NodeStreams>,
}

/// An event of a forwarded connection.
pub(super) enum ForwardEvent {
    Data(Bytes),
    Closed,
    /// The connection could not be opened or has failed, with a message for the user.
    Failed(String),
}

impl ForwardedPod {
    /// Opens a connection to a port of the pod.
    pub(super) async fn connect(&self, port: u16) -> Result<NodeStream, Status> {
        let kind = open_stream::Kind::PortForward(PortForwardStream { port: port.into() });
        let open = open_stream_message(&self.target, self.location.uid.clone(), String::new(), kind);
        self.streams.open(&self.location.node, open, Instant::now() + CONNECT_TIMEOUT).await
    }

    /// Interprets a frame from the node.
    pub(super) fn event_of(&self, frame: Option<StreamFrame>) -> ForwardEvent {
        match frame.and_then(|frame| frame.frame) {
            Some(Frame::Stdout(bytes)) => ForwardEvent::Data(bytes),
            Some(Frame::ErrorJson(json)) => ForwardEvent::Failed(node_error(&json).message),
            Some(_) => ForwardEvent::Closed,
            None => ForwardEvent::Failed(format!("the connection to node {} was lost", self.location.node)),
        }
    }
}

pub(super) async fn serve(call: RestRequest, target: Target, request: UpgradeRequest) -> Result<Response, Status> {
    let (name, protocol) = request.handshake.choose(match &request.handshake {
        Handshake::WebSocket { .. } => OVER_WEBSOCKET,
        Handshake::Spdy { .. } => OVER_SPDY,
    })?;
    let ports = match protocol {
        Protocol::Channels(_) => ports(&call.query)?,
        Protocol::Spdy | Protocol::Tunnel => Vec::new(),
    };
    let access = PodAccess::Connect("PodPortForwardOptions", json!({"ports": ports}));
    let location = call.state.registry.locate_pod(&call.cx, access, &target).await?;
    let pod = ForwardedPod { target, location, streams: call.state.streams.clone() };
    Ok(request.accept(name, move |connection| run(connection, protocol, pod, ports)))
}

async fn run(connection: Connection, protocol: Protocol, pod: ForwardedPod, ports: Vec<u16>) {
    match protocol {
        Protocol::Channels(coding) => port_forward_websocket::run(connection, coding, &pod, &ports).await,
        Protocol::Spdy => {
            let (reader, writer) = tokio::io::split(connection);
            port_forward_spdy::run(reader, writer, &pod).await;
        }
        Protocol::Tunnel => {
            let (reader, writer) = websocket::tunnel(connection).await;
            port_forward_spdy::run(reader, writer, &pod).await;
        }
    }
}

/// Parses the ports in the query, given as repeated parameters or separated by commas.
fn ports(query: &Query) -> Result<Vec<u16>, Status> {
    let port_params = query.all("ports");
    let ports: Option<Vec<u16>> = port_params.iter().flat_map(|word| word.split(',')).map(port).collect();
    let fits = |ports: &Vec<u16>| (1..=MAX_PORTS).contains(&ports.len());
    let invalid = || Status::bad_request(format!("query parameter \"ports\" must list 1 to {MAX_PORTS} ports"));
    ports.filter(fits).ok_or_else(invalid)
}

/// Parses a nonzero port number.
pub(super) fn port(word: &str) -> Option<u16> {
    word.trim().parse().ok().filter(|port| *port > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_may_be_repeated_or_comma_separated() {
        let read = |query: &str| ports(&Query::parse(query).unwrap()).map_err(|status| status.code);
        assert_eq!(read("ports=80&ports=443,8080"), Ok(vec![80, 443, 8080]));
        for bad in ["", "ports=", "ports=0", "ports=65536", "ports=80,x", &"ports=1&".repeat(33)] {
            assert_eq!(read(bad), Err(400), "{bad}");
        }
    }
}
