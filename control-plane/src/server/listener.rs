//! The API's TLS listener: accepts, shakes hands, and hands requests to the handler with the caller's name on them.
//!
//! One task accepts; each connection has a task of its own, which ends with the connection, at shutdown, or after the handshake's
//! deadline. After their handshake, those of nodes are served on other threads (`node_threads`).
//!
//! Connections are bounded: above the bound a new one is closed at once, so that the caller tries another master; who may have how many of
//! them, `connection_limits` says. A connection on which nobody has said a name is closed after a minute: joining takes seconds, and the
//! bound is for callers with a name. One that began with a certificate ends with it. One on which nothing is asked for half a minute
//! after its handshake is closed, and so is one on which too many requests are taken back (`rapid_reset`).

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use jiff::Timestamp;
use rustls::ServerConfig;
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, watch};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::connection_limits::{ConnectionLimits, ConnectionSlot, NamedCaller};
use super::error::ServerError;
use super::node_threads::{self, NodeThreads};
use super::rapid_reset::Requests;
use super::request_handler::RequestHandler;
use crate::authn::certificate::{CertificateUserError, ClientCertificate};
use crate::request::RemoteAddress;

const HANDSHAKE_DEADLINE: Duration = Duration::from_secs(10);
/// How long a connection of HTTP/1.1 may rest between two requests, the head of the next included. Go's clients give theirs up after 90 s;
/// whoever closes before the client now and then closes on a request that is on its way.
const REST: Duration = Duration::from_secs(100);
/// How long a connection may wait with its first request.
const FIRST_REQUEST: Duration = Duration::from_secs(30);
const NAMELESS_LIFE: Duration = Duration::from_secs(60);
/// What a connection is given to finish its answers at shutdown.
const DRAIN: Duration = Duration::from_secs(2);
/// After an accept error (no file descriptors, usually) trying again at once would only burn a core.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(10);
/// One client-go process opens a stream for each kind that it watches; a node one for each log and exec.
const MAX_STREAMS_PER_CONNECTION: u32 = 1_000;
/// What the names and values of a request may take together; with HPACK a byte may stand for kilobytes of them. Tokens take one or two.
const MAX_HEADERS: u32 = 64 * 1024;
/// Streams that a client has begun and ended before we have looked at them: more, and the connection is ended.
const MAX_RESETS_PENDING: usize = 20;
/// Streams that we have ended since their frames were wrong: more, and the connection is ended.
const MAX_RESETS_OF_OURS: usize = 128;
/// What may wait in memory for one stream to be sent; beyond that the answer waits.
const MAX_SEND_BUFFER: usize = 256 * 1024;

/// Accepts until it is told to stop, then waits for its connections.
pub struct Listener {
    tcp: TcpListener,
    tls: watch::Receiver<Arc<ServerConfig>>,
    handler: RequestHandler,
    max_connections: usize,
    node_threads: Arc<NodeThreads>,
}

impl Listener {
    /// For so many connections at once, each with the newest of our certificates. Client certificates are verified. The handler answers
    /// requests.
    pub(super) fn new(
        tcp: TcpListener,
        tls: watch::Receiver<Arc<ServerConfig>>,
        handler: RequestHandler,
        max_connections: usize,
    ) -> Result<Self, ServerError> {
        Ok(Self { tcp, tls, handler, max_connections, node_threads: Arc::new(NodeThreads::start()?) })
    }

    /// Serves.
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
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                    continue;
                }
            };
            let Ok(permit) = connections.clone().try_acquire_owned() else {
                tracing::debug!(%from, "too many connections: closed");
                continue;
            };
            let slot = limits.enter_from(Some(RemoteAddress::of(from).network()));
            let evicted = slot.evicted();
            let acceptor = TlsAcceptor::from(self.tls.borrow().clone());
            let connection = Connection { acceptor, handler: self.handler.clone(), from, slot };
            let (threads, shutdown) = (self.node_threads.clone(), shutdown.clone());
            tasks.spawn(async move {
                // No time to drain: a flood of connections that are slow to close would use up the permits.
                evicted.run_until_cancelled(Box::pin(connection.serve(tcp, &threads, shutdown))).await;
                drop(permit);
            });
        }
        tasks.close();
        tasks.wait().await;
    }
}

struct Connection {
    acceptor: TlsAcceptor,
    handler: RequestHandler,
    from: SocketAddr,
    slot: ConnectionSlot,
}

impl Connection {
    async fn serve(self, tcp: TcpStream, threads: &NodeThreads, shutdown: CancellationToken) {
        let from = self.from;
        let gives_way = self.slot.gives_way();
        let Some(Some(mut stream)) = gives_way.run_until_cancelled(self.shake_hands(tcp)).await else { return };
        let certificate = match certificate(&stream) {
            Ok(certificate) => certificate.map(Arc::new),
            Err(error) => return tracing::warn!(%from, %error, "a client certificate is refused"),
        };
        if let Some(certificate) = &certificate
            && !self.slot.named_caller().take_name(&certificate.user.name)
        {
            return tracing::warn!(%from, name = certificate.user.name, "too many connections of one name: closed");
        }
        if certificate.as_ref().is_none_or(|certificate| certificate.user.node_name().is_none()) {
            return self.answer(stream, certificate, None, shutdown).await;
        }
        let requests = Handle::current();
        let serving = async move {
            match node_threads::adopt(&mut stream) {
                Ok(()) => self.answer(stream, certificate, Some(requests), shutdown).await,
                Err(error) => tracing::warn!(%from, %error, "the connection of a node is closed"),
            }
        };
        threads.serve(Box::pin(serving)).await;
    }

