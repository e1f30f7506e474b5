//! Streams into pods: logs, exec, attach and port forwarding.
//!
//! A master requests a stream, and the agent dials back. A stream ends with its client: its task then stops reading,
//! kills its command, and closes its connection.

mod attach;
mod exec;
mod logs;
mod port_forward;

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;
use xebec_model::status::Status;
use xebec_node_client::{StreamConnection, StreamDialer};
use xebec_node_host::layout::Layout;
use xebec_node_host::shares::FairLimiter;
use xebec_proto::causes::chain;
use xebec_proto::task;
use xebec_proto::v1::open_stream::Kind;
use xebec_proto::v1::{OpenStream, StreamFrame, stream_frame::Frame};

use crate::containerd::Runtime;
use crate::logs::LogStore;
use crate::pods::{PodView, Pods};

/// Maximum number of concurrent streams, since each holds pipes and memory. It allows several for each pod of a full
/// node, and is less than the connection to a master can carry.
const MAX_STREAMS: usize = 768;
/// Maximum number of streams into one pod. One namespace gets at most half of the total.
const MAX_STREAMS_PER_POD: usize = 256;
/// A client that accepts no frame for this long counts as disconnected.
const SEND_TIMEOUT: Duration = Duration::from_secs(60);

/// Serves streams into pods.
#[derive(Clone)]
pub struct Streams {
    containers: Containers,
    pods: Pods,
    by_namespace: FairLimiter<String>,
    by_pod: FairLimiter<String>,
}

/// Gives access to containers' processes, output and files.
#[derive(Clone)]
struct Containers {
    runtime: Arc<dyn Runtime>,
    logs: LogStore,
    layout: Layout,
}

/// The client has disconnected.
#[derive(Debug)]
pub(crate) struct ClientDisconnected;

/// The sending half of a stream.
pub(crate) struct StreamClient(mpsc::Sender<StreamFrame>);

impl StreamClient {
    /// Sends a frame. Fails if the client has disconnected.
    pub(crate) async fn send(&self, frame: Frame) -> Result<(), ClientDisconnected> {
        let frame = StreamFrame { stream_id: String::new(), frame: Some(frame) };
        self.0.send_timeout(frame, SEND_TIMEOUT).await.map_err(|_| ClientDisconnected)
    }

    /// Ends the stream with an error.
    pub(crate) async fn fail(&self, status: &Status) -> Result<(), ClientDisconnected> {
        self.send(Frame::ErrorJson(status.to_json().to_string().into())).await
    }

    /// Waits until the client disconnects.
    pub(crate) async fn disconnected(&self) {
        self.0.closed().await;
    }
}

impl Streams {
    pub fn from_parts(runtime: Arc<dyn Runtime>, logs: LogStore, layout: Layout, pods: Pods) -> Streams {
        Streams {
            containers: Containers { runtime, logs, layout },
            pods,
            by_namespace: FairLimiter::new(MAX_STREAMS, MAX_STREAMS),
            by_pod: FairLimiter::new(MAX_STREAMS, MAX_STREAMS_PER_POD),
        }
    }

    /// Serves one stream on its own task.
    pub fn serve(&self, open: OpenStream, dialer: StreamDialer) {
        let this = self.clone();
        task::spawn(async move {
            match dialer.dial().await {
                Ok(connection) => this.serve_on(open, connection).await,
                Err(error) => tracing::warn!(error = chain(&error), "failed to open stream"),
            }
        });
    }

    /// Serves a stream on a connection.
    pub async fn serve_on(&self, open: OpenStream, connection: StreamConnection) {
        let client = StreamClient(connection.output);
        let served =
            match self.by_namespace.try_take(open.namespace.clone()).zip(self.by_pod.try_take(open.pod_uid.clone())) {
                Some(_slots) => self.serve_kind(&open, &client, connection.input).await,
                None => {
                    client
                        .fail(&Status::too_many_requests(
                            "too many streams are open on this node for this pod or its namespace",
                            1,
                        ))
                        .await
                }
            };
        if let Err(ClientDisconnected) = served {
            tracing::debug!(pod = open.pod, "stream client disconnected");
        }
    }

    async fn serve_kind(
        &self,
        open: &OpenStream,
        client: &StreamClient,
        input: mpsc::Receiver<StreamFrame>,
    ) -> Result<(), ClientDisconnected> {
        let Some(view) = self.pods.view(&open.pod_uid) else {
            let pods = xebec_model::kinds::find_kind("", "v1", "Pod").expect("pods are in the kind table");
            return client.fail(&Status::not_found(pods, &open.pod)).await;
        };
        match &open.kind {
            Some(Kind::PortForward(request)) => {
                return port_forward::serve(&self.containers, &view, request, client, input).await;
            }
            Some(Kind::Dial(request)) => {
                return port_forward::dial(&self.containers, &view, request, client, input).await;
            }
            _ => {}
        }
        let Some(container) = container(&view, &open.container) else {
            let message = format!("container {} is not valid for pod {}", open.container, open.pod);
            return client.fail(&Status::bad_request(message)).await;
        };
        match &open.kind {
            Some(Kind::Logs(request)) => logs::serve(&self.containers, &view, &container, request, client).await,
            Some(Kind::Exec(request)) => exec::serve(&self.containers, &view, &container, request, client, input).await,
            Some(Kind::Attach(request)) => {
                attach::serve(&self.containers, &view, &container, request, client, input).await
            }
            Some(Kind::PortForward(_) | Kind::Dial(_)) | None => {
                client.fail(&Status::bad_request("the stream has no kind")).await
            }
        }
    }
}

/// Returns the named container, or the pod's first if the name is empty.
fn container(view: &PodView, name: &str) -> Option<String> {
    let desired = view.desired.borrow();
    let spec = desired.spec();
    if name.is_empty() {
        return spec.containers.first().map(|container| container.name.clone());
    }
    xebec_node_plan::pod_spec::lookup::container_of(spec, name).map(|container| container.name.clone())
}
