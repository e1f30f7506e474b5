//! From a value of the store to an object: decrypted, read, and in the form that its kind has now.

use std::collections::BTreeSet;
use std::sync::{Arc, PoisonError};

use xebec_api::kinds::SECRET;
use xebec_api::{Kind, Object, ObjectError};
use xebec_kv::{KeyValue, State};

use super::{Cache, CachedObject, Objects, Stored, keys};
use crate::encryption::{Keyring, OpenError};

/// Group, plural, namespace and name of objects.
pub(super) type ObjectNames = Arc<BTreeSet<[String; 4]>>;

/// Why the cache lacks an object that the store holds.
#[derive(Debug, thiserror::Error)]
pub(super) enum Undecodable {
    /// It cannot be decrypted.
    #[error(transparent)]
    Encrypted(#[from] OpenError),
    /// It is no object.
    #[error(transparent)]
    Object(#[from] ObjectError),
}

impl Undecodable {
    /// Only damage or a defect of ours leads here; the object stays as it was, and the log says which. A missing key concerns all Secrets,
    /// and the keyring has told of it.
    pub(super) fn report(&self, key: &[u8]) {
        if matches!(self, Undecodable::Encrypted(OpenError::MissingKey(_))) {
            return;
        }
        let key = String::from_utf8_lossy(key);
        tracing::error!(%key, error = self as &dyn std::error::Error, "the store holds an object that cannot be decoded");
    }
}

impl Cache {
    /// What Secrets are encrypted and decrypted with.
    pub fn keys(&self) -> &Keyring {
        &self.keys
    }

    /// Takes in all Secrets again, once there are keys that were missing. Whoever follows Secrets, or everything, has to begin anew.
    /// False: it was not possible, as the cache has gone on since this state.
    pub fn reread_secrets(&self, state: &State) -> bool {
        let _gate = self.gate.write().unwrap_or_else(PoisonError::into_inner);
        let revision = self.revision();
        let Ok(secrets) = state.range_at(keys::SECRETS, None, revision) else { return false };
        self.keys.begin_anew();
        let secrets = self.decode_all(&SECRET, secrets);
        if let Some(kind_cache) = self.kind_cache(&SECRET) {
            kind_cache.reset(secrets, revision);
        }
        self.all.reset(Objects::new(), revision);
        true
    }

    /// The objects that the store holds and the cache cannot show. Controllers must not take them for deleted.
    pub(crate) fn undecodable(&self) -> ObjectNames {
        self.undecodable.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Keeps [`Cache::undecodable`] current. A deleted key counts as decoded.
    pub(super) fn note_decoding(&self, key: &[u8], is_decoded: bool) {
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
            self.note_decoding(&pair.key, decoded.is_ok());
            match decoded {
                Ok(entry) => drop(objects.insert(pair.key, entry)),
                Err(error) => error.report(&pair.key),
            }
        }
        objects
    }

    pub(super) fn decode(&self, kind: &Kind, pair: &KeyValue) -> Result<Arc<CachedObject>, Undecodable> {
        let value = self.keys.open(&pair.key, &pair.value)?;
        let object = revived(kind, Object::from_stored_with_facts(value)?);
        Ok(Arc::new(CachedObject::new(Stored { object, revision: pair.mod_revision })))
    }
}

/// The object in the form that its kind gives it now, which for custom kinds may have changed since it was written.
pub(crate) fn revived(kind: &Kind, object: Object) -> Object {
    let Some(value) = kind.revive(&object) else { return object };
    Object::from_value(value).unwrap_or(object)
}
