//! A client's connection, read through a [`Scanner`].

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::scanner::Scanner;

pub(in crate::proxy) struct EncodingStream<T> {
    stream: T,
    scanner: Scanner,
    /// Scanned bytes that have not been returned yet.
    unread: Vec<u8>,
}

impl<T> EncodingStream<T> {
    pub(in crate::proxy) fn new(stream: T) -> EncodingStream<T> {
        EncodingStream { stream, scanner: Scanner::default(), unread: Vec::new() }
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for EncodingStream<T> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let EncodingStream { stream, scanner, unread } = self.get_mut();
        let start = buf.filled().len();
        while unread.is_empty() {
            ready!(Pin::new(&mut *stream).poll_read(cx, buf))?;
            let received = &buf.filled()[start..];
            if scanner.skip(received.len()) {
                return Poll::Ready(Ok(()));
            }
            unread.reserve(received.len());
            scanner.scan(received, unread);
            buf.set_filled(start);
        }
        let count = unread.len().min(buf.remaining());
        buf.put_slice(&unread[..count]);
        // This frees the buffer, so that an idle connection holds none.
        *unread = unread.split_off(count);
        Poll::Ready(Ok(()))
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for EncodingStream<T> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, buf)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
