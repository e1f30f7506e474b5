//! What a master offers to the web console, whose pages and endpoints belong to the `xebec` binary: sessions, and API
//! requests with a session's credential.
//!
//! ```text
//! xebec console --remote ─ POST /console/links on the API ─► one-time code ─ browser ─► session token
//! ```
//!
//! A session holds the credential that asked for its link, or the tokens from a sign-in at the provider. Each request
//! presents that credential to the request handler, so a session has no rights beyond it and does not outlive it.
//! The API's own port accepts no session token.

mod credential;
mod provider;
mod sessions;

use std::sync::{Arc, OnceLock};

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use credential::Credential;
use http::{Extensions, header};
use jiff::Timestamp;
pub use provider::ProviderSignIn;
use serde_json::json;
use sessions::Sessions;
use tokio_util::sync::CancellationToken;
use xebec_apiserver::authn::oidc::OidcAuthenticator;
use xebec_apiserver::authn::{Impersonator, User};
use xebec_apiserver::request::RemoteAddress;
use xebec_model::{Reason, Status};
use xebec_store::Store;

use super::listener::connection_limits::ConnectionUser;
use super::request_handler::{RequestHandler, error_response, is_grpc};

/// The API path that answers a POST with `{"code": …, "port": …, "url": …}`.
pub const LINKS_PATH: &str = "/console/links";

/// Where browsers find the console.
pub(super) struct Location {
    pub(super) port: u16,
    pub(super) url: Option<String>,
}

/// Creates sign-in links, once this master serves the console.
#[derive(Clone)]
pub(super) struct LinkIssuer {
    sessions: Sessions,
    pub(super) location: Arc<OnceLock<Location>>,
}

impl LinkIssuer {
    pub(super) fn new(store: &Store) -> Self {
        Self { sessions: Sessions::new(Arc::new(store.clone())), location: Arc::default() }
    }

    pub(super) fn port(&self) -> Option<u16> {
        self.location.get().map(|location| location.port)
    }

    pub(super) fn router(&self) -> Router {
        let respond = |State(issuer): State<Self>, request: Request| async move {
            issuer.issue(request).await.unwrap_or_else(|status| error_response(false, &status))
        };
        Router::new().route(LINKS_PATH, post(respond)).with_state(self.clone())
    }

    async fn issue(&self, request: Request) -> Result<Response, Status> {
        let disabled = "this master does not serve the console: set --console-listen on every master, or omit --remote";
        let Location { port, url } = self.location.get().ok_or_else(|| Status::new(Reason::NotFound, disabled))?;
        let (parts, _) = request.into_parts();
        let impersonator = parts.extensions.get::<Impersonator>().map(|caller| &caller.0);
        let caller = impersonator.or_else(|| parts.extensions.get::<Arc<User>>());
        let (caller, credential) = caller.zip(Credential::of(&parts)).ok_or_else(Status::unauthorized)?;
        let code = self.sessions.create_link(&caller.name, credential, Timestamp::now()).await?;
        let body = json!({"code": code, "port": port, "url": url}).to_string();
        Ok(([(header::CONTENT_TYPE, "application/json")], body).into_response())
    }
}

/// The console's sessions, which are valid on every master.
#[derive(Clone)]
pub struct ConsoleAccess {
    pub(super) links: LinkIssuer,
    provider: ProviderSignIn,
    handler: RequestHandler,
    shutdown: CancellationToken,
}

impl ConsoleAccess {
    pub(super) fn new(
        links: LinkIssuer,
        oidc: Arc<OidcAuthenticator>,
        handler: RequestHandler,
        shutdown: CancellationToken,
    ) -> Self {
        Self { provider: ProviderSignIn::new(oidc, links.sessions.clone()), links, handler, shutdown }
    }

    pub fn provider(&self) -> &ProviderSignIn {
        &self.provider
    }

    /// Exchanges the code of a link for a session token, once.
    pub async fn sign_in(&self, code: &str) -> Result<String, Status> {
        self.links.sessions.redeem(code, Timestamp::now()).await
    }

    /// Ends a session on every master.
    pub async fn sign_out(&self, token: &str) -> Result<(), Status> {
        self.links.sessions.end(token).await
    }

    /// Returns the API as the session's user sees it. `extensions` are those of the browser's request, and provide its
    /// address for the audit log.
    pub async fn caller(&self, token: &str, extensions: &Extensions) -> Result<ConsoleCaller, Status> {
        if self.shutdown.is_cancelled() {
            return Err(Status::service_unavailable("this master is stopping"));
        }
        let credential = self.provider.credential(token).await?;
        let mut check = Request::new(Body::empty());
        credential.add_to(&mut check);
        if let Some(connection) = extensions.get::<ConnectionUser>() {
            check.extensions_mut().insert(connection.clone());
        }
        self.handler.authenticate(&mut check).await?;
        Ok(ConsoleCaller { access: self.clone(), token: token.to_owned(), from: extensions.get().copied() })
    }
}

/// Sends REST and gRPC requests to this master with one session's credential.
pub struct ConsoleCaller {
    access: ConsoleAccess,
    /// Not the credential itself: a WebSocket outlives an ID token.
    token: String,
    from: Option<RemoteAddress>,
}

impl ConsoleCaller {
    /// The request must carry no credential of its own.
    pub async fn send(&self, request: http::Request<tonic::body::Body>) -> http::Response<tonic::body::Body> {
        let mut request = request.map(Body::new);
        match self.access.provider.credential(&self.token).await {
            Ok(credential) => credential.add_to(&mut request),
            Err(status) => return error_response(is_grpc(&request), &status).map(tonic::body::Body::new),
        }
        if let Some(from) = self.from {
            request.extensions_mut().insert(from);
        }
        self.access.handler.handle(request).await.map(tonic::body::Body::new)
    }
}
