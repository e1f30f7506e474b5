//! Dedicated threads for the connections from nodes.
//!
//! A heartbeat must not wait behind user requests, however many there are and however long one of them blocks a thread.
//! So a connection that presents a node certificate moves to these threads. A joining node has no certificate yet, and
//! needs no heartbeats.
//!
//! ```text
//!  accept ── TLS ──┬── others ──► request threads ◄─────────────┐ a node's other requests
//!                  └── a node ──► node threads: its session, ───┘
//!                                 streams requested from it
//! ```

use std::future::pending;
use std::io;
use std::os::fd::AsFd;
use std::panic::resume_unwind;
use std::thread::available_parallelism;

use axum::body::Body;
use axum::http::{Request, Response};
use futures::future::BoxFuture;
use tokio::net::TcpStream;
use tokio::runtime::Handle;
use tokio_rustls::server::TlsStream;
use tokio_util::task::AbortOnDropHandle;
use xebec_store::environment::PriorityRuntime;

use crate::server::error::ServerError;
use crate::server::request_handler::RequestHandler;

/// The path prefix of the requests that are served on the node threads.
const SESSION_PATH_PREFIX: &str = "/xebec.v1.Nodes/";
/// One thread may be blocked by a large message, such as a node's full state.
const MIN_THREADS: usize = 2;
/// Enough to send each change to thousands of nodes. These threads take priority over others, which need CPU time too.
const MAX_THREADS: usize = 8;

/// The runtime that serves node connections. Its threads stop when it is dropped.
pub(in crate::server) struct NodeThreads(PriorityRuntime);

impl NodeThreads {
    /// Starts one thread per two CPUs, within the limits.
    pub(in crate::server) fn start() -> Result<Self, ServerError> {
        let processors = available_parallelism().map_or(1, usize::from);
        let started = PriorityRuntime::start("xebec-nodes", (processors / 2).clamp(MIN_THREADS, MAX_THREADS));
        started.map(Self).map_err(|source| ServerError::Threads { source })
    }

    /// Serves a connection on the node threads, and returns when it has ended.
    pub(in crate::server) async fn serve(&self, serving: BoxFuture<'static, ()>) {
        if let Err(error) = self.0.spawn(serving).await {
            tracing::warn!(%error, "node connection task failed");
        }
    }
}

/// Registers the socket with the current runtime's reactor. The runtime that accepted it may be overloaded and report
/// readiness late.
pub(in crate::server) fn move_to_current_runtime(stream: &mut TlsStream<TcpStream>) -> io::Result<()> {
    let (tcp, _) = stream.get_mut();
    let duplicate = tcp.as_fd().try_clone_to_owned()?;
    *tcp = TcpStream::from_std(duplicate.into())?;
    Ok(())
}

/// Serves a node's request: its session on the current thread, everything else on the request threads.
pub(in crate::server) async fn respond(
    handler: RequestHandler,
    request: Request<Body>,
    requests: &Handle,
) -> Response<Body> {
    if request.uri().path().starts_with(SESSION_PATH_PREFIX) {
        return handler.handle(request).await;
    }
    let task = requests.spawn(async move { handler.handle(request).await });
    match AbortOnDropHandle::new(task).await {
        Ok(response) => response,
        Err(error) if error.is_panic() => resume_unwind(error.into_panic()),
        // The runtime is shutting down, and this task with it.
        Err(_) => pending().await,
    }
}
