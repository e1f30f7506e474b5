//! Bearer tokens: where a request carries one, and whom it stands for, which is a ServiceAccount or a machine that is being
//! bootstrapped.

use std::borrow::Cow;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use http::HeaderMap;
use http::header::{AUTHORIZATION, SEC_WEBSOCKET_PROTOCOL};
use jiff::Timestamp;
use xebec_api::kinds::SECRET;
use xebec_proto::headers::words;

use super::bootstrap_token::{self, BootstrapToken};
use super::jwt;
use super::service_account::verify::Refusal;
use super::service_account::{ServiceAccountTokens, TokenHolder};
use crate::cache::Cache;

/// A token as the name of a WebSocket's protocol: browsers can set no other header of one.
pub(crate) const PROTOCOL: &str = "base64url.bearer.authorization.k8s.io.";

/// The token that a request shows, if any.
pub(super) fn shown(headers: &HeaderMap) -> Option<Cow<'_, str>> {
    by_header(headers).map(Cow::Borrowed).or_else(|| by_protocol(headers).map(Cow::Owned))
}

fn by_header(headers: &HeaderMap) -> Option<&str> {
    let (scheme, token) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then_some(token.trim()).filter(|token| !token.is_empty())
}

fn by_protocol(headers: &HeaderMap) -> Option<String> {
    let encoded = words(headers, SEC_WEBSOCKET_PROTOCOL).find_map(|word| word.strip_prefix(PROTOCOL))?;
    // What is no text is no token either, and is refused as one.
    let token = URL_SAFE_NO_PAD.decode(encoded).unwrap_or_default();
    Some(String::from_utf8_lossy(&token).into_owned())
}

/// Verifies bearer tokens.
pub struct BearerTokens {
    accounts: ServiceAccountTokens,
    cache: Arc<Cache>,
}

/// Why a bearer token is refused.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum BearerRefusal {
    /// A ServiceAccount's, and not good.
    #[error(transparent)]
    ServiceAccount(#[from] Refusal),
    /// A bootstrap token's Secret is not there, is over, or has another secret.
    #[error("the bootstrap token is not known, or may not be used to authenticate")]
    Bootstrap,
    /// A bootstrap token is for the API alone.
    #[error("bootstrap tokens are for the API alone")]
    Audience,
    /// Neither.
    #[error("the bearer token has no form that is known here")]
    Form,
}

impl BearerRefusal {
    /// Whether a master that is behind may have come to this.
    pub fn may_be_too_early(&self) -> bool {
        matches!(self, Self::ServiceAccount(Refusal::Gone { .. }))
    }
}

impl BearerTokens {
    /// By these and the Secrets in `cache`.
    pub fn new(accounts: ServiceAccountTokens, cache: Arc<Cache>) -> Self {
        Self { accounts, cache }
    }

    /// The ServiceAccounts' share.
    pub fn accounts(&self) -> &ServiceAccountTokens {
        &self.accounts
    }

    /// Whose token this is. `audiences` are those that the asker goes by; none: the API's own.
    pub fn holder(&self, token: &str, audiences: &[String], now: Timestamp) -> Result<TokenHolder, BearerRefusal> {
        if jwt::looks_like_one(token) {
            return Ok(self.accounts.verify(token, audiences, now)?);
        }
        let token = BootstrapToken::parse(token).ok_or(BearerRefusal::Form)?;
        let issuers = self.accounts.issuers();
        let audience = match audiences {
            [] => issuers.current(),
            _ => audiences.iter().find(|audience| issuers.contains(audience)).ok_or(BearerRefusal::Audience)?.as_str(),
        };
        let stored = self.cache.get(&SECRET, Some(bootstrap_token::NAMESPACE), &token.secret_name());
        let secret = stored.and_then(|stored| stored.object.decode().ok());
        let user = secret.and_then(|secret| token.holder(&secret, now)).ok_or(BearerRefusal::Bootstrap)?;
        Ok(TokenHolder { user, audiences: vec![audience.to_owned()] })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(name: &str, value: &str, expect: Option<&str>) {
        let headers = HeaderMap::from_iter([(name.parse().unwrap(), value.parse().unwrap())]);
        assert_eq!(shown(&headers).as_deref(), expect, "{name}: {value}");
    }

    #[test]
    fn tokens_come_by_header_or_as_the_protocol_of_a_browsers_socket() {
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
