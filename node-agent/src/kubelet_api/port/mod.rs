//! The kubelet API port. Metrics collectors such as metrics-server and Prometheus read pod usage from it, and other
//! nodes download images from it.
//!
//! The masters get pod usage from the node's session, and they authorize access to it. So each collector request is
//! forwarded to a master with the caller's token, and nothing is decided here.
//!
//! ```text
//! collector ─ GET /metrics/resource, its token ─▶ this port ─ GET /api/v1/nodes/NAME/proxy/metrics/resource, its token ─▶ master
//! ```
//!
//! The certificate for collectors is self-signed and generated on every start, like that of a kubelet without a
//! configured one. Nodes identify themselves by ALPN in the TLS ClientHello, and are presented this node's client
//! certificate for the control plane instead.

mod forwarder;
mod images;

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use forwarder::Forwarder;
use http::Request;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
pub(crate) use images::ImageServer;
use rcgen::CertificateParams;
use rustls::ServerConfig;
use rustls::server::Acceptor;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::{LazyConfigAcceptor, StartHandshake};
use tokio_util::sync::CancellationToken;
use xebec_node_client::AnonymousDialer;
use xebec_node_host::shares::RecentConnections;
use xebec_proto::causes::chain;
use xebec_proto::connection_limit::{ConnectionLimiter, FirstRequest};
use xebec_proto::log_retry;
use xebec_proto::retries::FailureStreak;
use xebec_proto::tls::{ClientIdentity, TlsError, provider};

use crate::config::AgentConfig;

