//! Checks on which threads a leader reads from its peers.

use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};

use futures::StreamExt;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tonic::transport::server::Connected;

use super::test_cluster::{TestCluster, put, test_deadline};
use crate::Tuning;
use crate::transport::{Incoming, IncomingConnections, PeerListener, PeerStream};

const WRITES: usize = 5;
const SIZE: usize = 1 << 20;

/// Bytes read on the latency-sensitive Raft threads, and on other threads.
static RAFT_THREAD_BYTES: AtomicUsize = AtomicUsize::new(0);
static OTHER_THREAD_BYTES: AtomicUsize = AtomicUsize::new(0);

struct Counted<T>(T);

impl PeerListener for Counted<Box<dyn PeerListener>> {
    fn incoming(self: Box<Self>) -> IncomingConnections {
        let IncomingConnections { consensus, requests } = self.0.incoming();
        IncomingConnections { consensus: counted(consensus), requests: counted(requests) }
    }
}

fn counted(callers: Incoming) -> Incoming {
    let count = |stream: PeerStream| {
        let caller = stream.connect_info();
        PeerStream::new(Counted(stream), caller)
    };
    Box::pin(callers.map(move |stream| stream.map(count)))
}

impl AsyncRead for Counted<PeerStream> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        let read = Pin::new(&mut self.0).poll_read(cx, buf);
        let is_raft_thread = std::thread::current().name() == Some("xebec-raft");
        let count = if is_raft_thread { &RAFT_THREAD_BYTES } else { &OTHER_THREAD_BYTES };
        count.fetch_add(buf.filled().len() - before, Ordering::Relaxed);
        read
    }
}

impl AsyncWrite for Counted<PeerStream> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn forwarded_writes_are_not_read_on_raft_threads() {
    let mut cluster = TestCluster::new(Tuning::default());
    cluster.listener = |listener| Box::new(Counted(listener));
    cluster.start_first().await;
    cluster.listener = |listener| listener;
    cluster.join(2).await.unwrap();
    for n in 0..WRITES {
        cluster.store(2).txn(put(&format!("/{n}"), vec![1; SIZE]), test_deadline()).await.unwrap();
    }
    let (raft_bytes, other_bytes) =
        (RAFT_THREAD_BYTES.load(Ordering::Relaxed), OTHER_THREAD_BYTES.load(Ordering::Relaxed));
    assert!(
        raft_bytes < SIZE && other_bytes >= WRITES * SIZE,
        "read {raft_bytes} bytes on Raft threads and {other_bytes} on others"
    );
}
