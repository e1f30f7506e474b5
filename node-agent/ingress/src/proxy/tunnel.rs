//! Copies bytes in both directions, for upgraded connections such as WebSockets and for non-HTTP connections.

use std::io;
use std::pin::Pin;
use std::sync::{Mutex, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, sleep_until};

/// Timeout for taking over the connections after the upgrade response, which takes only a few hundred bytes to write.
const UPGRADE_TIMEOUT: Duration = Duration::from_secs(10);
/// Idle timeout of a tunnel, unless the read timeout of the Ingress is longer.
const MIN_IDLE_TIMEOUT: Duration = Duration::from_secs(3600);

/// Waits for both upgrades, then tunnels between client and pod until the connection closes or is idle for too long.
pub(super) async fn join(client: OnUpgrade, pod: OnUpgrade, read_timeout: Duration) {
    let both = async { tokio::try_join!(client, pod) };
    match tokio::time::timeout(UPGRADE_TIMEOUT, both).await {
        Ok(Ok((client, pod))) => {
            let (mut client, mut pod) = (TokioIo::new(client), TokioIo::new(pod));
            if let Err(error) = relay(&mut client, &mut pod, read_timeout.max(MIN_IDLE_TIMEOUT)).await {
                tracing::debug!(%error, "upgraded connection closed with an error");
            }
        }
        Ok(Err(error)) => tracing::debug!(%error, "connection upgrade failed"),
        Err(_) => tracing::debug!("connection upgrade timed out"),
    }
}

/// Copies bytes until both sides have closed, one fails, or there is no traffic for `idle`. Supports half-close.
pub(super) async fn relay<C, P>(client: &mut C, pod: &mut P, idle: Duration) -> io::Result<()>
where
    C: AsyncRead + AsyncWrite + Unpin,
    P: AsyncRead + AsyncWrite + Unpin,
{
    let last_activity = Mutex::new(Instant::now());
    let mut client = ActivityStream { inner: client, last_activity: &last_activity };
    let idle_timeout = async {
        loop {
            let deadline = *last_activity.lock().unwrap_or_else(PoisonError::into_inner) + idle;
            if Instant::now() >= deadline {
                return;
            }
            sleep_until(deadline).await;
        }
    };
    tokio::select! {
        result = tokio::io::copy_bidirectional(&mut client, pod) => result.map(drop),
        () = idle_timeout => Err(io::Error::new(io::ErrorKind::TimedOut, "idle timeout exceeded")),
    }
}

/// Wraps the client's stream, which all traffic passes through, and records the time of the last activity.
struct ActivityStream<'a, T> {
    inner: T,
    last_activity: &'a Mutex<Instant>,
}

impl<T> ActivityStream<'_, T> {
    fn record_activity<R>(&self, polled: Poll<R>) -> Poll<R> {
        if polled.is_ready() {
            *self.last_activity.lock().unwrap_or_else(PoisonError::into_inner) = Instant::now();
        }
        polled
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for ActivityStream<'_, T> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut self.inner).poll_read(cx, buf);
        self.record_activity(polled)
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for ActivityStream<'_, T> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.inner).poll_write(cx, buf);
        self.record_activity(polled)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(cx)
    }
}
