//! Endpoints that need no authentication: version and health.

use axum::response::Response;
use http::StatusCode;
use tokio::time::Instant;
use xebec_model::Status;

use super::{RestState, respond};
use crate::request::path::Page;

/// How long the readiness check waits for a quorum.
const READINESS_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(2);

pub(super) async fn serve(state: &RestState, page: Page) -> Result<Response, Status> {
    match page {
        Page::Version => Ok(respond::json(StatusCode::OK, &xebec_model::release())),
        Page::Live => Ok(respond::text(StatusCode::OK, "ok")),
        Page::Ready => ready(state).await,
    }
}

/// A master is ready if it can do a linearizable read.
async fn ready(state: &RestState) -> Result<Response, Status> {
    state.registry.read_barrier(Instant::now() + READINESS_TIMEOUT).await?;
    Ok(respond::text(StatusCode::OK, "ok"))
}
