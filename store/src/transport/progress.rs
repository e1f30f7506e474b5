//! Distinguishes a slow transfer from one that has stalled.
//!
//! One entry can take minutes on a slow link, and only the receiver knows that its bytes are arriving. So it counts the
//! bytes of each connection, and reports them on the same connection. The reports also make the sender's keepalive pings
//! unnecessary, which would time out behind the data.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use futures::{Stream, StreamExt};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::watch;
use tokio::time::{Instant, interval, timeout, timeout_at};
use tokio_stream::wrappers::IntervalStream;
use tonic::transport::Channel;
use tonic::transport::server::Connected;
use xebec_proto::peer::peer_checks_client::PeerChecksClient;
use xebec_proto::peer::{Envelope, ReceivedBytes};

use super::{Caller, PeerStream};

/// Shorter than the keepalive interval.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// The connection on which a request has arrived.
#[derive(Clone)]
pub(crate) struct PeerConnection {
    pub(crate) caller: Caller,
    received: Arc<AtomicU64>,
}

impl PeerConnection {
    /// Fewer bytes may be keepalive pings.
    pub(crate) const MIN_PROGRESS: u64 = 256;

    pub(crate) fn received(&self) -> u64 {
        self.received.load(Ordering::Relaxed)
    }

    pub(crate) fn reports(self) -> impl Stream<Item = ReceivedBytes> {
        IntervalStream::new(interval(REPORT_INTERVAL)).map(move |_| ReceivedBytes { total: self.received() })
    }
}

/// The sender's side: when the peer last reported more bytes. A peer of an older version never does.
pub(super) struct Progress(watch::Receiver<Instant>);

impl Progress {
    pub(super) fn none() -> Progress {
        Progress(watch::channel(Instant::now()).1)
    }

    /// Follows the reports until the result is dropped.
    pub(super) fn follow(client: PeerChecksClient<Channel>, envelope: Envelope) -> Progress {
        let (sender, receiver) = watch::channel(Instant::now());
        tokio::spawn(async move {
            tokio::select! {
                () = sender.closed() => {}
                _ = read_reports(client, envelope, &sender) => {}
            }
        });
        Progress(receiver)
    }

    /// Waits until reports arrive or are refused, so that the request for them does not queue behind the data.
    pub(super) async fn started(&mut self, limit: Duration) {
        drop(timeout(limit, self.0.changed()).await);
    }

    /// Waits for `response`, unless nothing arrives at the peer for `limit`, counted from `since` at the earliest.
    pub(super) async fn unless_stalled<T>(
        &self,
        mut since: Instant,
        limit: Duration,
        response: impl Future<Output = T>,
    ) -> Option<T> {
        tokio::pin!(response);
        loop {
            if let Ok(response) = timeout_at(since + limit, &mut response).await {
                return Some(response);
            }
            since = Some(*self.0.borrow()).filter(|latest| *latest > since)?;
        }
    }
}

async fn read_reports(
    mut client: PeerChecksClient<Channel>,
    envelope: Envelope,
    latest: &watch::Sender<Instant>,
) -> Option<()> {
    let mut reports = client.progress(envelope).await.ok()?.into_inner();
    latest.send_replace(Instant::now());
    let mut known = 0;
    loop {
        let total = reports.message().await.ok()??.total;
        if total.saturating_sub(std::mem::replace(&mut known, total)) >= PeerConnection::MIN_PROGRESS {
            latest.send_replace(Instant::now());
        }
    }
}

/// The receiver's side: a connection that counts what it reads.
pub(super) struct CountedStream {
    stream: PeerStream,
    received: Arc<AtomicU64>,
}

impl CountedStream {
    pub(super) fn new(stream: PeerStream) -> CountedStream {
        CountedStream { stream, received: Arc::default() }
    }
}

impl Connected for CountedStream {
    type ConnectInfo = PeerConnection;

    fn connect_info(&self) -> PeerConnection {
        PeerConnection { caller: self.stream.connect_info(), received: self.received.clone() }
    }
}

impl AsyncRead for CountedStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        let result = Pin::new(&mut self.stream).poll_read(cx, buf);
        self.received.fetch_add((buf.filled().len() - before) as u64, Ordering::Relaxed);
        result
    }
}

impl AsyncWrite for CountedStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
