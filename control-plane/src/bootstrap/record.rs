//! The stored form of a join token, and the check of a presented token against it. Time and randomness are passed in.

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;
use xebec_apiserver::environment::rfc3339;
use xebec_proto::token::hex;
use xebec_proto::v1::{self, Role};

pub use crate::compat::deprecated_bootstrap_record_aliases::*;

/// The default lifetime of a token.
pub const DEFAULT_TTL: SignedDuration = SignedDuration::from_hours(24);
/// The maximum lifetime. A longer-lived token would effectively be a password.
pub const MAX_TTL: SignedDuration = SignedDuration::from_hours(365 * 24);

/// The random input for a new token.
pub struct Seed {
    /// 40 bits that identify the token.
    pub id: [u8; 5],
    /// 160 bits. That cannot be guessed, so a single round of SHA-256 is enough to protect it.
    pub secret: [u8; 20],
    /// Makes the stored hashes of equal secrets differ.
    pub salt: [u8; 16],
}

/// The role in which a token lets a machine join.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum TokenRole {
    /// Masters. The holder of such a token receives the cluster's CA keys.
    Server,
    /// Nodes.
    Agent,
}

impl TokenRole {
    /// Converts from the protobuf enum. Returns `None` if the role is unspecified.
    pub fn from_wire(role: Role) -> Option<Self> {
        match role {
            Role::Server => Some(Self::Server),
            Role::Agent => Some(Self::Agent),
            Role::Unspecified => None,
        }
    }

    /// Converts to the protobuf enum.
    pub fn to_wire(self) -> Role {
        match self {
            Self::Server => Role::Server,
            Self::Agent => Role::Agent,
        }
    }

    /// The role's name in commands and messages.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Server => "server",
            Self::Agent => "agent",
        }
    }
}

/// A stored token. It does not contain the secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TokenRecord {
    pub id: String,
    pub role: TokenRole,
    /// A free-form description.
    pub description: String,
    pub created: Timestamp,
    /// The token is rejected from this time on.
    pub expires: Timestamp,
    /// Empty if unknown.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) created_by: String,
    salt: String,
    hash: String,
}

/// The reason why a join token was rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum JoinTokenError {
    /// No token has this ID.
    #[error("this join token does not exist: create a new one with `xebec token create`")]
    Unknown,
    /// The ID exists, but the secret does not match.
    #[error("the join token's secret is wrong: check that the whole token was copied")]
    Secret,
    #[error("this join token has expired: create a new one with `xebec token create`")]
    Expired,
    /// The token is for another role.
    #[error("this join token is for role {}, not for this one", role.as_str())]
    Role {
        /// The token's role.
        role: TokenRole,
    },
}

impl TokenRecord {
    /// Creates a token and returns it with its secret, which is not stored anywhere.
    pub fn create(
        role: TokenRole,
        description: &str,
        ttl: SignedDuration,
        now: Timestamp,
        seed: &Seed,
    ) -> (Self, String) {
        let secret = hex(&seed.secret);
        let salt = hex(&seed.salt);
        let record = Self {
            id: hex(&seed.id),
            role,
            description: description.to_owned(),
            created: now,
            created_by: String::new(),
            expires: now.checked_add(ttl).unwrap_or(Timestamp::MAX),
            hash: digest(&salt, &secret),
            salt,
        };
        (record, secret)
    }

    /// Checks that `secret` is valid for `role` at `now`. The secret is checked first, so only its holders learn the
    /// role or the expiry.
    pub fn check(&self, secret: &str, role: TokenRole, now: Timestamp) -> Result<(), JoinTokenError> {
        let matches = digest(&self.salt, secret).as_bytes().ct_eq(self.hash.as_bytes());
        if !bool::from(matches) {
            return Err(JoinTokenError::Secret);
        }
        if self.is_expired(now) {
            return Err(JoinTokenError::Expired);
        }
        if self.role != role {
            return Err(JoinTokenError::Role { role: self.role });
        }
        Ok(())
    }

    pub fn is_expired(&self, now: Timestamp) -> bool {
        now >= self.expires
    }

    /// Converts to the form that `xebec token list` shows.
    pub fn to_wire(&self, now: Timestamp) -> v1::Token {
        v1::Token {
            id: self.id.clone(),
            role: self.role.to_wire().into(),
            description: self.description.clone(),
            created: rfc3339(self.created),
            expires: rfc3339(self.expires),
            expired: self.is_expired(now),
        }
    }
}

fn digest(salt: &str, secret: &str) -> String {
    hex(&Sha256::new().chain_update(salt).chain_update([0]).chain_update(secret).finalize())
}

#[cfg(test)]
mod tests {
    use super::*;

    const SEED: Seed = Seed { id: [1; 5], secret: [2; 20], salt: [3; 16] };

    fn check(secret: &str, role: TokenRole, hours: i64) -> Result<(), JoinTokenError> {
        let created_at = Timestamp::UNIX_EPOCH;
        let (record, _) = TokenRecord::create(TokenRole::Agent, "", DEFAULT_TTL, created_at, &SEED);
        record.check(secret, role, created_at + SignedDuration::from_hours(hours))
    }

    #[test]
    fn token_is_valid_for_its_role_until_expiry() {
        let secret = "02".repeat(20);
        assert_eq!(check(&secret, TokenRole::Agent, 23), Ok(()));
        assert_eq!(check(&secret, TokenRole::Agent, 24), Err(JoinTokenError::Expired));
        assert_eq!(check(&secret, TokenRole::Server, 1), Err(JoinTokenError::Role { role: TokenRole::Agent }));
    }

    #[test]
    fn wrong_secret_reveals_neither_role_nor_expiry() {
        assert_eq!(check("wrong", TokenRole::Server, 48), Err(JoinTokenError::Secret));
        assert_eq!(check("", TokenRole::Agent, 0), Err(JoinTokenError::Secret));
    }

    #[test]
    fn secret_is_not_stored() {
        let (record, secret) = TokenRecord::create(TokenRole::Agent, "d", DEFAULT_TTL, Timestamp::UNIX_EPOCH, &SEED);
        let stored = serde_json::to_string(&record).unwrap();
        assert!(!stored.contains(&secret));
        assert_eq!(serde_json::from_str::<TokenRecord>(&stored).unwrap(), record);
    }
}
