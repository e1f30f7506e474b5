//! What is done to the cluster for the folder's sake, as `system:manifests`.

use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use tokio::time::Instant;
use xebec_api::manifest::Manifest;
use xebec_api::{Reason, Status};

use super::claims::{self, Claims, SOURCE};
use super::name::{Name, target_of};
use super::record::Record;
use crate::registry::{
    Configuration, DeleteOptions, Preconditions, Propagation, Registry, RequestContext, Stored, Target, WriteOptions,
};
use crate::request::User;

/// Who owns the fields.
pub(super) const FIELD_MANAGER: &str = "xebec-manifests";
/// For one write.
const PATIENCE: Duration = Duration::from_secs(10);
/// To write an object that others write all the time.
const TRIES: usize = 5;

/// What became of an object that its file no longer has.
pub(super) enum Removal {
    /// It is deleted, or was not the file's to delete.
    Done,
    /// The file created it, but it stays because it holds data.
    Protected,
}

/// Writes objects and records.
pub(super) struct Writer {
    registry: Registry,
    user: Arc<User>,
}

impl Writer {
    pub(super) fn new(registry: Registry) -> Writer {
        Writer { registry, user: Arc::new(User::manifests()) }
    }

    /// Where it writes.
    pub(super) fn registry(&self) -> &Registry {
        &self.registry
    }

    /// Waits until this master's cache has everything that was written before.
    pub(super) async fn catch_up(&self) -> Result<(), Status> {
        self.registry.read_barrier(Instant::now() + PATIENCE).await.map(drop)
    }

    /// The object as this master has it.
    pub(super) fn live(&self, target: &Target) -> Option<Stored> {
        self.registry.cache().get(target.kind, target.namespace.as_deref(), &target.name)
    }

    /// Makes an object be as the manifest says, unless another file has it.
    pub(super) async fn apply(&self, manifest: &Manifest, source: &str, claims: &Claims) -> Result<(), Status> {
        let target = target_of(manifest, &self.registry.cache().catalogue())?;
        let name = Name::from(&target);
        let mut refusal = Status::modified(target.kind, &target.name);
        for _ in 0..TRIES {
            let live = self.live(&target);
            if let Some(holder) = live.as_ref().and_then(|live| claims.holder(live.object.meta(), &name, source)) {
                return Err(Status::new(Reason::AlreadyExists, format!("{holder} has it; leave it in one of both")));
            }
            // What somebody else makes at this moment is not taken from them unseen.
            let force = live.is_some();
            let body = claims::marked(&manifest.object, source, live.as_ref());
            let options = WriteOptions::by(FIELD_MANAGER);
            let applied = self.registry.apply(&self.context(), &target, &Configuration { body, force }, &options).await;
            match applied {
                Err(status) if status.reason == Reason::Conflict => refusal = status,
                applied => return applied.map(drop),
            }
            self.catch_up().await?;
        }
        Err(refusal)
    }

    /// Deletes an object that the file has made, and lets go of one that was there before or that holds data.
    pub(super) async fn remove(&self, name: &Name, source: &str) -> Result<Removal, Status> {
        let Some(target) = name.target(&self.registry.cache().catalogue()) else { return Ok(Removal::Done) };
        let Some(live) = self.live(&target) else { return Ok(Removal::Done) };
        let meta = live.object.meta();
        if !claims::has(source, meta) {
            return Ok(Removal::Done);
        }
        let is_protected = claims::is_made(meta) && claims::is_protected(name, meta);
        let removed = if claims::is_made(meta) && !is_protected {
            let preconditions = Preconditions { uid: Some(meta.uid.clone()), resource_version: None };
            // Pods of a Job would stay otherwise.
            let propagation = Some(Propagation::Background);
            let options = DeleteOptions { preconditions, propagation, ..DeleteOptions::default() };
            self.registry.delete(&self.context(), &target, &options).await.map(drop)
        } else {
            let body = json!({"metadata": {"uid": meta.uid, "annotations": {SOURCE: null}}});
            self.registry.merge(&self.context(), &target, body, FIELD_MANAGER).await
        };
        match removed {
            // It is gone, or another one has its name.
            Err(status) if matches!(status.reason, Reason::NotFound | Reason::Conflict) => Ok(Removal::Done),
            removed => removed.map(|()| if is_protected { Removal::Protected } else { Removal::Done }),
        }
    }

    /// Keeps a record.
    pub(super) async fn save(&self, master: &str, record: &Record) -> Result<Stored, Status> {
        let (target, body) = (Record::target(master, &record.file), record.config_map(master));
        let configuration = Configuration { body, force: true };
        let options = WriteOptions::by(FIELD_MANAGER);
        Ok(self.registry.apply(&self.context(), &target, &configuration, &options).await?.stored)
    }

    /// Deletes the record of a file that is gone with all that it has made.
    pub(super) async fn forget(&self, master: &str, file: &str) -> Result<(), Status> {
        self.registry.ensure_gone(&self.context(), &Record::target(master, file)).await
    }

    fn context(&self) -> RequestContext {
        RequestContext::new(self.user.clone(), Instant::now() + PATIENCE)
    }
}
