//! Restores a backup into a claim. The data is staged beside the volume, and replaces it only when it is complete.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use serde_json::json;
use tonic::Status;
use xebec_apiserver::environment::rfc3339;
use xebec_apiserver::registry::Target;
use xebec_apiserver::request::{RequestContext, WriteOptions};
use xebec_controllers::EventType;
use xebec_kinds::kinds::{NODE, PERSISTENT_VOLUME, PERSISTENT_VOLUME_CLAIM, STORAGE_CLASS};
use xebec_model::Object;
use xebec_model::provisioning::{StorageClassInfo, local_path_error, local_path_volume};
use xebec_model::storage::{LOCAL_PATH, USED};
use xebec_proto::v1::VolumeOperation;
use xebec_proto::v1::volume_operation::Restore;
use xebec_proto::v1::volume_task::{Discard, Publish, Stage, Step};

use super::context::{COMPONENT, Volumes};
use super::handover::Handover;
use super::local_volume::{LocalVolume, find_claim, pods_of};
use super::node_task::Site;
use super::placement::Placement;
use super::progress::{Progress, size};
use super::repository::{Access, BackupRecord, BackupStore};
use crate::grpc::to_grpc_status;

const BIND_TIMEOUT: Duration = Duration::from_secs(30);

impl Volumes {
    /// Creates a missing claim as the caller, so that quotas and admission apply. It names its volume, so that a waiting
    /// pod gets no empty one.
    pub(super) async fn recreate_claim(
        &self,
        cx: &RequestContext,
        operation: &VolumeOperation,
        request: &Restore,
    ) -> Result<(), Status> {
        let VolumeOperation { namespace, claim, .. } = operation;
        if find_claim(self.cache(), namespace, claim).is_ok() {
            return Ok(());
        }
        let backup = self.find_backup(&self.backup_store().await?, operation, request, None).await?;
        self.choose_node(operation, request, None).await?;
        let mut spec = backup.manifest["spec"].as_object().cloned().unwrap_or_default();
        self.local_class(backup.manifest["spec"]["storageClassName"].as_str().unwrap_or_default())?;
        spec.insert(
            "volumeName".into(),
            format!("{}{:08x}", self.volume_prefix(namespace), rand::random::<u32>()).into(),
        );
        let mut metadata = json!({"name": claim});
        for field in ["labels", "annotations"].into_iter().filter(|_| backup.claim == *claim) {
            metadata[field] = backup.manifest[field].clone();
        }
        let body = json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": spec});
        let target = Target::new(&PERSISTENT_VOLUME_CLAIM, Some(namespace), claim);
        self.registry.create(cx, &target, body, &WriteOptions::by(COMPONENT)).await.map(drop).map_err(to_grpc_status)
    }

    pub(super) async fn restore(
        &self,
        operation: &VolumeOperation,
        request: &Restore,
        progress: &Progress,
    ) -> Result<String, Status> {
        let VolumeOperation { namespace, claim, .. } = operation;
        let store = self.backup_store().await?;
        let existing = LocalVolume::of_claim(self.cache(), namespace, claim).ok();
        let lost = self.if_lost(existing.as_ref(), request).await?;
        let backup = self.find_backup(&store, operation, request, lost).await?;
        // Its next backup could prune the files that are being read.
        let _source = if backup.claim == *claim { None } else { Some(self.locks.claim(namespace, &backup.claim)?) };
        let node = self.choose_node(operation, request, existing.as_ref()).await?;
        let volume = match existing {
            Some(volume) => volume,
            None => self.provision(operation, &node).await?,
        };
        let old = self.site(&volume, progress);
        let new = Site { node: &node.meta().name, ..old };
        let old = Some(old).filter(|old| old.node != new.node && self.has_node(old.node));
        check_target(old, new, operation, request).await?;
        let handover = Handover::check(self, std::slice::from_ref(&volume), &node, request.force).await?;

        progress.begin(format!("Restoring {} to node {}", size(backup.bytes), new.node));
        let stage = Step::Stage(Stage { snapshot: backup.snapshot.clone(), needed_bytes: backup.bytes });
        let digest = new.restic(stage, &store.repository(namespace, &backup.claim), Access::Read).await?.digest;
        progress.begin("Waiting for the claim's old pods to be gone");
        handover.stop_pods().await?;
        check_overwrite(old, request).await?;
        progress.begin("Switching to the restored data");
        progress.is_finishing.store(true, Relaxed);
        let mut notes = new.displace(Step::Publish(Publish { digest, overwrite: request.overwrite })).await?;
        handover.commit(&volume).await?;
        handover.finish().await;
        if let Some(old) = old {
            let discarded = old.displace(Step::Discard(Discard::VolumeLater.into())).await;
            notes +=
                &discarded.unwrap_or_else(|error| format!("\nthe previous data was not removed: {}", error.message()));
        }

        let summary = format!(
            "claim {claim} restored on node {} from backup {} of {}",
            new.node,
            backup.name(),
            rfc3339(backup.taken)
        );
        self.event(&volume.claim, EventType::Normal, "Restored", &summary);
        Ok(summary + &notes)
    }

