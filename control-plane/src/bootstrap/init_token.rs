//! The token with which a first master creates a cluster whose join tokens are already known.
//!
//! A join token contains the hash of the serving CA, so that CA must exist beforehand. The init token carries it, with
//! its key and the hashes of both join tokens. Joining machines need nothing new, and never get the init token.

use std::fmt;
use std::str::FromStr;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use xebec_kv::Txn;
use xebec_proto::token::JoinToken;

use super::record::{MAX_TTL, Seed, TokenRecord, TokenRole};
use super::tokens::put;
use crate::pki::{Ca, PkiError};

/// The secrets of a future cluster. `Debug` hides them.
#[derive(Clone, Serialize, Deserialize)]
pub struct InitToken {
    /// The serving CA's key, then its certificate, as PEM.
    ca: String,
    tokens: [TokenRecord; 2],
}

/// An error parsing an init token. Never includes the input.
#[derive(Debug, thiserror::Error)]
#[error("the init token is damaged: check that all of it was copied from `xebec token generate`")]
#[non_exhaustive]
pub struct InitTokenError;

impl InitToken {
    /// The start of the text form.
    pub const PREFIX: &str = "XBINIT1";

    /// Returns an init token, and the join tokens for masters and for workers. `ttl` counts from the cluster's creation.
    pub fn generate(ttl: SignedDuration, now: Timestamp) -> Result<(InitToken, [JoinToken; 2]), PkiError> {
        let ca = Ca::create(&format!("xebec-serving-ca@{}", uuid::Uuid::new_v4()), now)?;
        let created = [TokenRole::Server, TokenRole::Agent].map(|role| {
            let seed = Seed { id: rand::random(), secret: rand::random(), salt: rand::random() };
            TokenRecord::create(role, "made by `xebec token generate`", ttl, now, &seed)
        });
        let join_tokens =
            created.clone().map(|(record, secret)| JoinToken { ca_hash: ca.hash(), id: record.id, secret });
        Ok((InitToken { ca: ca.key_pem() + ca.pem(), tokens: created.map(|(record, _)| record) }, join_tokens))
    }

    /// Returns the text form, which contains the CA's key.
    pub fn reveal(&self) -> String {
        let json = serde_json::to_vec(self).expect("strings and timestamps always serialize to JSON");
        format!("{}{}", Self::PREFIX, URL_SAFE_NO_PAD.encode(json))
    }

    pub(crate) fn serving_ca(&self) -> Result<Ca, PkiError> {
        Ca::from_pem(&self.ca, &self.ca)
    }

    /// Returns the transaction that makes both join tokens valid from `now`.
    pub(crate) fn activation(&self, now: Timestamp) -> Txn {
        let activate = |mut record: TokenRecord| {
            let ttl = record.expires.duration_since(record.created).min(MAX_TTL);
            record.created = now;
            record.expires = now.checked_add(ttl).unwrap_or(now);
            put(&record)
        };
        Txn { compares: Vec::new(), success: self.tokens.clone().map(activate).into(), failure: Vec::new() }
    }
}

impl fmt::Debug for InitToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("InitToken").finish_non_exhaustive()
    }
}

impl FromStr for InitToken {
    type Err = InitTokenError;

    fn from_str(text: &str) -> Result<Self, InitTokenError> {
        let json = text.trim().strip_prefix(Self::PREFIX).and_then(|rest| URL_SAFE_NO_PAD.decode(rest).ok());
        let token = json.and_then(|json| serde_json::from_slice::<InitToken>(&json).ok());
        token.filter(|token| token.serving_ca().is_ok()).ok_or(InitTokenError)
    }
}

#[cfg(test)]
mod tests {
    use xebec_kv::Op;

    use super::*;
    use crate::bootstrap::record::{DEFAULT_TTL, JoinTokenError};

    #[test]
    fn join_tokens_pin_the_ca_keep_their_roles_and_expire_after_the_creation() {
        let (init, [server, agent]) = InitToken::generate(DEFAULT_TTL, Timestamp::now()).unwrap();
        let init: InitToken = format!("{}\r\n", init.reveal()).parse().unwrap();
        assert_eq!([server.ca_hash, agent.ca_hash], [init.serving_ca().unwrap().hash(); 2]);
        let created = Timestamp::now() + DEFAULT_TTL * 30;
        let Op::Put { value, .. } = &init.activation(created).success[1] else { panic!("not a put") };
        let record: TokenRecord = serde_json::from_slice(value).unwrap();
        assert_eq!(record.check(&agent.secret, TokenRole::Agent, created), Ok(()));
        assert_eq!(
            record.check(&agent.secret, TokenRole::Server, created),
            Err(JoinTokenError::Role { role: TokenRole::Agent })
        );
        assert_eq!(record.check(&agent.secret, TokenRole::Agent, created + DEFAULT_TTL), Err(JoinTokenError::Expired));
    }

    #[test]
    fn truncated_token_is_rejected() {
        let text = InitToken::generate(DEFAULT_TTL, Timestamp::now()).unwrap().0.reveal();
        assert!((0..text.len()).all(|length| text[..length].parse::<InitToken>().is_err()));
    }
}
