//! A fake node for tests of log and exec streams.

use async_trait::async_trait;
use bytes::Bytes;
use tokio::sync::mpsc;
use tokio::time::Instant;
use xebec_model::Status;
use xebec_proto::v1::stream_frame::Frame;
use xebec_proto::v1::{OpenStream, StreamFrame, open_stream};

use crate::outbound::{NodeStream, NodeStreams};

/// A fake node whose containers print their name and echo standard input.
pub struct EchoNode;

#[async_trait]
impl NodeStreams for EchoNode {
    async fn open(&self, node: &str, open: OpenStream, _deadline: Instant) -> Result<NodeStream, Status> {
        let (input, mut from_client) = mpsc::channel::<StreamFrame>(4);
        let (to_client, output) = mpsc::channel(4);
        let frame = |frame| StreamFrame { stream_id: String::new(), frame: Some(frame) };
        let greeting = format!("{} on {node}\n", open.container);
        let exec = matches!(open.kind, Some(open_stream::Kind::Exec(_)));
        tokio::spawn(async move {
            drop(to_client.send(frame(Frame::Stdout(Bytes::from(greeting)))).await);
            while exec && let Some(StreamFrame { frame: Some(Frame::Stdin(bytes)), .. }) = from_client.recv().await {
                drop(to_client.send(frame(Frame::Stdout(bytes))).await);
            }
            drop(to_client.send(frame(if exec { Frame::ExitCode(3) } else { Frame::End(true) })).await);
        });
        Ok(NodeStream { input, output })
    }
}
