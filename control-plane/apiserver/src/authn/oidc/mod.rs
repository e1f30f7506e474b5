//! Authenticates the ID tokens of OpenID Connect providers, by the rules of kube-apiserver.
//!
//! ```text
//! config ─► one Issuer for each provider
//! token ─ `iss` selects the Issuer ─► audience and dates ─► keys: signature ─► mapping: claims to a User
//! ```
//!
//! Each issuer has a task that fetches its keys. Only a token with an unknown key ever waits for that task.

mod client;
mod config;
mod expression;
mod keys;
mod mapping;
mod provider;
#[cfg(test)]
mod tests;
mod token;
#[cfg(test)]
mod token_tests;

use std::fmt;
use std::sync::Arc;

use arc_swap::ArcSwap;
pub use client::{Attempt, ClientSettings, OidcClient, Tokens};
pub use config::{AuthenticationConfig, ConfigError};
use jiff::Timestamp;
pub use provider::ProviderError;
pub use token::SIGNING_ALGORITHMS;
pub(crate) use token::UnverifiedToken;

use super::User;

/// The public API path of the [`ClientSettings`].
pub const LOGIN_SETTINGS_PATH: &str = "/.well-known/xebec-login";

/// Verifies ID tokens. By default it has no issuers.
#[derive(Default)]
pub struct OidcAuthenticator {
    config: ArcSwap<AuthenticationConfig>,
    scopes: Vec<String>,
    client_secret: Option<String>,
}

impl OidcAuthenticator {
    /// The arguments are those of the [`ClientSettings`].
    pub fn new(scopes: Vec<String>, client_secret: Option<String>) -> Self {
        Self { config: ArcSwap::default(), scopes, client_secret }
    }

    /// Applies from the next request on, and must be called on a runtime. An unchanged provider keeps its keys, because
    /// it may be down.
    pub fn configure(&self, mut config: AuthenticationConfig) {
        let previous = self.config.load();
        for issuer in &mut config.issuers {
            match previous.issuers.iter().find(|old| old.keys.provider.is_same(&issuer.keys.provider)) {
                Some(old) => issuer.keys = old.keys.clone(),
                None => issuer.keys.start(),
            }
        }
        self.config.store(Arc::new(config));
    }

    /// Returns `None` unless the token names a configured issuer, and else the user or the reason for the rejection.
    pub async fn authenticate(&self, token: &str, now: Timestamp) -> Option<Result<User, String>> {
        if self.config.load().issuers.is_empty() {
            return None;
        }
        let config = self.config.load_full();
        let token = UnverifiedToken::parse(token)?;
        let issuer = config.issuers.iter().find(|issuer| token.is_from(&issuer.keys.provider.issuer))?;
        let verify = async {
            token.check(&issuer.audiences, &config.algorithms, now)?;
            issuer.keys.verify(&token).await?;
            let subject = token.claims["sub"].as_str();
            issuer
                .mapping
                .user(&token.claims)
                .inspect_err(|reason| tracing::info!(subject, reason, "rejected ID token"))
        };
        Some(verify.await)
    }

    /// People sign in at the first issuer, with its first audience as the client.
    pub fn client_settings(&self) -> Option<ClientSettings> {
        self.config.load().issuers.first().map(|issuer| self.settings_for(issuer))
    }

    /// Returns a client with those settings. Sends no request.
    pub fn client(&self) -> Result<OidcClient, ProviderError> {
        let config = self.config.load();
        let issuer = config.issuers.first().ok_or_else(|| ProviderError::Invalid("no provider is set".to_owned()))?;
        let discovery = issuer.keys.discovery()?;
        Ok(OidcClient { settings: self.settings_for(issuer), provider: issuer.keys.provider.clone(), discovery })
    }

    fn settings_for(&self, issuer: &config::Issuer) -> ClientSettings {
        ClientSettings {
            issuer: issuer.keys.provider.issuer.clone(),
            client_id: issuer.audiences.first().cloned().unwrap_or_default(),
            certificate_authority: provider::only_certificates(&issuer.keys.provider.ca),
            scopes: self.scopes.clone(),
            client_secret: self.client_secret.clone(),
        }
    }

    pub(super) fn allows_anonymous(&self, path: &str) -> bool {
        self.config.load().allows_anonymous(path)
    }
}

/// The configuration and the keys are only ever replaced whole. Exported types that hold an authenticator rely on this.
impl std::panic::RefUnwindSafe for OidcAuthenticator {}

impl fmt::Debug for OidcAuthenticator {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("OidcAuthenticator").finish_non_exhaustive()
    }
}
