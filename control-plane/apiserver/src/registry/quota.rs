//! Charges ResourceQuotas. A quota's usage is updated in the same transaction as the object, which succeeds only if the
//! quotas are unchanged since they were read. Usage is therefore exact at every revision, even with concurrent writers.
//!
//! Concurrent writes that affect a quota would only force each other to retry, so each master serializes them.

use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::{Mutex, MutexGuard};
use xebec_kinds::Kind;
use xebec_kinds::kinds::RESOURCE_QUOTA;
use xebec_model::quota::{self, QuotaChange};
use xebec_model::{Object, Status};

use super::storage::Storage;
use super::storage::txn::WriteTxn;
use crate::cache::{Cache, Stored, keys};
use crate::request::{RequestContext, Target};

/// Number of locks, shared among namespaces by hash. This bounds memory at the cost of some contention.
const LOCK_COUNT: usize = 64;
/// How long a write waits for the usage of a new quota to be computed.
const USAGE_WAIT: std::time::Duration = std::time::Duration::from_secs(2);

/// Serializes quota charges per namespace.
pub(super) struct QuotaLocks([Mutex<()>; LOCK_COUNT]);

impl Default for QuotaLocks {
    fn default() -> Self {
        Self(std::array::from_fn(|_| Mutex::default()))
    }
}

/// An object before and after a change.
#[derive(Clone, Copy)]
pub(super) struct Versions<'a> {
    pub(super) old: Option<&'a Object>,
    pub(super) new: Option<&'a Object>,
}

/// The lock on a namespace's quotas, held until the charge is committed.
pub(super) type QuotaGuard<'a> = MutexGuard<'a, ()>;

/// An updated quota: its key, the revision at which it was read, and the new object.
type Charge = (Bytes, u64, Object);

pub(super) struct Quotas {
    pub(super) storage: Arc<Storage>,
    pub(super) cache: Arc<Cache>,
    pub(super) locks: QuotaLocks,
}

impl Quotas {
    fn quotas(&self, target: &Target) -> Vec<Stored> {
        let namespace = target.namespace.as_deref();
        namespace.map(|name| self.cache.list(&RESOURCE_QUOTA, Some(name))).unwrap_or_default()
    }

    /// Adds the quota charges for a change to `write`. Returns a guard only if a quota is affected; hold it until the
    /// write is committed. A rejection is based on the latest state.
    pub(super) async fn charge(
        &self,
        cx: &RequestContext,
        target: &Target,
        versions: Versions<'_>,
        write: &mut WriteTxn,
    ) -> Result<Option<QuotaGuard<'_>>, Status> {
        if self.charges(target, versions).is_ok_and(|charges| charges.is_empty()) {
            return Ok(None);
        }
        let guard = self.lock_quotas(cx, target.namespace.as_deref().unwrap_or_default()).await?;
        let charges = match self.charges(target, versions) {
            Ok(charges) => charges,
            Err(_) => {
                self.storage.read_barrier(cx.deadline).await?;
                self.charges(target, versions)?
            }
        };
        for (key, revision, charged) in &charges {
            write.also_replace(key, *revision, charged);
        }
        Ok(Some(guard))
    }

    async fn lock_quotas(&self, cx: &RequestContext, namespace: &str) -> Result<QuotaGuard<'_>, Status> {
        let hash = |hash: usize, byte: u8| hash.wrapping_mul(31).wrapping_add(byte.into());
        let lock = &self.locks.0[namespace.bytes().fold(0, hash) % LOCK_COUNT];
        let lock_quotas = tokio::time::timeout_at(cx.deadline, lock.lock()).await;
        lock_quotas.map_err(|_| Status::timeout("timed out waiting for the namespace's quota lock"))
    }

    /// Computes the updates of the affected quotas from the cache.
    fn charges(&self, target: &Target, versions: Versions<'_>) -> Result<Vec<Charge>, Status> {
        let quotas = self.quotas(target);
        if quotas.is_empty() {
            return Ok(Vec::new());
        }
        let [old, new] = [versions.old, versions.new].map(|object| object.map(Object::to_value));
        let change = QuotaChange::new(target.kind.stored(), old.as_ref(), new.as_ref());
        let mut charges = Vec::new();
        for stored in &quotas {
            let name = &stored.object.meta().name;
            let is_itself = *target.kind == RESOURCE_QUOTA && *name == target.name;
            let charged = quota::charge(&stored.object.to_value(), &change);
            let charged = charged.map_err(|reason| Status::forbidden(target.kind, &target.name, reason))?;
            if let Some(charged) = charged.filter(|_| !is_itself) {
                let key = keys::object(&RESOURCE_QUOTA, target.namespace.as_deref(), name);
                charges.push((key, stored.revision, Object::from_value(charged)?));
            }
        }
        Ok(charges)
    }

    /// Waits briefly until the usage of all quotas in the target's namespace has been computed.
    pub(super) async fn await_quota_usage(&self, target: &Target) {
        let uncounted = || self.quotas(target).iter().any(|stored| !quota::is_counted(&stored.object.to_value()));
        if !uncounted() {
            return;
        }
        let counted = self.cache.wait_until(|| !uncounted());
        // A quota without usage by then makes the charge fail.
        drop(tokio::time::timeout(USAGE_WAIT, counted).await);
    }
}

