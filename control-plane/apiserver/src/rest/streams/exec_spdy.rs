//! exec and attach over SPDY: one stream each for stdin, stdout and stderr, one for terminal sizes, and one for the
//! final Status.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::sync::mpsc;
use xebec_proto::v1::StreamFrame;

use super::channels::{self, Incoming};
use super::exec::{ExecSession, StreamOptions, frame};
use super::outcome::{CommandOutput, command_output};
use super::spdy::{self, Output, Stream, StreamInput};
use super::upgrade::Connection;
use crate::outbound::NodeStream;

/// Time for the client to open its streams, each of which takes a round trip.
const STREAM_OPEN_TIMEOUT: Duration = Duration::from_secs(30);

/// Streams by their type.
type StreamsByType = BTreeMap<String, Stream>;

/// Relays the streams until the command ends or the client disconnects.
pub(super) async fn run(connection: Connection, session: ExecSession) {
    let (reader, writer) = tokio::io::split(connection);
    spdy::run(reader, writer, |streams| relay(streams, session)).await;
}

async fn relay(streams: mpsc::Receiver<Stream>, session: ExecSession) {
    let ExecSession { requested, node, stream: NodeStream { input, output } } = session;
    let Ok(Some(mut streams)) = tokio::time::timeout(STREAM_OPEN_TIMEOUT, wait_for_streams(streams, requested)).await
    else {
        return tracing::debug!("client did not open the streams that it requested");
    };
    let (stdin, sizes) = (streams.remove("stdin"), streams.remove("resize"));
    let feed = async {
        futures::future::join(feed(stdin, &input), resize(sizes, &input)).await;
        // The input is finished; keep waiting for the output.
        std::future::pending::<()>().await;
    };
    let outputs = Outputs {
        stdout: streams.remove("stdout").map(|stream| stream.output),
        stderr: streams.remove("stderr").map(|stream| stream.output),
        status: streams.remove("error").map(|stream| stream.output),
    };
    tokio::select! {
        () = feed => {}
        () = relay_output(output, &node, outputs) => {}
    }
}

/// Waits for every stream that the request announced. Returns `None` if the client disconnects.
async fn wait_for_streams(mut opened: mpsc::Receiver<Stream>, requested: StreamOptions) -> Option<StreamsByType> {
    let expected = [
        ("error", true),
        ("stdin", requested.stdin),
        ("stdout", requested.stdout),
        ("stderr", requested.stderr),
        ("resize", requested.tty),
    ];
    let mut streams = StreamsByType::new();
    while expected.iter().any(|(kind, requested)| *requested && !streams.contains_key(*kind)) {
        let stream = opened.recv().await?;
        let kind = stream.headers.get("streamtype").cloned().unwrap_or_default();
        if expected.iter().any(|(expected, requested)| *requested && *expected == kind) {
            streams.insert(kind, stream);
        } else {
            stream.output.reset().await;
        }
    }
    Some(streams)
}

async fn feed(stdin: Option<Stream>, input: &mpsc::Sender<StreamFrame>) {
    let Some(mut stdin) = stdin else { return };
    while let Some(StreamInput::Data(bytes)) = stdin.input.recv().await {
        if !send(input, Incoming::Stdin(bytes)).await {
            // The command has ended and reads no more, but the client must not be blocked.
            stdin.input.close();
        }
    }
    send(input, Incoming::StdinClosed).await;
}

async fn resize(sizes: Option<Stream>, input: &mpsc::Sender<StreamFrame>) {
    let Some(mut sizes) = sizes else { return };
    while let Some(StreamInput::Data(json)) = sizes.input.recv().await {
        if let Ok(size) = channels::size(&json) {
            send(input, size).await;
        }
    }
}

async fn send(input: &mpsc::Sender<StreamFrame>, incoming: Incoming) -> bool {
    match frame(incoming) {
        Some(frame) => input.send(frame).await.is_ok(),
        None => true,
    }
}

struct Outputs {
    stdout: Option<Output>,
    stderr: Option<Output>,
    status: Option<Output>,
}

async fn relay_output(mut output: mpsc::Receiver<StreamFrame>, node: &str, outputs: Outputs) {
    let status = loop {
        let (to, bytes) = match command_output(output.recv().await, node) {
            CommandOutput::Stdout(bytes) => (&outputs.stdout, bytes),
            CommandOutput::Stderr(bytes) => (&outputs.stderr, bytes),
            CommandOutput::Ended(status) => break status,
        };
        if let Some(to) = to
            && !to.send(bytes).await
        {
            return;
        }
    };
    // The client waits for the output streams to end before it reads the Status.
    for output in [&outputs.stdout, &outputs.stderr].into_iter().flatten() {
        output.finish().await;
    }
    if let Some(to) = &outputs.status {
        to.send(status).await;
        to.finish().await;
    }
}
