//! Serves the proxy's status port: `/ready`, `/metrics` for Prometheus, and `/endpoints/REVISION`, with which the
//! node's agent waits until routing reflects the endpoints up to that revision.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{HeaderValue, Request, Response, StatusCode};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::{TcpListener, TcpStream};
use xebec_proto::connection_limit::{ConnectionLimiter, FirstRequest};

use super::Shared;

/// Timeout for a whole connection. Requests and responses are small.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of concurrent clients.
const MAX_CLIENTS: usize = 16;
const ENDPOINTS: &str = "/endpoints/";
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Serves requests for the lifetime of the process.
pub(super) async fn run(shared: Arc<Shared>, listener: TcpListener) {
    let mut clients = ConnectionLimiter::with_limit(MAX_CLIENTS);
    loop {
        let Ok((stream, _)) = listener.accept().await else {
            tokio::time::sleep(ACCEPT_PAUSE).await;
            continue;
        };
        let shared = shared.clone();
        let handle = |first_request: FirstRequest| async move {
            if !matches!(
                tokio::time::timeout(CONNECTION_TIMEOUT, serve(shared, stream, first_request)).await,
                Ok(Ok(()))
            ) {
                tracing::debug!("status request failed or timed out");
            }
        };
        clients.spawn(handle).await;
    }
}

async fn serve(shared: Arc<Shared>, stream: TcpStream, first_request: FirstRequest) -> hyper::Result<()> {
    let service = service_fn(move |request: Request<Incoming>| {
        first_request.mark_received();
        let (shared, path) = (shared.clone(), request.uri().path().to_owned());
        async move {
            let revision = path.strip_prefix(ENDPOINTS).and_then(|revision| revision.parse::<u64>().ok());
            Ok::<_, Infallible>(match revision {
                Some(revision) => revision_response(shared.wait_for_endpoints_revision(revision).await),
                None => respond(&shared, &path),
            })
        }
    });
    http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), service).await
}

fn revision_response(is_applied: bool) -> Response<Full<Bytes>> {
    if is_applied {
        plain(StatusCode::OK, "heard\n")
    } else {
        plain(StatusCode::SERVICE_UNAVAILABLE, "not heard yet\n")
    }
}

fn respond(shared: &Shared, path: &str) -> Response<Full<Bytes>> {
    let (status, text) = match path {
        "/ready" if shared.is_ready() => (StatusCode::OK, "ready\n".to_owned()),
        "/ready" => (StatusCode::SERVICE_UNAVAILABLE, "not ready\n".to_owned()),
        "/metrics" => match metrics(shared) {
            Ok(text) => (StatusCode::OK, text),
            Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, format!("failed to render metrics: {error}\n")),
        },
        _ => (StatusCode::NOT_FOUND, "not found; available paths are /ready and /metrics\n".to_owned()),
    };
    plain(status, text)
}

fn plain(status: StatusCode, text: impl Into<Bytes>) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(text.into()));
    *response.status_mut() = status;
    let plain = HeaderValue::from_static("text/plain; version=0.0.4; charset=utf-8");
    response.headers_mut().insert(CONTENT_TYPE, plain);
    response
}

fn metrics(shared: &Shared) -> Result<String, std::fmt::Error> {
    let problems = shared.table.load().problems().len();
    shared.metrics.render(&[
        ("xebec_ingress_connections", "Number of open client connections.", shared.connections.open()),
        (
            "xebec_ingress_problems",
            "Number of configuration problems in Ingresses and Gateways; see their events for details.",
            problems,
        ),
    ])
}
