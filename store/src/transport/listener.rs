//! Accepts peer connections: a TLS handshake with a deadline, then HTTP/2.
//!
//! ```text
//!  accept ── ClientHello ──┬──► handshake ── HTTP/2    heartbeats, votes, entries: on the Raft threads
//!                          └──► handshake ── HTTP/2    requests forwarded by followers: on the API runtime
//! ```

use std::future::ready;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::{Stream, StreamExt};
use rustls::server::{Accepted, Acceptor};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout_at};
use tokio_rustls::{LazyConfigAcceptor, StartHandshake};
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Server;
use xebec_proto::dial::HTTP_2;
use xebec_proto::member::PeerIdentity;
use xebec_proto::peer::peer_checks_server::{PeerChecks, PeerChecksServer};
use xebec_proto::peer::peer_server::{Peer, PeerServer};

use super::peers::{MAX_MESSAGE, REQUESTS_ALPN};
use super::progress::CountedStream;
use super::{Caller, Incoming, IncomingConnections, PeerListener, PeerStream, Traffic};

/// A peer that has not completed the handshake in this time is disconnected.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of connections waiting for their ClientHello; more wait in the kernel's backlog. Also the maximum
/// number of concurrent handshakes per traffic class.
const MAX_HANDSHAKES: usize = 64;
/// The ping interval and timeout. A peer that does not respond is disconnected.
const KEEPALIVE: Duration = Duration::from_secs(5);
const WINDOW: u32 = 4 << 20;

/// Serves `service` on `incoming` until `stop` becomes true, then finishes the requests in flight.
pub(crate) async fn listen<S: Peer + PeerChecks>(
    incoming: Incoming,
    service: S,
    mut stop: watch::Receiver<bool>,
) -> Result<(), tonic::transport::Error> {
    let service = Arc::new(service);
    let checks = PeerChecksServer::from_arc(service.clone());
    let service =
        PeerServer::from_arc(service).max_decoding_message_size(MAX_MESSAGE).max_encoding_message_size(MAX_MESSAGE);
    let server = Server::builder()
        .http2_keepalive_interval(Some(KEEPALIVE))
        .http2_keepalive_timeout(Some(KEEPALIVE))
        .initial_stream_window_size(WINDOW)
        .initial_connection_window_size(WINDOW * 2)
        .add_service(service)
        .add_service(checks);
    let stopped = async move {
        // An error means that the sender was dropped, which also signals a stop.
        let _gone = stop.wait_for(|stop| *stop).await.is_err();
    };
    server.serve_with_incoming_shutdown(incoming.map(|stream| stream.map(CountedStream::new)), stopped).await
}

/// A TCP listener with TLS.
pub(crate) struct TlsListener {
    listener: TcpListener,
    tls: Arc<rustls::ServerConfig>,
}

impl TlsListener {
    pub(crate) fn new(listener: TcpListener, tls: &rustls::ServerConfig) -> TlsListener {
        let mut tls = tls.clone();
        tls.alpn_protocols = vec![HTTP_2.to_vec()];
        TlsListener { listener, tls: Arc::new(tls) }
    }
}

impl PeerListener for TlsListener {
    fn incoming(self: Box<Self>) -> IncomingConnections {
        let (consensus, pending) = mpsc::channel(MAX_HANDSHAKES);
        let (requests, pending_for_requests) = mpsc::channel(MAX_HANDSHAKES);
        let accepting = tokio::spawn(accept(self.listener, Queues { consensus, requests }));
        let consensus = AcceptedStreams { incoming: authenticated_streams(pending, self.tls.clone()), task: accepting };
        IncomingConnections {
            consensus: Box::pin(consensus),
            requests: authenticated_streams(pending_for_requests, self.tls),
        }
    }
}

/// The stream of accepted connections. Dropping it closes the port.
struct AcceptedStreams {
    incoming: Incoming,
    task: JoinHandle<()>,
}

impl Stream for AcceptedStreams {
    type Item = io::Result<PeerStream>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<io::Result<PeerStream>>> {
        self.incoming.as_mut().poll_next(cx)
    }
}

