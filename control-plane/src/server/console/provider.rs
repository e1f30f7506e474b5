//! Signs in to the console with the OpenID Connect provider, and keeps the ID token of such a session fresh.
//!
//! The browser holds an attempt while it visits the provider, so masters store nothing until they have a valid token.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};
use xebec_apiserver::authn::oidc::{Attempt, OidcAuthenticator, OidcClient, ProviderError};
use xebec_model::{Reason, Status};
use xebec_proto::task;

use super::credential::Credential;
use super::sessions::{Grant, Sessions, StoredSession};

/// Anyone can make a master send a code to the provider.
const MAX_EXCHANGES: usize = 32;
/// How long a refresh keeps other masters from trying: two writes and a request, each with its timeout.
const REFRESH_LOCK: Duration = Duration::from_secs(30);
/// How long a request with an expired ID token waits for a new one.
const MAX_WAIT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// So that a token does not expire between its check and its use.
const MIN_VALIDITY: Duration = Duration::from_secs(1);

#[derive(Clone)]
pub struct ProviderSignIn {
    oidc: Arc<OidcAuthenticator>,
    sessions: Sessions,
    exchanges: Arc<Semaphore>,
}

impl ProviderSignIn {
    pub(super) fn new(oidc: Arc<OidcAuthenticator>, sessions: Sessions) -> Self {
        Self { oidc, sessions, exchanges: Arc::new(Semaphore::new(MAX_EXCHANGES)) }
    }

    /// Returns the provider's URL, if there is a provider.
    pub fn issuer(&self) -> Option<String> {
        self.oidc.client_settings().map(|settings| settings.issuer)
    }

    /// Returns the URL for the browser, which comes back to `redirect` with a code.
    pub fn begin(&self, redirect: &str) -> Result<(String, Attempt), Status> {
        self.oidc.client().and_then(|client| client.begin(redirect)).map_err(status)
    }

    /// Exchanges the code for a session token.
    pub async fn finish(&self, redirect: &str, attempt: Attempt, code: String) -> Result<String, Status> {
        let busy = |_| Status::too_many_requests("too many people are signing in; try again", 1);
        let _permit = self.exchanges.try_acquire().map_err(busy)?;
        let client = self.oidc.client().map_err(status)?;
        let tokens = client.finish(redirect, attempt, code).await.map_err(status)?;
        let verified = self.oidc.authenticate(&tokens.id_token, Timestamp::now()).await;
        let user = verified.unwrap_or_else(|| Err("its issuer is unknown".to_owned()));
        let user =
            user.map_err(|why| Status::new(Reason::Forbidden, format!("the cluster rejects your token: {why}")))?;
        let grant = Grant { issuer: client.settings().issuer.clone(), tokens };
        self.sessions.create_with_grant(&user.name, grant, Timestamp::now()).await
    }

    /// Returns the credential of any session, and starts a refresh if one is due.
    pub(super) async fn credential(&self, token: &str) -> Result<Credential, Status> {
        let deadline = Instant::now() + MAX_WAIT;
        let mut stored = self.sessions.get(token, Timestamp::now()).await?;
        if stored.grant().is_some_and(|grant| grant.can_refresh() && grant.tokens.refresh_at <= Timestamp::now()) {
            // In a task, so that a browser that disconnects does not lose the new refresh token.
            task::spawn(self.clone().refresh(stored.clone()));
        }
        let is_expired = |grant: &Grant| grant.can_refresh() && grant.tokens.expires <= Timestamp::now() + MIN_VALIDITY;
        while stored.grant().is_some_and(is_expired) {
            if Instant::now() >= deadline {
                return Err(Status::service_unavailable("your ID token has expired, and cannot be refreshed now"));
            }
            sleep(POLL_INTERVAL).await;
            stored = self.sessions.get(token, Timestamp::now()).await?;
        }
        Ok(stored.credential())
    }

    async fn refresh(self, stored: StoredSession) {
        let Ok(client) = self.oidc.client() else { return };
        if let Err(status) = self.try_refresh(&client, stored).await {
            tracing::warn!(error = status.message, "failed to refresh a console session");
        }
    }

    async fn try_refresh(&self, client: &OidcClient, mut stored: StoredSession) -> Result<(), Status> {
        let Some(mut grant) = stored.grant().cloned() else { return Ok(()) };
        grant.tokens.refresh_at = Timestamp::now() + REFRESH_LOCK;
        if !self.sessions.update(&mut stored, grant.clone()).await? {
            return Ok(());
        }
        // Unless it gets new tokens, the session ends with its ID token.
        let refresh_token = grant.tokens.refresh_token.take().filter(|_| client.settings().issuer == grant.issuer);
        if let Some(refresh_token) = refresh_token {
            match client.refresh(&refresh_token).await {
                Ok(tokens) => grant.tokens = tokens,
                Err(error @ ProviderError::Request { .. }) => return Err(status(error)),
                Err(error) => tracing::info!(%error, "a console session is not refreshed"),
            }
        }
        self.sessions.update(&mut stored, grant).await.map(drop)
    }
}

fn status(error: ProviderError) -> Status {
    match error {
        ProviderError::Request { .. } => Status::service_unavailable(error.to_string()),
        _ => Status::bad_request(error.to_string()),
    }
}
