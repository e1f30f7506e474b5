//! One version of a key.

use bytes::Bytes;

use crate::digest::fold;
use crate::model::{KeyValue, Revision};

/// A key as written by one revision. A version without a value is a tombstone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Version {
    pub(crate) value: Option<Bytes>,
    pub(crate) create_revision: Revision,
    pub(crate) mod_revision: Revision,
    pub(crate) version: u64,
    pub(crate) lease: u64,
    /// The version's contribution to the state digest; see `state/hash.rs`. Stored because it is subtracted long after
    /// the value has left the CPU caches.
    pub(crate) digest: u64,
}

impl Version {
    /// Returns the key as a reader sees it, or `None` for a tombstone.
    pub(crate) fn key_value(&self, key: &Bytes) -> Option<KeyValue> {
        let value = self.value.clone()?;
        Some(KeyValue {
            key: key.clone(),
            value,
            create_revision: self.create_revision,
            mod_revision: self.mod_revision,
            version: self.version,
            lease: self.lease,
        })
    }

    /// Returns the version that a put creates.
    pub(crate) fn from_key_value(kv: &KeyValue) -> Version {
        let version = Version {
            value: Some(kv.value.clone()),
            create_revision: kv.create_revision,
            mod_revision: kv.mod_revision,
            version: kv.version,
            lease: kv.lease,
            digest: 0,
        };
        version.with_digest(&kv.key)
    }

    /// Returns the tombstone for a deletion at `revision`.
    pub(crate) fn tombstone(key: &Bytes, revision: Revision) -> Version {
        let version =
            Version { value: None, create_revision: 0, mod_revision: revision, version: 0, lease: 0, digest: 0 };
        version.with_digest(key)
    }

    /// Returns the version with its digest computed.
    pub(crate) fn with_digest(self, key: &Bytes) -> Version {
        Version { digest: digest_of(key, &self), ..self }
    }

    /// Returns the size of the key and value.
    pub(crate) fn bytes(&self, key: &Bytes) -> u64 {
        (key.len() + self.value.as_ref().map_or(0, Bytes::len)) as u64
    }

    /// Returns the key count and bytes that this version adds to the live totals while it is the latest.
    pub(crate) fn live_totals(&self, key: &Bytes) -> (u64, u64) {
        if self.value.is_some() { (1, self.bytes(key)) } else { (0, 0) }
    }
}

/// Returns a version's contribution to the digest.
fn digest_of(key: &Bytes, version: &Version) -> u64 {
    let value = version.value.as_ref().map_or(u64::MAX, |value| u64::from(crc32c::crc32c(value)));
    let key = u64::from(crc32c::crc32c(key));
    fold(&[key, value, version.create_revision, version.mod_revision, version.version, version.lease])
}
