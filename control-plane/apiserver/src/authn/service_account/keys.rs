//! The keys of ServiceAccount tokens. One key signs. During a rotation a second key is also accepted, so that masters
//! need not switch at the same time and clients have time to renew their tokens.
//!
//! On disk and for joining masters, the keys are one PEM text. The signing key comes first, because older releases read
//! only the first key.

use std::fmt;
use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::authn::jwt::{JwtError, KeyError, TokenKey};

const PEM_END: &str = "-----END PRIVATE KEY-----";

/// The keys that a master accepts, the signing key first. The default has none.
#[derive(Clone, Default)]
pub struct TokenKeys(Vec<Arc<StoredKey>>);

struct StoredKey {
    pem: String,
    key: TokenKey,
}

impl TokenKeys {
    /// Reads one or more PKCS#8 keys.
    pub fn from_pem(text: &str) -> Result<Self, KeyError> {
        let blocks = text.split_inclusive(PEM_END).filter(|block| block.ends_with(PEM_END));
        let read = |block: &str| {
            let key = TokenKey::from_pem(block)?;
            Ok(Arc::new(StoredKey { pem: format!("{}\n", block.trim()), key }))
        };
        let keys: Vec<_> = blocks.map(read).collect::<Result<_, KeyError>>()?;
        if keys.is_empty() { Err(KeyError::Pem) } else { Ok(Self(keys)) }
    }

    /// Serializes all private keys. Send them only to masters, and store them only in files with mode 0600.
    pub fn to_pem(&self) -> String {
        self.0.iter().map(|stored| stored.pem.as_str()).collect()
    }

    /// The `kid` of each key.
    pub fn ids(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|stored| stored.key.id())
    }

    /// The `kid` of the signing key.
    pub fn signer_id(&self) -> Option<&str> {
        self.ids().next()
    }

    /// Only the signing key.
    #[must_use]
    pub fn signer(&self) -> Self {
        Self(self.0.iter().take(1).cloned().collect())
    }

    /// These keys, followed by those of `others` that are not among them.
    #[must_use]
    pub fn followed_by(&self, others: &Self) -> Self {
        let new = others.0.iter().filter(|other| self.ids().all(|id| id != other.key.id()));
        Self(self.0.iter().chain(new).cloned().collect())
    }

    /// Returns a token with these claims, signed with the signing key.
    pub fn sign(&self, claims: &impl Serialize) -> Result<String, KeyError> {
        self.0.first().ok_or(KeyError::Key)?.key.sign(claims)
    }

    /// Verifies a token with any of the keys and returns its claims.
    pub fn verify<T: DeserializeOwned>(&self, token: &str) -> Result<T, JwtError> {
        let mut results = self.0.iter().map(|stored| stored.key.verify(token));
        results.find(|result| !matches!(result, Err(JwtError::Foreign))).unwrap_or(Err(JwtError::Foreign))
    }

    /// The public keys as a JSON Web Key Set (RFC 7517).
    pub fn key_set(&self) -> Value {
        json!({"keys": self.0.iter().map(|stored| stored.key.public_key()).collect::<Vec<_>>()})
    }
}

impl PartialEq for TokenKeys {
    fn eq(&self, other: &Self) -> bool {
        self.ids().eq(other.ids())
    }
}

impl fmt::Debug for TokenKeys {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_list().entries(self.ids()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn generate() -> TokenKeys {
        TokenKeys::from_pem(&TokenKey::new_pem().unwrap()).unwrap()
    }

    #[test]
    fn the_first_key_signs_and_all_verify() {
        let (old, new) = (generate(), generate());
        let both = new.followed_by(&old).followed_by(&new);
        let [by_old, by_both, by_other] = [&old, &both, &generate()].map(|keys| keys.sign(&json!(1)).unwrap());
        assert_eq!(both.verify(&by_old), Ok(1));
        assert_eq!(new.verify(&by_both), Ok(1));
        assert_eq!(both.verify::<Value>(&by_other), Err(JwtError::Foreign));
        assert_eq!(both.signer().verify::<Value>(&by_old), Err(JwtError::Foreign));
        assert_eq!(both.key_set()["keys"].as_array().unwrap().len(), 2);
    }

    #[test]
    fn pem_round_trips_with_signing_key_first() {
        let both = generate().followed_by(&generate());
        assert_eq!(TokenKeys::from_pem(&both.to_pem()), Ok(both.clone()));
        assert_eq!(
            TokenKeys::from_pem(&format!("a copy\r\n{}", both.to_pem().replace('\n', "\r\n"))),
            Ok(both.clone())
        );
        assert_eq!(Some(TokenKey::from_pem(&both.to_pem()).unwrap().id()), both.signer_id());
        assert_eq!(TokenKeys::from_pem(""), Err(KeyError::Pem));
    }
}
