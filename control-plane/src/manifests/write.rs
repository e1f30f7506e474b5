//! Writes manifest objects and records to the registry, as `system:manifests`.

use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use tokio::time::Instant;
use xebec_apiserver::registry::{
    ApplyConfiguration, DeleteOptions, Preconditions, Propagation, Registry, RequestContext, Stored, Target,
    WriteOptions,
};
use xebec_apiserver::request::User;
use xebec_model::encoding::manifest::Manifest;
use xebec_model::{Reason, Status};

use super::claims::{self, Claims, SOURCE_ANNOTATION};
use super::name::{ObjectName, target_of};
use super::record::FileRecord;

pub(super) const FIELD_MANAGER: &str = "xebec-manifests";
/// Timeout of one write.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum attempts to write an object that others keep modifying.
const MAX_ATTEMPTS: usize = 5;

/// The outcome for an object that its file no longer declares.
pub(super) enum Removal {
    /// The object was deleted, or was not the file's to delete.
    Done,
    /// The file created the object, but it is retained because it holds data.
    Protected,
}

/// Writes objects and records.
pub(super) struct ManifestWriter {
    registry: Registry,
    user: Arc<User>,
}

impl ManifestWriter {
    pub(super) fn new(registry: Registry) -> ManifestWriter {
        ManifestWriter { registry, user: Arc::new(User::manifests()) }
    }

    pub(super) fn registry(&self) -> &Registry {
        &self.registry
    }

    /// Waits until this master's cache contains all earlier writes.
    pub(super) async fn catch_up(&self) -> Result<(), Status> {
        self.registry.read_barrier(Instant::now() + WRITE_TIMEOUT).await.map(drop)
    }

    /// Returns the object from this master's cache.
    pub(super) fn live(&self, target: &Target) -> Option<Stored> {
        self.registry.cache().get(target.kind, target.namespace.as_deref(), &target.name)
    }

    /// Applies a manifest's object, unless another file owns it.
    pub(super) async fn apply(&self, manifest: &Manifest, source: &str, claims: &Claims) -> Result<(), Status> {
        let target = target_of(manifest, &self.registry.cache().catalogue())?;
        let name = ObjectName::from(&target);
        let mut last_conflict = Status::modified(target.kind, &target.name);
        for _ in 0..MAX_ATTEMPTS {
            let live = self.live(&target);
            if let Some(owner) = live.as_ref().and_then(|live| claims.other_owner(live.object.meta(), &name, source)) {
                return Err(Status::new(
                    Reason::AlreadyExists,
                    format!("already managed by {owner}; remove it from one of the two files"),
                ));
            }
            // Force only if the object was seen, so that one created concurrently is not taken over unchecked.
            let force = live.is_some();
            let body = claims::with_ownership(&manifest.object, source, live.as_ref());
            let options = WriteOptions::by(FIELD_MANAGER);
            let applied =
                self.registry.apply(&self.context(), &target, &ApplyConfiguration { body, force }, &options).await;
            match applied {
                Err(status) if status.reason == Reason::Conflict => last_conflict = status,
                applied => return applied.map(drop),
            }
            self.catch_up().await?;
        }
        Err(last_conflict)
    }

    /// Deletes an object that the file created. An object that existed before or holds data only loses its ownership
    /// annotation.
    pub(super) async fn remove(&self, name: &ObjectName, source: &str) -> Result<Removal, Status> {
        let Some(target) = name.target(&self.registry.cache().catalogue()) else { return Ok(Removal::Done) };
        let Some(live) = self.live(&target) else { return Ok(Removal::Done) };
        let meta = live.object.meta();
        if !claims::is_owned_by(source, meta) {
            return Ok(Removal::Done);
        }
        let is_protected = claims::is_created_by_manifest(meta) && claims::is_protected(name, meta);
        let removed = if claims::is_created_by_manifest(meta) && !is_protected {
            let preconditions = Preconditions { uid: Some(meta.uid.clone()), resource_version: None };
            // Otherwise the pods of a Job would be orphaned.
            let propagation = Some(Propagation::Background);
            let options = DeleteOptions { preconditions, propagation, ..DeleteOptions::default() };
            self.registry.delete(&self.context(), &target, &options).await.map(drop)
        } else {
            let body = json!({"metadata": {"uid": meta.uid, "annotations": {SOURCE_ANNOTATION: null}}});
            self.registry.merge(&self.context(), &target, body, FIELD_MANAGER).await
        };
        match removed {
            // The object is already deleted, or a different object has its name.
            Err(status) if matches!(status.reason, Reason::NotFound | Reason::Conflict) => Ok(Removal::Done),
            removed => removed.map(|()| if is_protected { Removal::Protected } else { Removal::Done }),
        }
    }

    /// Stores a record.
    pub(super) async fn save(&self, master: &str, record: &FileRecord) -> Result<Stored, Status> {
        let (target, body) = (FileRecord::target(master, &record.file), record.config_map(master));
        let configuration = ApplyConfiguration { body, force: true };
        let options = WriteOptions::by(FIELD_MANAGER);
        Ok(self.registry.apply(&self.context(), &target, &configuration, &options).await?.stored)
    }

    /// Deletes the record of a removed file, once its objects are deleted.
    pub(super) async fn delete_record(&self, master: &str, file: &str) -> Result<(), Status> {
        self.registry.delete_if_exists(&self.context(), &FileRecord::target(master, file)).await
    }

    fn context(&self) -> RequestContext {
        RequestContext::new(self.user.clone(), Instant::now() + WRITE_TIMEOUT)
    }
}
