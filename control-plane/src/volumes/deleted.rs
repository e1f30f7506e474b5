//! The volumes that are kept after their claim was deleted.

use jiff::Timestamp;
use serde_json::json;
use tonic::Status;
use xebec_apiserver::environment::rfc3339;
use xebec_apiserver::request::{DeleteOptions, Preconditions, RequestContext};
use xebec_model::Object;
use xebec_model::provisioning::local_volume::{KEPT_SINCE, kept_until};
use xebec_proto::v1::volume_task::{Discard, Step};
use xebec_proto::v1::{VolumeOperation, VolumeQuery};

use super::context::Volumes;
use super::local_volume::LocalVolume;
use super::progress::Progress;
use crate::cluster::SKIPPED_REVISIONS;
use crate::grpc::to_grpc_status;

#[derive(Debug, PartialEq)]
enum Expiry {
    /// The cluster was restored. The claim may have come back, and been used, after the snapshot.
    Renew,
    Delete,
}

fn expiry(volume: &Object, revisions_since: u64, now: Timestamp) -> Option<Expiry> {
    let is_over = kept_until(volume)? <= now;
    if revisions_since >= SKIPPED_REVISIONS { Some(Expiry::Renew) } else { is_over.then_some(Expiry::Delete) }
}

impl Volumes {
    pub(super) async fn expire_kept(&self) {
        let revision = self.store.state().revision();
        let now = self.registry.now();
        for volume in LocalVolume::all(self.cache()) {
            let result = match expiry(&volume.stored.object, revision.saturating_sub(volume.stored.revision), now) {
                None => continue,
                Some(Expiry::Delete) => self.delete_kept(&volume).await,
                Some(Expiry::Renew) => {
                    let patch = json!({"metadata": {"annotations": {KEPT_SINCE: rfc3339(now)}}});
                    self.patch(&volume.target(), volume.stored.revision, patch).await
                }
            };
            if let Err(error) = result {
                tracing::warn!(volume = volume.name(), error = error.message(), "failed to expire a kept volume");
            }
        }
    }

    pub(super) async fn purge(&self, operation: &VolumeOperation, progress: &Progress) -> Result<String, Status> {
        let volumes = self.volumes_named_by(operation);
        if volumes.is_empty() {
            return Err(Status::not_found(format!(
                "nothing is kept of claim {:?}; see `xebec volume list`",
                operation.claim
            )));
        }
        let mut deleted = 0;
        for volume in &volumes {
            if self.has_node(&volume.node) {
                self.site(volume, progress).run(Step::Discard(Discard::Leftovers.into())).await?;
            }
            if kept_until(&volume.stored.object).is_some() {
                self.delete_kept(volume).await?;
                deleted += 1;
            }
        }
        Ok(format!("claim {} purged; kept volumes deleted: {deleted}", operation.claim))
    }

    /// Fails if the volume was revived meanwhile.
    pub(super) async fn delete_kept(&self, volume: &LocalVolume) -> Result<(), Status> {
        let preconditions = Preconditions { uid: None, resource_version: Some(volume.stored.revision) };
        let options = DeleteOptions { preconditions, ..DeleteOptions::default() };
        self.registry
            .delete(&RequestContext::internal(), &volume.target(), &options)
            .await
            .map(drop)
            .map_err(to_grpc_status)
    }

    pub(super) async fn revive(&self, operation: &VolumeOperation, claim_uid: &str) -> Result<String, Status> {
        let is_wanted =
            |volume: &LocalVolume| volume.claim.uid == claim_uid && kept_until(&volume.stored.object).is_some();
        let volume = self.volumes_named_by(operation).into_iter().find(is_wanted);
        let volume = volume.ok_or_else(|| {
            Status::failed_precondition(format!("the volume of claim {} is no longer kept", operation.claim))
        })?;
        let patch = json!({"spec": {"claimRef": {"uid": null, "resourceVersion": null}}});
        self.patch(&volume.target(), volume.stored.revision, patch).await?;
        Ok(format!("volume {} is reserved for claim {}", volume.name(), operation.claim))
    }

    fn volumes_named_by(&self, operation: &VolumeOperation) -> Vec<LocalVolume> {
        let query = VolumeQuery { namespace: operation.namespace.clone(), claim: operation.claim.clone() };
        self.select(&query, operation.current_namespace_only)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kept_volume_expires_after_its_period_which_a_restore_begins_again() {
        let at = |hours: i64| Timestamp::from_second(hours * 3600).unwrap();
        let volume = |phase: &str, renewed| {
            let annotations = json!({"pv.kubernetes.io/provisioned-by": "xebec.dev/local-path",
                "xebec.dev/keep-deleted-for": "1d", KEPT_SINCE: at(renewed)});
            let volume = json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "v", "annotations": annotations},
                "spec": {"persistentVolumeReclaimPolicy": "Delete"}, "status": {"phase": phase, "lastPhaseTransitionTime": at(10)}});
            Object::from_value(volume).unwrap()
        };
        assert_eq!(expiry(&volume("Released", 0), 5, at(33)), None);
        assert_eq!(expiry(&volume("Released", 0), 5, at(34)), Some(Expiry::Delete));
        assert_eq!(expiry(&volume("Bound", 0), 5, at(99)), None);
        assert_eq!(expiry(&volume("Released", 0), SKIPPED_REVISIONS, at(99)), Some(Expiry::Renew));
        assert_eq!(expiry(&volume("Released", 99), 5, at(100)), None);
    }
}
