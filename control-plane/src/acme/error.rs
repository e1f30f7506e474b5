//! Why there is no certificate.

use std::time::Duration;

use xebec_api::Status;
use xebec_api::hosts::SHARE_WITH;

/// What went wrong on the way to one.
#[derive(Debug, thiserror::Error)]
pub(super) enum AcmeError {
    #[error("`directory` in ConfigMap kube-system/xebec-acme must be an https:// URL, and is {0:?}")]
    Directory(String),
    #[error("cannot set up TLS to the authority; `ca.crt` in ConfigMap kube-system/xebec-acme must hold certificates")]
    Tls(#[source] Box<dyn std::error::Error + Send + Sync>),
    #[error("the authority gives none")]
    Authority(#[from] instant_acme::Error),
    #[error("{0} is a wildcard, which the authority would have to ask the name's DNS about; only HTTP is supported")]
    Wildcard(String),
    #[error("host {host} belongs to namespace {namespace}, which can share it by the annotation {SHARE_WITH}")]
    Foreign { host: String, namespace: String },
    #[error("the authority has no challenge by HTTP for {0}")]
    NoHttp(String),
    #[error("the authority did not find the answer at port 80 of {0}")]
    Unconvinced(String),
    #[error("the authority does not say why")]
    Silent,
    #[error("it took too long")]
    Late,
    #[error("cannot make a key")]
    Key(#[source] rcgen::Error),
    #[error(
        "cannot read the account in Secret kube-system/xebec-acme-account; delete it, and there will be another one"
    )]
    Account(#[source] serde_json::Error),
    #[error("the Secret was made by somebody else meanwhile")]
    Taken,
    #[error("the cluster does not take it")]
    Cluster(#[from] Status),
}

/// A response with `Retry-After`. The ACME library drops that header, so our HTTP client passes it on as an error.
#[derive(Debug, thiserror::Error)]
#[error("{detail}; it asks to wait for {} s", .wait.as_secs())]
pub(super) struct RetryAfter {
    pub(super) wait: Duration,
    pub(super) detail: String,
}

impl AcmeError {
    /// How long the authority wants not to be asked again.
    pub(super) fn retry_after(&self) -> Option<Duration> {
        let AcmeError::Authority(instant_acme::Error::Other(error)) = self else { return None };
        error.downcast_ref::<RetryAfter>().map(|refusal| refusal.wait)
    }
}
