//! Tokens of ServiceAccounts: what they say ([`claims`]), how one is asked for ([`request`]), and who the holder of one is
//! ([`verify`]).
//!
//! A token is good for as long as was asked for (a pod's own for a year), for some audiences, and while the account and the object
//! that it is bound to exist with the uids that it names. So deleting a pod ends its tokens, though nobody keeps a list of them.

pub mod claims;
mod issuers;
mod keys;
pub mod request;
pub mod verify;

use std::sync::Arc;

use jiff::Timestamp;
use serde_json::Value;
use xebec_api::Kind;

use super::User;
use super::jwt::KeyError;
use crate::cache::Cache;
use claims::Claims;
pub use issuers::Issuers;
pub use keys::TokenKeys;
use verify::{Refusal, World};

/// Who issues tokens, and the audience of those that name none, unless [`Issuers`] say otherwise.
pub const ISSUER: &str = "https://kubernetes.default.svc.cluster.local";

/// Returns the keys in use, which change during a rotation.
pub type KeySource = Arc<dyn Fn() -> TokenKeys + Send + Sync>;

/// Makes and verifies the tokens of this cluster's ServiceAccounts.
pub struct ServiceAccountTokens {
    keys: KeySource,
    issuers: Issuers,
    cache: Arc<Cache>,
}

/// Whom a token stands for, and before whom.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenHolder {
    /// The account.
    pub user: User,
    /// The audiences that both the token and the one who asks know.
    pub audiences: Vec<String>,
}

impl ServiceAccountTokens {
    /// By the masters' common key (PKCS#8 in PEM), about the accounts in `cache`.
    pub fn new(key_pem: &str, cache: Arc<Cache>) -> Result<Self, KeyError> {
        let keys = TokenKeys::from_pem(key_pem)?;
        Ok(Self::with_keys(Arc::new(move || keys.clone()), Issuers::default(), cache))
    }

    /// The same with keys that may change, and under these names.
    pub fn with_keys(keys: KeySource, issuers: Issuers, cache: Arc<Cache>) -> Self {
        Self { keys, issuers, cache }
    }

    /// The names under which tokens are issued and accepted.
    pub fn issuers(&self) -> &Issuers {
        &self.issuers
    }

    /// A token that says this.
    pub fn sign(&self, claims: &Claims) -> Result<String, KeyError> {
        (self.keys)().sign(claims)
    }

    /// Whose token this is. `audiences` are those that the asker goes by; none: the API's own.
    pub fn verify(&self, token: &str, audiences: &[String], now: Timestamp) -> Result<TokenHolder, Refusal> {
        let claims: Claims = (self.keys)().verify(token)?;
        let api = [self.issuers.current().to_owned()];
        let audiences = if audiences.is_empty() { &api } else { audiences };
        verify::holder_among(&self.issuers, &claims, audiences, self, now)
    }

    /// The public keys, as OpenID Connect publishes them.
    pub fn key_set(&self) -> Value {
        (self.keys)().key_set()
    }
}

impl World for ServiceAccountTokens {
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

/// The user name of an account.
pub fn user_name(namespace: &str, name: &str) -> String {
    format!("system:serviceaccount:{namespace}:{name}")
}

/// Namespace and name of the account that a user name belongs to.
pub fn split_user_name(user: &str) -> Option<(&str, &str)> {
    let (namespace, name) = user.strip_prefix("system:serviceaccount:")?.split_once(':')?;
    let both = !namespace.is_empty() && !name.is_empty() && !name.contains(':');
    both.then_some((namespace, name))
}

/// The groups of all accounts, and of those in a namespace.
pub fn groups(namespace: &str) -> [String; 2] {
    ["system:serviceaccounts".to_owned(), format!("system:serviceaccounts:{namespace}")]
}
