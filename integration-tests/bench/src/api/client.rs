//! A thin Kubernetes API client: JSON over HTTP/2 with a client certificate.
//!
//! Like the store client it uses `h2` directly, and all clients share one thread, to leave the CPU to the server.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use h2::RecvStream;
use h2::client::SendRequest;
use http::header::{CONTENT_TYPE, HeaderValue};
use http::{Method, Request, Uri, Version};
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use serde::de::DeserializeOwned;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

pub use crate::compat::deprecated_api_client_aliases::*;

/// Generous, because a slow server takes long to list everything.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);
const WINDOW: u32 = 8 << 20;

/// A connection; clones share it.
#[derive(Clone)]
pub struct Connection {
    requests: SendRequest<Bytes>,
    authority: String,
}

/// A response with its complete body.
#[derive(Clone, Debug)]
pub struct ApiResponse {
    /// The HTTP status code.
    pub code: u16,
    /// The body, in the chunks in which it arrived.
    pub pieces: Vec<Bytes>,
}

/// A response whose body has not been read yet.
pub struct StreamingResponse {
    /// The HTTP status code.
    pub code: u16,
    body: RecvStream,
}

impl Connection {
    /// Connects with the client identity in `tls`.
    pub async fn open(address: SocketAddr, tls: &Arc<ClientConfig>) -> Result<Connection> {
        let opened = timeout(REQUEST_TIMEOUT, Connection::connect(address, tls)).await;
        opened.context("timed out connecting")?.with_context(|| format!("connect to {address}"))
    }

    async fn connect(address: SocketAddr, tls: &Arc<ClientConfig>) -> Result<Connection> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let name = ServerName::from(address.ip());
        let stream = TlsConnector::from(tls.clone()).connect(name, stream).await.context("TLS handshake")?;
        let mut builder = h2::client::Builder::new();
        builder.initial_window_size(WINDOW).initial_connection_window_size(WINDOW * 2).enable_push(false);
        let (requests, connection) = builder.handshake(stream).await.context("HTTP/2 handshake")?;
        tokio::spawn(async move {
            if let Err(error) = connection.await {
                tracing::debug!(%error, %address, "connection closed with an error");
            }
        });
        Ok(Connection { requests, authority: address.to_string() })
    }

    /// Sends a request and reads the whole response.
    pub async fn request(&self, method: Method, path: &str, body: Bytes) -> Result<ApiResponse> {
        let read_all = async {
            let mut opened = self.send(method.clone(), path, body).await?;
            let mut chunks = Vec::new();
            while let Some(chunk) = opened.next().await? {
                chunks.push(chunk);
            }
            Ok(ApiResponse { code: opened.code, pieces: chunks })
        };
        let response = timeout(REQUEST_TIMEOUT, read_all).await.context("timed out waiting for the response").flatten();
        response.with_context(|| format!("{method} {path}"))
    }

    /// Sends a GET request and parses the body. Fails unless the status is 200.
    pub async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T> {
        self.request(Method::GET, path, Bytes::new()).await?.parsed(200).with_context(|| format!("GET {path}"))
    }

    /// Sends a request and waits for the response headers.
    pub async fn send(&self, method: Method, path: &str, body: Bytes) -> Result<StreamingResponse> {
        let uri = Uri::builder().scheme("https").authority(self.authority.as_str()).path_and_query(path).build();
        let mut request = Request::new(());
        *request.method_mut() = method;
        *request.uri_mut() = uri.context("invalid request path")?;
        *request.version_mut() = Version::HTTP_2;
        request.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        let mut requests = self.requests.clone().ready().await?;
        let (response, mut body_stream) = requests.send_request(request, body.is_empty())?;
        if !body.is_empty() {
            body_stream.send_data(body, true)?;
        }
        let response = response.await?;
        Ok(StreamingResponse { code: response.status().as_u16(), body: response.into_body() })
    }
}

impl StreamingResponse {
    /// Returns the next chunk of the body and releases its flow-control capacity.
    pub async fn next(&mut self) -> Result<Option<Bytes>> {
        let Some(chunk) = self.body.data().await.transpose()? else { return Ok(None) };
        self.body.flow_control().release_capacity(chunk.len())?;
        Ok(Some(chunk))
    }
}

impl ApiResponse {
    /// Returns the body size in bytes.
    pub fn size(&self) -> usize {
        self.pieces.iter().map(Bytes::len).sum()
    }

    /// Returns the body as one contiguous buffer.
    pub fn body(&self) -> Bytes {
        match self.pieces.as_slice() {
            [chunk] => chunk.clone(),
            chunks => chunks.concat().into(),
        }
    }

    /// Fails with the response text unless the status is `code`.
    pub fn expect(&self, code: u16) -> Result<&ApiResponse> {
        let text = || String::from_utf8_lossy(&self.body()).chars().take(1000).collect::<String>();
        ensure!(self.code == code, "expected {code}, got {}: {}", self.code, text());
        Ok(self)
    }

    /// Parses the body. Fails unless the status is `code`.
    pub fn parsed<T: DeserializeOwned>(&self, code: u16) -> Result<T> {
        serde_json::from_slice(&self.expect(code)?.body()).context("unexpected response body")
    }
}
