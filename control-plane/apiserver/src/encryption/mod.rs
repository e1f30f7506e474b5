//! Encryption of Secrets at rest. The registry encrypts a Secret before proposing it, so it is encrypted in the log,
//! checkpoints, snapshots and backups. The watch cache decrypts it on arrival.
//!
//! The [`EncryptionPolicy`] selects the key for writes. It is replicated, so all masters switch keys at the same
//! revision. A write of a Secret succeeds only if the policy is still the one that it was encrypted under.
//!
//! The [`Keyring`] holds the keys, in `pki/`, and is not replicated: a backup or a disk without `pki/` reveals no
//! Secret. Keys are never removed, so a master can read every state that it ever had, and its `pki/` works with every
//! backup.

mod key;
mod keyring;
mod policy;
pub(crate) mod sealed;

pub use key::{Key, KeyError, KeyId};
pub use keyring::{DecryptError, Keyring};
pub use policy::{EncryptionPolicy, POLICY_STORAGE_KEY, PolicyError, required_keys};
pub use sealed::{OVERHEAD, key_id_of, seal};
