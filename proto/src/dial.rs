//! One way to dial a master: TCP, TLS with the server's name verified, HTTP/2 with keepalive.
//!
//! A dead peer is noticed by keepalive (a ping each 2 s, given up after 4 s), for idle connections too: a master that lost its
//! power sends no reset. A channel dials again by itself after that; each attempt has the deadline given here. Where several masters are
//! known, the others are asked too when the first does not answer soon.

mod addresses;
mod identity;
mod proxy;

use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use rustls::pki_types::{CertificateDer, ServerName};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tonic::transport::Channel;

pub use crate::endpoint::Endpoint;
use crate::session::GONE;
pub use addresses::connect_any;
pub use identity::CLUSTER_ID_HEADER;
pub use proxy::{Proxy, ProxyError};

const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(2);
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(4);
/// What a master has for itself before another is asked; even a busy one answers within it.
const HEAD_START: Duration = Duration::from_secs(1);
/// Log and exec streams move more than HTTP/2's default of 64 KiB a round trip.
const STREAM_WINDOW: u32 = 1 << 20;
const CONNECTION_WINDOW: u32 = 4 << 20;

/// Why no channel was opened.
#[derive(Debug, thiserror::Error)]
pub enum DialError {
    /// No TCP connection.
    #[error("cannot connect to {endpoint}")]
    Connect {
        /// Who was dialled.
        endpoint: Endpoint,
        /// As the system said it.
        #[source]
        source: io::Error,
    },
    /// TCP stands, TLS was refused by one of both sides. The source holds a `rustls::Error` when it came from our side.
    #[error("TLS with {endpoint} failed")]
    Tls {
        /// Who was dialled.
        endpoint: Endpoint,
        /// Holds the `rustls::Error`.
        #[source]
        source: io::Error,
    },
    /// Nothing came in time.
    #[error("no answer from {endpoint} within {} ms", timeout.as_millis())]
    Timeout {
        /// Who was dialled.
        endpoint: Endpoint,
        /// How long was waited.
        timeout: Duration,
    },
    /// The host is neither a DNS name nor an IP address.
    #[error("{endpoint} cannot be the name of a TLS server")]
    Name {
        /// Who was to be dialled.
        endpoint: Endpoint,
    },
    /// TLS stands, HTTP/2 does not.
    #[error("{endpoint} does not speak gRPC")]
    Http {
        /// Who was dialled.
        endpoint: Endpoint,
        /// As tonic said it.
        #[source]
        source: tonic::transport::Error,
    },
}

impl DialError {
    /// The TLS error of our own side, when that is what failed.
    pub fn tls(&self) -> Option<&rustls::Error> {
        match self {
            Self::Tls { source, .. } => source.get_ref()?.downcast_ref(),
            _ => None,
        }
    }

