//! Implements `xebec secrets-encryption`: reports and changes how Secrets are encrypted at rest.
//!
//! The leader makes a change with a single write of the policy. It first sends the key directly to every master,
//! because the key must not be in the store. A master that is joining at that time may be missed, and requests the key
//! when it first needs it. The current leader then rewrites the Secrets (`server/secrets.rs` does both).

use tokio::time::Instant;
use tonic::{Code, Status};
use xebec_apiserver::cache::keys;
use xebec_apiserver::encryption::{EncryptionPolicy, Key, KeyId, PolicyError, key_id_of, required_keys};
use xebec_proto::v1::{
    AddMemberRequest, SecretsChange, SecretsEncryptionRequest, SecretsEncryptionResponse, ShareSecretsKeysRequest,
    ShareSecretsKeysResponse,
};

use super::changes::retry_until_leader;
use super::deadlines::{CHANGE_TIMEOUT, FORWARDED_CHANGE_TIMEOUT};
use super::key_distribution::{
    KEY_EXCHANGE_TIMEOUT, NO_ENCRYPTION_SUPPORT, SharedKeys, older_release_message, pki_status,
};
use super::peers::{MasterClient, forwarded};
use super::service::ClusterService;
use super::store_status;

impl MasterClient {
    /// Sends a Secrets encryption key, if any, to another master and returns all keys that it has.
    pub async fn share_secrets_keys(&self, address: &str, offered: Option<&Key>) -> Result<Vec<Key>, Status> {
        let message = ShareSecretsKeysRequest { key: offered.map(Key::reveal).unwrap_or_default() };
        let shared = self.query_with_timeout(address, KEY_EXCHANGE_TIMEOUT, |mut master| async move {
            master.share_secrets_keys(forwarded(message, KEY_EXCHANGE_TIMEOUT)).await
        });
        let shared = shared.await?;
        Ok(shared.keys.iter().filter_map(|text| text.parse().ok()).collect())
    }
}

impl ClusterService {
    /// Returns the encryption key in use and how many Secrets still have to be rewritten.
    pub(super) async fn secrets_status(&self) -> Result<SecretsEncryptionResponse, Status> {
        self.store.read_barrier(Instant::now() + CHANGE_TIMEOUT).await.map_err(store_status)?;
        let state = self.store.state();
        let (policy, _) = EncryptionPolicy::read(&state).map_err(policy_status)?;
        let key = policy.key_in_use();
        let (mut secrets, mut outdated) = (0, 0);
        for found in state.range(keys::SECRETS, None) {
            secrets += 1;
            outdated += u64::from(key_id_of(&found.value) != key);
        }
        Ok(SecretsEncryptionResponse { key: key.map(String::from).unwrap_or_default(), secrets, outdated })
    }

    /// Enables or disables encryption, or rotates the key, for subsequent writes of Secrets.
    pub(super) async fn change_secrets_encryption(
        &self,
        change: SecretsChange,
        may_forward: bool,
    ) -> Result<(), Status> {
        retry_until_leader(may_forward, |deadline| self.change_secrets_encryption_once(change, may_forward, deadline))
            .await
    }

    /// Switches to a new key, on the leader. If encryption is enabled, Secrets are rewritten with it. If it was enabled
    /// earlier, the next `enable` uses the new key.
    pub(super) async fn rotate_secrets_key(&self, deadline: Instant) -> Result<(), Status> {
        let (policy, revision) = EncryptionPolicy::read(&self.store.state()).map_err(policy_status)?;
        if policy.key.is_none() {
            return Ok(());
        }
        let key = self.distribute(Key::new(rand::random())).await?;
        self.write_policy(EncryptionPolicy { key: Some(key), ..policy }, revision, deadline).await
    }

