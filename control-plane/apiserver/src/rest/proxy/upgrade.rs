//! Proxies upgraded connections as opaque byte streams.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use http::header::{CONNECTION, UPGRADE};
use http::{HeaderMap, HeaderValue};
use hyper::upgrade::{OnUpgrade, Upgraded};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::SemaphorePermit;
use xebec_model::Status;
use xebec_proto::headers::list_items;

use crate::request::RevocableAccess;
use crate::rest::streams::{Keepalive, SESSIONS};

/// Time allowed from the response headers to the upgraded connection: enough to write a few hundred bytes.
const UPGRADE_TIMEOUT: Duration = Duration::from_secs(10);

/// Whether the request asks for a protocol upgrade.
pub(super) fn is_requested(headers: &HeaderMap) -> bool {
    headers.contains_key(UPGRADE) && list_items(headers, CONNECTION).any(|word| word.eq_ignore_ascii_case("upgrade"))
}

/// The client's end of a connection that may be upgraded.
pub(super) struct PendingUpgrade {
    protocol: HeaderValue,
    client: OnUpgrade,
    slot: SemaphorePermit<'static>,
    access: Option<RevocableAccess>,
}

impl PendingUpgrade {
    /// Takes the upgrade from a request whose headers have not been rewritten yet. Acquires one of the stream session
    /// slots.
    pub(super) fn take(parts: &mut http::request::Parts) -> Result<Option<PendingUpgrade>, Status> {
        if !is_requested(&parts.headers) {
            return Ok(None);
        }
        let client = parts.extensions.remove::<OnUpgrade>();
        let (Some(client), Some(protocol)) = (client, parts.headers.get(UPGRADE).cloned()) else {
            return Err(Status::bad_request("unable to upgrade: the request must come over HTTP/1.1"));
        };
        let slot = SESSIONS.try_acquire().map_err(|_| Status::too_many_requests("too many streams are open", 1))?;
        Ok(Some(PendingUpgrade { protocol, client, slot, access: parts.extensions.remove() }))
    }

    /// Adds the upgrade headers for the same protocol.
    pub(super) fn add_headers(&self, headers: &mut HeaderMap) {
        headers.insert(CONNECTION, HeaderValue::from_static("Upgrade"));
        headers.insert(UPGRADE, self.protocol.clone());
    }

    /// Spawns a task that connects both ends once their upgrades complete.
    pub(super) fn join(self, server: OnUpgrade) {
        let PendingUpgrade { client, slot, access, .. } = self;
        tokio::spawn(async move {
            let both = async { tokio::try_join!(client, server) };
            match tokio::time::timeout(UPGRADE_TIMEOUT, both).await {
                Ok(Ok((client, server))) => {
                    RevocableAccess::limit(access, relay(client, server)).await.unwrap_or_default()
                }
                Ok(Err(error)) => tracing::debug!(%error, "connection upgrade failed"),
                Err(_) => tracing::debug!("connection upgrade timed out"),
            }
            drop(slot);
        });
    }
}

async fn relay(client: Upgraded, server: Upgraded) {
    let keepalive = Arc::new(Keepalive::without_pings());
    let mut client = KeepaliveStream { inner: TokioIo::new(client), keepalive: keepalive.clone() };
    let mut server = KeepaliveStream { inner: TokioIo::new(server), keepalive: keepalive.clone() };
    tokio::select! {
        result = tokio::io::copy_bidirectional(&mut client, &mut server) => {
            if let Err(error) = result {
                tracing::debug!(%error, "upgraded connection ended with an error");
            }
        }
        reason = keepalive.expired() => tracing::debug!(why = reason, "closing upgraded connection"),
    }
}

/// A stream whose reads reset the idle timer.
struct KeepaliveStream<T> {
    inner: T,
    keepalive: Arc<Keepalive>,
}

impl<T: AsyncRead + Unpin> AsyncRead for KeepaliveStream<T> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut self.inner).poll_read(cx, buf);
        if polled.is_ready() {
            self.keepalive.transferred();
        }
        polled
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for KeepaliveStream<T> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.inner).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(cx)
    }
}
