//! The API server's TLS listener: accepts connections, performs the handshake, and passes requests to the handler
//! together with the caller's identity.
//!
//! One task accepts. Each connection has its own task, which ends with the connection, at shutdown, or when the
//! handshake times out. After the handshake, connections from nodes move to dedicated threads (`node_threads`).
//!
//! Above the connection limit, a new connection is closed immediately so that the client tries another master;
//! `connection_limits` divides the limit among clients. A connection is also closed:
//!
//! - after a minute if it is still anonymous: joining takes seconds, and the slots are meant for authenticated clients;
//! - when its client certificate expires;
//! - if no request arrives within 30 s of the handshake;
//! - if too many of its requests are reset (`rapid_reset`);
//! - after its open requests, if this master is cut off from the others and the client is not a node.

pub(super) mod connection_limits;
pub(super) mod file_descriptors;
pub(super) mod node_threads;
mod rapid_reset;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use connection_limits::{ConnectionLimits, ConnectionSlot, ConnectionUser};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use jiff::Timestamp;
use node_threads::NodeThreads;
use rapid_reset::RequestCounter;
use rustls::ServerConfig;
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, watch};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tower::ServiceExt;
use xebec_apiserver::authn::certificate::{CertificateUserError, ClientCertificate};
use xebec_apiserver::request::RemoteAddress;

use super::error::ServerError;
use super::request_handler::RequestHandler;

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long an HTTP/1.1 connection may be idle between requests, including the time to read the next request's headers.
/// Go clients close idle connections after 90 s; a server that closes earlier occasionally races with a request in
/// flight.
const IDLE_TIMEOUT: Duration = Duration::from_secs(100);
/// How long a new connection may take to send its first request.
const FIRST_REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const ANONYMOUS_LIFETIME: Duration = Duration::from_secs(60);
/// How long a connection gets to finish its responses at shutdown.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);
/// A newer connection is not asked to reconnect, so that short commands work on a master that is cut off.
const MIN_AGE_TO_RECONNECT: Duration = Duration::from_secs(2);
/// The delay after an accept error (usually no free file descriptors). Retrying immediately would spin.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(10);
/// A client-go process opens one stream per watched kind, and a node one per log and exec.
const MAX_STREAMS_PER_CONNECTION: u32 = 1_000;
/// The limit on the total decoded size of a request's headers; with HPACK, one byte can expand to kilobytes. A token
/// takes one or two kilobytes.
const MAX_HEADER_BYTES: u32 = 64 * 1024;
/// The limit on streams that a client opens and resets before the server has accepted them. Above it, the connection is
/// closed.
const MAX_RESETS_PENDING: usize = 20;
/// The limit on streams that the server resets because of invalid frames. Above it, the connection is closed.
const MAX_LOCAL_RESETS: usize = 128;
/// The send buffer per stream. When it is full, the response blocks.
const MAX_SEND_BUFFER: usize = 256 * 1024;
/// The flow-control windows of a node's connection, the same as in the other direction.
const NODE_STREAM_WINDOW: u32 = 1 << 20;
const NODE_CONNECTION_WINDOW: u32 = 4 << 20;
const MAX_CONSOLE_CONNECTIONS: usize = 1_024;

/// Accepts connections until shutdown, then waits for them to end.
pub struct Listener {
    tcp: TcpListener,
    tls: watch::Receiver<Arc<ServerConfig>>,
    target: Target,
    max_connections: usize,
    node_threads: Option<Arc<NodeThreads>>,
}

/// What a listener serves.
#[derive(Clone)]
enum Target {
    Api(Arc<RequestHandler>),
    Console(Router),
}

impl Target {
    /// Completes when a client should try another master.
    async fn reconnect_requested(self) {
        let Target::Api(handler) = self else { return std::future::pending().await };
        tokio::time::sleep(MIN_AGE_TO_RECONNECT).await;
        handler.reconnect.notified().await;
    }

    async fn respond(self, request: hyper::Request<Body>, runtime: Option<Handle>) -> hyper::Response<Body> {
        match (self, runtime) {
            (Target::Api(handler), Some(runtime)) => node_threads::respond((*handler).clone(), request, &runtime).await,
            (Target::Api(handler), None) => handler.handle(request).await,
            (Target::Console(app), _) => app.oneshot(request).await.unwrap_or_else(|never| match never {}),
        }
    }
}

impl Listener {
    /// Creates a listener for up to `max_connections`. Each connection uses the latest TLS configuration, and client
    /// certificates are verified.
    pub(super) fn new(
        tcp: TcpListener,
        tls: watch::Receiver<Arc<ServerConfig>>,
        handler: RequestHandler,
        max_connections: usize,
    ) -> Result<Self, ServerError> {
        let node_threads = Some(Arc::new(NodeThreads::start()?));
        Ok(Self { tcp, tls, target: Target::Api(Arc::new(handler)), max_connections, node_threads })
    }

