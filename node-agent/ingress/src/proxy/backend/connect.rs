//! Connections to pods.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::TryFutureExt;
use futures::future::Either;
use http::{Request, Response};
use hyper::body::Incoming;
use hyper::client::conn::{TrySendError, http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use nix::sys::socket::{setsockopt, sockopt};
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::tls_failures::TlsFailures;
use super::unverified_tls;
use crate::proxy::frontend::listener::MAX_HEADERS;
use crate::proxy::raw_target::outgoing::RestoringStream;
use crate::proxy::request::upload::Upload;
use crate::table::Protocol;

/// The idle time before the first TCP keepalive probe, and the interval between probes. HTTP/2 pings are not an option:
/// gRPC servers close a connection that is pinged more than once in five minutes.
const KEEPALIVE_SECONDS: u32 = 10;

/// Sends requests over one connection.
pub(in crate::proxy) enum Sender {
    /// One request at a time.
    Http1(http1::SendRequest<Upload>),
    /// Concurrent requests, each of which also holds a clone of the `Arc`.
    Http2(http2::SendRequest<Upload>, Arc<()>),
}

/// An error while connecting to a pod.
#[derive(Debug, thiserror::Error)]
pub(in crate::proxy) enum ConnectError {
    #[error("the pod is unreachable")]
    Network(#[source] io::Error),
    #[error("the TLS handshake with the pod failed")]
    Tls(#[source] io::Error),
    #[error("the HTTP handshake with the pod failed")]
    Http(#[source] hyper::Error),
    #[error("timed out connecting to the pod")]
    TimedOut,
}

impl Sender {
    /// The error contains the request if none of it was sent.
    pub(in crate::proxy) fn send(
        &mut self,
        request: Request<Upload>,
    ) -> impl Future<Output = Result<Response<Incoming>, Box<TrySendError<Request<Upload>>>>> {
        let sent = match self {
            Sender::Http1(sender) => Either::Left(sender.try_send_request(request)),
            Sender::Http2(sender, _) => Either::Right(sender.try_send_request(request)),
        };
        sent.map_err(Box::new)
    }
}

/// Connects to pods, over TLS if the backend protocol requires it.
#[derive(Clone)]
pub(in crate::proxy) struct Connector {
    http1: TlsConnector,
    http2: TlsConnector,
    tls_failures: Arc<TlsFailures>,
}

impl Connector {
    pub(in crate::proxy) fn new() -> Result<Connector, rustls::Error> {
        Ok(Connector { http1: tls(b"http/1.1")?, http2: tls(b"h2")?, tls_failures: Arc::default() })
    }

    /// `host` is the TLS server name. Pods have none.
    pub(in crate::proxy) async fn connect(
        &self,
        address: SocketAddr,
        protocol: Protocol,
        host: Option<&str>,
        timeout: Duration,
    ) -> Result<Sender, ConnectError> {
        let connecting = self.establish(address, protocol, host);
        let connected = tokio::time::timeout(timeout, connecting).await.unwrap_or(Err(ConnectError::TimedOut));
        if let Err(ConnectError::Tls(error)) = &connected {
            self.tls_failures.log(address, error);
        }
        connected
    }

    async fn establish(
        &self,
        address: SocketAddr,
        protocol: Protocol,
        host: Option<&str>,
    ) -> Result<Sender, ConnectError> {
        let name = host.and_then(|host| ServerName::try_from(host.to_owned()).ok());
        let name = name.unwrap_or_else(|| ServerName::from(address.ip()));
        let tcp = TcpStream::connect(address).await.map_err(ConnectError::Network)?;
        crate::proxy::frontend::listener::set_socket_options(&tcp);
        if matches!(protocol, Protocol::H2c | Protocol::H2)
            && let Err(error) = keep_alive(&tcp)
        {
            tracing::debug!(%error, "failed to enable TCP keepalive");
        }
        let established = match protocol {
            Protocol::Http => handshake_http1(tcp).await,
            Protocol::H2c => handshake_http2(tcp).await,
            Protocol::Https => handshake_http1(handshake_tls(&self.http1, name, tcp).await?).await,
            Protocol::H2 => handshake_http2(handshake_tls(&self.http2, name, tcp).await?).await,
        };
        established.map_err(ConnectError::Http)
    }
}

/// The connection is closed when probes go unanswered for the TCP user timeout that `prepare` sets.
fn keep_alive(tcp: &TcpStream) -> nix::Result<()> {
    setsockopt(tcp, sockopt::TcpKeepIdle, &KEEPALIVE_SECONDS)?;
    setsockopt(tcp, sockopt::TcpKeepInterval, &KEEPALIVE_SECONDS)?;
    setsockopt(tcp, sockopt::KeepAlive, &true)
}

async fn handshake_tls(
    connector: &TlsConnector,
    name: ServerName<'static>,
    tcp: TcpStream,
) -> Result<TlsStream<TcpStream>, ConnectError> {
    connector.connect(name, tcp).await.map_err(ConnectError::Tls)
}

async fn handshake_http1(stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static) -> hyper::Result<Sender> {
    let mut builder = http1::Builder::new();
    builder.preserve_header_case(true).max_headers(MAX_HEADERS);
    let (sender, connection) = builder.handshake(TokioIo::new(RestoringStream::new(stream))).await?;
    tokio::spawn(async move {
        if let Err(error) = connection.with_upgrades().await {
            tracing::debug!(%error, "connection to a pod failed");
        }
    });
    Ok(Sender::Http1(sender))
}

async fn handshake_http2(stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static) -> hyper::Result<Sender> {
    let mut builder = http2::Builder::new(TokioExecutor::new());
    builder.timer(TokioTimer::new()).adaptive_window(true);
    let (sender, connection) = builder.handshake(TokioIo::new(stream)).await?;
    tokio::spawn(async move {
        if let Err(error) = connection.await {
            tracing::debug!(%error, "connection to a pod failed");
        }
    });
    Ok(Sender::Http2(sender, Arc::default()))
}

/// Does not verify certificates: pods use self-signed ones, for names that do not match their addresses.
pub(in crate::proxy) fn tls(alpn_protocol: &[u8]) -> Result<TlsConnector, rustls::Error> {
    let mut config = unverified_tls::client_config()?;
    config.alpn_protocols = vec![alpn_protocol.to_vec()];
    Ok(TlsConnector::from(Arc::new(config)))
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};

    use super::*;

    const PING: u8 = 6;
    const HEADERS: u8 = 1;
    const EMPTY_SETTINGS: [u8; 9] = [0, 0, 0, 4, 0, 0, 0, 0, 0];

    /// Reads what the proxy sends and records the type of each frame.
    async fn read_frames(mut pod: DuplexStream, types: &mut Vec<u8>) -> io::Result<()> {
        pod.write_all(&EMPTY_SETTINGS).await?;
        let (mut preface, mut head) = ([0; 24], [0; 9]);
        pod.read_exact(&mut preface).await?;
        loop {
            pod.read_exact(&mut head).await?;
            pod.read_exact(&mut vec![0; usize::from(u16::from_be_bytes([head[1], head[2]]))]).await?;
            types.push(head[3]);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn idle_grpc_call_is_not_pinged() {
        let (proxy_end, pod_end) = tokio::io::duplex(1 << 16);
        let mut sender = handshake_http2(proxy_end).await.unwrap();
        let _call = sender.send(Request::post("http://a.example/Till/Watch").body(Upload::empty()).unwrap());
        let mut types = Vec::new();
        let ended = tokio::time::timeout(Duration::from_secs(290), read_frames(pod_end, &mut types)).await;
        assert!(ended.is_err() && types.contains(&HEADERS) && !types.contains(&PING), "{ended:?} {types:?}");
    }
}