    async fn if_lost<'a>(
        &self,
        volume: Option<&'a LocalVolume>,
        request: &Restore,
    ) -> Result<Option<&'a LocalVolume>, Status> {
        let Some(volume) = volume else { return Ok(None) };
        let is_lost = self.site(volume, &Progress::default()).is_lost().await.map_err(|error| {
            Status::failed_precondition(format!(
                "{}; if the machine is gone for good, run `xebec delete node {}` first",
                error.message(),
                volume.node
            ))
        })?;
        if is_lost && !request.overwrite {
            self.check_not_elsewhere(volume).await?;
        }
        Ok(is_lost.then_some(volume))
    }

    async fn find_backup(
        &self,
        store: &BackupStore,
        operation: &VolumeOperation,
        request: &Restore,
        lost: Option<&LocalVolume>,
    ) -> Result<BackupRecord, Status> {
        let source = if request.source_claim.is_empty() { &operation.claim } else { &request.source_claim };
        let mut backups = store.records(&operation.namespace, source).await?;
        backups.retain(|backup| !operation.current_namespace_only || self.is_of_current_namespace(backup));
        backups.retain(|backup| request.backup.is_empty() || backup.name() == request.backup);
        let newest = backups.pop().ok_or_else(|| {
            let which = if request.backup.is_empty() { String::new() } else { format!(" {:?}", request.backup) };
            Status::not_found(format!("claim {source} has no backup{which}; see `xebec volume list --backups`"))
        })?;
        let cluster = self.store.status().cluster_id;
        if let Some(own) = backups.iter().rfind(|other| other.cluster == cluster && newest.cluster != cluster) {
            return Err(Status::failed_precondition(format!(
                "another cluster took the newest backup of claim {source}: choose --backup {} of this one, or --backup {}",
                own.name(),
                newest.name()
            )));
        }
        // A claim that came back empty may have been backed up before anybody noticed.
        match backups
            .iter()
            .rfind(|other| other.volume != newest.volume)
            .filter(|_| lost.is_none_or(|lost| lost.name() != newest.volume))
        {
            Some(other) => Err(Status::failed_precondition(format!(
                "claim {source} has had several volumes: choose --backup {} of the latest, or --backup {} of the one before",
                newest.name(),
                other.name()
            ))),
            None => Ok(newest),
        }
    }

    async fn choose_node(
        &self,
        operation: &VolumeOperation,
        request: &Restore,
        volume: Option<&LocalVolume>,
    ) -> Result<Object, Status> {
        let VolumeOperation { namespace, claim, .. } = operation;
        let from = volume.map(|volume| volume.node.clone()).unwrap_or_default();
        if let Some(own) =
            self.cache().get(&NODE, None, &from).filter(|_| request.node.is_empty() || request.node == from)
        {
            return Ok(own.object);
        }
        let mut pods = pods_of(self.cache(), namespace, &[claim]);
        let others = LocalVolume::of_pods(self.cache(), namespace, &pods);
        let to = match others.into_iter().find(|other| other.claim.name != *claim && self.has_node(&other.node)) {
            Some(other) if !request.node.is_empty() && other.node != request.node => {
                let message =
                    format!("--to: the pods also need claim {}, which is on node {}", other.claim.name, other.node);
                return Err(Status::failed_precondition(message));
            }
            Some(other) => other.node,
            None => request.node.clone(),
        };
        pods.retain(|_| !request.force || to.is_empty());
        self.place(Placement { namespace: namespace.clone(), volume: volume.cloned(), to, pods }).await
    }

    /// Creates the volume as a used one, so that pods wait for its data.
    async fn provision(&self, operation: &VolumeOperation, node: &Object) -> Result<LocalVolume, Status> {
        let bound = || LocalVolume::of_claim(self.cache(), &operation.namespace, &operation.claim);
        let claim = find_claim(self.cache(), &operation.namespace, &operation.claim)?.object;
        let Some(info) = claim.claim() else { return bound() };
        let usual = format!("pvc-{}", claim.meta().uid);
        let name = info.volume.as_ref().unwrap_or(&usual);
        // With any other name, the claim could get a directory that another namespace has left on the node.
        let is_own = *name == usual || name.starts_with(&self.volume_prefix(&operation.namespace));
        if !is_own || self.cache().get(&PERSISTENT_VOLUME, None, name).is_some() {
            return bound();
        }
        let (class, class_info) = self.local_class(info.class_name())?;
        if let Some(problem) = local_path_error(info, &class_info) {
            return Err(Status::failed_precondition(problem));
        }
        let Some(mut body) = local_path_volume(name, &claim, &class, node) else { return bound() };
        body["metadata"]["annotations"][USED] = "true".into();
        let target = Target::new(&PERSISTENT_VOLUME, None, name);
        self.registry
            .create(&RequestContext::internal(), &target, body, &WriteOptions::by(COMPONENT))
            .await
            .map_err(to_grpc_status)?;
        let is_bound = || bound().is_ok_and(|volume| volume.info.phase == "Bound");
        tokio::time::timeout(BIND_TIMEOUT, self.cache().wait_until(is_bound)).await.ok();
        bound()
    }

    fn local_class(&self, name: &str) -> Result<(Object, StorageClassInfo), Status> {
        let class = self.cache().get(&STORAGE_CLASS, None, name).map(|class| class.object);
        let info = class.as_ref().and_then(|class| StorageClassInfo::read(class).ok());
        class.zip(info.filter(|info| info.provisioner == LOCAL_PATH)).ok_or_else(|| {
            Status::failed_precondition(format!(
                "there is no StorageClass {name:?} of {LOCAL_PATH}; create the claim with one first"
            ))
        })
    }

    fn volume_prefix(&self, namespace: &str) -> String {
        format!("pvc-{}-", self.namespace_uid(namespace))
    }
}

async fn check_target(
    old: Option<Site<'_>>,
    new: Site<'_>,
    operation: &VolumeOperation,
    request: &Restore,
) -> Result<(), Status> {
    if old.is_some() && operation.current_namespace_only {
        return Err(Status::permission_denied("--to would move the volume, which needs `update` on PersistentVolumes"));
    }
    check_overwrite(old, request).await?;
    check_overwrite(Some(new), request).await
}

async fn check_overwrite(site: Option<Site<'_>>, request: &Restore) -> Result<(), Status> {
    let Some(site) = site else { return Ok(()) };
    if !request.overwrite && site.state().await?.has_data {
        let claim = &site.volume.claim.name;
        return Err(Status::failed_precondition(format!(
            "claim {claim} has data on node {}: replace it with --overwrite, or run `xebec volume restore NEW-CLAIM --from {claim}`",
            site.node
        )));
    }
    Ok(())
}