    /// Creates the web console's listener, which has the same timeouts and its own connection limit.
    pub(super) fn console(tcp: TcpListener, tls: watch::Receiver<Arc<ServerConfig>>, app: Router) -> Self {
        Self { tcp, tls, target: Target::Console(app), max_connections: MAX_CONSOLE_CONNECTIONS, node_threads: None }
    }

    /// Serves until shutdown.
    pub async fn run(self, shutdown: CancellationToken) {
        let tasks = TaskTracker::new();
        let connections = Arc::new(Semaphore::new(self.max_connections));
        let limits = ConnectionLimits::new(self.max_connections);
        loop {
            let accepted = tokio::select! {
                () = shutdown.cancelled() => break,
                accepted = self.tcp.accept() => accepted,
            };
            let (tcp, from) = match accepted {
                Ok(accepted) => accepted,
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a connection");
                    tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
                    continue;
                }
            };
            let Ok(permit) = connections.clone().try_acquire_owned() else {
                tracing::debug!(%from, "too many connections; closing the new one");
                continue;
            };
            let slot = limits.register_from(Some(RemoteAddress::of(from).network()));
            let evicted = slot.evicted();
            let acceptor = TlsAcceptor::from(self.tls.borrow().clone());
            let connection = Connection { acceptor, target: self.target.clone(), from, slot };
            let (threads, shutdown) = (self.node_threads.clone(), shutdown.clone());
            tasks.spawn(async move {
                // An evicted connection is not drained: a flood of connections that are slow to close would use up the
                // permits.
                evicted.run_until_cancelled(Box::pin(connection.serve(tcp, threads.as_deref(), shutdown))).await;
                drop(permit);
            });
        }
        tasks.close();
        tasks.wait().await;
    }
}

struct Connection {
    acceptor: TlsAcceptor,
    target: Target,
    from: SocketAddr,
    slot: ConnectionSlot,
}

impl Connection {
    async fn serve(self, tcp: TcpStream, threads: Option<&NodeThreads>, shutdown: CancellationToken) {
        let from = self.from;
        let closing = self.slot.closing();
        let Some(Some(mut stream)) = closing.run_until_cancelled(Box::pin(self.handshake(tcp))).await else { return };
        let certificate = match certificate(&stream) {
            Ok(certificate) => certificate.map(Arc::new),
            Err(error) => return tracing::warn!(%from, %error, "rejected a client certificate"),
        };
        if let Some(certificate) = &certificate
            && !self.slot.user().set_user(&certificate.user.name)
        {
            return tracing::warn!(%from, name = certificate.user.name, "too many connections from one user; closing the new one");
        }
        let is_node = certificate.as_ref().is_some_and(|certificate| certificate.user.node_name().is_some());
        let Some(threads) = threads.filter(|_| is_node) else {
            // Boxed like the handshake, so that this future stays small while it waits for a node's connection.
            return Box::pin(self.respond(stream, certificate, None, shutdown)).await;
        };
        let requests = Handle::current();
        let serving = async move {
            match node_threads::move_to_current_runtime(&mut stream) {
                Ok(()) => self.respond(stream, certificate, Some(requests), shutdown).await,
                Err(error) => {
                    tracing::warn!(%from, %error, "failed to move a node connection to its thread; closing it")
                }
            }
        };
        threads.serve(Box::pin(serving)).await;
    }

    /// Serves requests until the connection ends. A node's requests that are not part of its session run on the runtime
    /// `request_runtime`.
    async fn respond(
        self,
        stream: TlsStream<TcpStream>,
        certificate: Option<Arc<ClientCertificate>>,
        request_runtime: Option<Handle>,
        shutdown: CancellationToken,
    ) {
        let (from, closing) = (self.from, self.slot.closing());
        let (connection_user, requests) = (self.slot.user(), RequestCounter::default());
        let lifetime = ConnectionLifetime {
            certificate: certificate.clone(),
            connection_user: connection_user.clone(),
            requests: requests.clone(),
        };
        let mut should_close = std::pin::pin!(lifetime.should_close(closing, shutdown));
        let is_node = request_runtime.is_some();
        let reconnect = self.target.clone().reconnect_requested();
        let target = self.target;
        let builder = if is_node { http_for_nodes() } else { http() };
        let service = service_fn(move |request: hyper::Request<Incoming>| {
            let pending = requests.start();
            let mut request = request.map(Body::new);
            request.extensions_mut().insert(RemoteAddress::of(from));
            request.extensions_mut().insert(connection_user.clone());
            if let Some(certificate) = &certificate {
                request.extensions_mut().insert(certificate.clone());
            }
            let (target, request_runtime) = (target.clone(), request_runtime.clone());
            // Boxed because the future takes kilobytes, and hyper and tokio move it several times.
            Box::pin(async move {
                let response = target.respond(request, request_runtime).await;
                pending.answered();
                Ok::<_, std::convert::Infallible>(response)
            })
        });
        let serving = builder.serve_connection_with_upgrades(TokioIo::new(stream), service);
        let mut serving = std::pin::pin!(serving);
        let ended = tokio::select! {
            ended = serving.as_mut() => ended,
            () = reconnect, if !is_node => {
                serving.as_mut().graceful_shutdown();
                tokio::select! {
                    ended = serving => ended,
                    () = should_close => Ok(()),
                }
            }
            () = should_close.as_mut() => {
                serving.as_mut().graceful_shutdown();
                tokio::time::timeout(DRAIN_TIMEOUT, serving).await.unwrap_or(Ok(()))
            }
        };
        if let Err(error) = ended {
            tracing::debug!(%from, %error, "connection ended with an error");
        }
    }

