//! One request of a collector, as a master is asked it.

use bytes::Bytes;
use http::header::{AUTHORIZATION, CONTENT_TYPE, HOST, InvalidHeaderValue};
use http::uri::PathAndQuery;
use http::{HeaderValue, Method, Request, Response, StatusCode};
use http_body_util::{Either, Empty, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use xebec_proto::causes::chain;
use xebec_proto::headers::drop_of_one_connection;

use crate::link::{AnonymousDialer, AnonymousError};

/// What collectors read. Output of containers, and commands in them, are to be had from the masters alone.
const PAGES: [&str; 6] = ["configz", "healthz", "metrics", "pods", "runningpods", "stats"];

/// A master's, or our own.
pub(super) type Body = Either<Incoming, Full<Bytes>>;

/// Why no master is asked.
type Refusal = (StatusCode, &'static str);

/// Why no master has answered.
#[derive(Debug, thiserror::Error)]
enum AskError {
    #[error("no master can be asked")]
    Master(#[from] AnonymousError),
    #[error("a master's address is no host")]
    Host(#[from] InvalidHeaderValue),
    #[error("the master did not answer")]
    Answer(#[from] hyper::Error),
}

/// Asks masters what they know of this node.
pub(super) struct Forwarder {
    pub(super) node: String,
    pub(super) masters: AnonymousDialer,
}

impl Forwarder {
    pub(super) async fn answer(&self, request: Request<Incoming>) -> Response<Body> {
        let translated = translated(&self.node, &request);
        drop(request);
        match translated {
            Ok(request) => {
                let answer = self.ask(request).await;
                answer.unwrap_or_else(|error| own(StatusCode::BAD_GATEWAY, chain(&error)))
            }
            Err((code, why)) => own(code, why.to_owned()),
        }
    }

    async fn ask(&self, mut request: Request<Empty<Bytes>>) -> Result<Response<Body>, AskError> {
        let (master, stream) = self.masters.connect().await?;
        request.headers_mut().insert(HOST, HeaderValue::from_str(&master.to_string())?);
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
        // What breaks it is told by the answer.
        tokio::spawn(async move { connection.await.unwrap_or_default() });
        let mut answer = sender.send_request(request).await?;
        drop_of_one_connection(answer.headers_mut());
        Ok(answer.map(Either::Left))
    }
}

/// What a master is asked. It knows callers by their tokens; who has none need not wait for its no.
fn translated<B>(node: &str, request: &Request<B>) -> Result<Request<Empty<Bytes>>, Refusal> {
    if !matches!(*request.method(), Method::GET | Method::HEAD) {
        return Err((StatusCode::METHOD_NOT_ALLOWED, "a node can only be read here"));
    }
    let path = request.uri().path();
    if !path.split('/').nth(1).is_some_and(|page| PAGES.contains(&page)) {
        return Err((StatusCode::NOT_FOUND, "there are /configz, /healthz, /metrics, /pods, /runningpods and /stats"));
    }
    let token = request.headers().get(AUTHORIZATION);
    let token = token.ok_or((StatusCode::UNAUTHORIZED, "Unauthorized: send the token of a ServiceAccount"))?;
    let page = request.uri().path_and_query().map_or(path, PathAndQuery::as_str);
    let forwarded = Request::builder().method(request.method()).uri(format!("/api/v1/nodes/{node}/proxy{page}"));
    let forwarded = forwarded.header(AUTHORIZATION, token).body(Empty::new());
    forwarded.map_err(|_| (StatusCode::BAD_REQUEST, "the path cannot be sent on"))
}

fn own(code: StatusCode, text: String) -> Response<Body> {
    let mut answer = Response::new(Either::Right(Full::from(text + "\n")));
    *answer.status_mut() = code;
    answer.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    answer
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_collectors_read_is_asked_for_and_only_for_who_shows_a_token() {
        let asked = |method: &str, path: &str, token: Option<&str>| {
            let request = Request::builder().method(method).uri(path);
            let request = token.into_iter().fold(request, |request, token| request.header(AUTHORIZATION, token));
            let asked = translated("n1", &request.body(()).unwrap());
            asked.map(|request| request.uri().to_string()).map_err(|(code, _)| code.as_u16())
        };
        let page = |page: &str| Ok(format!("/api/v1/nodes/n1/proxy/{page}"));
        assert_eq!(asked("GET", "/metrics/resource", Some("Bearer t")), page("metrics/resource"));
        let summary = "stats/summary?only_cpu_and_memory=true";
        assert_eq!(asked("HEAD", &format!("/{summary}"), Some("Bearer t")), page(summary));
        assert_eq!(asked("GET", "/metrics", None), Err(401));
        assert_eq!(asked("POST", "/run/a/b/c?cmd=ls", Some("Bearer t")), Err(405));
        for path in ["/", "/containerLogs/a/b/c", "/logs/", "/api/v1/secrets", "//metrics"] {
            assert_eq!(asked("GET", path, Some("Bearer t")), Err(404), "{path}");
        }
    }
}
