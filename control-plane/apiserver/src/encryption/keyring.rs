//! The encryption keys that a master has in its `pki/` directory, and the ids of keys that it was found to lack.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{PoisonError, RwLock, RwLockReadGuard};

use bytes::Bytes;
use tokio::sync::watch;

use super::{Key, KeyId, sealed};

/// Why a value cannot be decrypted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecryptError {
    /// Another master may have the key.
    #[error("it requires the key {0}, which this master does not have")]
    MissingKey(KeyId),
    /// Authentication of the ciphertext failed.
    #[error("it is damaged, or was encrypted for a different storage key")]
    Damaged,
}

/// Encryption keys by id.
#[derive(Default)]
pub struct Keyring {
    keys: RwLock<BTreeMap<KeyId, Key>>,
    /// Keys that were requested but not found.
    missing: watch::Sender<BTreeSet<KeyId>>,
}

impl Keyring {
    pub fn add(&self, key: Key) {
        self.keys.write().unwrap_or_else(PoisonError::into_inner).insert(key.id(), key);
    }

    pub fn all(&self) -> Vec<Key> {
        self.read().values().cloned().collect()
    }

    pub fn ids(&self) -> BTreeSet<KeyId> {
        self.read().keys().copied().collect()
    }

    /// Returns a required key. If it is missing, records that and wakes any task waiting in `wait_for_missing_key`.
    pub fn get(&self, id: KeyId) -> Result<Key, DecryptError> {
        if let Some(key) = self.read().get(&id) {
            return Ok(key.clone());
        }
        if self.missing.send_if_modified(|missing| missing.insert(id)) {
            tracing::warn!(key = %id, "a Secrets encryption key is missing; requesting it from the other masters");
        }
        Err(DecryptError::MissingKey(id))
    }

    /// Decrypts the value stored at `storage_key`. Plaintext values are returned unchanged.
    pub fn open(&self, storage_key: &[u8], value: &Bytes) -> Result<Bytes, DecryptError> {
        match sealed::key_id_of(value) {
            Some(id) => sealed::open(&self.get(id)?, storage_key, value).ok_or(DecryptError::Damaged),
            None => Ok(value.clone()),
        }
    }

    /// Returns the keys that were requested but not found. While there are any, some Secrets are not visible on this
    /// master.
    pub fn missing(&self) -> BTreeSet<KeyId> {
        self.missing.borrow().clone()
    }

    /// Waits until a key is missing.
    pub async fn wait_for_missing_key(&self) {
        let mut missing = self.missing.subscribe();
        // Cannot fail, because `self` owns the sender.
        missing.wait_for(|missing| !missing.is_empty()).await.map(drop).unwrap_or_default();
    }

    /// Forgets the missing keys recorded so far.
    pub(crate) fn clear_missing(&self) {
        self.missing.send_replace(BTreeSet::new());
    }

    fn read(&self) -> RwLockReadGuard<'_, BTreeMap<KeyId, Key>> {
        self.keys.read().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn value_is_decrypted_with_the_key_named_in_its_header() {
        let (old, new, keys) = (Key::new([1; 32]), Key::new([2; 32]), Keyring::default());
        let plaintext = Bytes::from_static(b"{}");
        let [by_old, by_new] = [&old, &new].map(|key| sealed::seal(key, b"/a", &plaintext, &[0; 32]));
        keys.add(new.clone());
        assert_eq!(keys.open(b"/a", &plaintext), Ok(plaintext.clone()));
        assert_eq!(keys.open(b"/a", &by_new), Ok(plaintext.clone()));
        assert_eq!(keys.open(b"/b", &by_new), Err(DecryptError::Damaged));
        assert!(keys.wait_for_missing_key().now_or_never().is_none());
        assert_eq!(keys.open(b"/a", &by_old), Err(DecryptError::MissingKey(old.id())));
        assert!(keys.wait_for_missing_key().now_or_never().is_some());
        assert_eq!(keys.missing(), BTreeSet::from([old.id()]));
        keys.add(old.clone());
        assert_eq!(keys.open(b"/a", &by_old), Ok(plaintext));
        assert_eq!(keys.ids(), BTreeSet::from([old.id(), new.id()]));
    }
}
