//! Takes connections, over TLS or not. They are led as a whole, or requests are taken from them, by HTTP/1.1 or HTTP/2.

use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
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
use xebec_api::gateway::protocol::PortProtocol;

use super::Shared;
use super::client::Client;
use super::connections::{GONE, IDLE, Slot};
use super::download::Download;
use super::exchange::Exchange;
use super::hello::Hello;
use super::proxy_protocol;
use super::stream::{self, OverTcp};
use super::tls::TlsConfigs;
use crate::table::{ConnectionRoute, EntryPoint, Stream};

const HANDSHAKE: Duration = Duration::from_secs(10);
/// For a load balancer to say whose connection it is. As long as ingress-nginx waits.
const PROXY_HEADER: Duration = Duration::from_secs(5);
/// After an accept error (no file descriptors, usually) trying again at once would only burn a core.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// Who takes nothing of what is sent for so long is gone, or has forgotten us.
const STUCK_MS: u32 = 60_000;
const PING: Duration = Duration::from_secs(20);
/// Browsers ask for a page's parts at once.
const MOST_STREAMS: u32 = 128;
/// What the names and values of a request may take together; with HPACK a byte may stand for kilobytes of them.
const MOST_HEADERS: u32 = 64 * 1024;
/// Streams that a client has begun and ended before we have looked at them: more, and the connection is ended.
const MOST_RESETS: usize = 20;
/// What may wait in memory for one stream to be sent; beyond that the pod waits.
const SEND_BUFFER: usize = 256 * 1024;

/// Where connections come in.
pub(super) struct Listener {
    pub(super) entry_point: EntryPoint,
    pub(super) socket: TcpListener,
    /// For an entry point that speaks it.
    pub(super) tls: Option<TlsConfigs>,
    /// No more connections and requests: the port may be another Gateway's next.
    pub(super) closing: CancellationToken,
}

/// Takes connections until the listener closes.
pub(super) async fn run(shared: Arc<Shared>, listener: Listener) {
    let Listener { entry_point, socket, tls, closing } = listener;
    loop {
        let accepted = tokio::select! {
            () = closing.cancelled() => return,
            accepted = socket.accept() => accepted,
        };
        let (tcp, from) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection");
                tokio::time::sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        let Some(slot) = shared.connections.enter(from.ip()) else {
            tracing::debug!(%from, "all connections are busy: closed");
            continue;
        };
        let client = Client::new(from.ip().to_canonical(), entry_point);
        let aborted = slot.aborted().clone();
        let connection = Connection { shared: shared.clone(), slot, client, closing: closing.clone() };
        let tls = tls.clone();
        shared.workers.serve(&shared.tasks, tcp, move |tcp| async move {
            aborted.run_until_cancelled(connection.serve(tcp, tls)).await;
        });
    }
}

