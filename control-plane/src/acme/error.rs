//! ACME errors.

use std::time::Duration;

use xebec_gateway::hosts::SHARE_WITH;
use xebec_model::Status;

/// Why a certificate could not be obtained or stored.
#[derive(Debug, thiserror::Error)]
pub(super) enum AcmeError {
    #[error("`directory` in ConfigMap kube-system/xebec-acme must be an https:// URL, but is {0:?}")]
    Directory(String),
    #[error(
        "cannot set up TLS to the ACME server; `ca.crt` in ConfigMap kube-system/xebec-acme must contain \
         certificates"
    )]
    Tls(#[source] Box<dyn std::error::Error + Send + Sync>),
    #[error("the ACME request failed")]
    Ca(#[from] instant_acme::Error),
    #[error("{0} is a wildcard, which requires a DNS-01 challenge; only HTTP-01 is supported")]
    Wildcard(String),
    #[error("host {host} belongs to namespace {namespace}, which can share it with the annotation {SHARE_WITH}")]
    HostNotOwned { host: String, namespace: String },
    #[error("the ACME server offers no HTTP-01 challenge for {0}")]
    NoHttpChallenge(String),
    #[error("the HTTP-01 challenge on port 80 failed for {0}")]
    ChallengeFailed(String),
    #[error("the ACME server rejected the order without giving a reason")]
    OrderRejected,
    #[error("timed out")]
    Timeout,
    #[error("cannot generate a private key")]
    Key(#[source] rcgen::Error),
    #[error(
        "cannot read the ACME account in Secret kube-system/xebec-acme-account; delete the Secret to register \
         a new account"
    )]
    Account(#[source] serde_json::Error),
    #[error("the Secret was created by another client in the meantime")]
    SecretNotManaged,
    #[error("the API server rejected the write")]
    Cluster(#[from] Status),
}

/// A response with `Retry-After`. The ACME library drops that header, so our HTTP client passes it on as an error.
#[derive(Debug, thiserror::Error)]
#[error("{detail}; retry after {} s", .wait.as_secs())]
pub(super) struct RetryAfter {
    pub(super) wait: Duration,
    pub(super) detail: String,
}

impl AcmeError {
    /// Returns how long the CA wants the client to wait before retrying.
    pub(super) fn retry_after(&self) -> Option<Duration> {
        let AcmeError::Ca(instant_acme::Error::Other(error)) = self else { return None };
        error.downcast_ref::<RetryAfter>().map(|retry| retry.wait)
    }
}
