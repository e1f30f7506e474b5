//! `run/NAMESPACE/POD/CONTAINER?cmd=…`: runs a command in a container on the node and returns all its output.

use axum::response::Response;
use serde_json::json;
use tokio::sync::mpsc;
use xebec_kinds::kinds;
use xebec_model::{Status, Subresource};
use xebec_proto::v1::stream_frame::Frame;
use xebec_proto::v1::{ExecStream, OpenStream, StreamFrame, open_stream};

use crate::outbound::NodeStream;
use crate::registry::{PodAccess, RequestContext, Target, node_error};
use crate::rest::{RestState, respond};

/// Maximum output, which is buffered until the command succeeds. Use `pods/NAME/exec` for more.
const MAX_OUTPUT_BYTES: usize = 1 << 20;

/// The caller must also be allowed to exec into the pod.
pub(super) async fn serve(
    state: &RestState,
    cx: &RequestContext,
    node: &str,
    path: &str,
    command: &str,
) -> Result<Response, Status> {
    let parts: Vec<&str> = path.split('/').collect();
    let &[namespace, pod, container] = parts.as_slice() else {
        return Err(Status::bad_request("the path must be run/NAMESPACE/POD/CONTAINER"));
    };
    let command: Vec<String> = command.split(' ').filter(|word| !word.is_empty()).map(str::to_owned).collect();
    if command.is_empty() {
        return Err(Status::bad_request("cmd: a command is required, as in ?cmd=ls%20-l"));
    }
    let target = Target::new(&kinds::POD, Some(namespace), pod).subresource(Subresource::Exec);
    let options = json!({"container": container, "command": command, "stdout": true, "stderr": true});
    let access = PodAccess::Connect("PodExecOptions", options);
    let found = state.registry.locate_container(cx, access, &target, container).await?;
    if found.node != node {
        return Err(Status::not_found(&kinds::POD, pod));
    }
    let open = OpenStream {
        stream_id: String::new(),
        namespace: namespace.to_owned(),
        pod: pod.to_owned(),
        pod_uid: found.uid,
        container: found.container,
        kind: Some(open_stream::Kind::Exec(ExecStream { command, stdin: false, tty: false })),
    };
    let NodeStream { input, output } = state.streams.open(node, open, cx.deadline).await?;
    let stdin_closed = StreamFrame { stream_id: String::new(), frame: Some(Frame::StdinClosed(true)) };
    // If the send fails, the node has closed the stream and reports the reason in the output.
    input.send(stdin_closed).await.ok();
    let collected = tokio::time::timeout_at(cx.deadline, collect_output(output)).await;
    let collected = collected.map_err(|_| Status::unreachable("timed out waiting for the command"))??;
    Ok(respond::bytes_as("text/plain; charset=utf-8", collected.into()))
}

/// Collects the output of a command, which must exit with 0.
async fn collect_output(mut output: mpsc::Receiver<StreamFrame>) -> Result<Vec<u8>, Status> {
    let mut text = Vec::new();
    while let Some(frame) = output.recv().await.and_then(|frame| frame.frame) {
        match frame {
            Frame::Stdout(bytes) | Frame::Stderr(bytes) => text.extend_from_slice(&bytes),
            Frame::ExitCode(0) => return Ok(text),
            Frame::ExitCode(code) => {
                let text = String::from_utf8_lossy(&text);
                return Err(Status::internal(format!("the command terminated with exit code {code}: {text}")));
            }
            Frame::ErrorJson(json) => return Err(node_error(&json)),
            _ => {}
        }
        if text.len() > MAX_OUTPUT_BYTES {
            return Err(Status::bad_request("the command's output exceeds 1 MiB: use pods/NAME/exec instead"));
        }
    }
    Err(Status::unreachable("the node closed the stream before the command finished"))
}
