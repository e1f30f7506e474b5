//! Streams container logs from the node.

use xebec_apiserver::registry::{PodAccess, RequestContext, Target, node_error};
use xebec_kinds::kinds::POD;
use xebec_model::{Status, Subresource};
use xebec_proto::v1::stream_frame::Frame;
use xebec_proto::v1::{LogChunk, LogStream, LogsRequest, OpenStream, open_stream};

use super::{ObjectsService, ResponseStream, to_grpc_status};
use crate::agent_sessions::NodeStream;

/// Builds the target for a streaming subresource of a pod.
pub(super) fn pod_target(namespace: &str, name: &str, subresource: Subresource) -> Result<Target, Status> {
    if namespace.is_empty() || name.is_empty() {
        return Err(Status::bad_request("the request must name a pod and its namespace"));
    }
    Ok(Target::new(&POD, Some(namespace), name).subresource(subresource))
}

/// The error for a stream that ends without a final frame, which means that the node disconnected.
pub(super) fn connection_lost(node: &str) -> tonic::Status {
    to_grpc_status(Status::service_unavailable(format!("the connection to node {node} was lost")))
}

impl ObjectsService {
    pub(super) async fn log_chunks(
        &self,
        cx: &RequestContext,
        request: &LogsRequest,
    ) -> Result<ResponseStream<LogChunk>, Status> {
        let target = pod_target(&request.namespace, &request.pod, Subresource::Log)?;
        let location = self.registry.locate_container(cx, PodAccess::Read, &target, &request.container).await?;
        let open = OpenStream {
            stream_id: String::new(),
            namespace: request.namespace.clone(),
            pod: request.pod.clone(),
            pod_uid: location.uid,
            container: location.container,
            kind: Some(open_stream::Kind::Logs(log_options(request))),
        };
        let stream = self.streams.open(&location.node, open, cx.deadline).await?;
        Ok(Box::pin(futures::stream::unfold(Some((stream, location.node)), next_chunk)))
    }
}

fn log_options(request: &LogsRequest) -> LogStream {
    LogStream {
        follow: request.follow,
        previous: request.previous,
        timestamps: request.timestamps,
        tail_lines: request.tail_lines,
        since_seconds: request.since_seconds,
        since_ms: request.since_ms,
        limit_bytes: request.limit_bytes,
    }
}

type OutputState = Option<(NodeStream, String)>;

async fn next_chunk(open: OutputState) -> Option<(Result<LogChunk, tonic::Status>, OutputState)> {
    let (mut stream, node) = open?;
    match stream.output.recv().await.and_then(|frame| frame.frame) {
        Some(Frame::Stdout(data) | Frame::Stderr(data)) => Some((Ok(LogChunk { data }), Some((stream, node)))),
        Some(Frame::ErrorJson(json)) => Some((Err(to_grpc_status(node_error(&json))), None)),
        Some(_) => None,
        None => Some((Err(connection_lost(&node)), None)),
    }
}
