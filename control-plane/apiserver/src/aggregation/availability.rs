//! The `Available` condition of an aggregated API, with the same reasons as in Kubernetes.

use std::fmt;

use xebec_model::meta::conditions::Condition;
use xebec_proto::causes::chain;

use crate::outbound::DialError;

/// An error from a request to an extension API server.
#[derive(Debug, thiserror::Error)]
pub enum RemoteError {
    /// The server is unreachable.
    #[error(transparent)]
    Dial(#[from] DialError),
    /// The TLS trust settings of the APIService are missing or invalid.
    #[error("{0}")]
    Trust(String),
    #[error("connection failed")]
    Http(#[from] hyper::Error),
    /// The server returned an unexpected HTTP status.
    #[error("bad status from {path}: {code}")]
    BadStatus { path: String, code: u16 },
    /// The response is too large, truncated or malformed.
    #[error("invalid response from {0}")]
    InvalidResponse(String),
    #[error("request timed out")]
    TimedOut,
}

/// The `Available` condition of an APIService that is backed by a Service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Availability {
    is_available: bool,
    reason: &'static str,
    message: String,
}

impl Availability {
    /// Derives the condition from the result of a discovery check.
    pub(super) fn of(result: &Result<(), RemoteError>, server: &dyn fmt::Display) -> Availability {
        let Err(error) = result else {
            return Availability { is_available: true, reason: "Passed", message: "all checks passed".to_owned() };
        };
        let reason = match error {
            RemoteError::Dial(DialError::ServiceNotFound(_)) => "ServiceNotFound",
            RemoteError::Dial(DialError::NoSuchPort { .. }) => "ServicePortError",
            RemoteError::Dial(DialError::NoEndpoints(_)) => "EndpointsNotFound",
            _ => "FailedDiscoveryCheck",
        };
        let message = match reason {
            "FailedDiscoveryCheck" => format!("failing or missing response from {server}: {}", chain(error)),
            _ => error.to_string(),
        };
        Availability { is_available: false, reason, message }
    }

    pub(super) fn condition(&self) -> Condition<'_> {
        let status = if self.is_available { "True" } else { "False" };
        Condition { condition_type: "Available", status, reason: self.reason, message: &self.message }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_map_to_condition_reasons() {
        let check = |error: RemoteError, reason: &str, message: &str| {
            let availability = Availability::of(&Err(error), &"b/a:443");
            let Condition { status, reason: got, message: got_message, .. } = availability.condition();
            assert_eq!((status, got, got_message), ("False", reason, message));
        };
        let service = || "b/a".to_owned();
        let missing = "service \"b/a\" not found";
        check(DialError::ServiceNotFound(service()).into(), "ServiceNotFound", missing);
        let no_endpoints = "no endpoints available for service \"b/a\"";
        check(DialError::NoEndpoints(service()).into(), "EndpointsNotFound", no_endpoints);
        let timed_out = "failing or missing response from b/a:443: request timed out";
        check(RemoteError::TimedOut, "FailedDiscoveryCheck", timed_out);
        let passed = Availability::of(&Ok(()), &"b/a:443");
        assert_eq!((passed.condition().status, passed.condition().reason), ("True", "Passed"));
    }
}
