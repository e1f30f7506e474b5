//! Serves the images that this node has pulled to other nodes, which takes load off the registry.
//!
//! Only nodes of the cluster are accepted. The requesting node has already been authorized by the registry, so there is
//! no further check here. Pods have priority: few layers are served at a time, and the total rate leaves bandwidth for
//! other traffic.

use std::convert::Infallible;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::stream::try_unfold;
use futures::{StreamExt, TryStreamExt};
use http::header::{CONTENT_LENGTH, CONTENT_RANGE, RANGE};
use http::{Method, Request, Response, StatusCode};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Empty, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use rustls::server::ClientHello;
use tokio::net::TcpStream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio_rustls::StartHandshake;
use xebec_node_plan::images::{ImageName, is_digest};
use xebec_node_plan::rate_limit::RateLimiter;
use xebec_proto::causes::chain;
use xebec_proto::connection_limit::FirstRequest;
use xebec_proto::node_tls::{IMAGES_ALPN, NodeKey};

use crate::containerd::{Runtime, StoredContent};
use crate::image_format::ChunkStream;
use crate::images::Traffic;
use crate::images::registry::PEER_IMAGES_PATH;

/// Maximum number of layers served concurrently: three for each of three nodes.
const MAX_CONCURRENT_LAYERS: usize = 9;
/// Total rate limit in bytes per second: half of a gigabit link.
const MAX_BYTES_PER_SECOND: u64 = 60 << 20;
/// Timeout for the rest of the TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// A peer whose download takes longer resumes it on a new connection.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(600);

type BoxError = Box<dyn std::error::Error + Send + Sync>;
type Body = UnsyncBoxBody<Bytes, BoxError>;

/// Serves images to other nodes.
pub(crate) struct ImageServer {
    runtime: Arc<dyn Runtime>,
    tls: watch::Receiver<Arc<ClientConfig>>,
    traffic: Arc<Traffic>,
    slots: Arc<Semaphore>,
    started: Instant,
    rate_limiter: Mutex<RateLimiter>,
}

/// A peer's request for a blob.
#[derive(Debug, PartialEq, Eq)]
struct BlobRequest {
    /// The image's full name with its digest.
    image: String,
    digest: String,
    offset: u64,
}

/// A blob that is being sent.
struct ContentStream {
    chunks: ChunkStream,
    server: Arc<ImageServer>,
    _slot: OwnedSemaphorePermit,
}

/// Whether the connection is from a node that requests images.
pub(super) fn is_for_images(hello: &ClientHello<'_>) -> bool {
    hello.alpn().is_some_and(|mut protocols| protocols.any(|protocol| protocol == IMAGES_ALPN))
}

impl ImageServer {
    /// `tls` holds the node's certificate. The bytes served are counted in `traffic`.
    pub(crate) fn new(
        runtime: Arc<dyn Runtime>,
        tls: watch::Receiver<Arc<ClientConfig>>,
        traffic: Arc<Traffic>,
    ) -> ImageServer {
        let (slots, started, rate_limiter) = (
            Arc::new(Semaphore::new(MAX_CONCURRENT_LAYERS)),
            Instant::now(),
            Mutex::new(RateLimiter::new(MAX_BYTES_PER_SECOND)),
        );
        ImageServer { runtime, tls, traffic, slots, started, rate_limiter }
    }

    /// Serves one request.
    pub(super) async fn handle_connection(
        self: Arc<Self>,
        handshake: StartHandshake<TcpStream>,
        first_request: FirstRequest,
    ) {
        if let Ok(Err(error)) = tokio::time::timeout(CONNECTION_TIMEOUT, self.serve(handshake, first_request)).await {
            tracing::debug!(error = chain(&error), "failed to serve an image to another node");
        }
    }