/// Timeout for a request and its whole response.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum number of concurrent connections.
const MAX_CONNECTIONS: usize = 128;
/// Maximum number of connections from one address. A further one closes that address's oldest.
const MAX_CONNECTIONS_PER_ADDRESS: usize = 16;
/// Delay after an accept error, usually a lack of file descriptors; retrying at once would spin.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// An error opening the port.
#[derive(Debug, thiserror::Error)]
enum PortError {
    #[error("cannot listen on the kubelet port {0}")]
    Listen(SocketAddr, #[source] io::Error),
    #[error("cannot generate a serving certificate")]
    Certificate(#[from] rcgen::Error),
    #[error(transparent)]
    Tls(#[from] TlsError),
}

/// The request handlers. Clones share them.
#[derive(Clone)]
struct Handlers {
    forwarder: Arc<Forwarder>,
    /// `None` if images are not served to other nodes.
    images: Option<Arc<ImageServer>>,
}

/// The listening port.
pub(crate) struct KubeletPort {
    listener: TcpListener,
    tls: Arc<ServerConfig>,
}

impl KubeletPort {
    /// Opens the port on the node's primary address, unless it is disabled. If it is in use, for example by another
    /// node on this machine, the agent runs without it.
    pub(crate) async fn open(config: &AgentConfig) -> Option<KubeletPort> {
        if config.kubelet_port == 0 {
            return None;
        }
        match Self::listen(config, config.kubelet_port).await {
            Ok(opened) => Some(opened),
            Err(error) => {
                tracing::warn!(
                    error = chain(&error),
                    "failed to open the kubelet port; metrics-server and other collectors cannot scrape this \
                     node"
                );
                None
            }
        }
    }

    async fn listen(config: &AgentConfig, port: u16) -> Result<KubeletPort, PortError> {
        let tls = server_config(certificate(config)?)?;
        let address = SocketAddr::new(config.node_address, port);
        let listener = match TcpListener::bind(address).await {
            // Behind NAT, the node's address is not on any of its interfaces.
            Err(error) if error.kind() == std::io::ErrorKind::AddrNotAvailable && address.is_ipv4() => {
                TcpListener::bind((std::net::Ipv4Addr::UNSPECIFIED, port)).await
            }
            bound => bound,
        };
        let listener = listener.map_err(|source| PortError::Listen(address, source))?;
        Ok(KubeletPort { listener, tls })
    }

    /// Serves connections for as long as the future is polled.
    async fn serve_connections(self, handlers: Handlers) {
        let (mut connections, mut recent) =
            (ConnectionLimiter::with_limit(MAX_CONNECTIONS), RecentConnections::default());
        let mut failures = FailureStreak::default();
        loop {
            let (stream, caller) = match self.listener.accept().await.inspect(|_| failures.reset()) {
                Ok(accepted) => accepted,
                Err(error) => {
                    log_retry!(failures, %error, "the kubelet API cannot accept connections; check the open file limit");
                    tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
                    continue;
                }
            };
            let (tls, handlers) = (self.tls.clone(), handlers.clone());
            let closed = recent.admit(caller.ip(), MAX_CONNECTIONS_PER_ADDRESS);
            let open = closed.clone().drop_guard();
            // Lets a connection that was just closed free its slot before the next one needs it.
            tokio::task::yield_now().await;
            let handle = |first_request| async move {
                let _open = open;
                closed.run_until_cancelled(handle_connection(tls, handlers, stream, first_request)).await;
            };
            connections.spawn(handle).await;
        }
    }
}

/// Serves the port, if it is open, until the agent stops.
pub(crate) async fn run(
    port: Option<KubeletPort>,
    node_name: String,
    masters: AnonymousDialer,
    images: Option<ImageServer>,
    stop: CancellationToken,
) {
    if let Some(port) = port {
        let forwarder = Arc::new(Forwarder { node: node_name, masters });
        let handlers = Handlers { forwarder, images: images.map(Arc::new) };
        stop.run_until_cancelled(port.serve_connections(handlers)).await;
    }
}

async fn handle_connection(tls: Arc<ServerConfig>, handlers: Handlers, stream: TcpStream, first_request: FirstRequest) {
    let client_hello = LazyConfigAcceptor::new(Acceptor::default(), stream);
    let Ok(Ok(handshake)) = tokio::time::timeout(REQUEST_TIMEOUT, client_hello).await else { return };
    if let Some(images) = handlers.images.filter(|_| images::is_for_images(&handshake.client_hello())) {
        return images.handle_connection(handshake, first_request).await;
    }
    if !matches!(
        tokio::time::timeout(REQUEST_TIMEOUT, serve_collector(tls, handlers.forwarder, handshake, first_request)).await,
        Ok(Ok(()))
    ) {
        tracing::debug!("kubelet API request failed or timed out");
    }
}

/// Serves one request per connection: collectors come back every few seconds, and should not hold a slot in between.
async fn serve_collector(
    tls: Arc<ServerConfig>,
    forwarder: Arc<Forwarder>,
    handshake: StartHandshake<TcpStream>,
    first_request: FirstRequest,
) -> io::Result<()> {
    let stream = handshake.into_stream(tls).await?;
    let service = service_fn(move |request: Request<Incoming>| {
        first_request.mark_received();
        let forwarder = forwarder.clone();
        async move { Ok::<_, Infallible>(forwarder.handle(request).await) }
    });
    let served = http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), service).await;
    served.map_err(io::Error::other)
}

fn certificate(config: &AgentConfig) -> Result<ClientIdentity, PortError> {
    let names = vec![config.node_address.to_string(), config.node_name.clone()];
    let key = xebec_proto::key::generate()?;
    let certificate = CertificateParams::new(names)?.self_signed(&key)?;
    Ok(ClientIdentity::from_pem(certificate.pem().as_bytes(), key.serialize_pem().as_bytes())?)
}

fn server_config(identity: ClientIdentity) -> Result<Arc<ServerConfig>, TlsError> {
    let server = ServerConfig::builder_with_provider(provider());
    let server = server.with_safe_default_protocol_versions().map_err(TlsError::Refused)?.with_no_client_auth();
    let mut server = server.with_single_cert(identity.chain, identity.key).map_err(TlsError::Refused)?;
    server.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(Arc::new(server))
}

#[cfg(test)]
mod tests {
    use rustls::ClientConfig;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::sync::watch;
    use tokio::task::JoinHandle;
    use tokio_rustls::TlsAcceptor;
    use xebec_proto::dial::{Route, connect_http1};
    use xebec_proto::tls::roots;

    use super::*;

    /// Returns a port on loopback, and a client configuration that trusts it.
    async fn open() -> (KubeletPort, Arc<ClientConfig>) {
        let config = AgentConfig { node_name: "n1".to_owned(), ..AgentConfig::default() };
        let identity = certificate(&config).unwrap();
        let trusted = roots(&identity.chain).unwrap();
        let client = ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions().unwrap();
        let client = client.with_root_certificates(trusted).with_no_client_auth();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        (KubeletPort { listener, tls: server_config(identity).unwrap() }, Arc::new(client))
    }

    /// Serves the port for a node whose masters are at these addresses.
    fn serve_connections(port: KubeletPort, client: &Arc<ClientConfig>, masters: Vec<String>) -> JoinHandle<()> {
        let masters = AnonymousDialer::new(watch::channel(client.clone()).1, watch::channel(masters).1);
        let forwarder = Arc::new(Forwarder { node: "n1".to_owned(), masters });
        tokio::spawn(port.serve_connections(Handlers { forwarder, images: None }))
    }

