//! Extracts bearer tokens from requests and verifies the tokens of ServiceAccounts, new machines and people.

use std::borrow::Cow;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use http::HeaderMap;
use http::header::{AUTHORIZATION, SEC_WEBSOCKET_PROTOCOL};
use jiff::Timestamp;
use xebec_kinds::kinds::SECRET;
use xebec_model::Status;
use xebec_proto::headers::list_items;

use super::bootstrap_token::{self, BootstrapToken};
use super::oidc::OidcAuthenticator;
use super::service_account::verify::TokenError;
use super::service_account::{ServiceAccountTokens, VerifiedToken};
use super::users::{UserToken, UserTokens};
use super::{User, jwt};
use crate::cache::Cache;
use crate::request::RevocableAccess;

/// The prefix of a token that is sent as a WebSocket subprotocol. Browsers cannot set other headers on a WebSocket.
pub(crate) const SUBPROTOCOL_PREFIX: &str = "base64url.bearer.authorization.k8s.io.";

/// Returns the bearer token of a request, if any.
pub(super) fn token_from_headers(headers: &HeaderMap) -> Option<Cow<'_, str>> {
    from_authorization(headers).map(Cow::Borrowed).or_else(|| from_subprotocol(headers).map(Cow::Owned))
}

fn from_authorization(headers: &HeaderMap) -> Option<&str> {
    let (scheme, token) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then_some(token.trim()).filter(|token| !token.is_empty())
}

fn from_subprotocol(headers: &HeaderMap) -> Option<String> {
    let encoded =
        list_items(headers, SEC_WEBSOCKET_PROTOCOL).find_map(|protocol| protocol.strip_prefix(SUBPROTOCOL_PREFIX))?;
    // Invalid base64 yields an empty token, which is then rejected.
    let token = URL_SAFE_NO_PAD.decode(encoded).unwrap_or_default();
    Some(String::from_utf8_lossy(&token).into_owned())
}

/// Verifies bearer tokens.
pub struct BearerTokens {
    accounts: ServiceAccountTokens,
    cache: Arc<Cache>,
    users: Option<Arc<UserTokens>>,
    pub(super) oidc: Arc<OidcAuthenticator>,
}

/// The result of checking whether a token is a person's.
pub(crate) enum PersonToken {
    Accepted(User, Option<RevocableAccess>),
    /// With the reason.
    Rejected(String),
    /// The token is left to [`BearerTokens::authenticate`].
    Other,
}

/// The reason why a bearer token was rejected.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum BearerTokenError {
    /// An invalid ServiceAccount token.
    #[error(transparent)]
    ServiceAccount(#[from] TokenError),
    /// The bootstrap token's Secret is missing, has expired, or holds a different secret.
    #[error("bootstrap token is unknown or cannot be used for authentication")]
    Bootstrap,
    /// A bootstrap token was presented for another audience.
    #[error("bootstrap tokens are only valid for the API server audience")]
    Audience,
    /// Neither a JWT nor a bootstrap token.
    #[error("unrecognized bearer token format")]
    Form,
}

impl BearerTokenError {
    /// Whether the error could be caused by this master lagging behind the others.
    pub fn may_be_stale(&self) -> bool {
        matches!(self, Self::ServiceAccount(TokenError::Gone { .. }))
    }
}

impl BearerTokens {
    /// Verifies ServiceAccount tokens with `accounts`, and bootstrap tokens against the Secrets in `cache`.
    pub fn new(accounts: ServiceAccountTokens, cache: Arc<Cache>) -> Self {
        Self { accounts, cache, users: None, oidc: Arc::default() }
    }

    /// Also accepts the tokens of `xebec user add`.
    #[must_use]
    pub fn with_users(self, users: Arc<UserTokens>) -> Self {
        Self { users: Some(users), ..self }
    }

    /// Also accepts ID tokens.
    #[must_use]
    pub fn with_oidc(self, oidc: Arc<OidcAuthenticator>) -> Self {
        Self { oidc, ..self }
    }

    /// Verifies the token if it is a person's, which may take a request to another server.
    pub(crate) async fn authenticate_person(&self, token: &str, now: Timestamp) -> Result<PersonToken, Status> {
        if let Some((users, token)) = self.users.as_ref().zip(UserToken::parse(token)) {
            return Ok(match users.authenticate(&token).await? {
                Some((user, access)) => PersonToken::Accepted(user, Some(access)),
                None => PersonToken::Rejected("the user's token is unknown, expired or revoked".to_owned()),
            });
        }
        Ok(match self.oidc.authenticate(token, now).await {
            Some(Ok(user)) => PersonToken::Accepted(user, None),
            Some(Err(reason)) => PersonToken::Rejected(reason),
            None => PersonToken::Other,
        })
    }

    /// Returns the first of `audiences` that is the API server's; empty means its own.
    pub(crate) fn api_audience<'a>(&'a self, audiences: &'a [String]) -> Option<&'a str> {
        let issuers = self.accounts.issuers();
        match audiences {
            [] => Some(issuers.current()),
            _ => audiences.iter().find(|audience| issuers.contains(audience)).map(String::as_str),
        }
    }

    /// The ServiceAccount token issuer and verifier.
    pub fn accounts(&self) -> &ServiceAccountTokens {
        &self.accounts
    }

    /// Verifies a token and returns its user. `audiences` lists the accepted audiences; empty means the API server's
    /// own.
    pub fn authenticate(
        &self,
        token: &str,
        audiences: &[String],
        now: Timestamp,
    ) -> Result<VerifiedToken, BearerTokenError> {
        if jwt::looks_like_jwt(token) {
            return Ok(self.accounts.verify(token, audiences, now)?);
        }
        let token = BootstrapToken::parse(token).ok_or(BearerTokenError::Form)?;
        let audience = self.api_audience(audiences).ok_or(BearerTokenError::Audience)?;
        let stored = self.cache.get(&SECRET, Some(bootstrap_token::NAMESPACE), &token.secret_name());
        let secret = stored.and_then(|stored| stored.object.decode().ok());
        let user = secret.and_then(|secret| token.authenticate(&secret, now)).ok_or(BearerTokenError::Bootstrap)?;
        Ok(VerifiedToken { user, audiences: vec![audience.to_owned()] })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(name: &str, value: &str, expect: Option<&str>) {
        let headers = HeaderMap::from_iter([(name.parse().unwrap(), value.parse().unwrap())]);
        assert_eq!(token_from_headers(&headers).as_deref(), expect, "{name}: {value}");
    }

    #[test]
    fn token_is_read_from_authorization_header_or_websocket_subprotocol() {
        check("authorization", "Bearer a.b.c", Some("a.b.c"));
        check("authorization", "bearer  a.b.c ", Some("a.b.c"));
        check("authorization", "Basic YTpi", None);
        let protocol = "sec-websocket-protocol";
        check(protocol, "v5.channel.k8s.io, base64url.bearer.authorization.k8s.io.YS5iLmM", Some("a.b.c"));
        check(protocol, "base64url.bearer.authorization.k8s.io.YS5iLmM, v5.channel.k8s.io", Some("a.b.c"));
        check(protocol, "v5.channel.k8s.io", None);
        check(protocol, "base64url.bearer.authorization.k8s.io.!", Some(""));
    }
}