    async fn serve(
        self: Arc<Self>,
        handshake: StartHandshake<TcpStream>,
        first_request: FirstRequest,
    ) -> io::Result<()> {
        let key = NodeKey::from_client_config(&self.tls.borrow())
            .ok_or_else(|| io::Error::other("this node has no certificate"))?;
        let tls = key.server().map_err(io::Error::other)?;
        let stream = tokio::time::timeout(HANDSHAKE_TIMEOUT, handshake.into_stream(tls)).await??;
        let service = service_fn(move |request: Request<Incoming>| {
            first_request.mark_received();
            let (server, blob) = (self.clone(), parse_blob_request(&request));
            async move { Ok::<_, Infallible>(server.respond(blob).await) }
        });
        let served = http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), service).await;
        served.map_err(io::Error::other)
    }

    async fn respond(self: Arc<Self>, blob: Option<BlobRequest>) -> Response<Body> {
        let Some(blob) = blob else { return error_response(StatusCode::BAD_REQUEST) };
        let Ok(slot) = self.slots.clone().try_acquire_owned() else {
            return error_response(StatusCode::SERVICE_UNAVAILABLE);
        };
        match self.runtime.pulled_content(&blob.image, &blob.digest, blob.offset).await {
            Ok(Some(content)) => self.content_response(&blob, content, slot),
            Ok(None) => error_response(StatusCode::NOT_FOUND),
            Err(error) => {
                tracing::debug!(error = chain(&error), "failed to read an image for another node");
                error_response(StatusCode::INTERNAL_SERVER_ERROR)
            }
        }
    }

    fn content_response(
        self: Arc<Self>,
        blob: &BlobRequest,
        content: StoredContent,
        slot: OwnedSemaphorePermit,
    ) -> Response<Body> {
        let (offset, size) = (blob.offset, content.size);
        let stream = ContentStream { chunks: content.pieces, server: self, _slot: slot };
        let frames = try_unfold(stream, ContentStream::next).map_ok(Frame::data);
        let response = Response::builder().header(CONTENT_LENGTH, size.saturating_sub(offset));
        let response = match offset {
            0 => response,
            _ => {
                let range = format!("bytes {offset}-{}/{size}", size.saturating_sub(1));
                response.status(StatusCode::PARTIAL_CONTENT).header(CONTENT_RANGE, range)
            }
        };
        response.body(StreamBody::new(frames).boxed_unsync()).expect("the headers are valid")
    }

    /// Waits until the rate limit allows sending `bytes`.
    async fn throttle(&self, bytes: u64) {
        let wait = self
            .rate_limiter
            .lock()
            .expect("the rate limiter lock is not poisoned")
            .reserve(bytes, self.started.elapsed());
        tokio::time::sleep(wait).await;
        self.traffic.record_sent(bytes);
    }
}

impl ContentStream {
    async fn next(mut self) -> Result<Option<(Bytes, ContentStream)>, BoxError> {
        let Some(chunk) = self.chunks.next().await.transpose()? else { return Ok(None) };
        self.server.throttle(chunk.len() as u64).await;
        Ok(Some((chunk.into(), self)))
    }
}

/// Parses a request for `/images/docker.io/library/nginx@sha256:…/blobs/sha256:…`.
fn parse_blob_request<B>(request: &Request<B>) -> Option<BlobRequest> {
    let path = request.uri().path().strip_prefix(PEER_IMAGES_PATH)?.strip_prefix('/')?;
    let (path, digest) = path.rsplit_once('/').filter(|_| *request.method() == Method::GET)?;
    let image = path.strip_suffix("/blobs").or_else(|| path.strip_suffix("/manifests"))?;
    let offset = match request.headers().get(RANGE) {
        None => 0,
        Some(range) => range.to_str().ok()?.strip_prefix("bytes=")?.strip_suffix('-')?.parse().ok()?,
    };
    let is_named_by_digest = ImageName::parse(image).is_ok_and(|name| name.digest().is_some());
    let blob = BlobRequest { image: image.to_owned(), digest: digest.to_owned(), offset };
    (is_named_by_digest && is_digest(digest)).then_some(blob)
}

fn error_response(status: StatusCode) -> Response<Body> {
    let mut response = Response::new(Empty::new().map_err(|never: Infallible| match never {}).boxed_unsync());
    *response.status_mut() = status;
    response
}

#[cfg(test)]
mod tests;