    /// Answers requests until the connection ends; those of a node that are no part of its session `elsewhere`.
    async fn answer(
        self,
        stream: TlsStream<TcpStream>,
        certificate: Option<Arc<ClientCertificate>>,
        elsewhere: Option<Handle>,
        shutdown: CancellationToken,
    ) {
        let (from, gives_way) = (self.from, self.slot.gives_way());
        let (named_caller, requests) = (self.slot.named_caller(), Requests::default());
        let life =
            Life { certificate: certificate.clone(), named_caller: named_caller.clone(), requests: requests.clone() };
        let until = life.until(gives_way, shutdown);
        let handler = self.handler;
        let service = service_fn(move |request: hyper::Request<Incoming>| {
            let begun = requests.begin();
            let mut request = request.map(Body::new);
            request.extensions_mut().insert(RemoteAddress::of(from));
            request.extensions_mut().insert(named_caller.clone());
            if let Some(certificate) = &certificate {
                request.extensions_mut().insert(certificate.clone());
            }
            let (handler, elsewhere) = (handler.clone(), elsewhere.clone());
            // It takes kilobytes, and hyper and tokio move it several times.
            Box::pin(async move {
                let answer = match elsewhere {
                    Some(requests) => node_threads::answer(handler, request, &requests).await,
                    None => handler.answer(request).await,
                };
                begun.answered();
                Ok::<_, std::convert::Infallible>(answer)
            })
        });
        let builder = http();
        let serving = builder.serve_connection_with_upgrades(TokioIo::new(stream), service);
        let mut serving = std::pin::pin!(serving);
        let ended = tokio::select! {
            ended = serving.as_mut() => ended,
            () = until => {
                serving.as_mut().graceful_shutdown();
                tokio::time::timeout(DRAIN, serving).await.unwrap_or(Ok(()))
            }
        };
        if let Err(error) = ended {
            tracing::debug!(%from, %error, "a connection ended");
        }
    }

    async fn shake_hands(&self, tcp: TcpStream) -> Option<TlsStream<TcpStream>> {
        let from = self.from;
        if let Err(error) = tcp.set_nodelay(true) {
            tracing::debug!(%from, %error, "cannot turn Nagle's algorithm off");
        }
        match tokio::time::timeout(HANDSHAKE_DEADLINE, self.acceptor.accept(tcp)).await {
            Ok(Ok(stream)) => Some(stream),
            Ok(Err(error)) => {
                tracing::debug!(%from, %error, "the TLS handshake failed");
                None
            }
            Err(_) => {
                tracing::debug!(%from, "no TLS handshake in time: closed");
                None
            }
        }
    }
}

/// What decides how long a connection may last.
struct Life {
    certificate: Option<Arc<ClientCertificate>>,
    named_caller: NamedCaller,
    requests: Requests,
}

impl Life {
    /// Lasts for as long as the connection may: until shutdown, until it must give way, or until it has gone on for too long.
    async fn until(self, gives_way: CancellationToken, shutdown: CancellationToken) {
        let too_many = self.requests.too_many();
        tokio::select! {
            () = shutdown.cancelled() => {}
            () = gives_way.cancelled() => {}
            () = too_many.cancelled() => tracing::debug!("requests are taken back again and again: closed"),
            () = self.over() => {}
        }
    }

    /// Until nothing has been asked for too long, or nobody has said a name, or the certificate that it began with is over.
    async fn over(self) {
        let certified = self.certificate.as_ref().map(|certificate| {
            Duration::try_from(certificate.not_after.duration_since(Timestamp::now())).unwrap_or_default()
        });
        let nothing_asked = async {
            tokio::time::sleep(FIRST_REQUEST).await;
            if self.requests.any() {
                std::future::pending::<()>().await;
            }
        };
        let ends = async {
            tokio::time::sleep(certified.unwrap_or(NAMELESS_LIFE)).await;
            if certified.is_none() && self.named_caller.is_set() {
                std::future::pending::<()>().await;
            }
        };
        tokio::select! {
            () = nothing_asked => {}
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
    builder.http1().timer(TokioTimer::new()).header_read_timeout(REST).max_buf_size(MAX_HEADERS as usize);
    builder
        .http2()
        .timer(TokioTimer::new())
        .keep_alive_interval(KEEPALIVE_INTERVAL)
        .keep_alive_timeout(KEEPALIVE_TIMEOUT)
        .max_concurrent_streams(MAX_STREAMS_PER_CONNECTION)
        .max_header_list_size(MAX_HEADERS)
        .max_pending_accept_reset_streams(MAX_RESETS_PENDING)
        .max_local_error_reset_streams(MAX_RESETS_OF_OURS)
        .max_send_buf_size(MAX_SEND_BUFFER)
        .adaptive_window(true);
    builder
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_connection_outlasts_the_rest_that_clients_give_it() {
        let (mut client, server) = tokio::io::duplex(4096);
        let answer = |_| async { Ok::<_, std::convert::Infallible>(http::Response::new(String::new())) };
        let service = hyper::service::service_fn(answer);
        tokio::spawn(async move { http().serve_connection(TokioIo::new(server), service).await.is_ok() });
        let mut is_answered_after = async |rest: u64| {
            tokio::time::sleep(Duration::from_secs(rest)).await;
            let is_sent = client.write_all(b"GET / HTTP/1.1\r\nHost: m1\r\n\r\n").await.is_ok();
            is_sent && client.read(&mut [0; 4096]).await.unwrap() > 0
        };
        assert!(is_answered_after(0).await && is_answered_after(91).await);
        assert!(!is_answered_after(101).await);
    }
}