    async fn handshake(&self, tcp: TcpStream) -> Option<TlsStream<TcpStream>> {
        let from = self.from;
        if let Err(error) = tcp.set_nodelay(true) {
            tracing::debug!(%from, %error, "failed to set TCP_NODELAY");
        }
        match tokio::time::timeout(HANDSHAKE_TIMEOUT, self.acceptor.accept(tcp)).await {
            Ok(Ok(stream)) => Some(stream),
            Ok(Err(error)) => {
                tracing::debug!(%from, %error, "the TLS handshake failed");
                None
            }
            Err(_) => {
                tracing::debug!(%from, "TLS handshake timed out; closing the connection");
                None
            }
        }
    }
}

/// Decides how long a connection may stay open.
struct ConnectionLifetime {
    certificate: Option<Arc<ClientCertificate>>,
    connection_user: ConnectionUser,
    requests: RequestCounter,
}

impl ConnectionLifetime {
    /// Completes when the connection must close: at shutdown, on eviction, after too many resets, or when it expires.
    async fn should_close(self, closing: CancellationToken, shutdown: CancellationToken) {
        let too_many = self.requests.too_many_resets();
        tokio::select! {
            () = shutdown.cancelled() => {}
            () = closing.cancelled() => {}
            () = too_many.cancelled() => tracing::debug!("too many reset requests; closing the connection"),
            () = self.expired() => {}
        }
    }

    /// Completes when the first request is overdue, the connection has been anonymous for too long, or its client
    /// certificate expires.
    async fn expired(self) {
        let certificate_validity = self.certificate.as_ref().map(|certificate| {
            Duration::try_from(certificate.not_after.duration_since(Timestamp::now())).unwrap_or_default()
        });
        let no_request = async {
            tokio::time::sleep(FIRST_REQUEST_TIMEOUT).await;
            if self.requests.has_requests() {
                std::future::pending::<()>().await;
            }
        };
        let ends = async {
            tokio::time::sleep(certificate_validity.unwrap_or(ANONYMOUS_LIFETIME)).await;
            if certificate_validity.is_none() && self.connection_user.is_set() {
                std::future::pending::<()>().await;
            }
        };
        tokio::select! {
            () = no_request => {}
            () = ends => {}
        }
    }
}

fn certificate(stream: &TlsStream<TcpStream>) -> Result<Option<ClientCertificate>, CertificateUserError> {
    let chain = stream.get_ref().1.peer_certificates();
    chain.and_then(|chain| chain.first()).map(ClientCertificate::read).transpose()
}

fn http() -> auto::Builder<TokioExecutor> {
    let mut builder = auto::Builder::new(TokioExecutor::new());
    builder.http1().timer(TokioTimer::new()).header_read_timeout(IDLE_TIMEOUT).max_buf_size(MAX_HEADER_BYTES as usize);
    builder
        .http2()
        .timer(TokioTimer::new())
        .keep_alive_interval(KEEPALIVE_INTERVAL)
        .keep_alive_timeout(KEEPALIVE_TIMEOUT)
        .max_concurrent_streams(MAX_STREAMS_PER_CONNECTION)
        .max_header_list_size(MAX_HEADER_BYTES)
        .max_pending_accept_reset_streams(MAX_RESETS_PENDING)
        .max_local_error_reset_streams(MAX_LOCAL_RESETS)
        .max_send_buf_size(MAX_SEND_BUFFER)
        .adaptive_window(true);
    builder
}

/// An adaptive window measures the round trip with pings, which heartbeats would trigger for as long as a node runs.
fn http_for_nodes() -> auto::Builder<TokioExecutor> {
    let mut builder = http();
    builder
        .http2()
        .initial_stream_window_size(NODE_STREAM_WINDOW)
        .initial_connection_window_size(NODE_CONNECTION_WINDOW);
    builder
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn idle_timeout_is_longer_than_that_of_go_clients() {
        let (mut client, server) = tokio::io::duplex(4096);
        let respond = |_| async { Ok::<_, std::convert::Infallible>(http::Response::new(String::new())) };
        let service = hyper::service::service_fn(respond);
        tokio::spawn(async move { http().serve_connection(TokioIo::new(server), service).await.is_ok() });
        let mut is_answered_after = async |idle_seconds: u64| {
            tokio::time::sleep(Duration::from_secs(idle_seconds)).await;
            let is_sent = client.write_all(b"GET / HTTP/1.1\r\nHost: m1\r\n\r\n").await.is_ok();
            is_sent && client.read(&mut [0; 4096]).await.unwrap() > 0
        };
        assert!(is_answered_after(0).await && is_answered_after(91).await);
        assert!(!is_answered_after(101).await);
    }
}
