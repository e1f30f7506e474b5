//! Decodes store values into objects: decrypts, parses, and converts them to the kind's current form.

use std::collections::BTreeSet;
use std::sync::{Arc, PoisonError};

use xebec_kinds::Kind;
use xebec_kinds::kinds::SECRET;
use xebec_kv::{KeyValue, State};
use xebec_model::{Object, ObjectError};

use super::{Cache, CachedObject, Objects, Stored, keys};
use crate::encryption::{DecryptError, Keyring};

/// A set of objects, each as group, plural, namespace and name.
pub type ObjectNames = Arc<BTreeSet<[String; 4]>>;

/// The reason why an object in the store is missing from the cache.
#[derive(Debug, thiserror::Error)]
pub(super) enum DecodeError {
    /// Decryption failed.
    #[error(transparent)]
    Encrypted(#[from] DecryptError),
    /// The value is not a valid object.
    #[error(transparent)]
    Object(#[from] ObjectError),
}

impl DecodeError {
    /// Logs the error with the object's key. This only happens through corruption or a bug, and the cached object stays
    /// unchanged. A missing encryption key is not logged here, because it affects all Secrets and the keyring has
    /// already reported it.
    pub(super) fn report(&self, key: &[u8]) {
        if matches!(self, DecodeError::Encrypted(DecryptError::MissingKey(_))) {
            return;
        }
        let key = String::from_utf8_lossy(key);
        tracing::error!(%key, error = self as &dyn std::error::Error, "failed to decode stored object");
    }
}

impl Cache {
    /// The keys that encrypt and decrypt Secrets.
    pub fn keys(&self) -> &Keyring {
        &self.keys
    }

    /// Reloads all Secrets after missing keys have become available. This expires the watches on Secrets and on all
    /// kinds. Returns false if `state` is older than the cache.
    pub fn reread_secrets(&self, state: &State) -> bool {
        let _gate = self.gate.write().unwrap_or_else(PoisonError::into_inner);
        let revision = self.revision();
        let Ok(secrets) = state.range_at(keys::SECRETS, None, revision) else { return false };
        self.keys.clear_missing();
        let secrets = self.decode_all(&SECRET, secrets);
        if let Some(kind_cache) = self.kind_cache(&SECRET) {
            kind_cache.reset(secrets, revision);
        }
        self.all_kinds.reset(Objects::new(), revision);
        true
    }

    /// The objects that exist in the store but could not be decoded. Controllers must not treat them as deleted.
    pub fn undecodable(&self) -> ObjectNames {
        self.undecodable.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Keeps [`Cache::undecodable`] current. A deleted key counts as decoded.
    pub(super) fn record_decode_result(&self, key: &[u8], is_decoded: bool) {
        let mut names = self.undecodable.lock().unwrap_or_else(PoisonError::into_inner);
        if is_decoded && names.is_empty() {
            return;
        }
        let Some(key) = keys::parse(key) else { return };
        let name = [key.group, key.plural, key.namespace.unwrap_or_default(), key.name].map(str::to_owned);
        if !is_decoded {
            Arc::make_mut(&mut *names).insert(name);
        } else if names.contains(&name) {
            Arc::make_mut(&mut *names).remove(&name);
        }
    }

    pub(super) fn decode_all(&self, kind: &Kind, pairs: impl Iterator<Item = KeyValue>) -> Objects {
        let mut objects = Objects::new();
        for pair in pairs {
            let decoded = self.decode(kind, &pair);
            self.record_decode_result(&pair.key, decoded.is_ok());
            match decoded {
                Ok(entry) => drop(objects.insert(pair.key, entry)),
                Err(error) => error.report(&pair.key),
            }
        }
        objects
    }

    pub(super) fn decode(&self, kind: &Kind, pair: &KeyValue) -> Result<Arc<CachedObject>, DecodeError> {
        let value = self.keys.open(&pair.key, &pair.value)?;
        let object = to_current_form(kind, Object::from_stored_with_info(value)?);
        Ok(Arc::new(CachedObject::new(Stored { object, revision: pair.mod_revision })))
    }
}

/// Converts an object to its kind's current form. The schema of a custom resource may have changed since it was
/// written.
pub(crate) fn to_current_form(kind: &Kind, object: Object) -> Object {
    let Some(value) = kind.upgrade_stored(&object) else { return object };
    Object::from_value(value).unwrap_or(object)
}
