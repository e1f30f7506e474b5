//! Streams between a client and a pod: exec, attach and port-forward.
//!
//! A request becomes a stream by upgrading its HTTP/1.1 connection. All checks happen before the upgrade, so that
//! errors have a status code; the node's stream is open by then. One task then runs the session in the protocol that
//! the client chose, until the client or the node disconnects or the session goes idle.
//!
//! ```text
//!                    ┌ v5, v4 channels ─ websocket ──────────────┐
//! client ─ upgrade ──┤                                           ├─ exec, port_forward ─ NodeStream ─ node
//!                    └ SPDY/3.1 ─ spdy ─ (raw, or in a WebSocket)┘
//! ```
//!
//! Container logs and watch events are also served over a WebSocket on request.

pub(crate) mod channels;
mod coding;
mod exec;
mod exec_spdy;
mod exec_websocket;
mod keepalive;
mod outcome;
mod output;
mod port_forward;
mod port_forward_spdy;
mod port_forward_websocket;
pub(crate) mod spdy;
mod upgrade;
mod websocket;

#[cfg(test)]
mod tests;

use axum::response::Response;
use http::Method;
pub(super) use keepalive::Keepalive;
pub(super) use output::OutputSocket;
use tokio::sync::Semaphore;
use upgrade::{Handshake, UpgradeRequest};
use xebec_model::{Status, Subresource};
use xebec_proto::v1::{OpenStream, open_stream};

use super::RestRequest;
use crate::registry::Target;

/// Limits the concurrent sessions of this process, each of which holds a few hundred KiB of buffers. Further ones are
/// rejected with 429.
pub(super) static SESSIONS: Semaphore = Semaphore::const_new(2_048);

/// Whether the subresource is a stream that needs an upgrade.
pub(super) fn is_stream_subresource(subresource: Subresource) -> bool {
    matches!(subresource, Subresource::Exec | Subresource::Attach | Subresource::PortForward)
}

/// Serves exec, attach or port-forward.
pub(super) async fn serve(mut call: RestRequest, target: Target) -> Result<Response, Status> {
    if !matches!(call.method, Method::GET | Method::POST) {
        return Err(Status::method_not_supported(target.kind, call.method.as_str()));
    }
    // A stream has side effects whatever its method, so read-only users must not be able to open one with a GET.
    if call.method == Method::GET {
        call.state.registry.authorize(&call.cx, "get", &target)?;
    }
    call.state.registry.authorize(&call.cx, "create", &target)?;
    let request = upgrade_request(&mut call)?;
    match target.subresource {
        Some(Subresource::PortForward) => port_forward::serve(call, target, request).await,
        _ => exec::serve(call, target, request).await,
    }
}

/// Validates the upgrade handshake and acquires a session slot.
fn upgrade_request(call: &mut RestRequest) -> Result<UpgradeRequest, Status> {
    let handshake = Handshake::read(&call.method, &call.headers)?;
    let upgrade = call.upgrade.take().ok_or_else(Handshake::missing)?;
    let slot = SESSIONS.try_acquire().map_err(|_| Status::too_many_requests("too many streams are open", 1))?;
    Ok(UpgradeRequest { handshake, upgrade, slot, access: call.access.take() })
}

/// Builds the request to open the stream on the node.
fn open_stream_message(target: &Target, pod_uid: String, container: String, kind: open_stream::Kind) -> OpenStream {
    OpenStream {
        stream_id: String::new(),
        namespace: target.namespace.clone().unwrap_or_default(),
        pod: target.name.clone(),
        pod_uid,
        container,
        kind: Some(kind),
    }
}
