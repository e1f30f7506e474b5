//! The port at which collectors such as metrics-server and Prometheus expect a kubelet, to learn what the node's pods use, and at which other
//! nodes take images.
//!
//! The masters know what pods use from the node's session, and they know who may read it. So each request of a collector is passed on to a
//! master, with the token of whoever sent it, and nothing is decided here.
//!
//! ```text
//! collector ─ GET /metrics/resource, its token ─▶ this port ─ GET /api/v1/nodes/NAME/proxy/metrics/resource, its token ─▶ master
//! ```
//!
//! The certificate for collectors is made anew with each start and signed by nobody, as that of a kubelet which was given none. Nodes say with
//! their first message that they are no collectors, and are shown the one by which masters know this node.

mod forwarder;
mod images;

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use http::Request;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use rcgen::CertificateParams;
use rustls::ServerConfig;
use rustls::server::Acceptor;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::{LazyConfigAcceptor, StartHandshake};
use tokio_util::sync::CancellationToken;
use xebec_proto::callers::{Callers, FirstRequest};
use xebec_proto::causes::chain;
use xebec_proto::tls::{ClientIdentity, TlsError, provider};

use crate::config::AgentConfig;
use crate::link::AnonymousDialer;
use crate::node::Node;
use crate::shares::RecentConnections;
use forwarder::Forwarder;
pub(crate) use images::ImageServer;

/// For a request and its whole answer.
const PATIENCE: Duration = Duration::from_secs(30);
/// Askers at a time.
const ASKERS: usize = 128;
/// The most of these from one address. A further connection closes the oldest of that address.
const ASKERS_PER_ADDRESS: usize = 16;
/// After an accept error (no file descriptors, usually) trying again at once would only burn a core.
const PAUSE: Duration = Duration::from_millis(100);