/// Small pieces are sent at once, and not for ever.
pub(super) fn prepare(tcp: &TcpStream) {
    if let Err(error) = tcp.set_nodelay(true) {
        tracing::debug!(%error, "cannot turn Nagle's algorithm off");
    }
    if let Err(error) = setsockopt(tcp, sockopt::TcpUserTimeout, &STUCK_MS) {
        tracing::debug!(%error, "cannot bound how long data may wait to be taken");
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
        prepare(&tcp);
        let is_announced = self.client.speaks_proxy_protocol(self.shared.table.load().trusted_proxies());
        if is_announced && !self.hear_whose(&mut tcp).await {
            return;
        }
        match tls {
            Some(tls) => self.greet(tcp, tls).await,
            None if self.client.entry_point.port_protocol() == PortProtocol::Http => self.speak(tcp).await,
            None => {
                if let ConnectionRoute::Stream(stream) = self.shared.route_connection(self.client.entry_point, "") {
                    self.lead(stream, tcp, Vec::new()).await;
                }
            }
        }
    }

    /// Hears from a load balancer who the client is; says whether that could be heard.
    async fn hear_whose(&mut self, tcp: &mut TcpStream) -> bool {
        let from = self.client.peer;
        match timeout(PROXY_HEADER, proxy_protocol::read(tcp)).await {
            Ok(Ok(ends)) => {
                self.client = ends.map_or(self.client, |ends| self.client.connected(ends));
                return true;
            }
            Ok(Err(error)) => tracing::debug!(%from, %error, "a trusted proxy does not say whose connection it is"),
            Err(_) => tracing::debug!(%from, "a trusted proxy does not say in time whose connection it is: closed"),
        }
        false
    }

    /// Hears whom the client wants, and ends its TLS or leaves that to a pod.
    async fn greet(self, tcp: TcpStream, tls: TlsConfigs) {
        let until = Instant::now() + HANDSHAKE;
        let Some(hello) = self.within(until, Hello::read(tcp)).await else { return };
        let route = self.shared.route_connection(self.client.entry_point, &hello.host());
        match route {
            ConnectionRoute::Requests => {
                if let Some(client) = self.within(until, hello.end(tls.requests)).await {
                    self.speak(client).await;
                }
            }
            ConnectionRoute::Stream(stream) if stream.ends_tls => {
                if let Some(client) = self.within(until, hello.end(tls.streams)).await {
                    self.lead(stream, client, Vec::new()).await;
                }
            }
            ConnectionRoute::Stream(stream) => {
                let (tcp, heard) = hello.pass();
                self.lead(stream, tcp, heard).await;
            }
            ConnectionRoute::Nowhere => {}
        }
    }

    /// A part of the TLS handshake, if it comes in time.
    async fn within<T>(&self, until: Instant, part: impl Future<Output = io::Result<T>>) -> Option<T> {
        let from = self.client.address;
        match timeout_at(until, part).await {
            Ok(Ok(part)) => return Some(part),
            Ok(Err(error)) => tracing::debug!(%from, %error, "the TLS handshake failed"),
            Err(_) => tracing::debug!(%from, "no TLS handshake in time: closed"),
        }
        None
    }

    async fn lead(self, stream: Stream, client: impl OverTcp, heard: Vec<u8>) {
        let _busy = self.slot.begin();
        stream::lead(&self.shared, &stream, self.client.address, client, &heard).await;
    }

    async fn speak(self, stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static) {
        let Connection { shared, slot, client, closing } = self;
        let requests = slot.clone();
        let service = service_fn(move |request: Request<Incoming>| {
            // It has kilobytes, which would be copied again and again on the way into its task.
            Box::pin(answer(Exchange { shared: shared.clone(), client, busy: requests.begin() }, request))
        });
        let builder = http();
        let serving = builder.serve_connection_with_upgrades(TokioIo::new(stream), service);
        let mut serving = std::pin::pin!(serving);
        // So it is asked only when it has news, and not at each step of each request.
        let mut ending = FuturesUnordered::from_iter([over(&slot, &closing)]);
        let ended = tokio::select! {
            ended = serving.as_mut() => ended,
            _ = ending.next() => {
                serving.as_mut().graceful_shutdown();
                tokio::select! {
                    ended = serving.as_mut() => ended,
                    () = slot.unused(GONE) => Ok(()),
                }
            }
        };
        if let Err(error) = ended {
            tracing::debug!(from = %client.address, %error, "a connection ended");
        }
    }
}

/// The answer to a request. While the proxy drains, it is the last one on its connection, and says so. HTTP/2 says that by itself (GOAWAY)
/// when the listener closes.
async fn answer(exchange: Exchange, request: Request<Incoming>) -> Result<Response<Download>, Infallible> {
    let of_http1 = (request.version() != Version::HTTP_2).then(|| exchange.shared.clone());
    let mut answer = exchange.answer(request).await;
    if of_http1.is_some_and(|shared| shared.draining.is_cancelled())
        && answer.status() != StatusCode::SWITCHING_PROTOCOLS
    {
        answer.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    }
    Ok(answer)
}

/// Ends when the connection should take no more requests.
async fn over(slot: &Slot, closing: &CancellationToken) {
    tokio::select! {
        () = closing.cancelled() => {}
        () = slot.over() => {}
    }
}

fn http() -> auto::Builder<TokioExecutor> {
    let mut builder = auto::Builder::new(TokioExecutor::new());
    builder.http1().timer(TokioTimer::new()).header_read_timeout(IDLE).max_buf_size(MOST_HEADERS as usize);
    builder
        .http2()
        .timer(TokioTimer::new())
        .keep_alive_interval(PING)
        .keep_alive_timeout(PING)
        .max_concurrent_streams(MOST_STREAMS)
        .max_header_list_size(MOST_HEADERS)
        .max_pending_accept_reset_streams(MOST_RESETS)
        .max_send_buf_size(SEND_BUFFER)
        .adaptive_window(true);
    builder
}
