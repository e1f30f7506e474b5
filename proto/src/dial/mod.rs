//! Connects to a master: TCP, TLS with server name verification, and HTTP/2 with keepalive.
//!
//! Keepalive (a ping every 2 s with a 4 s timeout) detects a dead peer, also on idle connections, because a master that
//! loses power sends no reset. The channel then reconnects automatically, with the given timeout for each attempt. If
//! several masters are known and the first is slow to respond, the others are tried in parallel.

mod addresses;
mod identity;
mod proxy;

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

pub use addresses::connect_any;
use hyper_util::rt::TokioIo;
pub use identity::{CLUSTER_ID_HEADER, MASTER_HEADER};
pub use proxy::{Proxy, ProxyError};
use rustls::ClientConfig;
use rustls::pki_types::{CertificateDer, ServerName};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tonic::transport::Channel;

pub use crate::compat::deprecated_dial_aliases::*;
pub use crate::endpoint::Endpoint;
use crate::session::DEAD_TIMEOUT;

const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(2);
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(4);
/// Longer than the longest heartbeat interval, so that a healthy session needs no pings.
const SESSION_KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);
/// How long to wait for one master before also trying the next. Even a busy master responds within this time.
const FALLBACK_DELAY: Duration = Duration::from_secs(1);
/// Log and exec streams need more than HTTP/2's default of 64 KiB per round trip.
const STREAM_WINDOW: u32 = 1 << 20;
const CONNECTION_WINDOW: u32 = 4 << 20;

/// An error opening a channel.
#[derive(Debug, thiserror::Error)]
pub enum DialError {
    /// The TCP connection failed.
    #[error("cannot connect to {endpoint}")]
    Connect {
        endpoint: Endpoint,
        #[source]
        source: io::Error,
    },
    /// The TLS handshake failed. The source holds a `rustls::Error` if the local side rejected it.
    #[error("TLS handshake with {endpoint} failed")]
    Tls {
        endpoint: Endpoint,
        /// Holds the `rustls::Error`.
        #[source]
        source: io::Error,
    },
    /// The attempt timed out.
    #[error("no response from {endpoint} within {} ms", timeout.as_millis())]
    Timeout { endpoint: Endpoint, timeout: Duration },
    /// The host is neither a DNS name nor an IP address.
    #[error("{endpoint} is not a valid TLS server name")]
    Name { endpoint: Endpoint },
    /// TLS succeeded, but the HTTP/2 handshake failed.
    #[error("{endpoint} does not support gRPC")]
    Http {
        endpoint: Endpoint,
        #[source]
        source: tonic::transport::Error,
    },
}

impl DialError {
    /// Returns the local TLS error, if that caused the failure.
    pub fn tls(&self) -> Option<&rustls::Error> {
        match self {
            Self::Tls { source, .. } => source.get_ref()?.downcast_ref(),
            _ => None,
        }
    }

    /// Returns the endpoint that was dialed.
    pub fn endpoint(&self) -> &Endpoint {
        match self {
            Self::Connect { endpoint, .. }
            | Self::Tls { endpoint, .. }
            | Self::Timeout { endpoint, .. }
            | Self::Name { endpoint }
            | Self::Http { endpoint, .. } => endpoint,
        }
    }
}

/// Options for reaching an endpoint: proxy, TLS server name and fallback endpoints.
#[derive(Clone, Debug, Default)]
pub struct Route {
    pub proxy: Option<Proxy>,
    /// The name to verify the server's certificate against, instead of the dialed host.
    pub server_name: Option<String>,
    /// Fallback endpoints, tried if the endpoint does not respond. Their certificates are verified against their own
    /// hosts.
    pub others: Vec<Endpoint>,
    /// If set, a fallback endpoint is used only after it has reported this cluster ID.
    pub cluster_id: Option<String>,
}

/// Connects immediately and returns once HTTP/2 is established.
pub async fn dial(endpoint: &Endpoint, tls: Arc<ClientConfig>, timeout: Duration) -> Result<Channel, DialError> {
    dial_via(&Route::default(), endpoint, tls, timeout).await
}

/// Like [`dial`], using `route` for the first connection and for reconnects.
pub async fn dial_via(
    route: &Route,
    endpoint: &Endpoint,
    tls: Arc<ClientConfig>,
    timeout: Duration,
) -> Result<Channel, DialError> {
    let dialer = Dialer { route: route.clone(), ..Dialer::new(endpoint, tls, timeout) };
    dial_with(dialer, KEEPALIVE_INTERVAL, KEEPALIVE_TIMEOUT).await
}

/// Opens an HTTP/1.1 connection. Only HTTP/1.1 supports protocol upgrades, such as for terminal streams.
pub async fn connect_http1(
    route: &Route,
    endpoint: &Endpoint,
    tls: Arc<ClientConfig>,
    timeout: Duration,
) -> Result<TlsStream<TcpStream>, DialError> {
    Dialer { route: route.clone(), ..Dialer::with_alpn(&[HTTP_1], endpoint, tls, timeout) }.establish().await
}

