//! What all volume operations share: the master's components, and the locks of the running operations.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures::future::BoxFuture;
use serde_json::Value;
use tokio::sync::Notify;
use tonic::Status;
use xebec_apiserver::cache::Cache;
use xebec_apiserver::registry::{Registry, Target};
use xebec_apiserver::request::RequestContext;
use xebec_controllers::{EventType, ObjectEvent, ObjectRef, Resource};
use xebec_kinds::kinds::NAMESPACE;
use xebec_model::storage::ClaimRef;
use xebec_store::Store;

use super::local_volume::LocalVolume;
use super::repository::{BackupRecord, BackupStore, VolumeBackupConfig};
use crate::agent_sessions::NodeHub;
use crate::cluster::snapshots::BucketConfig;
use crate::controller_manager::Recorder;
use crate::grpc::to_grpc_status;
use crate::pki::Pki;

pub(super) const COMPONENT: &str = "xebec-volumes";

pub(crate) struct Volumes {
    pub(crate) registry: Registry,
    pub(crate) store: Store,
    pub(crate) hub: NodeHub,
    pub(crate) pki: Arc<Pki>,
    pub(crate) recorder: Recorder,
    pub(crate) config: VolumeBackupConfig,
    pub(crate) bucket: Option<BucketConfig>,
    pub(crate) locks: Locks,
}

#[derive(Default)]
pub(crate) struct Locks {
    held: Mutex<BTreeSet<String>>,
    pub(super) released: Notify,
}

pub(super) struct Lock<'a> {
    locks: &'a Locks,
    pub(super) key: String,
}

impl Drop for Lock<'_> {
    fn drop(&mut self) {
        self.locks.held().remove(&self.key);
        self.locks.released.notify_one();
    }
}

impl Locks {
    pub(super) fn try_take(&self, key: String) -> Option<Lock<'_>> {
        let is_free = self.held().insert(key.clone());
        is_free.then(|| Lock { locks: self, key })
    }

    /// Takes one of `count` places.
    pub(super) fn place(&self, pool: &str, count: usize) -> Option<Lock<'_>> {
        (0..count).find_map(|place| self.try_take(format!("{pool} #{place}")))
    }

    pub(super) fn claim(&self, namespace: &str, name: &str) -> Result<Lock<'_>, Status> {
        self.try_take(format!("{namespace}/{name}")).ok_or_else(|| {
            Status::aborted(format!("claim {name} is being backed up, restored or moved; try again afterwards"))
        })
    }

    pub(super) fn is_held(&self, key: &str) -> bool {
        self.held().contains(key)
    }

    fn held(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Volumes {
    pub(super) fn cache(&self) -> &Cache {
        self.registry.cache()
    }

    pub(super) async fn backup_store(&self) -> Result<BackupStore, Status> {
        BackupStore::open(&self.config, self.bucket.as_ref(), &self.registry, &self.pki).await
    }

    /// Empty if there is no such namespace.
    pub(super) fn namespace_uid(&self, name: &str) -> String {
        self.cache().get(&NAMESPACE, None, name).map(|found| found.object.meta().uid.clone()).unwrap_or_default()
    }

    /// An undo gives a namespace a new UID, and its old volumes.
    pub(super) fn is_of_current_namespace(&self, backup: &BackupRecord) -> bool {
        backup.namespace_uid == self.namespace_uid(&backup.namespace)
            || LocalVolume::of_claim(self.cache(), &backup.namespace, &backup.claim)
                .is_ok_and(|volume| volume.name() == backup.volume)
    }

    pub(super) async fn catch_up(&self) -> Result<(), Status> {
        self.registry.read_barrier(RequestContext::internal().deadline).await.map(drop).map_err(to_grpc_status)
    }

    /// Writes only if the object still has this revision. The cache then has the change.
    pub(super) async fn patch(&self, target: &Target, revision: u64, mut patch: Value) -> Result<(), Status> {
        patch["metadata"]["resourceVersion"] = revision.to_string().into();
        let written = self.registry.merge(&RequestContext::internal(), target, patch, COMPONENT).await;
        self.catch_up().await?;
        written.map_err(to_grpc_status)
    }

    pub(super) fn event(&self, claim: &ClaimRef, kind: EventType, reason: &'static str, message: &str) {
        tracing::info!(namespace = claim.namespace, claim = claim.name, reason, detail = message, "volume event");
        let regarding = ObjectRef::new(Resource::CLAIMS, &claim.namespace, &claim.name);
        let message = message.to_owned();
        self.recorder.record(ObjectEvent {
            regarding,
            uid: claim.uid.clone(),
            kind,
            reason,
            message,
            component: COMPONENT,
        });
    }

    /// Cancels the work unless this master leads throughout.
    pub(super) async fn while_leading<T>(&self, work: BoxFuture<'_, Result<T, Status>>) -> Result<T, Status> {
        let mut leadership = self.store.leadership();
        let term = leadership.borrow().term;
        let has_changed = async { leadership.wait_for(|now| !now.is_leader || now.term != term).await.is_ok() };
        tokio::select! {
            biased;
            _ = has_changed => Err(Status::aborted("the leader has changed; repeat the command")),
            result = work => result,
        }
    }
}