impl Drop for AcceptedStreams {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// A connection that has sent its ClientHello but has not authenticated yet.
struct UnauthenticatedPeer {
    hello: Accepted,
    /// Not registered with any runtime, so that the runtime that serves it can adopt it.
    stream: std::net::TcpStream,
    address: Option<SocketAddr>,
    deadline: Instant,
}

#[derive(Clone)]
struct Queues {
    consensus: mpsc::Sender<UnauthenticatedPeer>,
    requests: mpsc::Sender<UnauthenticatedPeer>,
}

impl Queues {
    /// Never waits, so that a backlog of forwarded requests cannot block other connections.
    fn push(&self, traffic: Traffic, pending: UnauthenticatedPeer) {
        let queue = match traffic {
            Traffic::Consensus => &self.consensus,
            Traffic::Requests => &self.requests,
        };
        if let Err(error) = queue.try_send(pending) {
            tracing::debug!(%error, ?traffic, "dropping peer connection");
        }
    }
}

async fn accept(listener: TcpListener, queues: Queues) {
    let listener = match adopt(listener) {
        Ok(listener) => listener,
        Err(error) => return tracing::error!(%error, "peer listener stopped"),
    };
    let slots = Arc::new(Semaphore::new(MAX_HANDSHAKES));
    while let Ok(slot) = slots.clone().acquire_owned().await {
        let stream = match listener.accept().await {
            Ok((stream, _)) => stream,
            Err(error) => {
                tracing::warn!(%error, "failed to accept peer connection");
                tokio::time::sleep(Duration::from_millis(50)).await;
                continue;
            }
        };
        let queues = queues.clone();
        tokio::spawn(async move {
            let _slot = slot;
            if let Some((traffic, pending)) = read_client_hello(stream).await {
                queues.push(traffic, pending);
            }
        });
    }
}

/// Moves the listener to the current runtime. It was opened on the API runtime, which may be slow to report new
/// connections.
fn adopt(listener: TcpListener) -> io::Result<TcpListener> {
    TcpListener::from_std(listener.into_std()?)
}

/// Reads the ClientHello and determines the traffic class from it.
async fn read_client_hello(stream: TcpStream) -> Option<(Traffic, UnauthenticatedPeer)> {
    let (address, deadline) = (stream.peer_addr().ok(), Instant::now() + HANDSHAKE_TIMEOUT);
    if let Err(error) = stream.set_nodelay(true) {
        tracing::debug!(%error, ?address, "failed to set TCP_NODELAY");
    }
    let reading = async {
        let StartHandshake { accepted, io, .. } = LazyConfigAcceptor::new(Acceptor::default(), stream).await?;
        io.into_std().map(|stream| (accepted, stream))
    };
    let (hello, stream) = with_deadline(reading, deadline, address).await?;
    let for_requests = hello.client_hello().alpn().is_some_and(|mut offered| offered.any(|name| name == REQUESTS_ALPN));
    let traffic = if for_requests { Traffic::Requests } else { Traffic::Consensus };
    Some((traffic, UnauthenticatedPeer { hello, stream, address, deadline }))
}

/// Returns the connections that complete the handshake. They belong to the runtime that polls the stream.
fn authenticated_streams(pending: mpsc::Receiver<UnauthenticatedPeer>, tls: Arc<rustls::ServerConfig>) -> Incoming {
    let handshakes = ReceiverStream::new(pending).map(move |pending| handshake(pending, tls.clone()));
    Box::pin(handshakes.buffer_unordered(MAX_HANDSHAKES).filter_map(|stream| ready(stream.map(Ok))))
}

async fn handshake(pending: UnauthenticatedPeer, tls: Arc<rustls::ServerConfig>) -> Option<PeerStream> {
    let UnauthenticatedPeer { hello, stream, address, deadline } = pending;
    let handshaking = async { StartHandshake::from_parts(hello, TcpStream::from_std(stream)?).into_stream(tls).await };
    let stream = with_deadline(handshaking, deadline, address).await?;
    let leaf = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
    let caller = Caller::Certified(Arc::new(leaf.map(PeerIdentity::from_certificate).unwrap_or_default()));
    Some(PeerStream::new(stream, caller))
}

/// Runs a handshake step with a deadline. Logs the reason and returns `None` if it fails.
async fn with_deadline<T>(
    step: impl Future<Output = io::Result<T>>,
    deadline: Instant,
    address: Option<SocketAddr>,
) -> Option<T> {
    match timeout_at(deadline, step).await {
        Ok(Ok(done)) => return Some(done),
        Ok(Err(error)) => tracing::warn!(%error, ?address, "rejected connection on the peer port"),
        Err(_) => tracing::warn!(?address, "TLS handshake on the peer port timed out"),
    }
    None
}
