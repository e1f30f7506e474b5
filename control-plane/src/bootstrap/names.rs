//! Reserves node and master names in the store. The first machine to join under a name gets it, and the name is bound
//! to that machine's key.

use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use tokio::time::Instant;
use xebec_apiserver::authn::certificate::KeyHash;
use xebec_apiserver::authn::credentials::{BoundKey, NameRecord, name_key, name_record};
use xebec_apiserver::backend::Backend;
use xebec_kv::{Compare, Op, Txn};
use xebec_proto::v1::Role;
use xebec_store::StoreError;

/// A joining machine registers within seconds. A name that is still unused after this time can be claimed again, so
/// that a machine that lost its key while joining does not block its own name.
const UNUSED_NAME_TIMEOUT: SignedDuration = SignedDuration::from_mins(10);

/// The reason why a name could not be bound.
#[derive(Debug, thiserror::Error)]
pub enum NamesError {
    /// The name is bound to another key.
    #[error(
        "the name {name} was taken by another machine that just joined: choose another name, or try again in \
         10 minutes"
    )]
    Taken { name: String },
    /// The key presented for renewal is not bound to the name.
    #[error("this node is not part of the cluster any more: join with a token")]
    NotBound,
    #[error("failed to bind the name in the store")]
    Store(#[from] StoreError),
}

impl NamesError {
    /// Whether a retry would fail in the same way.
    pub fn is_permanent(&self) -> bool {
        matches!(self, Self::Taken { .. })
    }
}

/// The name records of the cluster.
#[derive(Clone)]
pub struct Names {
    store: Arc<dyn Backend>,
}

impl Names {
    pub fn new(store: Arc<dyn Backend>) -> Self {
        Self { store }
    }

    /// Binds a name that no existing node or master has to a key. A retry with the same key succeeds.
    pub async fn claim(
        &self,
        role: Role,
        name: &str,
        key: &BoundKey,
        now: Timestamp,
        deadline: Instant,
    ) -> Result<(), NamesError> {
        let record = NameRecord::new(key, now);
        let store_key = name_key(role, name);
        let condition = match name_record(&self.store.state(), role, name) {
            None => Compare::absent(store_key),
            Some((existing, _)) if existing.keys == record.keys => return Ok(()),
            Some((existing, revision)) if now.duration_since(existing.since) >= UNUSED_NAME_TIMEOUT => {
                Compare::unchanged(store_key, revision)
            }
            Some(_) => return Err(NamesError::Taken { name: name.to_owned() }),
        };
        let taken = !self.put(role, name, &record, condition, deadline).await?;
        if taken { Err(NamesError::Taken { name: name.to_owned() }) } else { Ok(()) }
    }

    /// Binds a node's name to an additional new key. The presented key must already be bound to the name.
    pub async fn renew(
        &self,
        name: &str,
        presented: &KeyHash,
        new: &BoundKey,
        deadline: Instant,
    ) -> Result<(), NamesError> {
        self.store.read_barrier(deadline).await?;
        let (existing, revision) = name_record(&self.store.state(), Role::Agent, name).ok_or(NamesError::NotBound)?;
        if !existing.binds(presented) {
            return Err(NamesError::NotBound);
        }
        let condition = Compare::unchanged(name_key(Role::Agent, name), revision);
        let done = self.put(Role::Agent, name, &existing.renewed(presented, new), condition, deadline).await?;
        if done { Ok(()) } else { Err(NamesError::NotBound) }
    }

    /// Binds a node's name to the key of an approved certificate. The name must be free, unless the node requested the
    /// certificate itself (`is_self_request`).
    pub async fn approve(
        &self,
        name: &str,
        key: &BoundKey,
        is_self_request: bool,
        now: Timestamp,
        deadline: Instant,
    ) -> Result<(), NamesError> {
        self.store.read_barrier(deadline).await?;
        let Some((existing, revision)) = name_record(&self.store.state(), Role::Agent, name) else {
            return self.claim(Role::Agent, name, key, now, deadline).await;
        };
        if existing.binds(&key.hash) {
            return Ok(());
        }
        if !is_self_request {
            return Err(NamesError::Taken { name: name.to_owned() });
        }
        let condition = Compare::unchanged(name_key(Role::Agent, name), revision);
        let done = self.put(Role::Agent, name, &existing.extended(key), condition, deadline).await?;
        if done { Ok(()) } else { Err(NamesError::NotBound) }
    }

    /// Deletes a name's record, so that its holder must join again.
    pub async fn release(&self, role: Role, name: &str, deadline: Instant) -> Result<(), NamesError> {
        let success = vec![Op::Delete { key: name_key(role, name) }];
        self.store.txn_freeing(Txn { compares: Vec::new(), success, failure: Vec::new() }, deadline).await?;
        Ok(())
    }

    async fn put(
        &self,
        role: Role,
        name: &str,
        record: &NameRecord,
        condition: Compare,
        deadline: Instant,
    ) -> Result<bool, NamesError> {
        let put = Op::Put { key: name_key(role, name), value: record.to_bytes(), lease: 0 };
        let txn = Txn { compares: vec![condition], success: vec![put], failure: Vec::new() };
        Ok(self.store.txn(txn, deadline).await?.succeeded)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use xebec_apiserver::cache::{Cache, Limits};
    use xebec_apiserver::testing::MemoryStore;

    use super::*;

    fn names() -> Names {
        Names::new(MemoryStore::new(Cache::new(Limits::default())))
    }

    fn bound_key(key: u8) -> BoundKey {
        BoundKey { hash: [key; 32], until: None }
    }

    async fn claim(names: &Names, key: u8, at: i64) -> Result<(), NamesError> {
        let now = Timestamp::from_second(at).unwrap();
        names.claim(Role::Agent, "n1", &bound_key(key), now, Instant::now() + Duration::from_secs(1)).await
    }

    async fn renew(names: &Names, presented: u8, new: u8) -> Result<(), NamesError> {
        names.renew("n1", &[presented; 32], &bound_key(new), Instant::now() + Duration::from_secs(1)).await
    }

    #[tokio::test]
    async fn second_claim_of_a_name_is_rejected_until_timeout() {
        let names = names();
        claim(&names, 1, 1000).await.unwrap();
        claim(&names, 1, 1001).await.unwrap();
        assert!(matches!(claim(&names, 2, 1002).await, Err(NamesError::Taken { .. })));
        claim(&names, 2, 1600).await.unwrap();
        assert!(matches!(renew(&names, 1, 3).await, Err(NamesError::NotBound)));
    }

    #[tokio::test]
    async fn renewal_can_be_retried_after_lost_response() {
        let names = names();
        claim(&names, 1, 0).await.unwrap();
        renew(&names, 1, 2).await.unwrap();
        renew(&names, 1, 3).await.unwrap();
        assert!(matches!(renew(&names, 2, 4).await, Err(NamesError::NotBound)));
        renew(&names, 3, 4).await.unwrap();
        assert!(matches!(renew(&names, 1, 5).await, Err(NamesError::NotBound)));
    }

    #[tokio::test]
    async fn released_name_is_unbound_and_claimable() {
        let names = names();
        claim(&names, 1, 0).await.unwrap();
        names.release(Role::Agent, "n1", Instant::now() + Duration::from_secs(1)).await.unwrap();
        assert!(matches!(renew(&names, 1, 2).await, Err(NamesError::NotBound)));
        claim(&names, 2, 1).await.unwrap();
    }
}