/// Like [`dial`], with a longer keepalive interval and timeout, for a node agent's session, which detects unresponsive
/// masters itself.
pub async fn dial_session(
    endpoint: &Endpoint,
    tls: Arc<ClientConfig>,
    timeout: Duration,
) -> Result<Channel, DialError> {
    dial_with(Dialer::new(endpoint, tls, timeout), SESSION_KEEPALIVE_INTERVAL, DEAD_TIMEOUT).await
}

async fn dial_with(dialer: Dialer, ping_interval: Duration, keepalive: Duration) -> Result<Channel, DialError> {
    let (endpoint, timeout) = (dialer.endpoint.clone(), dialer.timeout);
    let first = Mutex::new(Some(dialer.establish().await?));
    let connector = tower::service_fn(move |_| {
        let ready = first.lock().unwrap_or_else(std::sync::PoisonError::into_inner).take();
        let dialer = dialer.clone();
        async move {
            let stream = match ready {
                Some(stream) => stream,
                None => dialer.establish().await?,
            };
            Ok::<_, DialError>(TokioIo::new(stream))
        }
    });
    let transport = transport(&endpoint)?.http2_keep_alive_interval(ping_interval).keep_alive_timeout(keepalive);
    match tokio::time::timeout(timeout, transport.connect_with_connector(connector)).await {
        Ok(opened) => opened.map_err(|source| DialError::Http { endpoint: endpoint.clone(), source }),
        Err(_) => Err(DialError::Timeout { endpoint: endpoint.clone(), timeout }),
    }
}

/// An additional check of the server's certificate, after the name is verified. The error is the reason for rejection.
pub type CertificateCheck = Arc<dyn Fn(&CertificateDer<'_>) -> Result<(), String> + Send + Sync>;

/// Returns a channel that connects on first use, and only to servers that pass `check`. `protocols` are offered by ALPN
/// and must include [`HTTP_2`]. A server may inspect the others, but must not select them.
pub fn connect_lazy(
    endpoint: &Endpoint,
    tls: Arc<ClientConfig>,
    protocols: &[&[u8]],
    timeout: Duration,
    check: CertificateCheck,
) -> Result<Channel, DialError> {
    let dialer = Dialer::with_alpn(protocols, endpoint, tls, timeout);
    connect_lazy_over(endpoint, move || {
        let (dialer, check) = (dialer.clone(), check.clone());
        async move {
            let stream = dialer.establish().await?;
            let leaf = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
            let checked =
                leaf.map_or_else(|| Err("the server presented no certificate".to_owned()), |leaf| check(leaf));
            let refused =
                |reason| DialError::Tls { endpoint: dialer.endpoint.clone(), source: io::Error::other(reason) };
            checked.map_err(refused).map(|()| stream)
        }
    })
}

/// Like [`connect_lazy`], over connections created by `establish`, which must apply its own timeout.
pub fn connect_lazy_over<E, F, S>(endpoint: &Endpoint, establish: E) -> Result<Channel, DialError>
where
    E: Fn() -> F + Send + 'static,
    F: Future<Output = Result<S, DialError>> + Send + 'static,
    S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let connector = tower::service_fn(move |_| {
        let established = establish();
        async move { established.await.map(TokioIo::new) }
    });
    Ok(transport(endpoint)?.connect_with_connector_lazy(connector))
}

fn transport(endpoint: &Endpoint) -> Result<tonic::transport::Endpoint, DialError> {
    let transport = tonic::transport::Endpoint::from_shared(endpoint.url())
        .map_err(|_| DialError::Name { endpoint: endpoint.clone() })?;
    Ok(transport
        .http2_keep_alive_interval(KEEPALIVE_INTERVAL)
        .keep_alive_timeout(KEEPALIVE_TIMEOUT)
        .keep_alive_while_idle(true)
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW))
}

#[derive(Clone)]
struct Dialer {
    endpoint: Endpoint,
    route: Route,
    tls: TlsConnector,
    timeout: Duration,
}

/// The ALPN ID of HTTP/1.1.
const HTTP_1: &[u8] = b"http/1.1";
/// The ALPN ID of HTTP/2, which gRPC uses.
pub const HTTP_2: &[u8] = b"h2";

impl Dialer {
    fn new(endpoint: &Endpoint, tls: Arc<ClientConfig>, timeout: Duration) -> Self {
        Self::with_alpn(&[HTTP_2], endpoint, tls, timeout)
    }

    fn with_alpn(protocols: &[&[u8]], endpoint: &Endpoint, tls: Arc<ClientConfig>, timeout: Duration) -> Self {
        let mut config = ClientConfig::clone(&tls);
        config.alpn_protocols = protocols.iter().map(|name| name.to_vec()).collect();
        let tls = TlsConnector::from(Arc::new(config));
        Self { endpoint: endpoint.clone(), route: Route::default(), tls, timeout }
    }

