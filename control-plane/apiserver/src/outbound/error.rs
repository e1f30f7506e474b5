//! Errors of outbound connections.

use std::net::IpAddr;

use xebec_kinds::{Kind, kinds};
use xebec_model::Status;

use super::PortRef;

/// Why a pod, a Service or a host could not be reached. Services and pods are named `namespace/name`.
#[derive(Debug, thiserror::Error)]
pub enum DialError {
    #[error("service {0:?} not found")]
    ServiceNotFound(String),
    #[error("pod {0:?} not found")]
    PodNotFound(String),
    /// The pod is not scheduled yet.
    #[error("pod {0:?} does not have a host assigned")]
    PodNotBound(String),
    /// The Service has no such TCP port.
    #[error("no service port {port} found for service {service:?}")]
    NoSuchPort { service: String, port: PortRef },
    /// The Service port has no ready endpoint.
    #[error("no endpoints available for service {0:?}")]
    NoEndpoints(String),
    /// An address that must not be dialed on behalf of a user.
    #[error("address {0} must not be dialled: it is loopback, link-local, multicast or unspecified")]
    Address(IpAddr),
    /// The node reported an error.
    #[error("{place}: {cause}")]
    Node { place: String, cause: Status },
    /// Name resolution or the TCP connection failed.
    #[error("{place}: {cause}")]
    Network { place: String, cause: std::io::Error },
    #[error("{0}: connection timed out")]
    TimedOut(String),
    /// The TLS handshake failed; most often the certificate is not the expected one.
    #[error("TLS handshake with {place}: {cause}")]
    Tls {
        /// The expected server name.
        place: String,
        cause: std::io::Error,
    },
    /// The trusted certificates or the server name are invalid.
    #[error("cannot set up TLS to {place}: {cause}")]
    Trust {
        /// The expected server name.
        place: String,
        cause: Box<dyn std::error::Error + Send + Sync>,
    },
}

impl DialError {
    /// Converts the error to an API status: 404 for a missing object, 400 for an unscheduled pod or a forbidden
    /// address, otherwise 503.
    pub fn status(&self) -> Status {
        let named = |kind: &Kind, name: &str| Status::not_found(kind, name.rsplit('/').next().unwrap_or_default());
        match self {
            DialError::ServiceNotFound(name) => named(&kinds::SERVICE, name),
            DialError::PodNotFound(name) => named(&kinds::POD, name),
            DialError::PodNotBound(_) | DialError::Address(_) => Status::bad_request(self.to_string()),
            _ => Status::unreachable(self.to_string()),
        }
    }
}
