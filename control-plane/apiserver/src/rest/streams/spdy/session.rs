//! One SPDY session: reads the client's frames, hands out its streams, and writes our frames.
//!
//! ```text
//! reader ─┬─ new stream ──▶ opened (bounded) ──▶ the session's work
//!         └─ data ──▶ Stream::input (bounded, one per stream)
//! writer ◀── queue (bounded) ◀── Output, replies, pings
//! ```
//!
//! There is no flow control. A stream whose reader lags blocks the whole connection, and is reset if that lasts too
//! long.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::mpsc;

use super::frame::{self, Decoder, Frame, FrameError, Reset};
use super::headers::{Deflater, HeaderError, Headers, Inflater};
use crate::rest::streams::keepalive::{Keepalive, LINGER, PING_INTERVAL, WRITE_TIMEOUT};

/// Maximum streams that the client may write to at once. A forwarded connection uses two.
const MAX_STREAMS: usize = 256;
/// Capacity of the queue of new streams that are not accepted yet.
const ACCEPT_QUEUE_CAPACITY: usize = 16;
/// Capacity of each stream's input queue, in chunks.
const INPUT_QUEUE_CAPACITY: usize = 16;
/// Bytes per read, and thus the largest chunk.
const READ_BYTES: usize = 16 * 1024;
/// Capacity of the queue of outgoing frames.
const WRITE_QUEUE_CAPACITY: usize = 32;
/// How long an unread stream may block the others.
const BLOCKED_STREAM_TIMEOUT: Duration = Duration::from_secs(30);

