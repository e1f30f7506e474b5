//! Tracks an in-flight request until its audit event can be written.

use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};

use axum::body::{Body, Bytes};
use axum::http::header::USER_AGENT;
use axum::http::{HeaderMap, Request, Response};
use http_body::{Frame, SizeHint};
use jiff::Timestamp;

use super::Auditor;
use super::event::{self, RequestMetadata, Stage};
use crate::authn::{Impersonator, User};
use crate::request::{Annotations, RemoteAddress, RequestClass, RequestInfo, truncated};

const GRPC_STATUS: &str = "grpc-status";

/// The resource that a gRPC call operates on. The service sets it after decoding the message, and the audit record
/// reads it.
#[derive(Clone, Default)]
pub struct AuditTarget(Arc<OnceLock<RequestInfo>>);

impl AuditTarget {
    /// Sets the resource. Only the first call has an effect.
    pub fn set(&self, info: RequestInfo) {
        self.0.get_or_init(|| info);
    }
}

/// The audit state of an in-flight request.
pub struct AuditRecord {
    auditor: Auditor,
    metadata: Option<RequestMetadata>,
    target: AuditTarget,
    class: RequestClass,
}

impl Auditor {
    /// Starts the audit record of a request, and adds extensions through which later handlers can add details.
    pub fn start_record(&self, request: &mut Request<Body>, info: &RequestInfo, class: RequestClass) -> AuditRecord {
        let target = AuditTarget::default();
        let is_metrics = matches!(info.path.as_str(), "/metrics" | "/metrics/slis");
        let is_recorded = self.is_enabled() && class != RequestClass::Probe && !is_metrics;
        let metadata = is_recorded.then(|| metadata(request, info));
        if let Some(metadata) = &metadata {
            request.extensions_mut().insert(target.clone());
            request.extensions_mut().insert(metadata.annotations.clone());
        }
        AuditRecord { auditor: self.clone(), metadata, target, class }
    }
}

fn metadata(request: &Request<Body>, info: &RequestInfo) -> RequestMetadata {
    let effective = request.extensions().get::<Arc<User>>().map(|user| user.as_ref().clone());
    let (user, impersonated) = match request.extensions().get::<Impersonator>() {
        Some(Impersonator(caller)) => (Some(caller.as_ref().clone()), effective),
        None => (effective, None),
    };
    let source = request.extensions().get::<RemoteAddress>().map(|from| from.ip().to_string());
    let user_agent = request.headers().get(USER_AGENT).and_then(|value| value.to_str().ok()).unwrap_or_default();
    RequestMetadata {
        id: uuid::Uuid::new_v4().to_string(),
        received: Timestamp::now(),
        uri: request.uri().path_and_query().map_or("", |uri| uri.as_str()).to_owned(),
        user: user.unwrap_or_else(User::anonymous),
        impersonated,
        source: source.unwrap_or_default(),
        user_agent: truncated(user_agent).to_owned(),
        info: info.clone(),
        annotations: Annotations::default(),
    }
}

impl AuditRecord {
    /// Logs the response. A stream is logged twice: now, and when it ends.
    pub fn close(mut self, response: Response<Body>) -> Response<Body> {
        let Some(mut metadata) = self.metadata.take() else { return response };
        if let Some(info) = self.target.0.get() {
            metadata.info = RequestInfo { path: std::mem::take(&mut metadata.info.path), ..info.clone() };
        }
        let code = code(&response);
        if !self.class.is_stream() || code >= 400 {
            self.auditor.send(event::line(&metadata, Stage::ResponseComplete, code, Timestamp::now()));
            return response;
        }
        self.auditor.send(event::line(&metadata, Stage::ResponseStarted, code, Timestamp::now()));
        let end = StreamEndGuard { auditor: self.auditor, metadata, code };
        response.map(|inner| Body::new(RecordedBody { inner, end }))
    }
}

/// The HTTP status code of a REST response, or the equivalent code of a gRPC response.
fn code(response: &Response<Body>) -> u16 {
    let grpc = grpc_code(response.headers());
    grpc.map_or(response.status().as_u16(), xebec_proto::status::http_code)
}

fn grpc_code(headers: &HeaderMap) -> Option<tonic::Code> {
    headers.get(GRPC_STATUS)?.to_str().ok()?.parse().ok().map(tonic::Code::from_i32)
}

/// Logs the end of a stream when dropped.
struct StreamEndGuard {
    auditor: Auditor,
    metadata: RequestMetadata,
    code: u16,
}

impl Drop for StreamEndGuard {
    fn drop(&mut self) {
        self.auditor.send(event::line(&self.metadata, Stage::ResponseComplete, self.code, Timestamp::now()));
    }
}

struct RecordedBody {
    inner: Body,
    end: StreamEndGuard,
}

impl http_body::Body for RecordedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let polled = Pin::new(&mut self.inner).poll_frame(cx);
        if let Poll::Ready(Some(Ok(frame))) = &polled
            && let Some(code) = frame.trailers_ref().and_then(grpc_code)
        {
            self.end.code = xebec_proto::status::http_code(code);
        }
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.inner.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.inner.size_hint()
    }
}
