//! Accepts plain and TLS connections, and either forwards them as byte streams or serves HTTP/1.1 or HTTP/2 on them.

use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use http::header::CONNECTION;
use http::{HeaderValue, Request, Response, StatusCode, Version};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use nix::sys::socket::{setsockopt, sockopt};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::sync::CancellationToken;
use xebec_gateway::protocol::PortProtocol;

use super::client::Client;
use super::connections::{EVICTED_TIMEOUT, IDLE_TIMEOUT, Slot};
use super::hello::Hello;
use super::proxy_protocol;
use super::tls::TlsConfigs;
use super::when_woken::when_woken;
use crate::proxy::Shared;
use crate::proxy::raw_target::incoming::EncodingStream;
use crate::proxy::request::download::Download;
use crate::proxy::request::exchange::Exchange;
use crate::proxy::stream;
use crate::proxy::stream::OverTcp;
use crate::table::{ConnectionRoute, EntryPoint, Stream};

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for a load balancer to send the PROXY protocol header. Same as in ingress-nginx.
const PROXY_HEADER_TIMEOUT: Duration = Duration::from_secs(5);
/// After an accept error (no file descriptors, usually) trying again at once would only burn a core.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// A peer that accepts no data for this long is considered dead.
const TCP_USER_TIMEOUT_MS: u32 = 60_000;
const PING_INTERVAL: Duration = Duration::from_secs(20);
/// Browsers request all resources of a page concurrently.
const MAX_STREAMS: u32 = 128;
/// Maximum total size of a request's header names and values. With HPACK, one byte can expand to kilobytes.
const MAX_HEADER_BYTES: u32 = 64 * 1024;
/// Maximum number of headers in an HTTP/1 request or response.
pub(in crate::proxy) const MAX_HEADERS: usize = 1000;
/// Maximum number of streams that a client may open and reset before the proxy accepts them. Beyond that the connection
/// is closed.
const MAX_PENDING_RESETS: usize = 20;
/// Maximum bytes buffered for sending per stream. Beyond that the pod gets backpressure.
const SEND_BUFFER: usize = 256 * 1024;

/// A listening TCP socket of an entry point.
pub(in crate::proxy) struct Listener {
    pub(in crate::proxy) entry_point: EntryPoint,
    pub(in crate::proxy) socket: TcpListener,
    /// Set if the entry point uses TLS.
    pub(in crate::proxy) tls: Option<TlsConfigs>,
    /// Stops accepting connections and requests, because the port may be reassigned to another Gateway.
    pub(in crate::proxy) closing: CancellationToken,
}

/// Accepts connections until the listener closes.
pub(in crate::proxy) async fn run(shared: Arc<Shared>, listener: Listener) {
    let Listener { entry_point, socket, tls, closing } = listener;
    loop {
        let accepted = tokio::select! {
            () = closing.cancelled() => return,
            accepted = socket.accept() => accepted,
        };
        let (tcp, from) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!(%error, "failed to accept connection");
                tokio::time::sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        let Some(slot) = shared.connections.acquire(from.ip()) else {
            tracing::debug!(%from, "all connection slots are busy; closing connection");
            continue;
        };
        let client = Client::new(from.ip().to_canonical(), entry_point);
        let aborted = slot.aborted().clone();
        let connection = Connection { shared: shared.clone(), slot, client, closing: closing.clone() };
        let tls = tls.clone();
        shared.workers.serve(&shared.tasks, tcp, move |tcp| async move {
            tokio::select! {
                biased;
                () = when_woken(aborted.cancelled()) => {}
                () = connection.serve(tcp, tls) => {}
            }
        });
    }
}

/// Disables Nagle's algorithm and limits how long sent data may stay unacknowledged.
pub(in crate::proxy) fn set_socket_options(tcp: &TcpStream) {
    if let Err(error) = tcp.set_nodelay(true) {
        tracing::debug!(%error, "failed to set TCP_NODELAY");
    }
    if let Err(error) = setsockopt(tcp, sockopt::TcpUserTimeout, &TCP_USER_TIMEOUT_MS) {
        tracing::debug!(%error, "failed to set TCP_USER_TIMEOUT");
    }
}

struct Connection {
    shared: Arc<Shared>,
    slot: Arc<Slot>,
    client: Client,
    closing: CancellationToken,
}

impl Connection {
    async fn serve(mut self, mut tcp: TcpStream, tls: Option<TlsConfigs>) {
        set_socket_options(&tcp);
        let has_proxy_header = self.client.uses_proxy_protocol(self.shared.table.load().trusted_proxies());
        if has_proxy_header && !self.read_proxy_header(&mut tcp).await {
            return;
        }
        match tls {
            Some(tls) => self.serve_tls(tcp, tls).await,
            None if self.client.entry_point.port_protocol() == PortProtocol::Http => self.serve_http(tcp).await,
            None => {
                if let ConnectionRoute::Stream(stream) = self.shared.route_connection(self.client.entry_point, "") {
                    self.forward_stream(stream, tcp, Vec::new()).await;
                }
            }
        }
    }

