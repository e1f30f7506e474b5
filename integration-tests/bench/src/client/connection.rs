//! gRPC calls over one HTTP/2 connection.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use h2::client::{ResponseFuture, SendRequest};
use h2::{RecvStream, SendStream};
use http::{HeaderMap, Method, Request, Uri, Version};
use prost::Message;
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::wire::{FrameError, frames};

const CALL_TIMEOUT: Duration = Duration::from_secs(15);
const WINDOW: u32 = 8 << 20;

/// Why a call failed.
#[derive(Debug, thiserror::Error)]
pub enum CallError {
    #[error("cannot connect")]
    Connect(#[from] std::io::Error),
    #[error("the connection failed")]
    Transport(#[from] h2::Error),
    /// The server returned a gRPC error status.
    #[error("status {code}: {text}")]
    Status { code: u16, text: String },
    /// The server violated the protocol.
    #[error("the server sent {0}")]
    Protocol(&'static str),
    /// The response is not the expected message.
    #[error("cannot decode the response")]
    Frame(#[from] FrameError),
    #[error("no response within {CALL_TIMEOUT:?}")]
    Timeout,
}

/// A connection; clones share it.
#[derive(Clone)]
pub struct Connection {
    requests: SendRequest<Bytes>,
    address: SocketAddr,
}

impl Connection {
    pub async fn open(address: SocketAddr) -> Result<Connection, CallError> {
        timeout(CALL_TIMEOUT, Connection::connect(address)).await.map_err(|_| CallError::Timeout)?
    }

    async fn connect(address: SocketAddr) -> Result<Connection, CallError> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let mut builder = h2::client::Builder::new();
        builder.initial_window_size(WINDOW).initial_connection_window_size(WINDOW * 2).enable_push(false);
        let (requests, connection) = builder.handshake(stream).await?;
        tokio::spawn(async move {
            if let Err(error) = connection.await {
                tracing::debug!(%error, %address, "connection closed with an error");
            }
        });
        Ok(Connection { requests, address })
    }

    /// Makes a unary call.
    pub async fn call<Q: Message, A: Message + Default>(&self, route: &str, request: &Q) -> Result<A, CallError> {
        timeout(CALL_TIMEOUT, self.unary(route, request)).await.map_err(|_| CallError::Timeout)?
    }

    async fn unary<Q: Message, A: Message + Default>(&self, route: &str, request: &Q) -> Result<A, CallError> {
        let (response, mut send_stream) = self.open_stream(route).await?;
        send_stream.send_data(frames::frame(request), true)?;
        let mut body = response_body(response).await?;
        let mut received = BytesMut::new();
        while let Some(data) = body.data().await {
            buffer_data(&mut body, &mut received, &data?)?;
        }
        check_status(body.trailers().await?.as_ref())?;
        frames::take(&mut received)?.ok_or(CallError::Protocol("an incomplete response"))
    }

    /// Opens a stream.
    pub(super) async fn open_stream(&self, route: &str) -> Result<(ResponseFuture, SendStream<Bytes>), CallError> {
        let uri = Uri::builder().scheme("http").authority(self.address.to_string()).path_and_query(route);
        let uri = uri.build().map_err(|_| CallError::Protocol("an invalid address"))?;
        let mut request = Request::new(());
        *request.method_mut() = Method::POST;
        *request.uri_mut() = uri;
        *request.version_mut() = Version::HTTP_2;
        let headers = request.headers_mut();
        headers.insert("content-type", http::HeaderValue::from_static("application/grpc"));
        headers.insert("te", http::HeaderValue::from_static("trailers"));
        let mut requests = self.requests.clone().ready().await?;
        Ok(requests.send_request(request, false)?)
    }
}

/// Checks the response headers and returns the body.
pub(super) async fn response_body(response: ResponseFuture) -> Result<RecvStream, CallError> {
    let response = response.await?;
    if !response.status().is_success() {
        return Err(CallError::Protocol("an HTTP error"));
    }
    check_status(Some(response.headers()))?;
    Ok(response.into_body())
}

/// Buffers the received data and releases its flow-control capacity.
pub(super) fn buffer_data(body: &mut RecvStream, received: &mut BytesMut, data: &Bytes) -> Result<(), CallError> {
    received.extend_from_slice(data);
    Ok(body.flow_control().release_capacity(data.len())?)
}

/// Fails if the headers carry a `grpc-status` other than OK.
pub(super) fn check_status(headers: Option<&HeaderMap>) -> Result<(), CallError> {
    let Some(code) = headers.and_then(|headers| headers.get("grpc-status")) else { return Ok(()) };
    match code.to_str().ok().and_then(|code| code.parse().ok()) {
        Some(0) => Ok(()),
        code => {
            let text = headers.and_then(|headers| headers.get("grpc-message"));
            let text = text.map(|text| String::from_utf8_lossy(text.as_bytes()).into_owned());
            Err(CallError::Status { code: code.unwrap_or(2), text: text.unwrap_or_default() })
        }
    }
}
