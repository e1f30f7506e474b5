//! Rewrites the stored Secrets when the encryption policy changes.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, stream};
use tokio::time::Instant;
use xebec_kinds::kinds::SECRET;
use xebec_kv::State;
use xebec_model::Status;

use super::Storage;
use super::txn::{NO_LEASE, WriteTxn};
use crate::backend::Backend;
use crate::cache::{Cache, keys};
use crate::encryption::EncryptionPolicy;
use crate::request::RequestContext;

const READ_BARRIER_TIMEOUT: Duration = Duration::from_secs(5);
/// Concurrent rewrites: enough for the store to batch their syncs, yet few compared to users' writes.
const CONCURRENCY: usize = 16;

pub(crate) struct SecretRewriter {
    pub(crate) storage: Arc<Storage>,
    pub(crate) store: Arc<dyn Backend>,
    pub(crate) cache: Arc<Cache>,
}

impl SecretRewriter {
    pub(crate) async fn rewrite_outdated_secrets(&self) -> Result<u64, Status> {
        loop {
            self.storage.read_barrier(Instant::now() + READ_BARRIER_TIMEOUT).await?;
            let state = self.store.state();
            let (policy, revision) = EncryptionPolicy::read(&state).map_err(Status::internal)?;
            let outdated = policy.outdated(&state, keys::SECRETS);
            if outdated.is_empty() {
                return Ok(revision);
            }
            self.rewrite_secrets(&state, outdated).await?;
        }
    }

    /// Tries to rewrite all these Secrets, and returns the first error.
    async fn rewrite_secrets(&self, state: &State, storage_keys: Vec<Bytes>) -> Result<(), Status> {
        tracing::debug!(count = storage_keys.len(), "rewriting Secrets");
        let rewritten = stream::iter(storage_keys).map(|storage_key| self.rewrite_secret(state, storage_key));
        let rewritten: Vec<Result<(), Status>> = rewritten.buffer_unordered(CONCURRENCY).collect().await;
        rewritten.into_iter().collect()
    }

    async fn rewrite_secret(&self, state: &State, storage_key: Bytes) -> Result<(), Status> {
        let written = state.get(&storage_key).map_or(0, |found| found.mod_revision);
        let entry = self.cache.entry(&SECRET, &storage_key).filter(|entry| entry.stored().revision >= written);
        let rewritten = match entry {
            Some(entry) => {
                let write = WriteTxn::replace(&storage_key, entry.stored().revision, &entry.stored().object, NO_LEASE);
                // On a conflict, the Secret is either up to date already or found again in the next pass.
                self.storage.commit(&RequestContext::internal(), write).await.map(drop)
            }
            None if self.store.state().get(&storage_key).is_none() => Ok(()),
            None => Err(Status::internal("it cannot be decoded")),
        };
        let name = || String::from_utf8_lossy(&storage_key[keys::SECRETS.len()..]).into_owned();
        rewritten.map_err(|status| Status { message: format!("{}: {}", name(), status.message), ..status })
    }
}
