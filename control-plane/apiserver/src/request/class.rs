//! Classifies requests for concurrency limits and timeouts.

use std::time::Duration;

use http::Uri;

use super::RequestLine;

/// Maximum duration of a request, including reading its body. The REST and gRPC handlers apply shorter deadlines once
/// they have the body. The longest of those is for adding a member, which waits until it has caught up.
const MAX_REQUEST_DURATION: Duration = Duration::from_secs(75);
const MAX_JOIN_DURATION: Duration = Duration::from_secs(10);

/// The class of a request, for concurrency limits and timeouts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestClass {
    /// An ordinary request with a single response.
    Request,
    /// A stream that lasts as long as the client wants.
    Stream,
    /// A stream that carries node liveness.
    Session,
    /// An unauthenticated join request.
    Join,
    /// A health or version request, answered immediately and without authentication.
    Probe,
}

impl RequestClass {
    /// How long to wait for the response headers.
    pub fn timeout(self) -> Option<Duration> {
        match self {
            RequestClass::Request | RequestClass::Probe => Some(MAX_REQUEST_DURATION),
            RequestClass::Join => Some(MAX_JOIN_DURATION),
            RequestClass::Stream | RequestClass::Session => None,
        }
    }

    /// Whether the request lasts as long as the client wants.
    pub fn is_stream(self) -> bool {
        matches!(self, RequestClass::Stream | RequestClass::Session)
    }
}

/// Classifies an authenticated request. `line` is `None` for gRPC.
pub fn classify(line: Option<&RequestLine>, uri: &Uri) -> RequestClass {
    if line.is_none() && ["/xebec.v1.Nodes/Session", "/xebec.v1.Liveness/Relay"].contains(&uri.path()) {
        return RequestClass::Session;
    }
    let is_stream = line.map_or_else(|| is_grpc_stream(uri), RequestLine::is_stream);
    if is_stream { RequestClass::Stream } else { RequestClass::Request }
}

fn is_grpc_stream(uri: &Uri) -> bool {
    let streams = ["Watch", "Logs", "Exec", "Attach", "PortForward"];
    let objects_method = uri.path().strip_prefix("/xebec.v1.Objects/");
    objects_method.is_some_and(|method| streams.contains(&method))
        || [
            "/xebec.v1.Cluster/Snapshot",
            "/xebec.v1.Cluster/SaveSnapshot",
            "/xebec.v1.Nodes/Stream",
            "/xebec.v1.Volumes/Run",
        ]
        .contains(&uri.path())
}

#[cfg(test)]
mod tests {
    use http::Method;

    use super::*;

    fn check(uri: &str, is_grpc: bool, expected: RequestClass) {
        let uri = uri.parse().unwrap();
        let line = (!is_grpc).then(|| RequestLine::read(&Method::GET, &uri));
        assert_eq!(classify(line.as_ref(), &uri), expected, "{uri}");
    }

    fn check_method(method: &str, uri: &str, expected: RequestClass) {
        let uri = uri.parse().unwrap();
        let line = RequestLine::read(&method.parse().unwrap(), &uri);
        assert_eq!(classify(Some(&line), &uri), expected, "{method} {uri}");
    }

    #[test]
    fn streams_and_sessions_have_their_own_classes() {
        check("/xebec.v1.Objects/Watch", true, RequestClass::Stream);
        check("/xebec.v1.Objects/Attach", true, RequestClass::Stream);
        check("/xebec.v1.Nodes/Session", true, RequestClass::Session);
        check("/xebec.v1.Nodes/Stream", true, RequestClass::Stream);
        check("/xebec.v1.Nodes/FindImage", true, RequestClass::Request);
        check("/xebec.v1.Cluster/SaveSnapshot", true, RequestClass::Stream);
        check("/xebec.v1.Cluster/ListSnapshots", true, RequestClass::Request);
        check("/xebec.v1.Objects/List", true, RequestClass::Request);
        check("/api/v1/pods?watch=true&resourceVersion=5", false, RequestClass::Stream);
        check("/api/v1/pods?w%61tch=yes", false, RequestClass::Stream);
        check("/api/v1/pods?watch=false", false, RequestClass::Request);
        check("/api/v1/namespaces/a/pods/b/log?follow=true", false, RequestClass::Stream);
        check("/api/v1/namespaces/a/pods/b/l%6fg/", false, RequestClass::Stream);
        check("/api/v1/namespaces/a/pods/b?watch=true", false, RequestClass::Request);
        check("/api/v1/pods?labelSelector=watch%3Dtrue", false, RequestClass::Request);
        check("/api/v1/pods", false, RequestClass::Request);
    }

    #[test]
    fn watch_and_log_requests_with_other_methods_are_not_streams() {
        for method in ["POST", "DELETE", "HEAD"] {
            check_method(method, "/api/v1/namespaces/a/pods?watch=1", RequestClass::Request);
        }
        check_method("PUT", "/api/v1/namespaces/a/pods/b/log", RequestClass::Request);
        check_method("DELETE", "/api/v1/namespaces/a/pods/b/exec", RequestClass::Request);
        check_method("POST", "/api/v1/namespaces/a/pods/b/exec", RequestClass::Stream);
    }

    #[test]
    fn only_streams_have_no_timeout() {
        assert!(
            [RequestClass::Request, RequestClass::Join, RequestClass::Probe]
                .iter()
                .all(|class| class.timeout().is_some())
        );
        assert!([RequestClass::Stream, RequestClass::Session].iter().all(|class| class.timeout().is_none()));
    }
}
