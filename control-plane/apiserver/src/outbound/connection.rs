//! Adapts a stream of frames to a node into a bidirectional byte stream.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, Bytes};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::mpsc;
use tokio_util::sync::PollSender;
use xebec_model::Status;
use xebec_proto::v1::StreamFrame;
use xebec_proto::v1::stream_frame::Frame;

use super::{NodeStream, node_error};

/// A bidirectional byte stream.
pub trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}

/// An established connection to a pod or host. Dropping it closes it.
pub type Connection = Box<dyn Duplex>;

/// Maximum bytes per frame, equal to the agent's read size.
const MAX_FRAME_BYTES: usize = 32 * 1024;

/// A byte stream over the frames to and from an agent. The stream's queues are its only buffers.
pub(super) struct FrameStream {
    input: PollSender<StreamFrame>,
    output: mpsc::Receiver<StreamFrame>,
    unread: Bytes,
    is_at_end: bool,
}

impl FrameStream {
    /// Waits until the agent reports that it has connected.
    pub(super) async fn establish(stream: NodeStream) -> Result<FrameStream, Status> {
        let NodeStream { input, mut output } = stream;
        let (unread, is_at_end) = match output.recv().await.and_then(|frame| frame.frame) {
            Some(Frame::Stdout(first)) => (first, false),
            Some(Frame::End(_)) => (Bytes::new(), true),
            Some(Frame::ErrorJson(json)) => return Err(node_error(&json)),
            _ => return Err(Status::service_unavailable("the node closed the stream before it was connected")),
        };
        Ok(FrameStream { input: PollSender::new(input), output, unread, is_at_end })
    }

    fn poll_frame(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let frame = ready!(self.output.poll_recv(cx)).and_then(|frame| frame.frame);
        Poll::Ready(match frame {
            Some(Frame::Stdout(bytes)) => {
                self.unread = bytes;
                Ok(())
            }
            Some(Frame::End(_)) => {
                self.is_at_end = true;
                Ok(())
            }
            Some(Frame::ErrorJson(json)) => Err(io::Error::other(node_error(&json))),
            _ => Err(io::Error::new(io::ErrorKind::ConnectionReset, "the connection to the node was lost")),
        })
    }

    fn poll_send(&mut self, cx: &mut Context<'_>, frame: impl FnOnce() -> Frame) -> Poll<io::Result<()>> {
        let closed = |_| io::Error::from(io::ErrorKind::BrokenPipe);
        ready!(self.input.poll_reserve(cx)).map_err(closed)?;
        let frame = StreamFrame { stream_id: String::new(), frame: Some(frame()) };
        Poll::Ready(self.input.send_item(frame).map_err(closed))
    }
}

impl AsyncRead for FrameStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        while self.unread.is_empty() && !self.is_at_end {
            ready!(self.poll_frame(cx))?;
        }
        let count = buf.remaining().min(self.unread.len());
        buf.put_slice(&self.unread[..count]);
        self.unread.advance(count);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for FrameStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let part = &buf[..buf.len().min(MAX_FRAME_BYTES)];
        ready!(self.poll_send(cx, || Frame::Stdin(Bytes::copy_from_slice(part))))?;
        Poll::Ready(Ok(part.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        // Ignore errors: the agent may already have disconnected.
        Poll::Ready(ready!(self.poll_send(cx, || Frame::StdinClosed(true))).or(Ok(())))
    }
}
