//! Converts a command's result to the Status that clients read from the error channel.

use bytes::Bytes;
use serde_json::{Value, json};
use xebec_model::Status;
use xebec_proto::v1::StreamFrame;
use xebec_proto::v1::stream_frame::Frame;

use crate::registry::node_error;

/// A node's output for the client.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum CommandOutput {
    Stdout(Bytes),
    Stderr(Bytes),
    /// The final Status.
    Ended(Bytes),
}

/// Interprets a frame from the node. A stream that ends without a final frame means that the node disconnected.
pub(super) fn command_output(frame: Option<StreamFrame>, node: &str) -> CommandOutput {
    match frame.and_then(|frame| frame.frame) {
        Some(Frame::Stdout(bytes)) => CommandOutput::Stdout(bytes),
        Some(Frame::Stderr(bytes)) => CommandOutput::Stderr(bytes),
        Some(Frame::ExitCode(code)) => CommandOutput::Ended(exit(code)),
        Some(Frame::End(_)) => CommandOutput::Ended(exit(0)),
        Some(Frame::ErrorJson(json)) => CommandOutput::Ended(encode_status(&node_error(&json))),
        _ => CommandOutput::Ended(encode_status(&Status::service_unavailable(format!(
            "the connection to node {node} was lost"
        )))),
    }
}

/// Returns the message of a Status, or `None` on success.
pub(super) fn failure_message(status: &[u8]) -> Option<Bytes> {
    let status: Value = serde_json::from_slice(status).ok()?;
    let message = status["message"].as_str().filter(|_| status["status"] != "Success")?;
    Some(Bytes::from(message.to_owned()))
}

fn encode_status(status: &Status) -> Bytes {
    Bytes::from(status.to_json().to_string())
}

fn exit(code: i32) -> Bytes {
    let status = match code {
        0 => json!({"metadata": {}, "status": "Success"}),
        code => json!({
            "metadata": {}, "status": "Failure", "reason": "NonZeroExitCode",
            "message": format!("command terminated with exit code {code}"),
            "details": {"causes": [{"reason": "ExitCode", "message": code.to_string()}]},
        }),
    };
    Bytes::from(status.to_string())
}
