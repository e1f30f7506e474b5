//! A minimal HTTP server on its own port, for the service proxy's health checks and metrics. It serves one request per
//! connection.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;
use xebec_proto::connection_limit::{ConnectionLimiter, FirstRequest};
use xebec_proto::task;

/// A request and its response are only a few lines each.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Another process may hold the port for a short while longer.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum number of concurrent connections per port.
const MAX_CONNECTIONS: usize = 32;
/// Maximum number of connections from one address, so that a flood from it cannot close a load balancer's health check.
const MAX_CONNECTIONS_PER_ADDRESS: usize = 12;
/// Maximum size of the request headers in bytes.
const MAX_REQUEST_SIZE: usize = 8 << 10;

/// Returns the complete HTTP response for a path.
type Handler = dyn Fn(&str) -> String + Send + Sync;

/// Serves one port until it is dropped.
pub(crate) struct StatusServer(JoinHandle<()>);

impl StatusServer {
    /// Starts the server. If another process has the port, logs a warning that names `server`, and starts once the port
    /// is free.
    pub(crate) fn open(
        server: String,
        address: SocketAddr,
        handler: impl Fn(&str) -> String + Send + Sync + 'static,
    ) -> StatusServer {
        StatusServer(task::spawn(serve(server, address, Arc::new(handler))))
    }
}

impl Drop for StatusServer {
    fn drop(&mut self) {
        self.0.abort();
    }
}

async fn serve(server: String, address: SocketAddr, handler: Arc<Handler>) {
    let listener = listen(&server, address).await;
    let (mut connections, mut recent) =
        (ConnectionLimiter::with_limit(MAX_CONNECTIONS), xebec_node_host::shares::RecentConnections::default());
    loop {
        let Ok((stream, caller)) = listener.accept().await else {
            tokio::time::sleep(RETRY_INTERVAL).await;
            continue;
        };
        let (handler, closed) = (handler.clone(), recent.admit(caller.ip(), MAX_CONNECTIONS_PER_ADDRESS));
        tokio::task::yield_now().await;
        let handle = |first_request: FirstRequest| async move {
            let _open = closed.clone().drop_guard();
            // An error only means that the client is gone.
            drop(
                closed
                    .run_until_cancelled(tokio::time::timeout(
                        REQUEST_TIMEOUT,
                        handle_connection(stream, handler, first_request),
                    ))
                    .await,
            );
        };
        connections.spawn(handle).await;
    }
}

async fn listen(server: &str, address: SocketAddr) -> TcpListener {
    let mut is_logged = false;
    loop {
        match xebec_proto::listen::listen(address) {
            Ok(listener) => return listener,
            Err(error) if !is_logged => {
                tracing::warn!(whose = server, port = address.port(), %error, "failed to listen on the health check or metrics port; retrying");
                is_logged = true;
            }
            Err(_) => {}
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}

async fn handle_connection(
    mut stream: TcpStream,
    respond: Arc<Handler>,
    first_request: FirstRequest,
) -> io::Result<()> {
    let (mut request, mut buffer) = (Vec::<u8>::new(), [0; 1024]);
    while !request.windows(4).any(|end| end == b"\r\n\r\n") {
        let length = stream.read(&mut buffer).await?;
        if length == 0 || request.len() > MAX_REQUEST_SIZE {
            return Ok(());
        }
        request.extend(&buffer[..length]);
    }
    first_request.mark_received();
    let respond = respond(path(&String::from_utf8_lossy(&request)));
    stream.write_all(respond.as_bytes()).await?;
    stream.shutdown().await
}

/// Extracts the path: `/metrics` from `GET /metrics?a=b HTTP/1.1`.
fn path(request: &str) -> &str {
    request.split([' ', '?', '\r']).nth(1).unwrap_or_default()
}

/// Builds a complete response. `headers` are lines that include their line endings.
pub(crate) fn response(status: &str, headers: &str, body: &str) -> String {
    format!("HTTP/1.1 {status}\r\n{headers}Content-Length: {}\r\nConnection: close\r\n\r\n{body}", body.len())
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    #[test]
    fn path_is_parsed_from_the_request_line() {
        for request in
            ["GET /metrics HTTP/1.1\r\nHost: n\r\n\r\n", "GET /metrics?a=b HTTP/1.1\r\n\r\n", "GET /metrics\r\n\r\n"]
        {
            assert_eq!(path(request), "/metrics", "{request}");
        }
    }

    #[tokio::test]
    async fn server_waits_until_its_port_is_free() {
        let other = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let address = other.local_addr().unwrap();
        let (listener, ()) = tokio::join!(listen("the test", address), async move { drop(other) });
        assert_eq!(listener.local_addr().unwrap(), address);
    }
}
