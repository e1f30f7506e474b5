//! ServiceAccount tokens: their content ([`claims`]), the TokenRequest API ([`request`]) and verification ([`verify`]).
//!
//! A token is valid for the requested duration (a year for a pod's default token), for specific audiences, and only
//! while its account and bound object exist with the UIDs in the token. Deleting a pod therefore revokes its tokens
//! without any list of issued tokens.

pub mod claims;
mod issuers;
mod keys;
pub mod request;
pub mod verify;

use std::sync::Arc;

use claims::Claims;
pub use issuers::Issuers;
use jiff::Timestamp;
pub use keys::TokenKeys;
use serde_json::Value;
use verify::{ObjectLookup, TokenError};
use xebec_kinds::Kind;

use super::User;
use super::jwt::KeyError;
use crate::cache::Cache;

/// The default issuer and audience, unless [`Issuers`] overrides it.
pub const ISSUER: &str = "https://kubernetes.default.svc.cluster.local";

/// Returns the keys in use, which change during a rotation.
pub type KeySource = Arc<dyn Fn() -> TokenKeys + Send + Sync>;

/// Issues and verifies the cluster's ServiceAccount tokens.
pub struct ServiceAccountTokens {
    keys: KeySource,
    issuers: Issuers,
    cache: Arc<Cache>,
}

/// The result of verifying a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifiedToken {
    /// The authenticated user.
    pub user: User,
    /// The audiences that are both in the token and accepted by the verifier.
    pub audiences: Vec<String>,
}

impl ServiceAccountTokens {
    /// Uses the key shared by the masters (PKCS#8 in PEM), and looks up accounts in `cache`.
    pub fn new(key_pem: &str, cache: Arc<Cache>) -> Result<Self, KeyError> {
        let keys = TokenKeys::from_pem(key_pem)?;
        Ok(Self::with_keys(Arc::new(move || keys.clone()), Issuers::default(), cache))
    }

    /// Like [`Self::new`], with rotatable keys and custom issuers.
    pub fn with_keys(keys: KeySource, issuers: Issuers, cache: Arc<Cache>) -> Self {
        Self { keys, issuers, cache }
    }

    /// The names under which tokens are issued and accepted.
    pub fn issuers(&self) -> &Issuers {
        &self.issuers
    }

    /// Returns a signed token with these claims.
    pub fn sign(&self, claims: &Claims) -> Result<String, KeyError> {
        (self.keys)().sign(claims)
    }

    /// Verifies a token and returns its user. `audiences` lists the accepted audiences; empty means the API server's
    /// own.
    pub fn verify(&self, token: &str, audiences: &[String], now: Timestamp) -> Result<VerifiedToken, TokenError> {
        let claims: Claims = (self.keys)().verify(token)?;
        let api = [self.issuers.current().to_owned()];
        let audiences = if audiences.is_empty() { &api } else { audiences };
        verify::validate_claims_with_issuers(&self.issuers, &claims, audiences, self, now)
    }

    /// The public keys, as OpenID Connect publishes them.
    pub fn key_set(&self) -> Value {
        (self.keys)().key_set()
    }
}

impl ObjectLookup for ServiceAccountTokens {
    fn find(&self, kind: &'static Kind, namespace: Option<&str>, name: &str) -> Option<verify::ReferencedObject> {
        let stored = self.cache.get(kind, namespace, name)?;
        let meta = stored.object.meta();
        Some(verify::ReferencedObject { uid: meta.uid.clone(), deleted: meta.deletion_timestamp.clone() })
    }
}

/// The [discovery document](Issuers::discovery) of a master with the default settings.
pub fn discovery(api: &str) -> Value {
    Issuers::default().discovery(api)
}

/// The user name of a ServiceAccount.
pub fn user_name(namespace: &str, name: &str) -> String {
    format!("system:serviceaccount:{namespace}:{name}")
}

/// Splits the user name of a ServiceAccount into its namespace and name.
pub fn split_user_name(user: &str) -> Option<(&str, &str)> {
    let (namespace, name) = user.strip_prefix("system:serviceaccount:")?.split_once(':')?;
    let is_valid = !namespace.is_empty() && !name.is_empty() && !name.contains(':');
    is_valid.then_some((namespace, name))
}

/// The groups of a ServiceAccount: one for all accounts and one for its namespace.
pub fn groups(namespace: &str) -> [String; 2] {
    ["system:serviceaccounts".to_owned(), format!("system:serviceaccounts:{namespace}")]
}
