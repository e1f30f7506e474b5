//! The replicated encryption policy: whether Secrets are encrypted, and with which key.
//!
//! The policy is one record in the store. Before changing it, the writer ensures that every master has the key. The
//! Secrets that still need rewriting follow from the policy and the stored Secrets, so a new leader resumes where the
//! previous one stopped.

use std::collections::BTreeSet;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use xebec_kv::{Compare, Op, State, Txn};

use super::{KeyId, key_id_of};

/// The store key of the policy. No API serves it, and the watch cache ignores it.
pub const POLICY_STORAGE_KEY: &str = "/encryption/secrets";

/// How Secrets are written. A cluster that has never set a policy writes them in plaintext.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EncryptionPolicy {
    /// Whether Secrets are encrypted when they are written.
    pub encrypts: bool,
    /// The encryption key. While encryption is disabled, the key that `enable` will use.
    pub key: Option<KeyId>,
}

/// The store holds a policy that this release cannot read.
#[derive(Debug, thiserror::Error)]
#[error("cannot parse the store record {POLICY_STORAGE_KEY}: it may have been written by a newer release")]
pub struct PolicyError(#[from] serde_json::Error);

impl EncryptionPolicy {
    /// Returns the policy and the revision of its last change, which is 0 if it was never set.
    pub fn read(state: &State) -> Result<(EncryptionPolicy, u64), PolicyError> {
        let Some(found) = state.get(POLICY_STORAGE_KEY.as_bytes()) else { return Ok((EncryptionPolicy::default(), 0)) };
        Ok((serde_json::from_slice(&found.value)?, found.mod_revision))
    }

    /// The key to write with, or `None` for plaintext.
    pub fn key_in_use(&self) -> Option<KeyId> {
        self.key.filter(|_| self.encrypts)
    }

    /// Returns a transaction that stores this policy if the current one was last changed at `revision`.
    pub fn replace(&self, revision: u64) -> Txn {
        let value = serde_json::to_vec(self).expect("a policy serializes to JSON").into();
        let put = Op::Put { key: Bytes::from_static(POLICY_STORAGE_KEY.as_bytes()), value, lease: 0 };
        Txn {
            compares: vec![Compare::unchanged(POLICY_STORAGE_KEY, revision)],
            success: vec![put],
            failure: Vec::new(),
        }
    }

    /// Returns the store keys of the Secrets under the prefix `secrets` that are not stored according to this policy.
    pub fn outdated(&self, state: &State, secrets: &[u8]) -> Vec<Bytes> {
        let outdated = state.range(secrets, None).filter(|found| key_id_of(&found.value) != self.key_in_use());
        outdated.map(|found| found.key).collect()
    }
}

/// Returns the keys required to serve a state: those that its Secrets are encrypted with, and the one to write with.
pub fn required_keys(state: &State, secrets: &[u8]) -> Result<BTreeSet<KeyId>, PolicyError> {
    let (policy, _) = EncryptionPolicy::read(state)?;
    Ok(state.range(secrets, None).filter_map(|found| key_id_of(&found.value)).chain(policy.key_in_use()).collect())
}

#[cfg(test)]
mod tests {
    use xebec_kv::{Body, Command, RequestId};

    use super::*;
    use crate::encryption::{Key, seal};

    const SECRETS: &[u8] = b"/secrets/";

    fn apply(state: &mut State, txn: Txn) {
        state.apply(&Command { request_id: RequestId::default(), time_ms: 0, body: Body::Txn(txn) });
    }

    fn put(state: &mut State, storage_key: &'static str, value: Bytes) {
        let put = Op::Put { key: Bytes::from_static(storage_key.as_bytes()), value, lease: 0 };
        apply(state, Txn { success: vec![put], ..Txn::default() });
    }

    #[test]
    fn finds_outdated_secrets_and_required_keys() {
        let (old, new, mut state) = (Key::new([1; 32]), Key::new([2; 32]), State::default());
        put(&mut state, "/secrets/clear", Bytes::from_static(b"{}"));
        put(&mut state, "/secrets/old", seal(&old, b"/secrets/old", b"{}", &[0; 32]));
        put(&mut state, "/secrets/new", seal(&new, b"/secrets/new", b"{}", &[0; 32]));
        put(&mut state, "/other", Bytes::from_static(b"{}"));
        assert_eq!(EncryptionPolicy::read(&state).unwrap(), (EncryptionPolicy::default(), 0));
        assert_eq!(EncryptionPolicy::default().outdated(&state, SECRETS), ["/secrets/new", "/secrets/old"]);
        let policy = EncryptionPolicy { encrypts: true, key: Some(new.id()) };
        apply(&mut state, policy.replace(0));
        let revision = state.revision();
        assert_eq!(EncryptionPolicy::read(&state).unwrap(), (policy, revision));
        assert_eq!(policy.outdated(&state, SECRETS), ["/secrets/clear", "/secrets/old"]);
        assert_eq!(required_keys(&state, SECRETS).unwrap(), BTreeSet::from([old.id(), new.id()]));
        apply(&mut state, EncryptionPolicy::default().replace(0));
        assert_eq!(
            EncryptionPolicy::read(&state).unwrap(),
            (policy, revision),
            "a write based on a stale revision is ignored"
        );
    }

    /// Existing stores contain this format.
    #[test]
    fn policy_record_format_is_stable() {
        let policy = EncryptionPolicy { encrypts: true, key: Some(KeyId(2)) };
        let text = r#"{"encrypts":true,"key":"0000000000000002"}"#;
        assert_eq!(serde_json::to_string(&policy).unwrap(), text);
        assert_eq!(serde_json::from_str::<EncryptionPolicy>(text).unwrap(), policy);
    }
}
