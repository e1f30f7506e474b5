//! The interface for streams to nodes, through which a master reaches containers and pods.

use async_trait::async_trait;
use tokio::sync::mpsc;
use tokio::time::Instant;
use xebec_model::Status;
use xebec_proto::v1::{OpenStream, StreamFrame};

/// An open stream to a node. Dropping either half ends it.
#[derive(Debug)]
pub struct NodeStream {
    /// To the node: stdin, its end, and terminal sizes.
    pub input: mpsc::Sender<StreamFrame>,
    /// From the node: output, then an exit code, an error or an end marker. `None` without one of these means that the
    /// node disconnected.
    pub output: mpsc::Receiver<StreamFrame>,
}

/// Opens streams to nodes.
#[async_trait]
pub trait NodeStreams: Send + Sync {
    /// Requests a stream from the node and waits until it is open, at most until `deadline`. The implementation assigns
    /// the stream's id.
    async fn open(&self, node: &str, open: OpenStream, deadline: Instant) -> Result<NodeStream, Status>;
}

/// Parses the error Status that a node sent instead of output.
pub fn node_error(json: &[u8]) -> Status {
    let parsed = serde_json::from_slice(json).ok().as_ref().and_then(Status::from_json);
    parsed.unwrap_or_else(|| Status::internal("the node failed without reporting a reason"))
}
