//! Store records that bind node and master names to certificate keys.
//!
//! A node's certificate is only valid while its record exists. The record is created when the node joins, in a guarded
//! transaction, so that only one of two machines joining under the same name succeeds. It is deleted in the same
//! transaction as the Node object, which revokes every certificate for that name. No API serves these keys, and the
//! watch cache ignores them.

use bytes::Bytes;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use xebec_kv::State;
use xebec_proto::token::hex;
use xebec_proto::v1::Role;

use super::certificate::{ClientCertificate, KeyHash};

const NAMES_PREFIX: &str = "/bootstrap/names/";

/// The keys that a name is bound to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NameRecord {
    /// Key hashes in hex, newest last. There are two while a renewed certificate may not have reached the node yet.
    pub keys: Vec<String>,
    /// When the name was first bound.
    pub since: Timestamp,
    /// When the certificate of the newest key expires. Missing in records written by older releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<Timestamp>,
}

/// A key to bind to a name, and the expiry of its certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BoundKey {
    pub hash: KeyHash,
    /// The certificate's `notAfter` time, if known.
    pub until: Option<Timestamp>,
}

impl From<&ClientCertificate> for BoundKey {
    fn from(certificate: &ClientCertificate) -> Self {
        Self { hash: certificate.key, until: Some(certificate.not_after) }
    }
}

/// The status of a certificate according to the name records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CertificateStatus {
    /// The certificate is valid.
    Good,
    /// A node certificate whose key is not bound to the node's name in this master's copy of the store.
    Unknown,
}

/// The store key of a name's record.
pub fn name_key(role: Role, name: &str) -> Bytes {
    let role = if role == Role::Server { "masters" } else { "nodes" };
    format!("{NAMES_PREFIX}{role}/{name}").into()
}

/// Returns the record of a name, if any, and its modification revision.
pub fn name_record(state: &State, role: Role, name: &str) -> Option<(NameRecord, u64)> {
    let found = state.get(&name_key(role, name))?;
    Some((serde_json::from_slice(&found.value).ok()?, found.mod_revision))
}

impl NameRecord {
    /// Creates the record for a name that is bound to `key` now.
    pub fn new(key: &BoundKey, now: Timestamp) -> Self {
        Self { keys: vec![hex(&key.hash)], since: now, until: key.until }
    }

    /// Returns the record after a renewal, with the key that was just presented and the new key.
    #[must_use]
    pub fn renewed(self, presented: &KeyHash, new: &BoundKey) -> Self {
        Self { keys: vec![hex(presented), hex(&new.hash)], since: self.since, until: new.until }
    }

    /// Returns the record with the newest existing key and `key`.
    #[must_use]
    pub fn extended(mut self, key: &BoundKey) -> Self {
        self.keys = self.keys.split_off(self.keys.len().saturating_sub(1));
        self.keys.push(hex(&key.hash));
        self.until = key.until;
        self
    }

    /// Whether the name is bound to this key.
    pub fn binds(&self, key: &KeyHash) -> bool {
        self.keys.contains(&hex(key))
    }

    /// Serializes the record for the store.
    pub fn to_bytes(&self) -> Bytes {
        serde_json::to_vec(self).expect("strings and timestamps always serialize to JSON").into()
    }
}

/// Checks a certificate against the name records.
pub fn certificate_status(state: &State, certificate: &ClientCertificate) -> CertificateStatus {
    let Some(node) = certificate.user.node_name() else { return CertificateStatus::Good };
    let record = name_record(state, Role::Agent, node);
    let is_bound = record.is_some_and(|(record, _)| record.binds(&certificate.key));
    if is_bound { CertificateStatus::Good } else { CertificateStatus::Unknown }
}

#[cfg(test)]
mod tests {
    use xebec_kv::{Body, Command, Op, RequestId, Txn};

    use super::*;
    use crate::authn::User;

    fn certificate(user: User, key: u8) -> ClientCertificate {
        ClientCertificate { user: user.into(), key: [key; 32], not_after: Timestamp::MAX, signer: Vec::new() }
    }

    fn put(state: &mut State, key: Bytes, value: Bytes) {
        let txn = Txn { compares: Vec::new(), success: vec![Op::Put { key, value, lease: 0 }], failure: Vec::new() };
        state.apply(&Command { request_id: RequestId::default(), time_ms: 0, body: Body::Txn(txn) });
    }

    #[test]
    fn only_node_certificates_require_a_bound_key() {
        let mut state = State::default();
        let node = |key| certificate(User::node("n1"), key);
        let key = |key| BoundKey::from(&node(key));
        assert_eq!(certificate_status(&state, &node(1)), CertificateStatus::Unknown);
        let record = NameRecord::new(&key(1), Timestamp::UNIX_EPOCH);
        put(&mut state, name_key(Role::Agent, "n1"), record.to_bytes());
        assert_eq!(certificate_status(&state, &node(1)), CertificateStatus::Good);
        assert_eq!(certificate_status(&state, &node(2)), CertificateStatus::Unknown);
        put(&mut state, name_key(Role::Agent, "n1"), record.renewed(&[1; 32], &key(2)).to_bytes());
        assert_eq!(
            [1, 2, 3].map(|key| certificate_status(&state, &node(key)) == CertificateStatus::Good),
            [true, true, false]
        );
        assert_eq!(certificate_status(&state, &certificate(User::new("jane", []), 9)), CertificateStatus::Good);
    }

    #[test]
    fn record_tracks_newest_expiry_and_accepts_old_format() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let key = |until| BoundKey { hash: [1; 32], until: Some(at(until)) };
        let record = NameRecord::new(&key(100), at(0));
        let until = |record: &NameRecord| serde_json::from_slice::<NameRecord>(&record.to_bytes()).unwrap().until;
        assert_eq!(until(&record), Some(at(100)));
        assert_eq!(until(&record.clone().renewed(&[1; 32], &key(200))), Some(at(200)));
        assert_eq!(until(&record.extended(&key(300))), Some(at(300)));
        let older = serde_json::from_str::<NameRecord>(r#"{"keys":["00"],"since":"2026-01-01T00:00:00Z"}"#).unwrap();
        assert_eq!(older.until, None);
    }
}
