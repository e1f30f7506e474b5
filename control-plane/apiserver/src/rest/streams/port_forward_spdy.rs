//! port-forward over SPDY. For each connection the client opens two streams with the same request id: one for errors
//! and one for data.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::mpsc;
use tokio::time::Instant;
use xebec_proto::v1::StreamFrame;
use xebec_proto::v1::stream_frame::Frame;

use super::port_forward::{ForwardEvent, ForwardedPod, port};
use super::spdy::{self, Output, Stream, StreamInput};
use crate::outbound::NodeStream;

/// Maximum concurrent connections, equal to the number of streams that a node serves.
const MAX_CONNECTIONS: usize = 128;
/// How many streams may wait for their counterpart, and for how long.
const MAX_UNPAIRED: usize = 64;
const PAIRING_TIMEOUT: Duration = Duration::from_secs(30);

/// Forwards connections until the client disconnects.
pub(super) async fn run(
    reader: impl AsyncRead + Send + Unpin,
    writer: impl AsyncWrite + Send + Unpin,
    pod: &ForwardedPod,
) {
    spdy::run(reader, writer, |streams| accept(streams, pod)).await;
}

async fn accept(mut streams: mpsc::Receiver<Stream>, pod: &ForwardedPod) {
    let (mut unpaired, mut connections) = (UnpairedStreams::default(), FuturesUnordered::new());
    loop {
        let stream = tokio::select! {
            stream = streams.recv() => stream,
            Some(()) = connections.next() => continue,
        };
        let Some(stream) = stream else { return };
        match unpaired.join(stream) {
            Ok(Some(pair)) => connections.push(forward(pair, pod, connections.len() < MAX_CONNECTIONS)),
            Ok(None) => {}
            Err(output) => output.reset().await,
        }
    }
}

/// Both streams of a connection.
struct StreamPair {
    port: u16,
    data: Stream,
    errors: Output,
}

/// Streams whose counterpart has not arrived yet.
#[derive(Default)]
struct UnpairedStreams(BTreeMap<String, (Instant, Stream)>);

impl UnpairedStreams {
    /// Adds a stream. Returns the pair if its counterpart has already arrived, or the output of an invalid stream so
    /// that it can be reset.
    fn join(&mut self, stream: Stream) -> Result<Option<StreamPair>, Output> {
        let text = |name: &str| stream.headers.get(name).cloned().unwrap_or_default();
        let (id, kind) = (text("requestid"), text("streamtype"));
        let Some(port) = port(&text("port")) else { return Err(stream.output) };
        if !matches!(kind.as_str(), "data" | "error") {
            return Err(stream.output);
        }
        let now = Instant::now();
        self.0.retain(|_, (since, _)| now - *since < PAIRING_TIMEOUT);
        match self.0.remove(&id) {
            Some((_, other)) if other.headers.get("streamtype") == Some(&kind) => Err(stream.output),
            Some((_, other)) if kind == "data" => Ok(Some(StreamPair { port, data: stream, errors: other.output })),
            Some((_, other)) => Ok(Some(StreamPair { port, data: other, errors: stream.output })),
            None if self.0.len() >= MAX_UNPAIRED => Err(stream.output),
            None => {
                self.0.insert(id, (now, stream));
                Ok(None)
            }
        }
    }
}

async fn forward(pair: StreamPair, pod: &ForwardedPod, has_room: bool) {
    let StreamPair { port, mut data, errors } = pair;
    let result = match has_room {
        true => relay(port, &mut data, pod).await,
        false => Err(format!("cannot forward more than {MAX_CONNECTIONS} connections at once")),
    };
    if let Err(failure) = result {
        tracing::debug!(port, failure, "failed to forward connection");
        errors.send(Bytes::from(failure)).await;
    }
    data.output.finish().await;
    errors.finish().await;
}

async fn relay(port: u16, data: &mut Stream, pod: &ForwardedPod) -> Result<(), String> {
    let NodeStream { input, mut output } = pod.connect(port).await.map_err(|status| status.message)?;
    let (from_client, to_client) = (&mut data.input, &data.output);
    let to_pod = async {
        while let Some(chunk) = from_client.recv().await {
            let is_fin = chunk == StreamInput::Fin;
            if input.send(frame(chunk)).await.is_err() || is_fin {
                // The pod may still send data.
                return std::future::pending().await;
            }
        }
    };
    let from_pod = async {
        let mut is_delivered = true;
        while is_delivered {
            match pod.event_of(output.recv().await) {
                ForwardEvent::Data(bytes) => is_delivered = to_client.send(bytes).await,
                ForwardEvent::Closed => return Ok(()),
                ForwardEvent::Failed(failure) => return Err(failure),
            }
        }
        Ok(())
    };
    tokio::select! {
        () = to_pod => Ok(()),
        ended = from_pod => ended,
    }
}

fn frame(chunk: StreamInput) -> StreamFrame {
    let frame = match chunk {
        StreamInput::Data(bytes) => Frame::Stdin(bytes),
        StreamInput::Fin => Frame::StdinClosed(true),
    };
    StreamFrame { stream_id: String::new(), frame: Some(frame) }
}
