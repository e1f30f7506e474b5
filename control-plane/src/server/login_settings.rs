//! Publishes the provider's client settings for `xebec login`, which has no credential yet.

use std::sync::Arc;

use axum::Router;
use axum::response::IntoResponse;
use axum::routing::get;
use http::header::CONTENT_TYPE;
use serde_json::json;
use xebec_apiserver::authn::oidc::{LOGIN_SETTINGS_PATH, OidcAuthenticator};
use xebec_model::{Reason, Status};

use super::request_handler::error_response;

const NO_PROVIDER: &str = "this master has no --oidc-issuer-url; without a provider, use `xebec user add`";

pub(super) fn router(oidc: Arc<OidcAuthenticator>) -> Router {
    let respond = || async move {
        match oidc.client_settings() {
            Some(settings) => ([(CONTENT_TYPE, "application/json")], json!(settings).to_string()).into_response(),
            None => error_response(false, &Status::new(Reason::NotFound, NO_PROVIDER)),
        }
    };
    Router::new().route(LOGIN_SETTINGS_PATH, get(respond))
}
