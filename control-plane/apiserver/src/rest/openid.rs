//! OpenID Connect discovery, which lets external services verify this cluster's ServiceAccount tokens.

use axum::response::Response;
use http::Method;
use xebec_model::{Reason, Status};

use super::{RestRequest, respond};
use crate::request::path::OpenId;

/// Serves the discovery document or the key set.
pub(super) fn serve(call: &RestRequest, path: &str, document: OpenId) -> Result<Response, Status> {
    if call.method != Method::GET {
        return Err(Status::new(Reason::MethodNotAllowed, "OpenID discovery supports only GET"));
    }
    call.state.registry.authorize_path(&call.cx, "get", path)?;
    Ok(match document {
        OpenId::Configuration => respond::json_as(
            "application/json",
            &call.state.registry.token_issuers().discovery(&call.state.api_address),
        ),
        OpenId::Keys => respond::json_as("application/jwk-set+json", &call.state.registry.token_keys()),
    })
}
