//! exec and attach over the channels of a WebSocket.

use bytes::Bytes;
use futures::Stream;
use tokio::sync::mpsc;
use xebec_proto::v1::StreamFrame;

use super::channels::{self, ChannelError, Version};
use super::coding::MessageEncoding;
use super::exec::{ExecSession, StreamOptions, frame};
use super::outcome::{CommandOutput, command_output, failure_message};
use super::upgrade::Connection;
use super::websocket;
use crate::outbound::NodeStream;

/// Relays the streams until the command ends or the client disconnects.
pub(super) async fn run(connection: Connection, version: Version, coding: MessageEncoding, session: ExecSession) {
    let ExecSession { requested, node, stream: NodeStream { input, output } } = session;
    let incoming = ToCommand { version, input };
    websocket::run(connection, coding, incoming, from_command(output, node, requested, version)).await;
}

struct ToCommand {
    version: Version,
    input: mpsc::Sender<StreamFrame>,
}

impl websocket::Incoming for ToCommand {
    async fn handle(&mut self, message: Bytes) -> Result<(), ChannelError> {
        if let Some(frame) = frame(channels::read(self.version, message)?) {
            // A command that has ended reads no more, but its output is still in flight.
            self.input.send(frame).await.ok();
        }
        Ok(())
    }
}

/// Returns the final status message. In v1 it is plain text, and is omitted on success.
fn status_message(version: Version, status: &Bytes) -> Option<Bytes> {
    let last = if version == Version::V1 { failure_message(status)? } else { status.clone() };
    Some(channels::write(channels::STATUS, &last))
}

fn from_command(
    output: mpsc::Receiver<StreamFrame>,
    node: String,
    requested: StreamOptions,
    version: Version,
) -> impl Stream<Item = Bytes> + Send {
    futures::stream::unfold(Some((output, node)), move |open| async move {
        let (mut output, node) = open?;
        loop {
            let message = match command_output(output.recv().await, &node) {
                CommandOutput::Stdout(bytes) if requested.stdout => channels::write(channels::STDOUT, &bytes),
                CommandOutput::Stderr(bytes) if requested.stderr => channels::write(channels::STDERR, &bytes),
                CommandOutput::Stdout(_) | CommandOutput::Stderr(_) => continue,
                CommandOutput::Ended(status) => return Some((status_message(version, &status)?, None)),
            };
            return Some((message, Some((output, node))));
        }
    })
}
