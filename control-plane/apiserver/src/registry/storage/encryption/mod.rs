//! Encrypts Secrets just before they are proposed, so that no log contains one in plaintext.

use std::sync::Arc;

use bytes::Bytes;
use xebec_kinds::Kind;
use xebec_kinds::kinds::SECRET;
use xebec_model::Status;

use super::txn::WriteTxn;
use crate::backend::Backend;
use crate::cache::{Cache, keys};
use crate::encryption::{EncryptionPolicy, POLICY_STORAGE_KEY, seal};
use crate::environment::Environment;

/// Applies the encryption policy to writes.
pub(crate) struct SecretEncryption {
    pub(crate) store: Arc<dyn Backend>,
    pub(crate) cache: Arc<Cache>,
    pub(crate) environment: Arc<dyn Environment>,
}

impl SecretEncryption {
    /// Rejects requests for Secrets while this master lacks a key, because a client would recreate a Secret that
    /// appears to be missing.
    pub(crate) fn check_secrets_readable(&self, kind: &Kind) -> Result<(), Status> {
        if *kind != SECRET || self.cache.keys().missing().is_empty() {
            return Ok(());
        }
        Err(Status::service_unavailable("this master lacks a Secrets encryption key and is fetching it; try again"))
    }

    /// Encrypts the Secrets in a write according to the policy. The write is made conditional on the policy; if that
    /// changes first, the write is retried like any other conflict.
    pub(crate) fn encrypted(&self, mut write: WriteTxn) -> Result<WriteTxn, Status> {
        if !write.puts().any(|(storage_key, _)| is_secret(storage_key)) {
            return Ok(write);
        }
        let (policy, revision) = EncryptionPolicy::read(&self.store.state()).map_err(Status::internal)?;
        write.guard(&Bytes::from_static(POLICY_STORAGE_KEY.as_bytes()), revision);
        let Some(id) = policy.key_in_use() else { return Ok(write) };
        let missing =
            |error| Status::service_unavailable(format!("this master cannot write Secrets at the moment: {error}"));
        let key = self.cache.keys().get(id).map_err(missing)?;
        for (storage_key, value) in write.puts().filter(|(storage_key, _)| is_secret(storage_key)) {
            *value = seal(&key, storage_key, value, &self.environment.random());
        }
        Ok(write)
    }
}

fn is_secret(storage_key: &[u8]) -> bool {
    storage_key.starts_with(keys::SECRETS)
}

#[cfg(test)]
mod tests;
