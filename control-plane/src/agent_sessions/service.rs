//! The gRPC service that node agents call. It authenticates the caller and leaves the rest to the session.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};
use xebec_apiserver::authn::User;
use xebec_proto::task;
use xebec_proto::v1::node_up::Message;
use xebec_proto::v1::nodes_server::Nodes;
use xebec_proto::v1::{FindImageRequest, FindImageResponse, Hello, NodeUp, StreamFrame};

use super::caller::Caller;
use super::hub::HubState;
use super::outbox::{self, OutgoingStream};
use super::session::Session;
use super::streams::AgentEnd;

/// How long a newly connected agent has to send its first message.
const FIRST_MESSAGE_TIMEOUT: Duration = Duration::from_secs(5);

/// Serves [`Nodes`]. A caller can act only as the node named in its certificate.
pub struct NodesService {
    shared: Arc<HubState>,
}

impl NodesService {
    pub(super) fn new(shared: Arc<HubState>) -> NodesService {
        NodesService { shared }
    }
}

#[tonic::async_trait]
impl Nodes for NodesService {
    type SessionStream = OutgoingStream;
    type StreamStream = FramesDown;

    async fn session(&self, request: Request<Streaming<NodeUp>>) -> Result<Response<OutgoingStream>, Status> {
        let caller = Caller::of(node_user(&request)?, &request);
        let mut inbound = request.into_inner();
        let hello = read_hello(first(&mut inbound).await?, &caller.user)?;
        caller.check_unique(&self.shared, &hello.node_name).await?;
        let (outbox, stream) = outbox::channel();
        let session = Session::start(self.shared.clone(), caller, hello, outbox)?;
        task::spawn(session.run(inbound));
        Ok(Response::new(stream))
    }

    async fn stream(&self, request: Request<Streaming<StreamFrame>>) -> Result<Response<FramesDown>, Status> {
        let user = node_user(&request)?;
        let mut inbound = request.into_inner();
        let frame = first(&mut inbound).await?;
        let pending = user.node_name().and_then(|node| self.shared.pending_streams.accept(node, &frame.stream_id));
        let AgentEnd { down, up } =
            pending.ok_or_else(|| Status::not_found("no stream with this id was requested from this node"))?;
        self.shared.request_runtime.spawn(pump(inbound, up));
        Ok(Response::new(Box::pin(ReceiverStream::new(down).map(Ok))))
    }

    async fn find_image(&self, request: Request<FindImageRequest>) -> Result<Response<FindImageResponse>, Status> {
        let user = node_user(&request)?;
        let node = user.node_name().unwrap_or_default();
        Ok(Response::new(self.shared.images.find(&request.get_ref().name, node, Instant::now())))
    }
}

/// Frames sent to the agent.
type FramesDown = std::pin::Pin<Box<dyn futures::Stream<Item = Result<StreamFrame, Status>> + Send>>;

/// The caller, if it is a node.
fn node_user<T>(request: &Request<T>) -> Result<Arc<User>, Status> {
    let user = request.extensions().get::<Arc<User>>().cloned();
    let user = user.ok_or_else(|| Status::unauthenticated("a client certificate is required"))?;
    match user.node_name() {
        Some(_) => Ok(user),
        None => Err(Status::permission_denied(format!("{} is not a node agent", user.name))),
    }
}

async fn first<T>(inbound: &mut Streaming<T>) -> Result<T, Status> {
    let message = tokio::time::timeout(FIRST_MESSAGE_TIMEOUT, inbound.message()).await;
    let message = message.map_err(|_| Status::deadline_exceeded("timed out waiting for the first message"))??;
    message.ok_or_else(|| Status::invalid_argument("the first message is missing"))
}

fn read_hello(first: NodeUp, user: &User) -> Result<Hello, Status> {
    let Some(Message::Hello(hello)) = first.message else {
        return Err(Status::invalid_argument("the first message of a session must be Hello"));
    };
    if user.node_name() != Some(hello.node_name.as_str()) {
        return Err(Status::permission_denied(format!("{} cannot act as node {}", user.name, hello.node_name)));
    }
    Ok(hello)
}

/// Forwards frames from the agent to the client, with backpressure.
async fn pump(mut inbound: Streaming<StreamFrame>, up: tokio::sync::mpsc::Sender<StreamFrame>) {
    loop {
        let frame = tokio::select! {
            frame = inbound.message() => frame,
            () = up.closed() => return,
        };
        let Ok(Some(frame)) = frame else { return };
        if up.send(frame).await.is_err() {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hello(node: &str) -> NodeUp {
        NodeUp { message: Some(Message::Hello(Hello { node_name: node.into(), ..Default::default() })) }
    }

    #[test]
    fn hello_must_name_the_authenticated_node() {
        let user = User::node("n1");
        assert!(read_hello(hello("n1"), &user).is_ok());
        assert_eq!(read_hello(hello("n2"), &user).unwrap_err().code(), tonic::Code::PermissionDenied);
        assert_eq!(read_hello(NodeUp::default(), &user).unwrap_err().code(), tonic::Code::InvalidArgument);
    }

    #[test]
    fn only_nodes_have_sessions() {
        let mut request = Request::new(());
        assert_eq!(node_user(&request).unwrap_err().code(), tonic::Code::Unauthenticated);
        request.extensions_mut().insert(Arc::new(User::scheduler()));
        assert_eq!(node_user(&request).unwrap_err().code(), tonic::Code::PermissionDenied);
        request.extensions_mut().insert(Arc::new(User::node("n1")));
        assert!(node_user(&request).is_ok());
    }
}
