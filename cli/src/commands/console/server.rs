//! Checks where a request comes from, authenticates it and routes it.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use http::header::{AUTHORIZATION, CONTENT_TYPE, HOST, ORIGIN, UPGRADE};
use http::uri::Authority;
use http::{HeaderValue, Method, StatusCode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use xebec_model::{Reason, Status};

use super::sign_in::SignIn;
use super::socket::Sockets;
use super::{assets, forward, live, operations, provider, shell};

/// Longer than the API's own limit for a write with webhooks.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(90);
/// An operation names at most the 500 nodes of a Window.
const MAX_ARGUMENT_BYTES: usize = 256 * 1024;
const MAX_SIGN_IN_BYTES: usize = 1024;
/// Some providers' codes have several kilobytes.
const MAX_PROVIDER_STEP_BYTES: usize = 16 * 1024;

/// On every response that does not set its own. Only the page itself may run scripts.
const DEFAULT_HEADERS: [(&str, &str); 6] = [
    ("cache-control", "no-store"),
    ("content-security-policy", "default-src 'none'; frame-ancestors 'none'; sandbox"),
    ("cross-origin-opener-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    ("referrer-policy", "same-origin"),
    ("x-content-type-options", "nosniff"),
];

struct Server {
    sign_in: Arc<SignIn>,
    sockets: Sockets,
}

pub(super) fn router(sign_in: SignIn) -> Router {
    let sign_in = Arc::new(sign_in);
    Router::new().fallback(handle).with_state(Arc::new(Server { sockets: Sockets::new(sign_in.clone()), sign_in }))
}

async fn handle(State(server): State<Arc<Server>>, request: Request) -> Response {
    let routed = tokio::time::timeout(REQUEST_TIMEOUT, Box::pin(server.route(request))).await;
    let mut response =
        routed.unwrap_or_else(|_| Err(Status::timeout("the request timed out"))).unwrap_or_else(|status| {
            let code = StatusCode::from_u16(status.code).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
            (code, json_response(&status.to_json())).into_response()
        });
    for (name, value) in DEFAULT_HEADERS {
        response.headers_mut().entry(name).or_insert(HeaderValue::from_static(value));
    }
    response
}

impl Server {
    async fn route(&self, request: Request) -> Result<Response, Status> {
        #[derive(Deserialize)]
        struct Link {
            code: String,
        }
        check_origin(&request, matches!(*self.sign_in, SignIn::Local(..)))?;
        match (request.method(), request.uri().path()) {
            (&Method::POST, "/console/sign-in") => {
                let link: Link = read_json(request.into_body(), MAX_SIGN_IN_BYTES).await?;
                Ok(json_response(&json!({"token": self.sign_in.redeem(&link.code).await?})))
            }
            (&Method::POST, "/console/provider") => {
                let (parts, body) = request.into_parts();
                let origin = parts.headers.get(ORIGIN).and_then(|origin| origin.to_str().ok()).unwrap_or_default();
                let step = read_json(body, MAX_PROVIDER_STEP_BYTES).await?;
                Ok(json_response(&provider::run(&self.sign_in, origin, step).await?))
            }
            (&Method::GET, "/console/live") => self.sockets.accept(request, live::serve).await,
            (&Method::GET, "/console/shell") => self.sockets.accept(request, shell::serve).await,
            (&Method::GET | &Method::HEAD, path) if !forward::is_api_path(path) => {
                assets::serve(path, request.headers())
            }
            _ => self.route_signed_in(request).await,
        }
    }

    async fn route_signed_in(&self, request: Request) -> Result<Response, Status> {
        let (parts, body) = request.into_parts();
        let token = parts.headers.get(AUTHORIZATION).and_then(|value| value.to_str().ok()?.strip_prefix("Bearer "));
        let token = token.unwrap_or_default();
        let session = self.sign_in.session(token, &parts.extensions).await?;
        let result = match (&parts.method, parts.uri.path()) {
            (&Method::POST, "/console/sign-out") => self.sign_in.end(token).await.map(|()| Value::Null)?,
            (&Method::POST, "/console/call") => {
                let operation = read_json(body, MAX_ARGUMENT_BYTES).await?;
                operations::run(&session, operation).await.map_err(|error| forward::status_of(&error))?
            }
            _ => return forward::send(&session, Request::from_parts(parts, body)).await,
        };
        Ok(json_response(&result))
    }
}

/// Requires writes and WebSockets to come from the console's own pages. A local console also requires a local host name,
/// which a page that rebinds its own name to 127.0.0.1 does not have.
fn check_origin(request: &Request, is_local: bool) -> Result<(), Status> {
    let headers = request.headers();
    let host = request.uri().authority().cloned().or_else(|| Authority::try_from(headers.get(HOST)?.as_bytes()).ok());
    let host = host.ok_or_else(|| Status::bad_request("the Host header is missing"))?;
    if is_local && !["127.0.0.1", "localhost", "[::1]"].contains(&host.host()) {
        return Err(Status::new(Reason::Forbidden, "open this console at 127.0.0.1 or localhost"));
    }
    let expected = format!("{}://{host}", if is_local { "http" } else { "https" });
    let is_read = request.method().is_safe() && !headers.contains_key(UPGRADE);
    if headers.get(ORIGIN).map_or(is_read, |origin| *origin == expected) {
        return Ok(());
    }
    let message = format!("the Origin header must be {expected}; a proxy must pass the Host header unchanged");
    Err(Status::new(Reason::Forbidden, message))
}

async fn read_json<T: DeserializeOwned>(body: Body, limit: usize) -> Result<T, Status> {
    let bytes = to_bytes(body, limit).await.map_err(|_| Status::too_large(limit))?;
    serde_json::from_slice(&bytes).map_err(|error| Status::bad_request(error.to_string()))
}

fn json_response(value: &Value) -> Response {
    ([(CONTENT_TYPE, "application/json")], value.to_string()).into_response()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_and_websockets_need_the_exact_origin() {
        let own = ("origin", "http://localhost:6480");
        let upgrade = ("upgrade", "websocket");
        for (method, host, headers, is_local, is_allowed) in [
            ("GET", "localhost:6480", &[][..], true, true),
            ("POST", "localhost:6480", &[own], true, true),
            ("GET", "localhost:6480", &[own, upgrade], true, true),
            ("POST", "localhost:6480", &[], true, false),
            ("GET", "localhost:6480", &[upgrade], true, false),
            ("GET", "localhost:6481", &[own], true, false),
            ("PUT", "localhost:6480", &[("origin", "null")], true, false),
            ("GET", "localhost.example:6480", &[], true, false),
            ("POST", "m1:6480", &[("origin", "https://m1:6480")], false, true),
            ("POST", "m1:6480", &[("origin", "https://m1:6443")], false, false),
            ("POST", "m1", &[("origin", "http://m1")], false, false),
        ] {
            let mut request = Request::builder().method(method).header(HOST, host);
            for (name, value) in headers {
                request = request.header(*name, *value);
            }
            let checked = check_origin(&request.body(Body::empty()).unwrap(), is_local);
            assert_eq!(checked.is_ok(), is_allowed, "{method} {host} {headers:?}");
        }
    }
}
