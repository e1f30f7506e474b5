//! Forwards a collector's request to a master.

use bytes::Bytes;
use http::header::{AUTHORIZATION, CONTENT_TYPE, HOST, InvalidHeaderValue};
use http::uri::PathAndQuery;
use http::{HeaderValue, Method, Request, Response, StatusCode};
use http_body_util::{Either, Empty, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use xebec_node_client::{AnonymousDialer, AnonymousError};
use xebec_proto::causes::chain;
use xebec_proto::headers::remove_hop_by_hop;
use xebec_proto::task;

/// The paths that collectors read. Container logs and exec are only available through the masters.
const ALLOWED_PATHS: [&str; 6] = ["configz", "healthz", "metrics", "pods", "runningpods", "stats"];

/// A master's response body, or one generated here.
pub(super) type Body = Either<Incoming, Full<Bytes>>;

/// The status and message for a request that is not forwarded.
type Rejection = (StatusCode, &'static str);

/// An error forwarding a request to a master.
#[derive(Debug, thiserror::Error)]
enum ForwardError {
    #[error("cannot connect to a master")]
    Master(#[from] AnonymousError),
    #[error("the master's address is not a valid Host header")]
    Host(#[from] InvalidHeaderValue),
    #[error("the master did not respond")]
    Response(#[from] hyper::Error),
}

/// Forwards requests to this node's proxy subresource on a master.
pub(super) struct Forwarder {
    pub(super) node: String,
    pub(super) masters: AnonymousDialer,
}

impl Forwarder {
    pub(super) async fn handle(&self, request: Request<Incoming>) -> Response<Body> {
        let forwarded = to_master_request(&self.node, &request);
        drop(request);
        match forwarded {
            Ok(request) => {
                let response = self.forward(request).await;
                response.unwrap_or_else(|error| error_response(StatusCode::BAD_GATEWAY, chain(&error)))
            }
            Err((code, message)) => error_response(code, message.to_owned()),
        }
    }

    async fn forward(&self, mut request: Request<Empty<Bytes>>) -> Result<Response<Body>, ForwardError> {
        let (master, stream) = self.masters.connect().await?;
        request.headers_mut().insert(HOST, HeaderValue::from_str(&master.to_string())?);
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
        // A connection error also surfaces in the response.
        task::spawn(async move { connection.await.unwrap_or_default() });
        let mut response = sender.send_request(request).await?;
        remove_hop_by_hop(response.headers_mut());
        Ok(response.map(Either::Left))
    }
}

/// Builds the request to the master. The master authenticates callers by token, so a request without one is rejected
/// here.
fn to_master_request<B>(node: &str, request: &Request<B>) -> Result<Request<Empty<Bytes>>, Rejection> {
    if !matches!(*request.method(), Method::GET | Method::HEAD) {
        return Err((StatusCode::METHOD_NOT_ALLOWED, "only GET and HEAD are allowed"));
    }
    let path = request.uri().path();
    if !path.split('/').nth(1).is_some_and(|page| ALLOWED_PATHS.contains(&page)) {
        return Err((
            StatusCode::NOT_FOUND,
            "the available paths are /configz, /healthz, /metrics, /pods, /runningpods and /stats",
        ));
    }
    let token = request.headers().get(AUTHORIZATION);
    let token = token.ok_or((StatusCode::UNAUTHORIZED, "Unauthorized: send the token of a ServiceAccount"))?;
    let page = request.uri().path_and_query().map_or(path, PathAndQuery::as_str);
    let forwarded = Request::builder().method(request.method()).uri(format!("/api/v1/nodes/{node}/proxy{page}"));
    let forwarded = forwarded.header(AUTHORIZATION, token).body(Empty::new());
    forwarded.map_err(|_| (StatusCode::BAD_REQUEST, "the path cannot be forwarded"))
}

fn error_response(code: StatusCode, text: String) -> Response<Body> {
    let mut response = Response::new(Either::Right(Full::from(text + "\n")));
    *response.status_mut() = code;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_collector_paths_with_a_token_are_forwarded() {
        let translate = |method: &str, path: &str, token: Option<&str>| {
            let request = Request::builder().method(method).uri(path);
            let request = token.into_iter().fold(request, |request, token| request.header(AUTHORIZATION, token));
            let translate = to_master_request("n1", &request.body(()).unwrap());
            translate.map(|request| request.uri().to_string()).map_err(|(code, _)| code.as_u16())
        };
        let page = |page: &str| Ok(format!("/api/v1/nodes/n1/proxy/{page}"));
        assert_eq!(translate("GET", "/metrics/resource", Some("Bearer t")), page("metrics/resource"));
        let summary = "stats/summary?only_cpu_and_memory=true";
        assert_eq!(translate("HEAD", &format!("/{summary}"), Some("Bearer t")), page(summary));
        assert_eq!(translate("GET", "/metrics", None), Err(401));
        assert_eq!(translate("POST", "/run/a/b/c?cmd=ls", Some("Bearer t")), Err(405));
        for path in ["/", "/containerLogs/a/b/c", "/logs/", "/api/v1/secrets", "//metrics"] {
            assert_eq!(translate("GET", path, Some("Bearer t")), Err(404), "{path}");
        }
    }
}
