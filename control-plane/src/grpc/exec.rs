//! Exec and attach: relays input from the client to the container's node, and output back. Exec ends with an exit code.
//!
//! One task forwards the input. It ends with the client's stream, or when the node's stream is closed. The output is
//! the response stream; dropping it closes the node's stream.

use futures::{Stream, StreamExt};
use serde_json::json;
use tokio::sync::mpsc;
use xebec_apiserver::registry::{ContainerLocation, PodAccess, RequestContext, node_error};
use xebec_model::{Status, Subresource};
use xebec_proto::task;
use xebec_proto::v1::stream_frame::Frame;
use xebec_proto::v1::{
    AttachStream, ExecInput, ExecOpen, ExecOutput, ExecStream, OpenStream, StreamFrame, StreamSize, exec_input,
    exec_output, open_stream,
};

use super::logs::{connection_lost, pod_target};
use super::{ObjectsService, ResponseStream, to_grpc_status};
use crate::agent_sessions::NodeStream;

type InputStream = std::pin::Pin<Box<dyn Stream<Item = Result<ExecInput, tonic::Status>> + Send>>;

impl ObjectsService {
    pub(super) async fn start_exec(
        &self,
        cx: &RequestContext,
        mut inputs: InputStream,
    ) -> Result<ResponseStream<ExecOutput>, Status> {
        let open = read_open_message(cx, &mut inputs).await?;
        if open.command.is_empty() {
            return Err(Status::bad_request("you must specify at least one command for the container"));
        }
        let exec = ExecStream { command: open.command.clone(), stdin: open.stdin, tty: open.tty };
        let (input, outputs) = self.connect(cx, open, Subresource::Exec, open_stream::Kind::Exec(exec)).await?;
        task::spawn(async move { forward_input(inputs, &input).await });
        Ok(outputs)
    }

    /// An attach session lasts as long as the process, even after the client has closed its input.
    pub(super) async fn start_attach(
        &self,
        cx: &RequestContext,
        mut inputs: InputStream,
    ) -> Result<ResponseStream<ExecOutput>, Status> {
        let open = read_open_message(cx, &mut inputs).await?;
        if !open.command.is_empty() {
            return Err(Status::bad_request("attach connects to the running process and takes no command"));
        }
        let attach = AttachStream { stdin: open.stdin, tty: open.tty };
        let (input, outputs) = self.connect(cx, open, Subresource::Attach, open_stream::Kind::Attach(attach)).await?;
        task::spawn(async move {
            forward_input(inputs, &input).await;
            input.closed().await;
        });
        Ok(outputs)
    }

    /// Authorizes the caller and opens the stream on the container's node.
    async fn connect(
        &self,
        cx: &RequestContext,
        open: ExecOpen,
        subresource: Subresource,
        kind: open_stream::Kind,
    ) -> Result<(mpsc::Sender<StreamFrame>, ResponseStream<ExecOutput>), Status> {
        let target = pod_target(&open.namespace, &open.pod, subresource)?;
        let location = self.registry.locate_container(cx, access(&open, subresource), &target, &open.container).await?;
        let node = location.node.clone();
        let NodeStream { input, output } =
            self.streams.open(&node, open_stream_message(open, location, kind), cx.deadline).await?;
        let outputs: ResponseStream<ExecOutput> = Box::pin(futures::stream::unfold(Some((output, node)), next_output));
        Ok((input, outputs))
    }
}

/// Builds the connect options that are passed to admission.
fn access(open: &ExecOpen, subresource: Subresource) -> PodAccess {
    let mut options = json!({"container": open.container, "stdin": open.stdin, "stdout": true, "stderr": !open.tty,
        "tty": open.tty});
    if subresource == Subresource::Attach {
        return PodAccess::Connect("PodAttachOptions", options);
    }
    options["command"] = json!(open.command);
    PodAccess::Connect("PodExecOptions", options)
}

async fn read_open_message(cx: &RequestContext, inputs: &mut InputStream) -> Result<ExecOpen, Status> {
    match tokio::time::timeout_at(cx.deadline, inputs.next()).await {
        Ok(Some(Ok(ExecInput { input: Some(exec_input::Input::Open(open)) }))) => Ok(open),
        _ => Err(Status::bad_request("the first message must specify what to run")),
    }
}

fn open_stream_message(open: ExecOpen, location: ContainerLocation, kind: open_stream::Kind) -> OpenStream {
    OpenStream {
        stream_id: String::new(),
        namespace: open.namespace,
        pod: open.pod,
        pod_uid: location.uid,
        container: location.container,
        kind: Some(kind),
    }
}

/// Forwards input to the node until either side closes.
async fn forward_input(mut inputs: InputStream, to_node: &mpsc::Sender<StreamFrame>) {
    loop {
        let input = tokio::select! {
            input = inputs.next() => input,
            () = to_node.closed() => return,
        };
        let Some(Ok(ExecInput { input: Some(input) })) = input else { return };
        let Some(frame) = frame(input) else { return };
        if to_node.send(StreamFrame { stream_id: String::new(), frame: Some(frame) }).await.is_err() {
            return;
        }
    }
}

/// Returns `None` for `Open`, which is only valid as the first message.
fn frame(input: exec_input::Input) -> Option<Frame> {
    match input {
        exec_input::Input::Open(_) => None,
        exec_input::Input::Stdin(bytes) => Some(Frame::Stdin(bytes)),
        exec_input::Input::StdinClosed(closed) => Some(Frame::StdinClosed(closed)),
        exec_input::Input::Resize(size) => Some(Frame::Resize(StreamSize { width: size.width, height: size.height })),
    }
}

type OutputState = Option<(mpsc::Receiver<StreamFrame>, String)>;

async fn next_output(open: OutputState) -> Option<(Result<ExecOutput, tonic::Status>, OutputState)> {
    let (mut output, node) = open?;
    let wrap = |output| Ok(ExecOutput { output: Some(output) });
    match output.recv().await.and_then(|frame| frame.frame) {
        Some(Frame::Stdout(bytes)) => Some((wrap(exec_output::Output::Stdout(bytes)), Some((output, node)))),
        Some(Frame::Stderr(bytes)) => Some((wrap(exec_output::Output::Stderr(bytes)), Some((output, node)))),
        Some(Frame::ExitCode(code)) => Some((wrap(exec_output::Output::ExitCode(code)), None)),
        Some(Frame::ErrorJson(json)) => Some((Err(to_grpc_status(node_error(&json))), None)),
        Some(_) => None,
        None => Some((Err(connection_lost(&node)), None)),
    }
}
