//! What a request is counted as, and how long it may take.

use std::time::Duration;

use http::Uri;

use super::RequestLine;

/// The longest a request may take, its body included. The faces have shorter deadlines of their own from when they have it;
/// adding a member, which waits until that has caught up, has the longest.
const REQUEST_PATIENCE: Duration = Duration::from_secs(75);
const JOIN_PATIENCE: Duration = Duration::from_secs(10);

/// What a request is counted as.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    /// Answered and done.
    Request,
    /// Lives as long as its caller wants.
    Stream,
    /// The same, by which a node is known to live.
    Session,
    /// Somebody without a name wants to join.
    Join,
    /// Health or version: answered at once, to anybody.
    Probe,
}

impl Class {
    /// How long the head of the answer is waited for.
    pub fn patience(self) -> Option<Duration> {
        match self {
            Class::Request | Class::Probe => Some(REQUEST_PATIENCE),
            Class::Join => Some(JOIN_PATIENCE),
            Class::Stream | Class::Session => None,
        }
    }

    /// Whether it lives as long as its caller wants.
    pub fn is_stream(self) -> bool {
        matches!(self, Class::Stream | Class::Session)
    }
}

/// What a request of somebody is counted as; `line` is absent for gRPC.
pub(crate) fn classify(line: Option<&RequestLine>, uri: &Uri) -> Class {
    if line.is_none() && ["/xebec.v1.Nodes/Session", "/xebec.v1.Liveness/Relay"].contains(&uri.path()) {
        return Class::Session;
    }
    let is_stream = line.map_or_else(|| is_grpc_stream(uri), RequestLine::is_stream);
    if is_stream { Class::Stream } else { Class::Request }
}

fn is_grpc_stream(uri: &Uri) -> bool {
    let streams = ["Watch", "Logs", "Exec", "Attach", "PortForward"];
    let of_objects = uri.path().strip_prefix("/xebec.v1.Objects/");
    of_objects.is_some_and(|method| streams.contains(&method))
        || ["/xebec.v1.Cluster/Snapshot", "/xebec.v1.Cluster/SaveSnapshot", "/xebec.v1.Nodes/Stream"]
            .contains(&uri.path())
}

#[cfg(test)]
mod tests {
    use http::Method;

    use super::*;

    fn check(uri: &str, is_grpc: bool, expect: Class) {
        let uri = uri.parse().unwrap();
        let line = (!is_grpc).then(|| RequestLine::read(&Method::GET, &uri));
        assert_eq!(classify(line.as_ref(), &uri), expect, "{uri}");
    }

    fn check_method(method: &str, uri: &str, expect: Class) {
        let uri = uri.parse().unwrap();
        let line = RequestLine::read(&method.parse().unwrap(), &uri);
        assert_eq!(classify(Some(&line), &uri), expect, "{method} {uri}");
    }

    #[test]
    fn streams_are_counted_apart() {
        check("/xebec.v1.Objects/Watch", true, Class::Stream);
        check("/xebec.v1.Objects/Attach", true, Class::Stream);
        check("/xebec.v1.Nodes/Session", true, Class::Session);
        check("/xebec.v1.Nodes/Stream", true, Class::Stream);
        check("/xebec.v1.Nodes/FindImage", true, Class::Request);
        check("/xebec.v1.Cluster/SaveSnapshot", true, Class::Stream);
        check("/xebec.v1.Cluster/ListSnapshots", true, Class::Request);
        check("/xebec.v1.Objects/List", true, Class::Request);
        check("/api/v1/pods?watch=true&resourceVersion=5", false, Class::Stream);
        check("/api/v1/pods?w%61tch=yes", false, Class::Stream);
        check("/api/v1/pods?watch=false", false, Class::Request);
        check("/api/v1/namespaces/a/pods/b/log?follow=true", false, Class::Stream);
        check("/api/v1/namespaces/a/pods/b/l%6fg/", false, Class::Stream);
        check("/api/v1/namespaces/a/pods/b?watch=true", false, Class::Request);
        check("/api/v1/pods?labelSelector=watch%3Dtrue", false, Class::Request);
        check("/api/v1/pods", false, Class::Request);
    }

    #[test]
    fn what_is_asked_of_a_write_makes_it_no_stream() {
        for method in ["POST", "DELETE", "HEAD"] {
            check_method(method, "/api/v1/namespaces/a/pods?watch=1", Class::Request);
        }
        check_method("PUT", "/api/v1/namespaces/a/pods/b/log", Class::Request);
        check_method("DELETE", "/api/v1/namespaces/a/pods/b/exec", Class::Request);
        check_method("POST", "/api/v1/namespaces/a/pods/b/exec", Class::Stream);
    }

    #[test]
    fn only_streams_may_take_for_ever() {
        assert!([Class::Request, Class::Join, Class::Probe].iter().all(|class| class.patience().is_some()));
        assert!([Class::Stream, Class::Session].iter().all(|class| class.patience().is_none()));
    }
}
