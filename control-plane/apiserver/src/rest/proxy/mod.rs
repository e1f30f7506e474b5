//! `pods/NAME/proxy` and `services/NAME/proxy` proxy requests to a pod or Service through this master.
//! `nodes/NAME/proxy` serves the node's reports.
//!
//! NAME is `[scheme:]name[:port]`. The rest of the path, the query, the body and the response are passed through,
//! streamed with backpressure for as long as the client waits. The proxy changes only hop-by-hop headers, the client's
//! credentials (which are never forwarded), and redirects and HTML links, which are rewritten to lie under the proxy's
//! path.
//!
//! ```text
//! client ─► authorize ─► destination (name, port) ─► dialer ─► forward ─► HTTP/1.1, or an upgraded byte stream
//! ```

mod destination;
pub(super) mod forward;
mod headers;
mod html;
mod location;
mod node;
mod upgrade;

#[cfg(test)]
mod tests;

use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use destination::Destination;
use forward::ProxyTarget;
use http::header::LOCATION;
use http::uri::PathAndQuery;
use http::{HeaderValue, Method, StatusCode};
use serde_json::json;
use xebec_kinds::kinds;
use xebec_model::{Status, Subresource};

use super::{RestState, discovery};
use crate::registry::{RequestContext, Target};
use crate::request::path::{Resource, Route};
use crate::request::{RequestLine, verb_of_api};

/// Serves a request under a proxy path.
pub(super) async fn serve(
    state: &RestState,
    cx: &RequestContext,
    line: RequestLine,
    request: Request,
) -> Result<Response, Status> {
    let (target, tail) = target(state, line.route?)?;
    let verb = verb_of_api(request.method(), true, false);
    if !node::is_allowed_by_subresource(state, cx, verb, &target, &tail) {
        state.registry.authorize(cx, verb, &target)?;
    }
    let destination = Destination::read(&target)?;
    let is_read = matches!(*request.method(), Method::GET | Method::HEAD);
    if tail.is_empty() && is_read && !upgrade::is_requested(request.headers()) {
        return Ok(redirect_to_root(&request));
    }
    state.registry.read_barrier(cx.deadline).await?;
    let options = json!({"path": tail.trim_end_matches('/')});
    state.registry.admit_connect(cx, &target, discovery::proxy_options(target.kind), options).await?;
    if *target.kind == kinds::NODE {
        drop(request);
        return node::serve(state, cx, &destination, &tail, &line.method, line.query?).await;
    }
    let connected = destination.connect(&state.dialler, state.registry.cache(), cx.deadline).await?;
    let path = request.uri().path();
    let prefix = path[..path.len() - tail.len()].to_owned();
    let path = upstream_path(&tail, request.uri().query())?;
    let proxy_target = ProxyTarget {
        connection: connected.connection,
        path,
        prefix: Some(prefix),
        own_hosts: connected.hosts,
        identity: None,
        host: None,
    };
    forward::forward(request, proxy_target).await
}

fn target(state: &RestState, route: Route) -> Result<(Target, String), Status> {
    let Route::Resource(address) = route else { return Err(Status::no_such_resource()) };
    let tail = address.tail.clone().unwrap_or_default();
    let Resource { kind, namespace, name, .. } = address.resource(&state.registry.cache().catalogue())?;
    let name = name.filter(|_| kind.has(Subresource::Proxy)).ok_or_else(Status::no_such_resource)?;
    Ok((Target { kind, namespace, name, subresource: Some(Subresource::Proxy) }, tail))
}

/// Redirects to the root with a trailing slash, so that relative links resolve below it. Only reads are redirected,
/// since a client would lose the body of a write.
fn redirect_to_root(request: &Request) -> Response {
    let query = request.uri().query().map(|query| format!("?{query}")).unwrap_or_default();
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::MOVED_PERMANENTLY;
    if let Ok(location) = HeaderValue::from_str(&format!("{}/{query}", request.uri().path())) {
        response.headers_mut().insert(LOCATION, location);
    }
    response
}

fn upstream_path(tail: &str, query: Option<&str>) -> Result<PathAndQuery, Status> {
    let path = if tail.is_empty() { "/" } else { tail };
    let path_and_query = query.map_or_else(|| path.to_owned(), |query| format!("{path}?{query}"));
    path_and_query.parse().map_err(|_| Status::bad_request("the path after /proxy is not a valid URL path"))
}
