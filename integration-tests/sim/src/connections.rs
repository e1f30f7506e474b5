//! The connections of a member's process. When the process stops, they close in the order in which they were opened.
//!
//! tokio drops a runtime's tasks in an order that depends on their ids, which are shared by all simulations in this
//! process. What peers observe at shutdown must depend on the seed alone.

use std::collections::BTreeMap;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};
use turmoil::net::TcpStream;

/// All connections of one process. Clones share the same set.
#[derive(Clone, Default)]
pub(crate) struct Connections(Arc<Mutex<Streams>>);

#[derive(Default)]
struct Streams {
    open: BTreeMap<u64, TcpStream>,
    /// Number of connections opened so far.
    opened: u64,
    /// Whether dropping one connection closes all of them.
    close_together: bool,
    bytes_per_second: Option<u32>,
}

/// A connection that closes when dropped.
pub(crate) struct Connection {
    number: u64,
    all: Connections,
    /// The time that the last bytes took on a slow link.
    busy: Option<Pin<Box<Sleep>>>,
}

impl Connections {
    pub(crate) fn with_rate(bytes_per_second: Option<u32>) -> Connections {
        Connections(Arc::new(Mutex::new(Streams { bytes_per_second, ..Streams::default() })))
    }

    pub(crate) fn add(&self, stream: TcpStream) -> Connection {
        let mut streams = self.streams();
        streams.opened += 1;
        let number = streams.opened;
        streams.open.insert(number, stream);
        Connection { number, all: self.clone(), busy: None }
    }

    /// Must be called before the process is stopped: turmoil sends the packets of a closing connection only while it is
    /// stopping a host.
    pub(crate) fn close_together(&self) {
        self.streams().close_together = true;
    }

    fn streams(&self) -> MutexGuard<'_, Streams> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Connection {
    fn with_stream<T>(&self, poll: impl FnOnce(Pin<&mut TcpStream>) -> Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        match self.all.streams().open.get_mut(&self.number) {
            Some(stream) => poll(Pin::new(stream)),
            None => Poll::Ready(Err(io::ErrorKind::NotConnected.into())),
        }
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        let mut streams = self.all.streams();
        let closed: Vec<TcpStream> = if streams.close_together {
            std::mem::take(&mut streams.open).into_values().collect()
        } else {
            streams.open.remove(&self.number).into_iter().collect()
        };
        drop(streams);
        drop(closed);
    }
}

impl AsyncRead for Connection {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if let Some(busy) = &mut self.busy {
            ready!(busy.as_mut().poll(cx));
        }
        let before = buffer.filled().len();
        ready!(self.with_stream(|stream| stream.poll_read(cx, buffer)))?;
        let received = (buffer.filled().len() - before) as u64;
        let rate = self.all.streams().bytes_per_second;
        self.busy = rate.map(|rate| Box::pin(sleep(Duration::from_secs(received) / rate)));
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Connection {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        self.with_stream(|stream| stream.poll_write(cx, data))
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.with_stream(|stream| stream.poll_flush(cx))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.with_stream(|stream| stream.poll_shutdown(cx))
    }
}
