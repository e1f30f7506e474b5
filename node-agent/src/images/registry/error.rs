//! Image pull errors, worded for the pod's owner.

use std::path::PathBuf;
use std::time::Duration;

use xebec_node_plan::images::registry::config::ConfigError;
use xebec_node_plan::images::registry::keyring::KeyringError;
use xebec_node_plan::images::registry::origin::ReferralError;
use xebec_proto::tls::TlsError;

use crate::containerd::RuntimeError;
use crate::images::BuiltinImageError;

/// An error pulling an image.
#[derive(Debug, thiserror::Error)]
pub enum PullError {
    /// A registry configuration file is invalid.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// A registry configuration file cannot be read.
    #[error("cannot read {path}")]
    File {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    /// The node's own credentials cannot be read.
    #[error("{path}: {reason}")]
    Credentials { path: PathBuf, reason: KeyringError },
    /// A certificate or key cannot be used.
    #[error("cannot use the certificates configured for {server}")]
    Tls {
        server: String,
        #[source]
        source: TlsError,
    },
    /// The registry has no usable endpoint.
    #[error("no server is configured for {0}")]
    NoServer(String),
    /// Connecting to this server is not allowed, regardless of where its URL came from.
    #[error("refusing to connect to {url}: {reason}")]
    Refused { url: String, reason: ReferralError },
    /// The connection failed or broke.
    #[error("cannot reach {url}")]
    Unreachable {
        url: String,
        #[source]
        source: reqwest::Error,
    },
    /// The server did not respond in time.
    #[error("{url}: no answer within {after:?}")]
    Silent { url: String, after: Duration },
    /// The server responded with 404.
    #[error("{0}: not found")]
    NotFound(String),
    /// The server denied access.
    #[error("{url}: pull access denied, repository does not exist or may require authorization{said}")]
    Denied {
        url: String,
        /// The server's error message, prefixed with a colon.
        said: String,
    },
    /// The server responded with an unexpected status.
    #[error("{url}: unexpected status {status}{said}")]
    Status {
        url: String,
        status: u16,
        /// The server's error message, prefixed with a colon.
        said: String,
        /// The delay from the `Retry-After` header.
        retry_after: Option<Duration>,
    },
    /// The response is invalid, or is not what was requested.
    #[error("{url}: {problem}")]
    Content { url: String, problem: String },
    /// The image has no manifest for this platform.
    #[error("{image}: no match for platform linux/{architecture}")]
    Platform {
        image: String,
        /// This machine's architecture.
        architecture: &'static str,
    },
    /// The built-in image could not be built.
    #[error(transparent)]
    Own(#[from] BuiltinImageError),
    /// The runtime could not store the image.
    #[error(transparent)]
    Runtime(#[from] RuntimeError),
    /// The pull was interrupted, for example because the agent is stopping.
    #[error("the pull was interrupted")]
    CutShort,
}

impl PullError {
    /// Whether a retry may succeed.
    pub(super) fn is_transient(&self) -> bool {
        match self {
            PullError::Unreachable { .. } | PullError::Silent { .. } | PullError::CutShort => true,
            PullError::Status { status, .. } => *status == 429 || *status == 408 || *status >= 500,
            _ => false,
        }
    }
}