    async fn change_secrets_encryption_once(
        &self,
        change: SecretsChange,
        may_forward: bool,
        deadline: Instant,
    ) -> Result<(), Status> {
        let status = self.store.status();
        if !status.leadership.is_leader {
            let request = forwarded(SecretsEncryptionRequest { change: change.into() }, FORWARDED_CHANGE_TIMEOUT);
            let answer = self.leader(&status, may_forward).await?.secrets_encryption(request).await;
            return answer.map(drop).map_err(|status| match status.code() {
                Code::Unimplemented => {
                    Status::failed_precondition(older_release_message("the leader", NO_ENCRYPTION_SUPPORT))
                }
                _ => status,
            });
        }
        self.store.read_barrier(deadline).await.map_err(store_status)?;
        let (policy, revision) = EncryptionPolicy::read(&self.store.state()).map_err(policy_status)?;
        let Some(next) = self.next_policy(policy, change).await? else { return Ok(()) };
        self.write_policy(next, revision, deadline).await
    }

    async fn write_policy(&self, next: EncryptionPolicy, revision: u64, deadline: Instant) -> Result<(), Status> {
        let changed = self.store.txn(next.replace(revision), deadline).await.map_err(store_status)?;
        if changed.succeeded {
            Ok(())
        } else {
            Err(Status::aborted("the Secrets encryption policy was changed by a concurrent request"))
        }
    }

    /// Returns the policy that results from a change, after distributing its key to all masters. Returns `None` if
    /// nothing would change.
    async fn next_policy(
        &self,
        current: EncryptionPolicy,
        change: SecretsChange,
    ) -> Result<Option<EncryptionPolicy>, Status> {
        let key = match (change, current.key_in_use()) {
            (SecretsChange::Unspecified, _) | (SecretsChange::Enable, Some(_)) | (SecretsChange::Disable, None) => {
                return Ok(None);
            }
            (SecretsChange::Disable, Some(_)) => return Ok(Some(EncryptionPolicy { encrypts: false, ..current })),
            (SecretsChange::RotateKeys, None) => {
                return Err(Status::failed_precondition(
                    "Secrets are not encrypted: run `xebec secrets-encryption enable` first",
                ));
            }
            (SecretsChange::RotateKeys, Some(_)) => Key::new(rand::random()),
            (SecretsChange::Enable, None) => self.key_for_enable(current)?,
        };
        Ok(Some(EncryptionPolicy { encrypts: true, key: Some(self.distribute(key).await?) }))
    }

    /// Stores a key on the disks of all masters.
    async fn distribute(&self, key: Key) -> Result<KeyId, Status> {
        self.distribute_keys(SharedKeys::SecretsEncryption(&key)).await?;
        self.pki.store_secrets_key(key.clone()).map_err(|error| pki_status(&error))?;
        Ok(key.id())
    }

    /// Prefers the key named in the policy, so that existing copies of `pki/` remain valid.
    fn key_for_enable(&self, policy: EncryptionPolicy) -> Result<Key, Status> {
        let Some(last) = policy.key else { return self.pki.first_secrets_key().map_err(|error| pki_status(&error)) };
        let known = self.pki.secrets_keys.all().into_iter().find(|key| key.id() == last);
        Ok(known.unwrap_or_else(|| Key::new(rand::random())))
    }

    /// Stores the key that another master sent, if any, and returns all keys of this master.
    pub(super) fn exchange_secrets_keys(&self, offered: &str) -> Result<ShareSecretsKeysResponse, Status> {
        if !offered.is_empty() {
            let key = offered.parse::<Key>().map_err(|error| Status::invalid_argument(error.to_string()))?;
            self.pki.store_secrets_key(key).map_err(|error| pki_status(&error))?;
        }
        Ok(ShareSecretsKeysResponse { keys: self.pki.secrets_keys.all().iter().map(Key::reveal).collect() })
    }

    /// Rejects a joining master that could not read the existing Secrets.
    pub(super) fn check_encryption_support(&self, joiner: &AddMemberRequest) -> Result<(), Status> {
        let is_supported = joiner.reads_encrypted_secrets
            || required_keys(&self.store.state(), keys::SECRETS).map_err(policy_status)?.is_empty();
        if is_supported {
            Ok(())
        } else {
            Err(Status::failed_precondition(older_release_message(&joiner.name, NO_ENCRYPTION_SUPPORT)))
        }
    }
}

fn policy_status(error: PolicyError) -> Status {
    Status::internal(error.to_string())
}
