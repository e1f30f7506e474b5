//! A master's part in the encryption of Secrets at rest: it fetches missing keys from the other masters, and as the
//! leader rewrites Secrets when the policy has changed.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use xebec_apiserver::cache::{Cache, keys};
use xebec_apiserver::encryption::{EncryptionPolicy, KeyId, PolicyError, required_keys};
use xebec_apiserver::registry::Registry;
use xebec_store::Store;

use super::error::ServerError;
use super::master_file::Phase;
use super::startup::membership;
use super::startup::start_wait::StartWait;
use super::view::other_masters;
use crate::cluster::peers::MasterClient;
use crate::pki::Pki;

/// How often the policy is polled.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The delay after a failure.
const RETRY_DELAY: Duration = Duration::from_secs(3);
const SHORT_RETRY_DELAY: Duration = Duration::from_millis(200);

/// Manages the Secret encryption keys and rewrites on one master.
#[derive(Clone)]
pub(super) struct SecretsEncryptionManager {
    pub(super) store: Store,
    pub(super) cache: Arc<Cache>,
    pub(super) pki: Arc<Pki>,
    /// Used to fetch missing keys from other masters.
    pub(super) masters: MasterClient,
}

impl SecretsEncryptionManager {
    /// Runs before anything reads or writes Secrets. A new cluster encrypts them from the start; any other master
    /// fetches the keys.
    pub(super) async fn prepare(&self, phase: &Phase) -> Result<(), ServerError> {
        match phase {
            Phase::Founding => membership::initialize_cluster(&self.store, self.pki.first_secrets_key()?.id()).await?,
            Phase::Joining { masters } => _ = self.fetch_keys(masters).await,
            Phase::Member | Phase::Rebuilding { .. } | Phase::Removed => {}
        }
        self.wait_for_keys().await
    }

    /// Fails if this master cannot decrypt some Secrets, since they would appear to be deleted. Waits for masters that
    /// do not respond, because they may be starting at the same time.
    async fn wait_for_keys(&self) -> Result<(), ServerError> {
        let mut wait = StartWait::new("another master with the missing Secret encryption keys");
        loop {
            let (missing, all_responded) = self.fetch_missing_keys().await?;
            if missing.is_empty() {
                return Ok(());
            }
            if all_responded || !wait.should_retry(false) {
                let directory = self.pki.directory().to_owned();
                return Err(ServerError::SecretsKeys { keys: missing.into_iter().collect(), directory });
            }
            sleep(SHORT_RETRY_DELAY).await;
        }
    }

    /// Runs until shutdown. The next leader continues any unfinished rewrite.
    pub(super) async fn run(self, registry: Registry, shutdown: CancellationToken) {
        let work = async { tokio::join!(self.rewrite_loop(&registry), self.fetch_keys_loop()) };
        shutdown.run_until_cancelled(work).await;
    }

    /// Checks and rewrites all Secrets whenever this master becomes the leader or the policy changes.
    async fn rewrite_loop(&self, registry: &Registry) {
        let (mut leadership, mut done_for, mut last_error) = (self.store.leadership(), None, String::new());
        while leadership.wait_for(|now| now.is_leader).await.is_ok() {
            let term = leadership.borrow().term;
            if done_for == Some((term, self.policy_revision())) {
                sleep(POLL_INTERVAL).await;
                continue;
            }
            match registry.rewrite_outdated_secrets().await {
                Ok(revision) => done_for = Some((term, revision)),
                // The failure may persist, so log it only once.
                Err(status) if last_error == status.message => sleep(RETRY_DELAY).await,
                Err(status) => {
                    tracing::warn!(%status, "failed to rewrite some Secrets according to the encryption policy");
                    last_error = status.message;
                    sleep(RETRY_DELAY).await;
                }
            }
        }
    }

    fn policy_revision(&self) -> u64 {
        EncryptionPolicy::read(&self.store.state()).map_or(0, |(_, revision)| revision)
    }

    /// Fetches keys as soon as one turns out to be missing. Keys may be rotated just while this master joins.
    async fn fetch_keys_loop(&self) {
        loop {
            self.pki.secrets_keys.wait_for_missing_key().await;
            match self.fetch_missing_keys().await {
                Ok((missing, _)) if missing.is_empty() => tracing::info!("fetched all missing Secret encryption keys"),
                _ => sleep(RETRY_DELAY).await,
            }
        }
    }

    /// If a key is missing, fetches keys from the other masters and rereads the Secrets. Returns the keys that are
    /// still missing, and whether all other masters were queried and responded.
    async fn fetch_missing_keys(&self) -> Result<(BTreeSet<KeyId>, bool), PolicyError> {
        let is_missing = !self.missing_keys()?.is_empty();
        let all_responded = is_missing && self.fetch_keys(&self.others()).await;
        let missing = self.missing_keys()?;
        // Reread only if a key that was missing is now available.
        if !self.pki.secrets_keys.missing().is_subset(&missing) {
            while !self.cache.reread_secrets(&self.store.state()) {
                sleep(SHORT_RETRY_DELAY).await;
            }
        }
        Ok((missing, all_responded))
    }

    /// Fetches and stores the keys of `masters`. Returns whether all of them responded.
    async fn fetch_keys(&self, masters: &[String]) -> bool {
        let shared = masters.iter().map(|address| self.masters.share_secrets_keys(address, None));
        let responses = join_all(shared).await;
        let all_responded = responses.iter().all(Result::is_ok);
        for key in responses.into_iter().flatten().flatten() {
            if let Err(error) = self.pki.store_secrets_key(key.clone()) {
                // The other masters have the key on disk.
                tracing::warn!(
                    error = &error as &dyn std::error::Error,
                    "failed to save a Secret encryption key; keeping it in memory only"
                );
                self.pki.secrets_keys.add(key);
            }
        }
        all_responded
    }

    fn missing_keys(&self) -> Result<BTreeSet<KeyId>, PolicyError> {
        Ok(&required_keys(&self.store.state(), keys::SECRETS)? - &self.pki.secrets_keys.ids())
    }

    fn others(&self) -> Vec<String> {
        other_masters(&self.store.status())
    }
}