    async fn scrape(address: SocketAddr, client: Arc<ClientConfig>, headers: &str) -> String {
        let endpoint = address.to_string().parse().unwrap();
        let mut stream = connect_http1(&Route::default(), &endpoint, client, REQUEST_TIMEOUT).await.unwrap();
        let request = format!("GET /metrics/resource HTTP/1.1\r\nHost: n1\r\n{headers}\r\n");
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).await.unwrap();
        response
    }

    /// A fake master that answers one request and returns its head.
    async fn fake_master(listener: TcpListener, tls: TlsAcceptor) -> String {
        let mut stream = tls.accept(listener.accept().await.unwrap().0).await.unwrap();
        let mut request = Vec::new();
        while !request.ends_with(b"\r\n\r\n") {
            request.push(stream.read_u8().await.unwrap());
        }
        stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nmuch\n").await.unwrap();
        stream.flush().await.unwrap();
        String::from_utf8(request).unwrap()
    }

    #[tokio::test]
    async fn collector_request_is_forwarded_to_a_master_with_its_token() {
        let (port, client) = open().await;
        let master_listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (address, tls) = (port.listener.local_addr().unwrap(), TlsAcceptor::from(port.tls.clone()));
        let running = serve_connections(port, &client, vec![master_listener.local_addr().unwrap().to_string()]);
        let scraping = scrape(address, client, "Authorization: Bearer t\r\n");
        let (request, response) = tokio::join!(fake_master(master_listener, tls), scraping);
        assert!(request.starts_with("GET /api/v1/nodes/n1/proxy/metrics/resource HTTP/1.1\r\n"), "{request}");
        assert!(request.contains("authorization: Bearer t\r\n"), "{request}");
        assert!(response.starts_with("HTTP/1.1 200 OK\r\n") && response.ends_with("\r\n\r\nmuch\n"), "{response}");
        running.abort();
    }

    #[tokio::test]
    async fn idle_connections_do_not_block_a_collector() {
        let (port, client) = open().await;
        let address = port.listener.local_addr().unwrap();
        let running = serve_connections(port, &client, Vec::new());
        let mut idle = Vec::new();
        for _ in 0..MAX_CONNECTIONS {
            idle.push(TcpStream::connect(address).await.unwrap());
        }
        let response = tokio::time::timeout(REQUEST_TIMEOUT / 2, scrape(address, client, ""))
            .await
            .expect("idle connections are closed to make room");
        assert!(response.starts_with("HTTP/1.1 401 Unauthorized\r\n"), "{response}");
        running.abort();
    }

    #[tokio::test]
    async fn connection_flood_from_one_address_does_not_affect_another() {
        let (port, client) = open().await;
        let address = port.listener.local_addr().unwrap();
        let running = serve_connections(port, &client, Vec::new());
        let (collector, mut flood) = (TcpStream::connect(address).await.unwrap(), Vec::new());
        for _ in 0..MAX_CONNECTIONS * 2 {
            let socket = tokio::net::TcpSocket::new_v4().unwrap();
            socket.bind("127.0.0.2:0".parse().unwrap()).unwrap();
            flood.push(socket.connect(address).await.unwrap());
        }
        assert_eq!(
            flood[MAX_CONNECTIONS].read(&mut [0]).await.unwrap(),
            0,
            "the flood closes only its own connections"
        );
        let name = rustls::pki_types::ServerName::from(address.ip());
        tokio_rustls::TlsConnector::from(client)
            .connect(name, collector)
            .await
            .expect("the collector's connection is still open");
        running.abort();
    }

    #[tokio::test]
    async fn port_in_use_or_disabled_is_not_fatal() {
        let config = AgentConfig { node_name: "n1".to_owned(), ..AgentConfig::default() };
        let first = KubeletPort::listen(&config, 0).await.unwrap();
        let port = first.listener.local_addr().unwrap().port();
        assert!(matches!(KubeletPort::listen(&config, port).await, Err(PortError::Listen(..))));
        assert!(KubeletPort::open(&AgentConfig { kubelet_port: port, ..config.clone() }).await.is_none());
        assert!(
            KubeletPort::open(&AgentConfig { kubelet_port: 0, ..config }).await.is_none(),
            "port 0 disables the kubelet port"
        );
    }
}