    /// Who was dialled.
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

/// How an endpoint is reached, where it is not straight.
#[derive(Clone, Debug, Default)]
pub struct Route {
    /// Who makes the connection for us.
    pub proxy: Option<Proxy>,
    /// What the server's certificate must be good for, if not the host that is dialled.
    pub server_name: Option<String>,
    /// Who else will do when the endpoint does not answer. Their certificates are good for the hosts that are dialled.
    pub others: Vec<Endpoint>,
    /// If set, one of the `others` is used only after it has named this cluster.
    pub cluster_id: Option<String>,
}

/// Connects now and returns when HTTP/2 stands.
pub async fn dial(endpoint: &Endpoint, tls: Arc<ClientConfig>, timeout: Duration) -> Result<Channel, DialError> {
    dial_by(&Route::default(), endpoint, tls, timeout).await
}

/// The same by a route, which later connections of the channel take too.
pub async fn dial_by(
    route: &Route,
    endpoint: &Endpoint,
    tls: Arc<ClientConfig>,
    timeout: Duration,
) -> Result<Channel, DialError> {
    let dialler = Dialler { route: route.clone(), ..Dialler::new(endpoint, tls, timeout) };
    dial_with(dialler, KEEPALIVE_TIMEOUT).await
}

/// One connection on which HTTP/1.1 is spoken: the only one that can become something else, such as a terminal's stream.
pub async fn connect_http1(
    route: &Route,
    endpoint: &Endpoint,
    tls: Arc<ClientConfig>,
    timeout: Duration,
) -> Result<TlsStream<TcpStream>, DialError> {
    Dialler { route: route.clone(), ..Dialler::speaking(&[HTTP_1], endpoint, tls, timeout) }.establish().await
}

/// The same for a node agent's session, which knows by itself when a master is late.
pub async fn dial_session(
    endpoint: &Endpoint,
    tls: Arc<ClientConfig>,
    timeout: Duration,
) -> Result<Channel, DialError> {
    dial_with(Dialler::new(endpoint, tls, timeout), GONE).await
}

async fn dial_with(dialler: Dialler, keepalive: Duration) -> Result<Channel, DialError> {
    let (endpoint, timeout) = (dialler.endpoint.clone(), dialler.timeout);
    let first = Mutex::new(Some(dialler.establish().await?));
    let connector = tower::service_fn(move |_| {
        let ready = first.lock().unwrap_or_else(std::sync::PoisonError::into_inner).take();
        let dialler = dialler.clone();
        async move {
            let stream = match ready {
                Some(stream) => stream,
                None => dialler.establish().await?,
            };
            Ok::<_, DialError>(TokioIo::new(stream))
        }
    });
    let transport = transport(&endpoint)?.keep_alive_timeout(keepalive);
    match tokio::time::timeout(timeout, transport.connect_with_connector(connector)).await {
        Ok(opened) => opened.map_err(|source| DialError::Http { endpoint: endpoint.clone(), source }),
        Err(_) => Err(DialError::Timeout { endpoint: endpoint.clone(), timeout }),
    }
}

/// What a server's certificate must be besides good for the address that was dialled; an error says why it is not.
pub type Check = Arc<dyn Fn(&CertificateDer<'_>) -> Result<(), String> + Send + Sync>;

/// A channel that connects when it is first used, with servers that pass `check` only. It offers these protocols by ALPN, of which
/// [`HTTP_2`] must be one: a server may go by the others, but not choose them.
pub fn connect_lazy(
    endpoint: &Endpoint,
    tls: Arc<ClientConfig>,
    protocols: &[&[u8]],
    timeout: Duration,
    check: Check,
) -> Result<Channel, DialError> {
    let dialler = Dialler::speaking(protocols, endpoint, tls, timeout);
    connect_lazy_over(endpoint, move || {
        let (dialler, check) = (dialler.clone(), check.clone());
        async move {
            let stream = dialler.establish().await?;
            let leaf = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
            let checked = leaf.map_or_else(|| Err("it shows no certificate".to_owned()), |leaf| check(leaf));
            let refused =
                |reason| DialError::Tls { endpoint: dialler.endpoint.clone(), source: io::Error::other(reason) };
            checked.map_err(refused).map(|()| stream)
        }
    })
}

/// The same over connections of the caller's making; `establish` has a deadline of its own.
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
struct Dialler {
    endpoint: Endpoint,
    route: Route,
    tls: TlsConnector,
    timeout: Duration,
}

/// As ALPN calls it.
const HTTP_1: &[u8] = b"http/1.1";
/// The same of gRPC's.
pub const HTTP_2: &[u8] = b"h2";

impl Dialler {
    fn new(endpoint: &Endpoint, tls: Arc<ClientConfig>, timeout: Duration) -> Self {
        Self::speaking(&[HTTP_2], endpoint, tls, timeout)
    }

    fn speaking(protocols: &[&[u8]], endpoint: &Endpoint, tls: Arc<ClientConfig>, timeout: Duration) -> Self {
        let mut config = ClientConfig::clone(&tls);
        config.alpn_protocols = protocols.iter().map(|name| name.to_vec()).collect();
        let tls = TlsConnector::from(Arc::new(config));
        Self { endpoint: endpoint.clone(), route: Route::default(), tls, timeout }
    }

    /// If nobody answers, what the endpoint itself said is the error.
    async fn establish(&self) -> Result<TlsStream<TcpStream>, DialError> {
        if self.route.others.is_empty() {
            return self.reach().await;
        }
        let others = self.route.others.iter().filter(|other| **other != self.endpoint);
        let to = |other: &Endpoint| {
            let route = Route { proxy: self.route.proxy.clone(), ..Route::default() };
            (Self { endpoint: other.clone(), route, ..self.clone() }, self.route.cluster_id.clone())
        };
        let all = std::iter::once((self.clone(), None)).chain(others.map(to)).collect();
        let reach = |(dialler, cluster_id): (Self, Option<String>)| async move {
            if let Some(cluster_id) = cluster_id {
                dialler.verify_cluster(&cluster_id).await?;
            }
            dialler.reach().await
        };
        let reached = addresses::first(all, HEAD_START, reach).await;
        reached.map_err(|mut failures| {
            let own = failures.iter().position(|failure| *failure.endpoint() == self.endpoint);
            own.map_or_else(|| self.late(), |own| failures.swap_remove(own))
        })
    }

    /// Asks on a connection of its own, so that no request is sent to another cluster.
    async fn verify_cluster(&self, cluster_id: &str) -> Result<(), DialError> {
        let probe = Self::speaking(&[HTTP_1], &self.endpoint, self.tls.config().clone(), self.timeout);
        let stream = Self { route: self.route.clone(), ..probe }.reach().await?;
        let verified = tokio::time::timeout(self.timeout, identity::verify(stream, &self.endpoint, cluster_id)).await;
        let refused = |source| DialError::Connect { endpoint: self.endpoint.clone(), source };
        verified.map_err(|_| self.late())?.map_err(refused)
    }

    async fn reach(&self) -> Result<TlsStream<TcpStream>, DialError> {
        tokio::time::timeout(self.timeout, self.handshake()).await.map_err(|_| self.late())?
    }

    fn late(&self) -> DialError {
        DialError::Timeout { endpoint: self.endpoint.clone(), timeout: self.timeout }
    }

    async fn handshake(&self) -> Result<TlsStream<TcpStream>, DialError> {
        let endpoint = || self.endpoint.clone();
        let name = self.route.server_name.as_deref().unwrap_or(self.endpoint.host());
        let name = ServerName::try_from(name.to_owned()).map_err(|_| DialError::Name { endpoint: endpoint() })?;
        let connect_failed = |source| DialError::Connect { endpoint: endpoint(), source };
        let tcp = self.connect().await.map_err(connect_failed)?;
        tcp.set_nodelay(true).map_err(connect_failed)?;
        self.tls.connect(name, tcp).await.map_err(|source| DialError::Tls { endpoint: endpoint(), source })
    }

    async fn connect(&self) -> io::Result<TcpStream> {
        match &self.route.proxy {
            Some(proxy) => proxy.connect(&self.endpoint).await,
            None => addresses::connect(self.endpoint.host(), self.endpoint.port()).await,
        }
    }
}