/// Why the port is not open.
#[derive(Debug, thiserror::Error)]
enum PortError {
    #[error("cannot listen at {0}, where a kubelet would")]
    Listen(SocketAddr, #[source] io::Error),
    #[error("no certificate can be made")]
    Certificate(#[from] rcgen::Error),
    #[error(transparent)]
    Tls(#[from] TlsError),
}

/// Who answers whom. A clone is another handle.
#[derive(Clone)]
struct Answers {
    forwarder: Arc<Forwarder>,
    /// Absent: other nodes are given nothing.
    images: Option<Arc<ImageServer>>,
}

/// The port, open.
pub(crate) struct KubeletPort {
    listener: TcpListener,
    tls: Arc<ServerConfig>,
}

impl KubeletPort {
    /// Opens it at the node's first address, if there is to be one. Where somebody else has it, such as another node of this machine, the
    /// agent does without.
    pub(crate) async fn open(config: &AgentConfig) -> Option<KubeletPort> {
        if config.kubelet_port == 0 {
            return None;
        }
        match Self::listen(config, config.kubelet_port).await {
            Ok(opened) => Some(opened),
            Err(error) => {
                tracing::warn!(error = chain(&error), "metrics-server and others that ask nodes learn nothing here");
                None
            }
        }
    }

    async fn listen(config: &AgentConfig, port: u16) -> Result<KubeletPort, PortError> {
        let tls = server_config(certificate(config)?)?;
        let address = SocketAddr::new(config.node_address, port);
        let listener = match TcpListener::bind(address).await {
            // Behind NAT the node's address is on none of its devices.
            Err(error) if error.kind() == std::io::ErrorKind::AddrNotAvailable && address.is_ipv4() => {
                TcpListener::bind((std::net::Ipv4Addr::UNSPECIFIED, port)).await
            }
            bound => bound,
        };
        let listener = listener.map_err(|source| PortError::Listen(address, source))?;
        Ok(KubeletPort { listener, tls })
    }

    /// Answers for as long as it is polled.
    async fn answer(self, answers: Answers) {
        let (mut askers, mut recent) = (Callers::at_most(ASKERS), RecentConnections::default());
        loop {
            let (stream, caller) = match self.listener.accept().await {
                Ok(accepted) => accepted,
                Err(error) => {
                    tracing::debug!(%error, "cannot accept a connection");
                    tokio::time::sleep(PAUSE).await;
                    continue;
                }
            };
            let (tls, answers) = (self.tls.clone(), answers.clone());
            let closed = recent.admit(caller.ip(), ASKERS_PER_ADDRESS);
            let open = closed.clone().drop_guard();
            // A connection that had to close frees its place before the next one needs it.
            tokio::task::yield_now().await;
            let conversation = |asked| async move {
                let _open = open;
                closed.run_until_cancelled(converse(tls, answers, stream, asked)).await;
            };
            askers.take(conversation).await;
        }
    }
}

/// Answers at the port, if it is open, until the agent stops.
pub(crate) async fn run(
    port: Option<KubeletPort>,
    node: Arc<Node>,
    masters: AnonymousDialer,
    images: Option<ImageServer>,
    stop: CancellationToken,
) {
    if let Some(port) = port {
        let forwarder = Arc::new(Forwarder { node: node.config.node_name.clone(), masters });
        let answers = Answers { forwarder, images: images.map(Arc::new) };
        stop.run_until_cancelled(port.answer(answers)).await;
    }
}

async fn converse(tls: Arc<ServerConfig>, answers: Answers, stream: TcpStream, asked: FirstRequest) {
    let greeting = LazyConfigAcceptor::new(Acceptor::default(), stream);
    let Ok(Ok(begun)) = tokio::time::timeout(PATIENCE, greeting).await else { return };
    if let Some(images) = answers.images.filter(|_| images::is_for_images(&begun.client_hello())) {
        return images.converse(begun, asked).await;
    }
    if !matches!(tokio::time::timeout(PATIENCE, serve(tls, answers.forwarder, begun, asked)).await, Ok(Ok(()))) {
        tracing::debug!("who asked what this node uses did not hear it");
    }
}

/// One request a connection: collectors come every few seconds, and keep nobody waiting in between.
async fn serve(
    tls: Arc<ServerConfig>,
    forwarder: Arc<Forwarder>,
    begun: StartHandshake<TcpStream>,
    asked: FirstRequest,
) -> io::Result<()> {
    let stream = begun.into_stream(tls).await?;
    let service = service_fn(move |request: Request<Incoming>| {
        asked.note();
        let forwarder = forwarder.clone();
        async move { Ok::<_, Infallible>(forwarder.answer(request).await) }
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

fn server_config(own: ClientIdentity) -> Result<Arc<ServerConfig>, TlsError> {
    let server = ServerConfig::builder_with_provider(provider());
    let server = server.with_safe_default_protocol_versions().map_err(TlsError::Refused)?.with_no_client_auth();
    let mut server = server.with_single_cert(own.chain, own.key).map_err(TlsError::Refused)?;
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

    /// The port on loopback, and what trusts it.
    async fn open() -> (KubeletPort, Arc<ClientConfig>) {
        let config = AgentConfig { node_name: "n1".to_owned(), ..AgentConfig::default() };
        let own = certificate(&config).unwrap();
        let trusted = roots(&own.chain).unwrap();
        let client = ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions().unwrap();
        let client = client.with_root_certificates(trusted).with_no_client_auth();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        (KubeletPort { listener, tls: server_config(own).unwrap() }, Arc::new(client))
    }

    /// Answers for a node whose masters are at these addresses.
    fn answer(port: KubeletPort, client: &Arc<ClientConfig>, masters: Vec<String>) -> JoinHandle<()> {
        let masters = AnonymousDialer::new(watch::channel(client.clone()).1, watch::channel(masters).1);
        let forwarder = Arc::new(Forwarder { node: "n1".to_owned(), masters });
        tokio::spawn(port.answer(Answers { forwarder, images: None }))
    }

    async fn ask(address: SocketAddr, client: Arc<ClientConfig>, headers: &str) -> String {
        let endpoint = address.to_string().parse().unwrap();
        let mut stream = connect_http1(&Route::default(), &endpoint, client, PATIENCE).await.unwrap();
        let request = format!("GET /metrics/resource HTTP/1.1\r\nHost: n1\r\n{headers}\r\n");
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.unwrap();
        answer
    }

    /// Hears one request, and answers it.
    async fn master(listener: TcpListener, tls: TlsAcceptor) -> String {
        let mut stream = tls.accept(listener.accept().await.unwrap().0).await.unwrap();
        let mut heard = Vec::new();
        while !heard.ends_with(b"\r\n\r\n") {
            heard.push(stream.read_u8().await.unwrap());
        }
        stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nmuch\n").await.unwrap();
        stream.flush().await.unwrap();
        String::from_utf8(heard).unwrap()
    }

    #[tokio::test]
    async fn a_collector_is_answered_by_a_master_who_knows_it_by_its_token() {
        let (port, client) = open().await;
        let behind = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (address, tls) = (port.listener.local_addr().unwrap(), TlsAcceptor::from(port.tls.clone()));
        let running = answer(port, &client, vec![behind.local_addr().unwrap().to_string()]);
        let asking = ask(address, client, "Authorization: Bearer t\r\n");
        let (heard, answer) = tokio::join!(master(behind, tls), asking);
        assert!(heard.starts_with("GET /api/v1/nodes/n1/proxy/metrics/resource HTTP/1.1\r\n"), "{heard}");
        assert!(heard.contains("authorization: Bearer t\r\n"), "{heard}");
        assert!(answer.starts_with("HTTP/1.1 200 OK\r\n") && answer.ends_with("\r\n\r\nmuch\n"), "{answer}");
        running.abort();
    }

    #[tokio::test]
    async fn connections_without_a_request_keep_no_collector_waiting() {
        let (port, client) = open().await;
        let address = port.listener.local_addr().unwrap();
        let running = answer(port, &client, Vec::new());
        let mut silent = Vec::new();
        for _ in 0..ASKERS {
            silent.push(TcpStream::connect(address).await.unwrap());
        }
        let answer = tokio::time::timeout(PATIENCE / 2, ask(address, client, "")).await.expect("they make room");
        assert!(answer.starts_with("HTTP/1.1 401 Unauthorized\r\n"), "{answer}");
        running.abort();
    }

    #[tokio::test]
    async fn a_flood_of_connections_from_one_address_closes_none_of_another() {
        let (port, client) = open().await;
        let address = port.listener.local_addr().unwrap();
        let running = answer(port, &client, Vec::new());
        let (collector, mut flood) = (TcpStream::connect(address).await.unwrap(), Vec::new());
        for _ in 0..ASKERS * 2 {
            let socket = tokio::net::TcpSocket::new_v4().unwrap();
            socket.bind("127.0.0.2:0".parse().unwrap()).unwrap();
            flood.push(socket.connect(address).await.unwrap());
        }
        assert_eq!(flood[ASKERS].read(&mut [0]).await.unwrap(), 0, "the flood closes its own");
        let name = rustls::pki_types::ServerName::from(address.ip());
        tokio_rustls::TlsConnector::from(client).connect(name, collector).await.expect("the collector is still there");
        running.abort();
    }

    #[tokio::test]
    async fn a_node_without_the_port_goes_on() {
        let config = AgentConfig { node_name: "n1".to_owned(), ..AgentConfig::default() };
        let first = KubeletPort::listen(&config, 0).await.unwrap();
        let port = first.listener.local_addr().unwrap().port();
        assert!(matches!(KubeletPort::listen(&config, port).await, Err(PortError::Listen(..))));
        assert!(KubeletPort::open(&AgentConfig { kubelet_port: port, ..config.clone() }).await.is_none());
        assert!(KubeletPort::open(&AgentConfig { kubelet_port: 0, ..config }).await.is_none(), "nobody wants it");
    }
}
