//! gRPC clients for Unix sockets on the node.

use std::io;
use std::path::{Path, PathBuf};

use http::Uri;
use hyper_util::rt::TokioIo;
use tokio::net::UnixStream;
use tonic::transport::{Channel, Endpoint};
use tower::Service;

/// Returns a connector that connects to the socket, regardless of the URI.
pub(crate) fn connector(
    socket: PathBuf,
) -> impl Service<Uri, Response = TokioIo<UnixStream>, Error = io::Error, Future: Send> + Send + 'static {
    tower::service_fn(move |_: Uri| {
        let socket = socket.clone();
        async move { UnixStream::connect(socket).await.map(TokioIo::new) }
    })
}

/// Returns a channel to the socket that connects on first use.
pub(crate) fn channel(socket: &Path) -> Channel {
    // The name is never resolved.
    Endpoint::from_static("http://localhost").connect_with_connector_lazy(connector(socket.to_owned()))
}