/// The client violated the protocol or disconnected.
#[derive(Debug, thiserror::Error)]
enum SessionError {
    #[error(transparent)]
    Frame(#[from] FrameError),
    #[error(transparent)]
    Headers(#[from] HeaderError),
    #[error("stream id {0} is invalid or out of order")]
    StreamId(u32),
    #[error("the connection failed")]
    Io(#[from] std::io::Error),
    #[error("the client is not reading")]
    Stuck,
    #[error("{0}")]
    Expired(&'static str),
}

/// Input on a stream. A stream that ends without `Fin` was aborted.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::rest::streams) enum StreamInput {
    Data(Bytes),
    Fin,
}

/// A stream that the client has opened.
#[derive(Debug)]
pub(in crate::rest::streams) struct Stream {
    pub(in crate::rest::streams) headers: Headers,
    pub(in crate::rest::streams) input: mpsc::Receiver<StreamInput>,
    pub(in crate::rest::streams) output: Output,
}

/// The sending half of a stream.
#[derive(Clone, Debug)]
pub(in crate::rest::streams) struct Output {
    stream: u32,
    queue: mpsc::Sender<Frame>,
}

impl Output {
    /// Sends bytes. Returns false if the session has ended.
    pub(in crate::rest::streams) async fn send(&self, bytes: Bytes) -> bool {
        self.queue.send(Frame::Data { stream: self.stream, fin: false, bytes }).await.is_ok()
    }

    /// Closes our half of the stream.
    pub(in crate::rest::streams) async fn finish(&self) {
        // Nothing needs to be sent if the session has ended.
        self.queue.send(Frame::Data { stream: self.stream, fin: true, bytes: Bytes::new() }).await.ok();
    }

    /// Aborts the stream.
    pub(in crate::rest::streams) async fn reset(&self) {
        let (stream, status) = (self.stream, Reset::Cancel as u32);
        self.queue.send(Frame::Reset { stream, status }).await.ok();
    }
}

/// Runs a session until `work` has finished with its streams or the client disconnects.
pub(in crate::rest::streams) async fn run<F>(
    reader: impl AsyncRead + Send + Unpin,
    writer: impl AsyncWrite + Send + Unpin,
    work: impl FnOnce(mpsc::Receiver<Stream>) -> F,
) where
    F: Future<Output = ()>,
{
    let (queue, frames) = mpsc::channel(WRITE_QUEUE_CAPACITY);
    let (opened, streams) = mpsc::channel(ACCEPT_QUEUE_CAPACITY);
    let keepalive = Keepalive::new();
    let receiver =
        Receiver { keepalive: &keepalive, inflater: Inflater::new(), streams: BTreeMap::new(), last: 0, opened };
    let mut reading = std::pin::pin!(receiver.run(reader, queue.clone()));
    let working = async {
        work(streams).await;
        // The last frame. If it cannot be queued, the writer has already ended.
        queue.send(Frame::GoAway { last: 0 }).await.ok();
        std::future::pending().await
    };
    let ended = tokio::select! {
        ended = &mut reading => ended,
        ended = write(writer, frames, &keepalive) => match ended {
            Ok(()) => tokio::time::timeout(LINGER, &mut reading).await.unwrap_or(Ok(())),
            Err(error) => Err(error),
        },
        reason = keepalive.expired() => Err(SessionError::Expired(reason)),
        () = working => Ok(()),
    };
    if let Err(error) = ended {
        tracing::debug!(%error, "SPDY session ended with an error");
    }
}

/// The reading half of a session.
struct Receiver<'a> {
    keepalive: &'a Keepalive,
    inflater: Inflater,
    /// Streams that the client may still write to.
    streams: BTreeMap<u32, mpsc::Sender<StreamInput>>,
    /// The id of the newest stream.
    last: u32,
    opened: mpsc::Sender<Stream>,
}

impl Receiver<'_> {
    async fn run(mut self, mut reader: impl AsyncRead + Unpin, queue: mpsc::Sender<Frame>) -> Result<(), SessionError> {
        let (mut decoder, mut buffer) = (Decoder::default(), BytesMut::new());
        loop {
            while let Some(frame) = decoder.next(&mut buffer)? {
                let keepalive = self.keepalive;
                keepalive.while_paused(self.handle_frame(frame, &queue)).await?;
            }
            buffer.reserve(READ_BYTES);
            if reader.read_buf(&mut buffer).await? == 0 {
                return Ok(());
            }
            self.keepalive.received();
        }
    }

    async fn handle_frame(&mut self, frame: Frame, queue: &mpsc::Sender<Frame>) -> Result<(), SessionError> {
        match frame {
            Frame::SynStream { stream, fin, headers } => self.open_stream(stream, fin, &headers, queue).await?,
            Frame::Data { stream, fin, bytes } => self.data(stream, fin, bytes, queue).await,
            Frame::Reset { stream, .. } => drop(self.streams.remove(&stream)),
            // Odd ids are the client's pings; even ids are replies to ours.
            Frame::Ping { id } if !id.is_multiple_of(2) => drop(queue.send(Frame::Ping { id }).await),
            Frame::Headers { headers } => drop(self.inflater.read(&headers)?),
            Frame::Ping { .. } | Frame::SynReply { .. } | Frame::GoAway { .. } | Frame::Other => {}
        }
        Ok(())
    }

    async fn open_stream(
        &mut self,
        stream: u32,
        fin: bool,
        headers: &[u8],
        queue: &mpsc::Sender<Frame>,
    ) -> Result<(), SessionError> {
        // Decompress even for a rejected stream, because later blocks depend on the zlib state.
        let headers = self.inflater.read(headers)?;
        if stream.is_multiple_of(2) || stream <= self.last {
            return Err(SessionError::StreamId(stream));
        }
        self.last = stream;
        self.streams.retain(|_, input| !input.is_closed());
        if self.streams.len() >= MAX_STREAMS {
            queue.send(Frame::Reset { stream, status: Reset::Refused as u32 }).await.ok();
            return Ok(());
        }
        let (sender, input) = mpsc::channel(INPUT_QUEUE_CAPACITY);
        queue.send(Frame::SynReply { stream, headers: Bytes::new() }).await.ok();
        let output = Output { stream, queue: queue.clone() };
        // Once `work` has finished, it accepts no more streams.
        self.opened.send(Stream { headers, input, output }).await.ok();
        self.streams.insert(stream, sender);
        if fin {
            self.data(stream, true, Bytes::new(), queue).await;
        }
        Ok(())
    }

    async fn data(&mut self, stream: u32, fin: bool, bytes: Bytes, queue: &mpsc::Sender<Frame>) {
        self.keepalive.transferred();
        let Some(input) = self.streams.get(&stream) else { return };
        let delivered = tokio::time::timeout(BLOCKED_STREAM_TIMEOUT, deliver(input, fin, bytes)).await;
        if fin || !matches!(delivered, Ok(Some(()))) {
            self.streams.remove(&stream);
        }
        if delivered.is_err() {
            queue.send(Frame::Reset { stream, status: Reset::Cancel as u32 }).await.ok();
        }
    }
}

/// Returns `None` if the stream's reader was dropped.
async fn deliver(input: &mpsc::Sender<StreamInput>, fin: bool, bytes: Bytes) -> Option<()> {
    if !bytes.is_empty() {
        input.send(StreamInput::Data(bytes)).await.ok()?;
    }
    if fin {
        input.send(StreamInput::Fin).await.ok()?;
    }
    Some(())
}

/// Writes queued frames in batches, until GOAWAY is sent.
async fn write(
    mut writer: impl AsyncWrite + Unpin,
    mut queue: mpsc::Receiver<Frame>,
    keepalive: &Keepalive,
) -> Result<(), SessionError> {
    let (mut deflater, mut batch, mut pings) = (Deflater::new(), Vec::new(), Pings::new());
    loop {
        tokio::select! {
            _ = queue.recv_many(&mut batch, WRITE_QUEUE_CAPACITY) => keepalive.transferred(),
            ping = pings.next() => batch.push(ping),
        }
        let is_last = batch.iter().any(|frame| matches!(frame, Frame::GoAway { .. }));
        let mut bytes = BytesMut::new();
        for frame in batch.drain(..) {
            frame::encode(reply(frame, &mut deflater), &mut bytes);
        }
        let written = async {
            writer.write_all(&bytes).await?;
            if is_last { writer.shutdown().await } else { writer.flush().await }
        };
        tokio::time::timeout(WRITE_TIMEOUT, written).await.map_err(|_| SessionError::Stuck)??;
        if is_last {
            return Ok(());
        }
    }
}

/// Headers must be compressed in the order in which they are sent. Ours are always empty.
fn reply(frame: Frame, deflater: &mut Deflater) -> Frame {
    match frame {
        Frame::SynReply { stream, .. } => Frame::SynReply { stream, headers: deflater.write(&Headers::new()) },
        other => other,
    }
}

/// Generates our pings, which have even ids.
struct Pings {
    interval: tokio::time::Interval,
    id: u32,
}

impl Pings {
    fn new() -> Pings {
        let mut interval = tokio::time::interval(PING_INTERVAL);
        interval.reset();
        Pings { interval, id: 0 }
    }

    async fn next(&mut self) -> Frame {
        self.interval.tick().await;
        self.id = self.id.wrapping_add(2);
        Frame::Ping { id: self.id }
    }
}
