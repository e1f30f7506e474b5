//! exec and attach: selects the container, its streams and the protocol.

use axum::response::Response;
use serde_json::json;
use xebec_model::{Status, Subresource};
use xebec_proto::v1::{AttachStream, ExecStream, StreamFrame, StreamSize, open_stream, stream_frame};

use super::channels::{Incoming, Version};
use super::coding::MessageEncoding;
use super::upgrade::{Connection, Handshake, UpgradeRequest};
use super::{exec_spdy, exec_websocket, open_stream_message};
use crate::outbound::NodeStream;
use crate::registry::{PodAccess, Target};
use crate::request::query::Query;
use crate::rest::RestRequest;

const V5: &str = "v5.channel.k8s.io";
const V4: &str = "v4.channel.k8s.io";
/// This and the following protocols are for clients that are older than kubectl, lack binary support, or offer no
/// protocol.
const V4_TEXT: &str = "v4.base64.channel.k8s.io";
const V1: &str = "channel.k8s.io";
const V1_TEXT: &str = "base64.channel.k8s.io";

/// The streams that the client requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct StreamOptions {
    pub(super) stdin: bool,
    pub(super) stdout: bool,
    pub(super) stderr: bool,
    pub(super) tty: bool,
}

/// A running command or an attached process.
pub(super) struct ExecSession {
    pub(super) requested: StreamOptions,
    pub(super) node: String,
    pub(super) stream: NodeStream,
}

#[derive(Clone, Copy)]
enum Protocol {
    Channels(Version, MessageEncoding),
    Spdy,
}

const OVER_WEBSOCKET: &[(&str, Protocol)] = &[
    (V5, Protocol::Channels(Version::V5, MessageEncoding::Binary)),
    (V4, Protocol::Channels(Version::V4, MessageEncoding::Binary)),
    (V4_TEXT, Protocol::Channels(Version::V4, MessageEncoding::Base64Channels)),
    (V1, Protocol::Channels(Version::V1, MessageEncoding::Binary)),
    (V1_TEXT, Protocol::Channels(Version::V1, MessageEncoding::Base64Channels)),
    ("", Protocol::Channels(Version::V1, MessageEncoding::Binary)),
];
// The two versions do not differ over SPDY.
const OVER_SPDY: &[(&str, Protocol)] = &[(V4, Protocol::Spdy), (V5, Protocol::Spdy)];

pub(super) async fn serve(call: RestRequest, target: Target, request: UpgradeRequest) -> Result<Response, Status> {
    let requested = requested(&call.query)?;
    let kind = kind(&call.query, target.subresource, requested)?;
    let (name, protocol) = request.handshake.choose(match &request.handshake {
        Handshake::WebSocket { .. } => OVER_WEBSOCKET,
        Handshake::Spdy { .. } => OVER_SPDY,
    })?;
    let container = call.query.text("container");
    let access = access(&call.query, &kind, requested);
    let location = call.state.registry.locate_container(&call.cx, access, &target, container).await?;
    let open = open_stream_message(&target, location.uid, location.container, kind);
    let stream = call.state.streams.open(&location.node, open, call.cx.deadline).await?;
    let session = ExecSession { requested, node: location.node, stream };
    Ok(request.accept(name, move |connection| run(connection, protocol, session)))
}

async fn run(connection: Connection, protocol: Protocol, session: ExecSession) {
    match protocol {
        Protocol::Channels(version, coding) => exec_websocket::run(connection, version, coding, session).await,
        Protocol::Spdy => exec_spdy::run(connection, session).await,
    }
}

/// Parses the requested streams. With a TTY there is no separate stderr.
fn requested(query: &Query) -> Result<StreamOptions, Status> {
    let tty = query.flag("tty");
    let stderr = query.flag("stderr") && !tty;
    let requested = StreamOptions { stdin: query.flag("stdin"), stdout: query.flag("stdout"), stderr, tty };
    if !(requested.stdin || requested.stdout || query.flag("stderr")) {
        return Err(Status::bad_request("you must specify at least 1 of stdin, stdout, stderr"));
    }
    Ok(requested)
}

fn kind(
    query: &Query,
    subresource: Option<Subresource>,
    requested: StreamOptions,
) -> Result<open_stream::Kind, Status> {
    let StreamOptions { stdin, tty, .. } = requested;
    if subresource == Some(Subresource::Attach) {
        return Ok(open_stream::Kind::Attach(AttachStream { stdin, tty }));
    }
    let command = query.all("command");
    if command.is_empty() {
        return Err(Status::bad_request("you must specify at least one command for the container"));
    }
    Ok(open_stream::Kind::Exec(ExecStream { command, stdin, tty }))
}

/// Builds the connect options that are passed to admission.
fn access(query: &Query, kind: &open_stream::Kind, requested: StreamOptions) -> PodAccess {
    let mut options = json!({"container": query.text("container"), "stdin": requested.stdin, "stdout": requested.stdout,
        "stderr": requested.stderr, "tty": requested.tty});
    match kind {
        open_stream::Kind::Exec(exec) => {
            options["command"] = json!(exec.command);
            PodAccess::Connect("PodExecOptions", options)
        }
        _ => PodAccess::Connect("PodAttachOptions", options),
    }
}

/// Converts a client's message to a frame for the node.
pub(super) fn frame(incoming: Incoming) -> Option<StreamFrame> {
    let frame = match incoming {
        Incoming::Stdin(bytes) => stream_frame::Frame::Stdin(bytes),
        Incoming::StdinClosed => stream_frame::Frame::StdinClosed(true),
        Incoming::Resize { width, height } => stream_frame::Frame::Resize(StreamSize { width, height }),
        Incoming::Ignored => return None,
    };
    Some(StreamFrame { stream_id: String::new(), frame: Some(frame) })
}
