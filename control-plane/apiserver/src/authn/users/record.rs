//! The store records of users, and their tokens: `XBU1-<secret>-<name in base64>`.
//!
//! No API serves these keys and the watch cache ignores them, as do masters of earlier releases.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;
use xebec_kv::{Compare, KeyValue, Op, Operand, Relation, State, Txn};
use xebec_proto::token::hex;

const KEY_PREFIX: &str = "/users/";
const TOKEN_PREFIX: &str = "XBU1-";

/// A person who was added with `xebec user add`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct UserRecord {
    pub name: String,
    /// Distinguishes the user from an earlier one of the same name.
    pub uid: String,
    /// The ClusterRole that was bound.
    pub role: String,
    /// `None` if the role was bound in all namespaces.
    pub namespace: Option<String>,
    pub created: Timestamp,
    pub created_by: String,
    pub expires: Timestamp,
    pub last_used: Option<Timestamp>,
    /// `None` once the token is revoked.
    secret_hash: Option<String>,
}

impl UserRecord {
    /// Sets the secret, and returns the token. The secret is random, so its hash needs no salt.
    pub fn issue_token(&mut self, secret: &[u8; 32]) -> String {
        let secret = hex(secret);
        self.secret_hash = Some(hash(&secret));
        format!("{TOKEN_PREFIX}{secret}-{}", URL_SAFE_NO_PAD.encode(&self.name))
    }

    pub fn is_revoked(&self) -> bool {
        self.secret_hash.is_none()
    }

    pub fn is_valid(&self, now: Timestamp) -> bool {
        !self.is_revoked() && now < self.expires
    }

    pub(super) fn accepts(&self, token: &UserToken<'_>, now: Timestamp) -> bool {
        let is_equal = |expected: &String| expected.as_bytes().ct_eq(hash(token.secret).as_bytes()).into();
        self.is_valid(now) && self.secret_hash.as_ref().is_some_and(is_equal)
    }

    /// Returns the transaction that stores this user if the name is free.
    pub fn create(&self) -> Txn {
        Txn { compares: vec![Compare::absent(key(&self.name))], success: vec![self.put()], failure: Vec::new() }
    }

    fn put(&self) -> Op {
        let value = serde_json::to_vec(self).expect("strings and timestamps always serialize to JSON");
        Op::Put { key: key(&self.name), value: value.into(), lease: 0 }
    }
}

/// A record as it was read. Its transactions do nothing if another user has taken the name since.
pub struct StoredUser {
    record: UserRecord,
    create_revision: u64,
    mod_revision: u64,
}

impl StoredUser {
    pub fn get(state: &State, name: &str) -> Option<Self> {
        Self::decode(&state.get(&key(name))?)
    }

    /// Returns all users, by name.
    pub fn list(state: &State) -> Vec<Self> {
        state.range(KEY_PREFIX.as_bytes(), None).filter_map(|pair| Self::decode(&pair)).collect()
    }

    pub fn count(state: &State) -> usize {
        state.count(KEY_PREFIX.as_bytes())
    }

    fn decode(pair: &KeyValue) -> Option<Self> {
        let record = serde_json::from_slice(&pair.value).ok()?;
        Some(Self { record, create_revision: pair.create_revision, mod_revision: pair.mod_revision })
    }

    pub fn record(&self) -> &UserRecord {
        &self.record
    }

    /// Invalidates the token and keeps the record.
    pub fn revoke(&self) -> Txn {
        let revoked = UserRecord { secret_hash: None, ..self.record.clone() };
        self.guarded(Operand::CreateRevision(self.create_revision), revoked.put())
    }

    pub fn delete(&self) -> Txn {
        self.guarded(Operand::CreateRevision(self.create_revision), Op::Delete { key: key(&self.record.name) })
    }

    /// Requires an unchanged record, so that it cannot undo a revocation.
    pub(super) fn record_use(&self, time: Timestamp) -> Txn {
        let used = UserRecord { last_used: Some(time), ..self.record.clone() };
        self.guarded(Operand::ModRevision(self.mod_revision), used.put())
    }

    fn guarded(&self, operand: Operand, op: Op) -> Txn {
        let compare = Compare::new(key(&self.record.name), Relation::Equal, operand);
        Txn { compares: vec![compare], success: vec![op], failure: Vec::new() }
    }
}

/// A token that a client presented.
pub(crate) struct UserToken<'a> {
    pub(super) name: String,
    secret: &'a str,
}

impl<'a> UserToken<'a> {
    pub(crate) fn parse(text: &'a str) -> Option<Self> {
        let (secret, name) = text.strip_prefix(TOKEN_PREFIX)?.split_once('-')?;
        Some(Self { name: String::from_utf8(URL_SAFE_NO_PAD.decode(name).ok()?).ok()?, secret })
    }
}

fn key(name: &str) -> Bytes {
    format!("{KEY_PREFIX}{name}").into()
}

fn hash(secret: &str) -> String {
    hex(&Sha256::digest(secret))
}

#[cfg(test)]
mod tests {
    use super::*;

    const STORED: &str = r#"{"name":"jane@example.com","uid":"u1","role":"edit","namespace":"shop",
        "created":"2026-01-01T00:00:00Z","created_by":"kubernetes-admin","expires":"2026-02-01T00:00:00Z",
        "last_used":null,"secret_hash":"60e05bd1b195af2f94112fa7197a5c88289058840ce7c6df9693756bc6250f55"}"#;

    #[test]
    fn stored_record_accepts_only_its_own_token_until_it_expires() {
        let record: UserRecord = serde_json::from_str(STORED).unwrap();
        let accepts = |text: &str, now| record.accepts(&UserToken::parse(text).unwrap(), now);
        let token = format!("XBU1-{}-amFuZUBleGFtcGxlLmNvbQ", "0".repeat(64));
        assert_eq!(record.clone().issue_token(&[0; 32]), token);
        assert_eq!(UserToken::parse(&token).unwrap().name, record.name);
        assert!(accepts(&token, record.created));
        assert!(!accepts(&token, record.expires));
        assert!(!accepts(&token.replacen('0', "1", 1), record.created));
        assert!(!accepts("XBU1--amFuZQ", record.created));
    }
}
