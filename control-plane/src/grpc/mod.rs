//! The gRPC front end of the registry: the service `xebec.v1.Objects`, which the CLI uses.
//!
//! It is a thin layer: it looks up the target in the kind table, parses the options, calls the registry, and returns
//! objects as canonical JSON. An error carries the same Status that REST clients get, in the details of the gRPC
//! status. The listener has already put the caller, an `Arc<User>`, into the request's extensions.

mod audit_info;
mod convert;
mod exec;
mod history;
mod list;
mod logs;
mod port_forward;
mod service;
mod watch;

#[cfg(test)]
mod tests;

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use audit_info::AuditInfo;
use futures::Stream;
pub(crate) use history::HistoryService;
use tokio::sync::watch::Receiver;
use tokio::time::Instant;
use tonic::Request;
use xebec_apiserver::audit::AuditTarget;
use xebec_apiserver::authn::{Impersonator, User};
use xebec_apiserver::registry::{Registry, RequestContext};
use xebec_apiserver::request::MAX_WRITE_DURATION;
use xebec_model::Status;
use xebec_proto::join::MASTERS_GROUP;

use crate::agent_sessions::NodeStreams;

/// Timeout of a request, excluding streams and admission webhooks.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

type ResponseStream<T> = Pin<Box<dyn Stream<Item = Result<T, tonic::Status>> + Send>>;

/// The gRPC service for API objects.
#[derive(Clone)]
pub struct ObjectsService {
    pub registry: Registry,
    /// Opens log, exec, attach and port-forward streams to nodes.
    pub streams: Arc<dyn NodeStreams>,
    /// `host:port` of every master's API.
    pub masters: Receiver<Vec<String>>,
}

/// Builds the request context and records the request's target for the audit log.
fn audited_context<T: AuditInfo>(request: &Request<T>) -> Result<RequestContext, Status> {
    if let (Some(subject), Some(info)) = (request.extensions().get::<AuditTarget>(), request.get_ref().audit_info()) {
        subject.set(info);
    }
    context(request)
}

/// Builds the request context of the authenticated caller.
fn context<T>(request: &Request<T>) -> Result<RequestContext, Status> {
    let user = request.extensions().get::<Arc<User>>().cloned().ok_or_else(Status::unauthorized)?;
    let now = Instant::now();
    Ok(RequestContext::new(user, now + REQUEST_TIMEOUT)
        .limited_to(now + MAX_WRITE_DURATION)
        .impersonated_by(request.extensions().get::<Impersonator>().map(|caller| caller.0.clone()))
        .with_annotations(request.extensions().get()))
}

/// Whether the caller is another master, and does not just impersonate one.
pub(crate) fn is_master<T>(request: &Request<T>) -> bool {
    let user = request.extensions().get::<Arc<User>>();
    user.is_some_and(|user| user.in_group(MASTERS_GROUP)) && request.extensions().get::<Impersonator>().is_none()
}

/// Converts an API Status to a gRPC status.
pub(crate) fn to_grpc_status(status: Status) -> tonic::Status {
    let json = status.to_json().to_string();
    xebec_proto::status::to_tonic(status.code, json.into(), status.message)
}
