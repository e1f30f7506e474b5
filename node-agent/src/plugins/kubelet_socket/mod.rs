//! Serves gRPC on the Unix sockets at which plugins and other clients expect a kubelet.
//!
//! Go clients send the socket's path as the `:authority` of their requests. That is not a valid authority, and the
//! HTTP/2 server here rejects it, so it is rewritten in each incoming request.
//!
//! ```text
//! client ◀─ socket ─▶ authority::copy ─ pipe ─▶ gRPC server
//!        ◀──────────────────────────── pipe ──
//! ```

mod authority;

use std::fs::DirBuilder;
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt, FileTypeExt};
use std::os::unix::net::UnixStream as BlockingStream;
use std::path::Path;

use futures::{TryStreamExt, stream};
use rustix::net::{Shutdown, shutdown};
use tokio::io::{AsyncWriteExt, DuplexStream, duplex, split};
use tokio::net::{UnixListener, UnixStream};
use tokio_util::sync::CancellationToken;
use tonic::transport::server::Router;
use xebec_proto::causes::chain;
use xebec_proto::task;

/// The directory of the PodResources socket, under the kubelet directory.
pub(crate) const POD_RESOURCES_DIR: &str = "pod-resources";

/// The socket name that clients look for in a directory.
const SOCKET_NAME: &str = "kubelet.sock";
/// The size of HTTP/2's initial flow-control window.
const PIPE_SIZE: usize = 64 << 10;

/// Serves on the socket in this directory until the agent stops.
pub(crate) async fn serve(directory: &Path, router: Router, stop: CancellationToken) {
    let path = directory.display();
    match listen(directory).await {
        Ok(listener) => {
            if let Err(error) = serve_until_stopped(&listener, router, stop).await {
                tracing::error!(%path, error = chain(&error), "the server on the kubelet socket failed");
            }
        }
        Err(error) => tracing::warn!(%path, %error, "failed to listen on the kubelet socket"),
    }
}

async fn serve_until_stopped(listener: &UnixListener, router: Router, stop: CancellationToken) -> io::Result<()> {
    let accepted = stream::poll_fn(|cx| listener.poll_accept(cx).map(Some));
    let clients = accepted.map_ok(|(client, _)| with_valid_authority(client));
    let served = stop.run_until_cancelled(router.serve_with_incoming(clients)).await;
    // Closing is not enough: a child process holds a copy until its exec, and would pass for another kubelet.
    shutdown(listener, Shutdown::Both)?;
    served.unwrap_or(Ok(())).map_err(io::Error::other)
}

/// Listens on the socket, replacing one left by a previous agent. Creates the directory if needed.
async fn listen(directory: &Path) -> io::Result<UnixListener> {
    let path = directory.join(SOCKET_NAME);
    if UnixStream::connect(&path).await.is_ok() {
        return Err(io::Error::new(ErrorKind::AddrInUse, "the socket is in use by another kubelet"));
    }
    DirBuilder::new().recursive(true).mode(0o750).create(directory)?;
    remove_sockets(directory)?;
    UnixListener::bind(path)
}

/// Removes the sockets that a previous agent left in a directory, and then the directory if it is empty. Blocking.
pub(crate) fn clear(directory: &Path) -> io::Result<()> {
    if BlockingStream::connect(directory.join(SOCKET_NAME)).is_ok() {
        tracing::info!(path = %directory.display(), "not removing the directory; another kubelet is using it");
        return Ok(());
    }
    remove_sockets(directory)?;
    // The directory may contain other files.
    drop(std::fs::remove_dir(directory));
    Ok(())
}

/// Removes all sockets in the directory. Plugins that listen there take this as the signal to register again.
fn remove_sockets(directory: &Path) -> io::Result<()> {
    let entries = match std::fs::read_dir(directory) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        entries => entries?,
    };
    for entry in entries {
        let entry = entry?;
        if entry.file_type()?.is_socket() {
            std::fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

/// Proxies a client connection, rewriting its authority, and returns the server's end. It stays open as long as both
/// ends do.
fn with_valid_authority(client: UnixStream) -> DuplexStream {
    let (pipe, server) = duplex(PIPE_SIZE);
    task::spawn(async move {
        let (mut from_client, mut to_client) = client.into_split();
        let (mut from_server, mut to_server) = split(pipe);
        let requests = async {
            if let Err(error) = authority::copy(&mut from_client, &mut to_server).await {
                tracing::debug!(%error, "kubelet socket client connection failed");
            }
            // The server answers the pending requests and then closes the connection.
            drop(to_server.shutdown().await);
            std::future::pending::<()>().await;
        };
        tokio::select! {
            _ = tokio::io::copy(&mut from_server, &mut to_client) => {}
            () = requests => {}
        }
    });
    server
}

#[cfg(test)]
mod tests {
    use tonic::service::Routes;
    use tonic::transport::Server;

    use super::*;

    #[tokio::test]
    async fn stopped_socket_is_removed_although_a_descriptor_is_still_open() {
        let root = tempfile::tempdir().unwrap();
        let directory = root.path().join("device-plugins");
        let listener = listen(&directory).await.unwrap();
        let stop = CancellationToken::new();
        stop.cancel();
        serve_until_stopped(&listener, Server::builder().add_routes(Routes::default()), stop).await.unwrap();
        clear(&directory).unwrap();
        assert!(!directory.exists());
    }
}