    /// Reads the client address from the PROXY protocol header. Returns whether that succeeded.
    async fn read_proxy_header(&mut self, tcp: &mut TcpStream) -> bool {
        let from = self.client.peer;
        match timeout(PROXY_HEADER_TIMEOUT, proxy_protocol::read(tcp)).await {
            Ok(Ok(addresses)) => {
                self.client = addresses.map_or(self.client, |addresses| self.client.with_proxy_addresses(addresses));
                return true;
            }
            Ok(Err(error)) => tracing::debug!(%from, %error, "invalid PROXY protocol header from trusted proxy"),
            Err(_) => {
                tracing::debug!(%from, "timed out reading PROXY protocol header from trusted proxy; closing connection")
            }
        }
        false
    }

    /// Reads the server name, then terminates TLS or passes it through to a pod.
    async fn serve_tls(self, tcp: TcpStream, tls: TlsConfigs) {
        let deadline = Instant::now() + HANDSHAKE_TIMEOUT;
        let Some(hello) = self.handshake_step(deadline, Hello::read(tcp)).await else { return };
        let route = self.shared.route_connection(self.client.entry_point, &hello.host());
        match route {
            ConnectionRoute::Requests => {
                if let Some(client) = self.handshake_step(deadline, hello.terminate_tls(tls.requests)).await {
                    self.serve_http(client).await;
                }
            }
            ConnectionRoute::Stream(stream) if stream.ends_tls => {
                if let Some(client) = self.handshake_step(deadline, hello.terminate_tls(tls.streams)).await {
                    self.forward_stream(stream, client, Vec::new()).await;
                }
            }
            ConnectionRoute::Stream(stream) => {
                let (tcp, buffered) = hello.into_passthrough();
                self.forward_stream(stream, tcp, buffered).await;
            }
            ConnectionRoute::Nowhere => {}
        }
    }

    /// Runs one step of the TLS handshake with a deadline. Logs a failure and returns `None`.
    async fn handshake_step<T>(&self, deadline: Instant, step: impl Future<Output = io::Result<T>>) -> Option<T> {
        let from = self.client.address;
        match timeout_at(deadline, step).await {
            Ok(Ok(step)) => return Some(step),
            Ok(Err(error)) => tracing::debug!(%from, %error, "TLS handshake failed"),
            Err(_) => tracing::debug!(%from, "TLS handshake timed out; closing connection"),
        }
        None
    }

    async fn forward_stream(self, stream: Stream, client: impl OverTcp, buffered: Vec<u8>) {
        let _busy = self.slot.start_request();
        stream::forward(&self.shared, &stream, self.client.address, client, &buffered).await;
    }

    async fn serve_http(self, stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static) {
        let Connection { shared, slot, client, closing } = self;
        let requests = slot.clone();
        let service = service_fn(move |request: Request<Incoming>| {
            // Boxed because the future is kilobytes large and would be copied repeatedly on the way into its task.
            Box::pin(handle_request(
                Exchange { shared: shared.clone(), client, busy: requests.start_request() },
                request,
            ))
        });
        let builder = http();
        let serving = builder.serve_connection_with_upgrades(TokioIo::new(EncodingStream::new(stream)), service);
        let mut serving = std::pin::pin!(serving);
        let result = tokio::select! {
            result = serving.as_mut() => result,
            () = when_woken(should_close(&slot, &closing)) => {
                serving.as_mut().graceful_shutdown();
                tokio::select! {
                    result = serving.as_mut() => result,
                    () = slot.idle_for(EVICTED_TIMEOUT) => Ok(()),
                }
            }
        };
        if let Err(error) = result {
            tracing::debug!(from = %client.address, %error, "connection closed with an error");
        }
    }
}

/// Handles a request. While the proxy drains, HTTP/1 responses get `Connection: close`. HTTP/2 sends GOAWAY by itself
/// when the listener closes.
async fn handle_request(exchange: Exchange, request: Request<Incoming>) -> Result<Response<Download>, Infallible> {
    let shared_if_http1 = (request.version() != Version::HTTP_2).then(|| exchange.shared.clone());
    let mut response = exchange.handle(request).await;
    if shared_if_http1.is_some_and(|shared| shared.draining.is_cancelled())
        && response.status() != StatusCode::SWITCHING_PROTOCOLS
    {
        response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    }
    Ok(response)
}

/// Completes when the connection should accept no more requests.
async fn should_close(slot: &Slot, closing: &CancellationToken) {
    tokio::select! {
        () = closing.cancelled() => {}
        () = slot.should_close() => {}
    }
}

fn http() -> auto::Builder<TokioExecutor> {
    let mut builder = auto::Builder::new(TokioExecutor::new());
    builder.http1().timer(TokioTimer::new()).header_read_timeout(IDLE_TIMEOUT).max_buf_size(MAX_HEADER_BYTES as usize);
    builder.http1().preserve_header_case(true).max_headers(MAX_HEADERS);
    builder
        .http2()
        .timer(TokioTimer::new())
        .keep_alive_interval(PING_INTERVAL)
        .keep_alive_timeout(PING_INTERVAL)
        .max_concurrent_streams(MAX_STREAMS)
        .max_header_list_size(MAX_HEADER_BYTES)
        .max_pending_accept_reset_streams(MAX_PENDING_RESETS)
        .max_send_buf_size(SEND_BUFFER)
        .adaptive_window(true);
    builder
}
