//! Forwards connections as opaque byte streams (TCP and TLS routes).
//!
//! A connection stays with its pod until either side closes it, even if the pod is no longer an endpoint. Half-close is
//! supported, and a reset by one side is propagated to the other.

use std::io;
use std::net::IpAddr;
use std::time::Duration;

use http::StatusCode;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};
use tokio_rustls::server::TlsStream;

use super::backend::peers::InFlightRequest;
use super::frontend::listener::set_socket_options;
use super::request::rejection::Rejection;
use super::tunnel::relay;
use super::{Shared, access};
use crate::table::Stream;

/// Maximum number of pods tried for one connection.
const MAX_TRIES: usize = 3;
/// Timeout for a connection without traffic in either direction.
const IDLE_TIMEOUT: Duration = Duration::from_secs(3600);

/// A client connection, either plain TCP or with TLS terminated by the proxy.
pub(super) trait OverTcp: AsyncRead + AsyncWrite + Unpin {
    /// Returns the underlying TCP stream.
    fn tcp(&self) -> &TcpStream;
}

impl OverTcp for TcpStream {
    fn tcp(&self) -> &TcpStream {
        self
    }
}

impl OverTcp for TlsStream<TcpStream> {
    fn tcp(&self) -> &TcpStream {
        self.get_ref().0
    }
}

/// Forwards a client's connection to a pod until both sides have closed. `buffered` holds bytes already read from the
/// client, which are sent first.
pub(super) async fn forward(shared: &Shared, stream: &Stream, from: IpAddr, mut client: impl OverTcp, buffered: &[u8]) {
    let started = Instant::now();
    let admitted = if stream.route.options.allows(from) {
        shared.admission.admit(&stream.route, from, false)
    } else {
        Err(Rejection::Forbidden)
    };
    let connected = match &admitted {
        Ok(_) => connect(shared, stream).await,
        Err(rejection) => Err(rejection.clone()),
    };
    let status = connected.as_ref().map_or_else(Rejection::status, |_| StatusCode::OK);
    let owner = &stream.route.owner;
    shared.metrics.count(Some(owner), status, started.elapsed());
    access::log_connection(from, owner, status, started.elapsed());
    let (mut pod, _in_flight) = match connected {
        Ok(connected) => connected,
        Err(rejection) => {
            tracing::debug!(%owner, refusal = %rejection, "connection rejected");
            return reset_on_drop(client.tcp());
        }
    };
    let result = match timeout(stream.route.options.send_timeout, pod.write_all(buffered)).await {
        Ok(Ok(())) => relay(&mut client, &mut pod, IDLE_TIMEOUT).await,
        Ok(Err(error)) => Err(error),
        Err(_) => Err(io::ErrorKind::TimedOut.into()),
    };
    if let Err(error) = result {
        tracing::debug!(%owner, %error, "connection closed with an error");
        if error.kind() == io::ErrorKind::ConnectionReset {
            [client.tcp(), &pod].into_iter().for_each(reset_on_drop);
        }
    }
}

/// Connects to one of the backend's pods. Returns the connection and its in-flight guard.
async fn connect(shared: &Shared, stream: &Stream) -> Result<(TcpStream, InFlightRequest), Rejection> {
    let backend = stream.backend.as_ref().ok_or(Rejection::NoBackend(StatusCode::INTERNAL_SERVER_ERROR))?;
    let backend = &shared.resolve(backend, &stream.route).await;
    let (mut tried, mut rejection) = (Vec::new(), Rejection::NoEndpoints);
    while tried.len() < MAX_TRIES
        && let Some(peer) = shared.peers.choose(backend, &tried, rand::random::<u32>() as usize)
    {
        let in_flight = peer.start_request();
        match timeout(stream.route.options.connect_timeout, TcpStream::connect(peer.address)).await {
            Ok(Ok(pod)) => {
                set_socket_options(&pod);
                return Ok((pod, in_flight));
            }
            Ok(Err(error)) => {
                tracing::debug!(pod = %peer.address, %error, "failed to connect to pod");
                rejection = Rejection::Unreachable;
            }
            Err(_) => rejection = Rejection::BackendTimeout,
        }
        peer.mark_unreachable();
        tried.push(peer.address);
    }
    Err(rejection)
}

/// Makes the socket send a reset when dropped, so that the peer sees that the stream is incomplete.
fn reset_on_drop(tcp: &TcpStream) {
    if let Err(error) = tcp.set_zero_linger() {
        tracing::debug!(%error, "failed to reset connection");
    }
}
