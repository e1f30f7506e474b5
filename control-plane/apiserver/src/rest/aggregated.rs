//! Proxies requests to aggregated API servers, after authorizing them.
//!
//! The caller's identity is passed in headers, which the server trusts because of our front proxy certificate. The
//! server applies any further authorization itself, possibly through a SubjectAccessReview.

use std::sync::Arc;

use axum::extract::Request;
use axum::response::Response;
use http::header::LOCATION;
use http::uri::PathAndQuery;
use http::{HeaderMap, Method, StatusCode, Uri};
use xebec_model::{Reason, Status};

use super::RestState;
use super::proxy::forward::{ProxyTarget, forward};
use crate::aggregation::{Remote, identity};
use crate::authz::Attributes;
use crate::registry::RequestContext;
use crate::request::path::{Address, remote_address};
use crate::request::{RequestLine, verb_of_api, verb_of_path};

/// Returns the aggregated API server for a path: `/apis/GROUP/VERSION`, anything below it, or its OpenAPI document.
pub(super) fn find(state: &RestState, path: &str) -> Option<Arc<Remote>> {
    let rest = path.strip_prefix("/apis/").or_else(|| path.strip_prefix("/openapi/v3/apis/"))?;
    let mut parts = rest.split('/');
    let (group, version) = (parts.next()?, parts.next()?);
    state.aggregator.find(group, version)
}

/// Authorizes a request and forwards it to the server.
pub(super) async fn serve(
    state: &RestState,
    cx: &RequestContext,
    remote: &Remote,
    line: &RequestLine,
    request: Request,
) -> Result<Response, Status> {
    authorize(state, cx, line, request.uri())?;
    let connected = remote.connect(cx.deadline).await;
    let connection = connected.map_err(|error| unavailable(remote, &error))?;
    let path = request.uri().path_and_query().cloned().unwrap_or(PathAndQuery::from_static("/"));
    let identity: HeaderMap = identity::headers(&cx.user);
    let proxy_target = ProxyTarget {
        connection,
        path,
        prefix: None,
        own_hosts: Vec::new(),
        identity: Some(identity),
        host: Some(remote.authority()),
    };
    reject_redirect(forward(request, proxy_target).await?)
}

/// Rejects redirects: a client that trusts the masters would send its credentials to the new location.
fn reject_redirect(response: Response) -> Result<Response, Status> {
    if !response.status().is_redirection() || !response.headers().contains_key(LOCATION) {
        return Ok(response);
    }
    let reason = "the backend attempted to redirect this request, which is not permitted";
    Err(Status { code: StatusCode::BAD_GATEWAY.as_u16(), ..Status::new(Reason::Unknown, reason) })
}

fn unavailable(remote: &Remote, error: &dyn std::error::Error) -> Status {
    let (group, version) = (&remote.group, &remote.version);
    Status::unreachable(format!("the server of {group}/{version} cannot be reached: {error}"))
}

fn authorize(state: &RestState, cx: &RequestContext, line: &RequestLine, uri: &Uri) -> Result<(), Status> {
    let Some(address) = remote_address(uri.path())? else {
        return state.registry.authorize_path(cx, verb_of_path(&line.method), uri.path());
    };
    let has_watch_flag = line.query()?.flag("watch") && address.name.is_none();
    authorize_address(state, cx, &line.method, &address, address.watches || has_watch_flag)
}

/// Authorizes a request for an address, whether or not its kind is served locally.
pub(super) fn authorize_address(
    state: &RestState,
    cx: &RequestContext,
    method: &Method,
    address: &Address,
    watches: bool,
) -> Result<(), Status> {
    let attributes = Attributes {
        group: &address.group,
        resource: &address.plural,
        subresource: address.subresource.as_deref().unwrap_or_default(),
        namespace: address.namespace.as_deref(),
        name: address.name.as_deref(),
        ..Attributes::blank(&cx.user, verb_of_api(method, address.name.is_some(), watches))
    };
    state.registry.authorize_attributes(&attributes)
}
