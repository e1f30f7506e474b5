//! Secrets are always encrypted in the journal, which would otherwise keep plaintext for weeks after encryption is
//! turned on.

use bytes::Bytes;
use serde_json::Value;
use xebec_apiserver::cache::keys::SECRETS;
use xebec_apiserver::encryption::{self, DecryptError, EncryptionPolicy, Keyring};
use xebec_apiserver::environment::{Environment, SystemEnvironment};
use xebec_kv::State;
use xebec_proto::v1::JournalRecord;

/// Encrypts the Secrets that are plaintext. Returns `None` if there is no key for them.
pub(crate) fn seal(keyring: &Keyring, state: &State, records: &mut [JournalRecord]) -> Option<()> {
    let preferred = EncryptionPolicy::read(state).ok().and_then(|(policy, _)| policy.key);
    let key = keyring.all().into_iter().max_by_key(|key| Some(key.id()) == preferred);
    for record in records.iter_mut().filter(|record| record.key.starts_with(SECRETS)) {
        for value in [&mut record.before, &mut record.after].into_iter().filter(|value| value.starts_with(b"{")) {
            *value = encryption::seal(key.as_ref()?, &record.key, value, &SystemEnvironment.random());
        }
    }
    Some(())
}

/// Unlike [`Keyring::open`], a missing key does not make the master refuse the current Secrets.
pub(crate) fn open(keyring: &Keyring, key: &[u8], value: &Bytes) -> Result<Bytes, DecryptError> {
    match encryption::key_id_of(value) {
        Some(id) if !keyring.ids().contains(&id) => Err(DecryptError::MissingKey(id)),
        _ => keyring.open(key, value),
    }
}

pub(crate) fn opened(keyring: &Keyring, record: &JournalRecord) -> Result<JournalRecord, DecryptError> {
    let before = open(keyring, &record.key, &record.before)?;
    let after = open(keyring, &record.key, &record.after)?;
    Ok(JournalRecord { before, after, ..record.clone() })
}

/// Replaces a Secret's values so that they show only whether they have changed. Annotations can hold copies of them.
pub(crate) fn masked(keyring: &Keyring, record: JournalRecord) -> JournalRecord {
    if !record.key.starts_with(SECRETS) {
        return record;
    }
    let plain = opened(keyring, &record).unwrap_or_default();
    let [before, after] = [plain.before, plain.after].map(|json| serde_json::from_slice(&json).unwrap_or(Value::Null));
    JournalRecord { before: mask(before.clone(), &before), after: mask(after, &before), ..record }
}

fn mask(mut secret: Value, earlier: &Value) -> Bytes {
    for pointer in ["/data", "/metadata/annotations"] {
        let earlier = earlier.pointer(pointer).unwrap_or(&Value::Null);
        for (name, value) in secret.pointer_mut(pointer).and_then(Value::as_object_mut).into_iter().flatten() {
            *value = if earlier[name] == *value { "***" } else { "*** (new)" }.into();
        }
    }
    if secret.is_null() { Bytes::new() } else { secret.to_string().into() }
}
