//! A connection to a pod, on which a placeholder in a request line is replaced by the target that it stands for.
//!
//! Only the first write is examined, which hyper fills with a whole request head, so that no body can be taken for a
//! request. A placeholder is an absolute URI, whereas the targets of clients are always forwarded as paths.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use http::Uri;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

const PREFIX: &str = "raw://target/";

pub(super) fn placeholder(target: &[u8]) -> Option<Uri> {
    format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(target)).parse().ok()
}

/// Whether the request must be the first on its connection.
pub(in crate::proxy) fn is_placeholder(uri: &Uri) -> bool {
    uri.scheme_str() == Some("raw")
}

/// Returns the head with its real target, if the bytes start with a request line that has a placeholder.
fn restored(head: &[u8]) -> Option<Vec<u8>> {
    let (method, rest) = head.split_at(head.iter().position(|byte| *byte == b' ')? + 1);
    let rest = rest.strip_prefix(PREFIX.as_bytes())?;
    let (encoded, rest) = rest.split_at(rest.iter().position(|byte| *byte == b' ')?);
    Some([method, &URL_SAFE_NO_PAD.decode(encoded).ok()?, rest].concat())
}

pub(in crate::proxy) struct RestoringStream<T> {
    stream: T,
    is_new: bool,
    unwritten: Vec<u8>,
}

impl<T: AsyncWrite + Unpin> RestoringStream<T> {
    pub(in crate::proxy) fn new(stream: T) -> RestoringStream<T> {
        RestoringStream { stream, is_new: true, unwritten: Vec::new() }
    }

    fn poll_drain(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.unwritten.is_empty() {
            match ready!(Pin::new(&mut self.stream).poll_write(cx, &self.unwritten))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                count => self.unwritten = self.unwritten.split_off(count),
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for RestoringStream<T> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buf)
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for RestoringStream<T> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(buf)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_drain(cx))?;
        if std::mem::take(&mut self.is_new)
            && let Some(first) = bufs.first()
            && let Some(head) = restored(first)
        {
            self.unwritten = head;
            return Poll::Ready(Ok(first.len()));
        }
        Pin::new(&mut self.stream).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_drain(cx))?;
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_drain(cx))?;
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
