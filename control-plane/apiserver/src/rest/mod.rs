//! The Kubernetes REST front end of the registry.
//!
//! There is a single handler. It parses the path, looks up the kind in the kind table, turns method and query into a
//! verb with options, and calls the registry. Apart from pod streams, nothing here depends on a specific kind. It adds
//! the HTTP layer: content negotiation (JSON, protobuf, Table, PartialObjectMetadata), body size limits, streaming, and
//! errors as Status objects.
//!
//! ```text
//!  request ─► path ─┬─ /apis/GROUP/VERSION/… of an aggregated API server ─► that server
//!                   ├─ object or collection ─► query, body ─► Registry ─► response
//!                   ├─ pods/NAME/{log,exec,attach,portforward} ─► NodeStreams
//!                   ├─ {pods,services}/NAME/proxy/… ─► dialer; nodes/NAME/proxy/… ─► the node's reports
//!                   └─ discovery, OpenAPI, health, version
//! ```
//!
//! The listener has already put the authenticated caller, an `Arc<User>`, into the request's extensions. Health and
//! version need none.

mod aggregated;
mod body;
mod discovery;
mod etag;
mod health;
mod list;
mod logs;
pub(crate) mod negotiate;
mod objects;
mod openapi;
mod openid;
mod postprocess;
mod protobuf_list;
mod proxy;
mod resource_metrics;
mod respond;
pub(crate) mod streams;
mod watch;
mod window;

#[cfg(test)]
pub(crate) mod tests;

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::Response;
use http::Method;
use hyper::upgrade::OnUpgrade;
use tokio::time::Instant;
use window::Summaries;
use xebec_model::Status;

use crate::aggregation::Aggregator;
use crate::authn::User;
use crate::outbound::{Dialer, NodeReports, NodeStreams};
use crate::registry::{Registry, RequestContext};
use crate::request::path::{Address, Route};
use crate::request::query::Query;
use crate::request::{MAX_WRITE_DURATION, RequestLine, RevocableAccess};

/// Timeout of a request, excluding streams and admission webhooks.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// The dependencies of the REST API.
#[derive(Clone)]
pub struct RestState {
    pub registry: Registry,
    /// Opens log, exec, attach and port-forward streams to nodes.
    pub streams: Arc<dyn NodeStreams>,
    /// The nodes' latest reports.
    pub nodes: Arc<NodeReports>,
    /// Connects to pods and Services.
    pub dialler: Dialer,
    /// Tracks the aggregated API servers.
    pub aggregator: Aggregator,
    /// The advertised `host:port` of this master's API.
    pub api_address: Arc<str>,
}

/// Returns a router that handles every path.
pub fn router(state: RestState) -> Router {
    Router::new().fallback(handle).with_state((Arc::new(state), Summaries::default()))
}

/// A parsed request.
struct RestRequest {
    state: Arc<RestState>,
    cx: RequestContext,
    method: Method,
    query: Query,
    headers: http::HeaderMap,
    /// The connection, for requests that upgrade from HTTP.
    upgrade: Option<OnUpgrade>,
    access: Option<RevocableAccess>,
    summaries: Summaries,
}

async fn handle(State((state, summaries)): State<(Arc<RestState>, Summaries)>, request: Request) -> Response {
    dispatch(state, summaries, request).await.unwrap_or_else(|status| respond::status(&status))
}

async fn dispatch(state: Arc<RestState>, summaries: Summaries, mut request: Request) -> Result<Response, Status> {
    let line = RequestLine::take(&mut request);
    let limit = time_limit(&line)?;
    let context = |request: &Request| {
        let user = request.extensions().get::<Arc<User>>().cloned().ok_or_else(Status::unauthorized)?;
        let now = Instant::now();
        let cx = RequestContext::new(user, now + limit.min(REQUEST_TIMEOUT)).limited_to(now + limit);
        let impersonator = request.extensions().get::<crate::authn::Impersonator>().map(|caller| caller.0.clone());
        Ok::<_, Status>(cx.with_annotations(request.extensions().get()).impersonated_by(impersonator))
    };
    if let Some(remote) = aggregated::find(&state, request.uri().path()) {
        return aggregated::serve(&state, &context(&request)?, &remote, &line, request).await;
    }
    if let Route::Open(page) = line.route()? {
        return health::serve(&state, *page).await;
    }
    let cx = context(&request)?;
    let is_proxied = matches!(line.route()?, Route::Resource(Address { tail: Some(_), .. }));
    if is_proxied {
        return proxy::serve(&state, &cx, line, request).await;
    }
    serve_local(state, summaries, cx, line, request).await
}

/// Returns the maximum duration of the request including webhooks, capped by the client's `timeout`. Streams have their
/// own parameters for that.
fn time_limit(line: &RequestLine) -> Result<Duration, Status> {
    let query = line.query.as_ref().ok().filter(|_| !line.is_stream());
    let requested = query.map(Query::timeout).transpose()?.flatten();
    Ok(requested.map_or(MAX_WRITE_DURATION, |requested| requested.min(MAX_WRITE_DURATION)))
}

/// Serves a request locally, as opposed to proxying it.
async fn serve_local(
    state: Arc<RestState>,
    summaries: Summaries,
    cx: RequestContext,
    line: RequestLine,
    request: Request,
) -> Result<Response, Status> {
    let (mut parts, body) = request.into_parts();
    let (is_stream, warnings) = (line.is_stream(), cx.warnings.clone());
    let RequestLine { method, route, query } = line;
    let (route, query) = (route?, query?);
    let upgrade = parts.extensions.remove::<OnUpgrade>();
    let access = parts.extensions.remove::<RevocableAccess>();
    let (pretty, gzip) = (query.flag("pretty"), postprocess::accepts_gzip(&parts.headers));
    let call = RestRequest { state, cx, method, query, headers: parts.headers, upgrade, access, summaries };
    let response = route_to(call, route, parts.uri.path(), body).await;
    let mut response = response.unwrap_or_else(|status| respond::status(&status));
    respond::warn(&mut response, &warnings.all());
    if is_stream {
        return Ok(response);
    }
    let response = if pretty { postprocess::indented(response).await } else { response };
    Ok(if gzip { postprocess::compressed(response) } else { response })
}

async fn route_to(call: RestRequest, route: Route, path: &str, body: Body) -> Result<Response, Status> {
    match route {
        Route::Open(page) => health::serve(&call.state, page).await,
        Route::Discovery(document) => discovery::serve(&call, path, &document),
        Route::OpenId(document) => openid::serve(&call, path, document),
        Route::OpenApi(document) => openapi::serve(&call, path, &document).await,
        Route::Resource(address) if resource_metrics::is_metrics_api(&address.group, &address.version) => {
            resource_metrics::serve(&call, &address)
        }
        Route::Resource(address) => {
            let resource = address.resource(&call.state.registry.cache().catalogue())?;
            objects::serve(call, resource, body).await
        }
    }
}