/// Whether creating an object of this kind also rewrites its namespace. Creates are conditional on the namespace's
/// revision, so this makes every concurrent create see a new quota.
pub(super) fn bumps_namespace(kind: &Kind) -> bool {
    *kind == RESOURCE_QUOTA
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::cache::{Cache, Limits};
    use crate::registry::{DeleteOptions, Patch, PatchKind, WriteOptions};
    use crate::testing::{Fixture, LaggingCache, cx, target};

    /// Creates a quota with this limit and usage.
    async fn counted(f: &Fixture, hard: Value, used: Value) {
        let quota = target("resourcequotas", Some("default"), "q");
        f.create(&quota, json!({"spec": {"hard": hard}})).await.unwrap();
        let body = json!({"status": {"hard": hard, "used": used}});
        let status = quota.subresource(xebec_model::Subresource::Status);
        let patch = Patch { kind: PatchKind::Merge, body };
        f.registry.patch(&cx(), &status, &patch, &WriteOptions::default()).await.unwrap();
    }

    fn service(kind: &str) -> Value {
        json!({"spec": {"type": kind, "ports": [{"port": 80}]}})
    }

    /// A master with a stale cache must still see the quota that another master has released.
    #[tokio::test]
    async fn quota_rejection_is_based_on_the_latest_state() {
        let cache = Cache::new(Limits::default());
        let lagging = LaggingCache::new(cache.clone());
        let f = Fixture::observed(cache, lagging.clone()).await;
        counted(&f, json!({"services.loadbalancers": "1"}), json!({"services.loadbalancers": "0"})).await;
        let [first, second] = ["first", "second"].map(|name| target("services", Some("default"), name));
        f.create(&first, service("LoadBalancer")).await.unwrap();
        f.create(&second, service("ClusterIP")).await.unwrap();
        let widen = Patch { kind: PatchKind::Merge, body: json!({"spec": {"type": "LoadBalancer"}}) };
        let (context, options) = (cx(), WriteOptions::default());
        let widened = async || f.registry.patch(&context, &second, &widen, &options).await;
        assert_eq!(widened().await.unwrap_err().code, 403);
        lagging.hold();
        f.registry.delete(&cx(), &first, &DeleteOptions::default()).await.unwrap();
        let (result, ()) = tokio::join!(widened(), async { lagging.catch_up() });
        assert_eq!(result.unwrap().to_value()["spec"]["type"], "LoadBalancer");
        assert_eq!(f.create(&first, service("LoadBalancer")).await.unwrap_err().code, 403);
    }

    #[tokio::test]
    async fn writes_that_affect_no_quota_skip_the_lock() {
        let f = Fixture::new().await;
        counted(&f, json!({"pods": "1"}), json!({"pods": "0"})).await;
        let (context, options) = (cx(), WriteOptions::default());
        let guard = f.registry.components.writer.quotas.lock_quotas(&context, "default").await.unwrap();
        f.config_map("a", "one").await.unwrap();
        f.update(&target("configmaps", Some("default"), "a"), json!({"data": {"text": "two"}})).await.unwrap();
        let pod = target("pods", Some("default"), "p");
        let body = json!({"spec": {"containers": [{"name": "app", "image": "shop:1"}]}});
        let mut waiting = Box::pin(f.registry.create(&context, &pod, body, &options));
        assert!(futures::poll!(&mut waiting).is_pending(), "the create must wait for the quota lock");
        drop(guard);
        waiting.await.unwrap();
    }
}
