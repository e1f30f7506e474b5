//! Port forwarding: relays one connection into a pod's network until either side closes.

use futures::{Stream, StreamExt};
use serde_json::json;
use tokio::sync::mpsc;
use xebec_apiserver::registry::{PodAccess, RequestContext, node_error};
use xebec_model::{Status, Subresource};
use xebec_proto::task;
use xebec_proto::v1::stream_frame::Frame;
use xebec_proto::v1::{
    OpenStream, PortForwardInput, PortForwardOpen, PortForwardOutput, PortForwardStream, StreamFrame, open_stream,
    port_forward_input,
};

use super::logs::{connection_lost, pod_target};
use super::{ObjectsService, ResponseStream, to_grpc_status};
use crate::agent_sessions::NodeStream;

type InputStream = std::pin::Pin<Box<dyn Stream<Item = Result<PortForwardInput, tonic::Status>> + Send>>;

impl ObjectsService {
    pub(super) async fn start_port_forward(
        &self,
        cx: &RequestContext,
        mut inputs: InputStream,
    ) -> Result<ResponseStream<PortForwardOutput>, Status> {
        let first = tokio::time::timeout_at(cx.deadline, inputs.next()).await;
        let Ok(Some(Ok(PortForwardInput { input: Some(port_forward_input::Input::Open(open)) }))) = first else {
            return Err(Status::bad_request("the first message must specify the port"));
        };
        if !(1..=u32::from(u16::MAX)).contains(&open.port) {
            return Err(Status::bad_request(format!("{} is not a valid port", open.port)));
        }
        let target = pod_target(&open.namespace, &open.pod, Subresource::PortForward)?;
        let access = PodAccess::Connect("PodPortForwardOptions", json!({"ports": [open.port]}));
        let location = self.registry.locate_pod(cx, access, &target).await?;
        let stream = self.streams.open(&location.node, open_stream_message(open, location.uid), cx.deadline).await?;
        let NodeStream { input, output } = stream;
        task::spawn(forward_input(inputs, input));
        Ok(Box::pin(futures::stream::unfold(Some((output, location.node)), next_output)))
    }
}

fn open_stream_message(open: PortForwardOpen, pod_uid: String) -> OpenStream {
    OpenStream {
        namespace: open.namespace,
        pod: open.pod,
        pod_uid,
        kind: Some(open_stream::Kind::PortForward(PortForwardStream { port: open.port })),
        ..OpenStream::default()
    }
}

/// Forwards input to the node until either side closes.
async fn forward_input(mut inputs: InputStream, to_node: mpsc::Sender<StreamFrame>) {
    loop {
        let input = tokio::select! {
            input = inputs.next() => input,
            () = to_node.closed() => return,
        };
        let frame = match input {
            Some(Ok(PortForwardInput { input: Some(port_forward_input::Input::Data(bytes)) })) => Frame::Stdin(bytes),
            Some(Ok(PortForwardInput { input: Some(port_forward_input::Input::Closed(_)) })) => {
                Frame::StdinClosed(true)
            }
            _ => return,
        };
        if to_node.send(StreamFrame { stream_id: String::new(), frame: Some(frame) }).await.is_err() {
            return;
        }
    }
}

type OutputState = Option<(mpsc::Receiver<StreamFrame>, String)>;

async fn next_output(open: OutputState) -> Option<(Result<PortForwardOutput, tonic::Status>, OutputState)> {
    let (mut output, node) = open?;
    match output.recv().await.and_then(|frame| frame.frame) {
        Some(Frame::Stdout(data)) => Some((Ok(PortForwardOutput { data }), Some((output, node)))),
        Some(Frame::ErrorJson(json)) => Some((Err(to_grpc_status(node_error(&json))), None)),
        Some(_) => None,
        None => Some((Err(connection_lost(&node)), None)),
    }
}
