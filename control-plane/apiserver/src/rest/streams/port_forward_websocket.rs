//! port-forward over the channels of a WebSocket: one connection and two channels per port.
//!
//! Channels cannot be closed individually. The session ends when the pod has closed all connections or the client
//! disconnects.

use bytes::Bytes;
use futures::{Stream, StreamExt};
use tokio::sync::mpsc;
use xebec_model::Status;
use xebec_proto::v1::StreamFrame;
use xebec_proto::v1::stream_frame::Frame;

use super::channels::{self, ChannelError};
use super::coding::MessageEncoding;
use super::port_forward::{ForwardEvent, ForwardedPod};
use super::upgrade::Connection;
use super::websocket;
use crate::outbound::NodeStream;

/// Forwards the ports until the client disconnects or all connections are closed.
pub(super) async fn run(connection: Connection, coding: MessageEncoding, pod: &ForwardedPod, ports: &[u16]) {
    let opened = futures::future::join_all(ports.iter().map(|port| pod.connect(*port))).await;
    let (mut inputs, mut outputs) = (Vec::new(), Vec::new());
    for (index, (port, opened)) in (0_u8..).zip(ports.iter().zip(opened)) {
        let (input, output) = split_stream(opened);
        inputs.push(input);
        outputs.push(port_messages(PortChannels { data: 2 * index, port: *port }, output, pod).boxed());
    }
    websocket::run(connection, coding, ToPorts(inputs), futures::stream::select_all(outputs)).await;
}

/// The pod's output of a connection, or the reason why it could not be opened.
type Output = Result<mpsc::Receiver<StreamFrame>, String>;

fn split_stream(opened: Result<NodeStream, Status>) -> (Option<mpsc::Sender<StreamFrame>>, Output) {
    match opened {
        Ok(NodeStream { input, output }) => (Some(input), Ok(output)),
        Err(status) => (None, Err(status.message)),
    }
}

/// Routes the client's messages by the index of their port.
struct ToPorts(Vec<Option<mpsc::Sender<StreamFrame>>>);

impl websocket::Incoming for ToPorts {
    async fn handle(&mut self, message: Bytes) -> Result<(), ChannelError> {
        let Some((channel, bytes)) = channels::split(message) else { return Ok(()) };
        let input = self.0.get(usize::from(channel / 2)).ok_or(ChannelError::UnknownChannel(channel))?;
        // Input on error channels is ignored.
        if let Some(input) = input
            && channel % 2 == 0
        {
            let frame = StreamFrame { stream_id: String::new(), frame: Some(Frame::Stdin(bytes)) };
            // A closed connection accepts no more data.
            input.send(frame).await.ok();
        }
        Ok(())
    }
}

#[derive(Clone, Copy)]
struct PortChannels {
    data: u8,
    port: u16,
}

/// Returns a port's messages, starting with its number on both channels.
fn port_messages(channels: PortChannels, output: Output, pod: &ForwardedPod) -> impl Stream<Item = Bytes> + Send {
    let PortChannels { data, port } = channels;
    let greeting = [data, data + 1].map(|channel| channels::write(channel, &port.to_le_bytes()));
    let rest = futures::stream::unfold(Some(output), move |output| async move {
        let event = match output? {
            Err(failure) => (ForwardEvent::Failed(failure), None),
            Ok(mut output) => (pod.event_of(output.recv().await), Some(Ok(output))),
        };
        match event {
            (ForwardEvent::Data(bytes), output) => Some((channels::write(data, &bytes), output)),
            (ForwardEvent::Failed(failure), _) => Some((channels::write(data + 1, failure.as_bytes()), None)),
            (ForwardEvent::Closed, _) => None,
        }
    });
    futures::stream::iter(greeting).chain(rest)
}
