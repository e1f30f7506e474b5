//! Reads the TLS ClientHello to learn the server name (SNI) before deciding whether to terminate TLS.
//!
//! All bytes read are buffered, because with TLS passthrough the pod needs the stream from the first byte.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use rustls::ServerConfig;
use rustls::server::{Accepted, Acceptor};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_rustls::{Accept, LazyConfigAcceptor, StartHandshake};

/// Reading fails if the ClientHello is still incomplete after this many bytes. Browsers need 2 KiB.
const MAX_HELLO_SIZE: usize = 16 * 1024;

/// A complete ClientHello and the connection that it arrived on.
pub(crate) struct Hello<T> {
    accepted: Accepted,
    client: T,
    buffered: Vec<u8>,
}

impl<T: AsyncRead + AsyncWrite + Unpin> Hello<T> {
    /// Reads a ClientHello, which may be fragmented. A client that sends anything else gets a TLS alert.
    pub(crate) async fn read(client: T) -> io::Result<Hello<T>> {
        let recording = RecordingStream { client, buffered: Vec::new() };
        let handshake = LazyConfigAcceptor::new(Acceptor::default(), recording).await?;
        let StartHandshake { accepted, io: RecordingStream { client, buffered }, .. } = handshake;
        Ok(Hello { accepted, client, buffered })
    }

    /// Returns the server name in lower case, or an empty string if there is none.
    pub(crate) fn host(&self) -> String {
        self.accepted.client_hello().server_name().unwrap_or_default().to_ascii_lowercase()
    }

    /// Terminates TLS in the proxy.
    pub(super) fn terminate_tls(self, config: Arc<ServerConfig>) -> Accept<T> {
        StartHandshake::from_parts(self.accepted, self.client).into_stream(config)
    }

    /// Returns the connection for TLS passthrough, and the bytes already read, which must be forwarded first.
    pub(crate) fn into_passthrough(self) -> (T, Vec<u8>) {
        (self.client, self.buffered)
    }
}

/// Records all bytes read.
struct RecordingStream<T> {
    client: T,
    buffered: Vec<u8>,
}

impl<T: AsyncRead + Unpin> AsyncRead for RecordingStream<T> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if self.buffered.len() >= MAX_HELLO_SIZE {
            let message = "the ClientHello is too large";
            return Poll::Ready(Err(io::Error::new(io::ErrorKind::InvalidData, message)));
        }
        let before = buf.filled().len();
        ready!(Pin::new(&mut self.client).poll_read(cx, buf))?;
        self.buffered.extend_from_slice(&buf.filled()[before..]);
        Poll::Ready(Ok(()))
    }
}

/// Needed to send TLS alerts.
impl<T: AsyncWrite + Unpin> AsyncWrite for RecordingStream<T> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.client).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.client).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.client).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    /// Sends `bytes` and closes the stream. Returns the read error and the bytes sent back to the client.
    async fn read_error(bytes: &[u8]) -> (String, Vec<u8>) {
        let (server_end, mut client_end) = tokio::io::duplex(1 << 17);
        client_end.write_all(bytes).await.unwrap();
        client_end.shutdown().await.unwrap();
        let error = Hello::read(server_end).await.err().unwrap();
        let mut received = Vec::new();
        client_end.read_to_end(&mut received).await.unwrap();
        (error.to_string(), received)
    }

    #[tokio::test]
    async fn invalid_or_oversized_client_hello_is_rejected() {
        let (_, received) = read_error(b"GET / HTTP/1.1\r\n\r\n").await;
        assert_eq!(received.first(), Some(&21), "expected a TLS alert");
        // The start of a record of the maximum length.
        let endless = [&[22, 3, 1, 0x40, 0][..], &[1_u8; 1 << 16]].concat();
        assert_eq!(read_error(&endless).await, ("the ClientHello is too large".to_owned(), Vec::new()));
        assert!(read_error(&endless[..100]).await.1.is_empty());
    }
}
