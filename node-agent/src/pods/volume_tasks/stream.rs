//! Carries a volume task over a node stream, in the frames that `VolumeTask` describes.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use bytes::BytesMut;
use prost::Message;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::net::unix::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::mpsc::{Receiver, Sender};
use xebec_node_client::{StreamConnection, StreamDialer};
use xebec_proto::v1::stream_frame::Frame;
use xebec_proto::v1::{StreamFrame, VolumeTask, VolumeTaskReport};

use super::VolumeTasks;
use crate::pods::Pods;
use crate::volumes::transfer::Tunnel;

const FRAME_BYTES: usize = 128 << 10;
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
const MASTER_TIMEOUT: Duration = Duration::from_secs(300);

impl VolumeTasks {
    pub(in crate::pods) async fn serve(self, pods: Pods, dialer: StreamDialer) {
        let served = async { self.serve_on(&pods, dialer.dial().await.map_err(io::Error::other)?).await };
        if let Err(error) = served.await {
            tracing::info!(%error, "a volume task was interrupted");
        }
    }

    async fn serve_on(&self, pods: &Pods, StreamConnection { output, mut input }: StreamConnection) -> io::Result<()> {
        let first = tokio::time::timeout(MASTER_TIMEOUT, input.recv()).await?;
        let Some(Frame::Stdin(request)) = first.and_then(|first| first.frame) else { return Err(cancelled()) };
        let task = VolumeTask::decode(request)?;
        let (own, socket) = std::os::unix::net::UnixStream::pair()?;
        own.set_nonblocking(true)?;
        let (from_tool, to_tool) = UnixStream::from_std(own)?.into_split();
        let percent = Arc::<AtomicU32>::default();
        let running = Box::pin(self.run(pods, task, Tunnel { socket, percent: percent.clone() }));
        let (result, ()) = tokio::select! {
            ended = futures::future::join(running, forward_output(from_tool, &output)) => ended,
            () = forward_input(&mut input, to_tool) => return Err(cancelled()),
            error = report_progress(&percent, &output) => return Err(error),
        };
        let report = result.unwrap_or_else(|error| VolumeTaskReport { error: error.to_string(), ..Default::default() });
        send_report(&output, VolumeTaskReport { is_done: true, ..report }).await?;
        // Closing first could reset the stream before a slow link has carried the report.
        Ok(tokio::time::timeout(MASTER_TIMEOUT, async { while input.recv().await.is_some() {} }).await?)
    }
}

async fn forward_output(mut tool: OwnedReadHalf, output: &Sender<StreamFrame>) {
    let mut buffer = BytesMut::with_capacity(FRAME_BYTES);
    while let Ok(1..) = tool.read_buf(&mut buffer).await {
        if send(output, Frame::Stdout(buffer.split().freeze())).await.is_err() {
            return;
        }
        if buffer.capacity() < FRAME_BYTES / 2 {
            buffer = BytesMut::with_capacity(FRAME_BYTES);
        }
    }
}

/// Returns when the master ends the stream. A tool that stops reading reports the cause itself.
async fn forward_input(input: &mut Receiver<StreamFrame>, mut tool: OwnedWriteHalf) {
    while let Some(received) = input.recv().await {
        match received.frame {
            Some(Frame::Stdin(bytes)) => tool.write_all(&bytes).await.ok(),
            _ => tool.shutdown().await.ok(),
        };
    }
}

async fn report_progress(percent: &AtomicU32, output: &Sender<StreamFrame>) -> io::Error {
    loop {
        tokio::time::sleep(REPORT_INTERVAL).await;
        let report = VolumeTaskReport { percent: percent.load(Ordering::Relaxed), ..VolumeTaskReport::default() };
        if let Err(error) = send_report(output, report).await {
            return error;
        }
    }
}

async fn send_report(output: &Sender<StreamFrame>, report: VolumeTaskReport) -> io::Result<()> {
    send(output, Frame::Stderr(report.encode_to_vec().into())).await
}

async fn send(output: &Sender<StreamFrame>, frame: Frame) -> io::Result<()> {
    let frame = StreamFrame { stream_id: String::new(), frame: Some(frame) };
    output.send_timeout(frame, MASTER_TIMEOUT).await.map_err(|_| cancelled())
}

fn cancelled() -> io::Error {
    io::Error::other("the master ended the stream")
}
