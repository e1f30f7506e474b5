//! The API client that the watch loop needs, and its error type.

use std::error::Error;
use std::sync::Arc;

use async_trait::async_trait;
use serde_json::Value;
use tonic::{Code, Status, Streaming};
use xebec_proto::v1::{Target, WatchEvent, WatchRequest};

/// Opens connections to the masters.
#[async_trait]
pub trait Connector: Send + Sync {
    /// Opens a new connection with the current credentials.
    async fn connect(&self) -> Result<Arc<dyn ApiSession>, ApiError>;
}

/// An authenticated connection to a master.
#[async_trait]
pub trait ApiSession: Send + Sync {
    async fn watch(&self, request: WatchRequest) -> Result<Streaming<WatchEvent>, Status>;

    async fn create(&self, target: Target, object: &Value) -> Result<(), ApiError>;

    /// Sends a JSON merge patch.
    async fn merge(&self, target: Target, patch: &Value) -> Result<(), ApiError>;
}

/// A failed connection attempt, request or watch.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct ApiError {
    /// The gRPC status code, if the failure has one.
    pub code: Option<Code>,
    /// What failed, followed by its causes.
    pub message: String,
}

impl ApiError {
    pub(super) fn new(message: impl Into<String>) -> ApiError {
        ApiError { code: None, message: message.into() }
    }

    /// Converts an error that has no status code.
    pub(super) fn other(error: impl Error) -> ApiError {
        let causes = std::iter::successors(error.source(), |cause| (*cause).source());
        ApiError::new(causes.fold(error.to_string(), |message, cause| format!("{message}: {cause}")))
    }

    pub(super) fn context(self, context: &str) -> ApiError {
        ApiError { code: self.code, message: format!("{context}: {}", self.message) }
    }

    pub(super) fn has_code(&self, code: Code) -> bool {
        self.code == Some(code)
    }
}

impl From<Status> for ApiError {
    fn from(status: Status) -> ApiError {
        ApiError { code: Some(status.code()), ..ApiError::other(status) }
    }
}