    /// Connects to the endpoint or a fallback. If all fail, returns the endpoint's own error.
    async fn establish(&self) -> Result<TlsStream<TcpStream>, DialError> {
        if self.route.others.is_empty() {
            return self.handshake_with_timeout().await;
        }
        let fallbacks = self.route.others.iter().filter(|other| **other != self.endpoint);
        let fallback_dialer = |other: &Endpoint| {
            let route = Route { proxy: self.route.proxy.clone(), ..Route::default() };
            (Self { endpoint: other.clone(), route, ..self.clone() }, self.route.cluster_id.clone())
        };
        let candidates = std::iter::once((self.clone(), None)).chain(fallbacks.map(fallback_dialer)).collect();
        let attempt = |(dialer, cluster_id): (Self, Option<String>)| async move {
            if let Some(cluster_id) = cluster_id {
                dialer.verify_cluster(&cluster_id).await?;
            }
            dialer.handshake_with_timeout().await
        };
        let result = addresses::first_success(candidates, FALLBACK_DELAY, attempt).await;
        result.map_err(|mut failures| {
            let primary = failures.iter().position(|failure| *failure.endpoint() == self.endpoint);
            primary.map_or_else(|| self.timeout_error(), |primary| failures.swap_remove(primary))
        })
    }

    /// Asks on a connection of its own, so that no request is sent to another cluster.
    async fn verify_cluster(&self, cluster_id: &str) -> Result<(), DialError> {
        let probe = Self::with_alpn(&[HTTP_1], &self.endpoint, self.tls.config().clone(), self.timeout);
        let stream = Self { route: self.route.clone(), ..probe }.handshake_with_timeout().await?;
        let verified = tokio::time::timeout(self.timeout, identity::verify(stream, &self.endpoint, cluster_id)).await;
        let refused = |source| DialError::Connect { endpoint: self.endpoint.clone(), source };
        verified.map_err(|_| self.timeout_error())?.map_err(refused)
    }

    async fn handshake_with_timeout(&self) -> Result<TlsStream<TcpStream>, DialError> {
        tokio::time::timeout(self.timeout, self.handshake()).await.map_err(|_| self.timeout_error())?
    }

    fn timeout_error(&self) -> DialError {
        DialError::Timeout { endpoint: self.endpoint.clone(), timeout: self.timeout }
    }

    /// An address of a name counts only once TLS succeeds, because a master that is starting or hangs accepts
    /// connections and does not answer.
    async fn handshake(&self) -> Result<TlsStream<TcpStream>, DialError> {
        if let Some(proxy) = &self.route.proxy {
            return self.secure(proxy.connect(&self.endpoint).await).await;
        }
        let found = tokio::net::lookup_host((self.endpoint.host(), self.endpoint.port())).await;
        self.handshake_with_any(found.map_err(|source| self.connect_error(source))?.collect()).await
    }

    async fn handshake_with_any(&self, found: Vec<SocketAddr>) -> Result<TlsStream<TcpStream>, DialError> {
        let attempt = |address| {
            let dialer = self.clone();
            async move { dialer.secure(TcpStream::connect(address).await).await }
        };
        addresses::first_success(found, addresses::ATTEMPT_DELAY, attempt).await.map_err(|failures| {
            let most_telling = failures.into_iter().max_by_key(|failure| failure.tls().is_some());
            most_telling.unwrap_or_else(|| self.connect_error(addresses::last_error(Vec::new())))
        })
    }

    fn connect_error(&self, source: io::Error) -> DialError {
        DialError::Connect { endpoint: self.endpoint.clone(), source }
    }

    async fn secure(&self, tcp: io::Result<TcpStream>) -> Result<TlsStream<TcpStream>, DialError> {
        let endpoint = || self.endpoint.clone();
        let name = self.route.server_name.as_deref().unwrap_or(self.endpoint.host());
        let name = ServerName::try_from(name.to_owned()).map_err(|_| DialError::Name { endpoint: endpoint() })?;
        let connect_failed = |source| self.connect_error(source);
        let tcp = tcp.map_err(connect_failed)?;
        tcp.set_nodelay(true).map_err(connect_failed)?;
        self.tls.connect(name, tcp).await.map_err(|source| DialError::Tls { endpoint: endpoint(), source })
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn next_address_is_tried_if_one_accepts_and_stays_silent() {
        let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let next = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let limit = Duration::from_secs(30);
        let tls = crate::tls::unverified_config(None).unwrap();
        let dialer = Dialer::with_alpn(&[], &Endpoint::new("api.test".to_owned(), 6443), tls, limit);
        tokio::select! {
            ended = dialer.handshake_with_any(vec![silent.local_addr().unwrap(), next.local_addr().unwrap()]) => {
                panic!("{:?}", ended.map(drop))
            }
            accepted = tokio::time::timeout(limit, next.accept()) => assert!(accepted.is_ok()),
        }
    }
}
