//! Takes a backup, and deletes old ones.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use serde_json::{Value, json};
use tonic::Status;
use xebec_controllers::EventType;
use xebec_kinds::kinds::NAMESPACE;
use xebec_model::Object;
use xebec_model::provisioning::local_volume::BACKED_UP;
use xebec_proto::v1::VolumeOperation;
use xebec_proto::v1::volume_operation::Forget;
use xebec_proto::v1::volume_task::{Backup, Maintenance, Step};

use super::context::Volumes;
use super::local_volume::{LocalVolume, find_claim};
use super::node_task::Site;
use super::policy::Policy;
use super::progress::{Progress, size};
use super::repository::{Access, BackupRecord, BackupStore, Repository};

impl Volumes {
    /// The caller holds the claim's lock.
    pub(super) async fn back_up(
        &self,
        volume: &LocalVolume,
        is_scheduled: bool,
        progress: &Progress,
    ) -> Result<String, Status> {
        let result = Box::pin(self.back_up_and_expire(self.site(volume, progress), is_scheduled)).await;
        let is_set_up = is_scheduled || self.config.dir.is_some() || self.bucket.is_some();
        match &result {
            Ok(summary) => self.event(&volume.claim, EventType::Normal, "BackedUp", summary),
            Err(error) if is_set_up => {
                let message = format!("the last backup failed: {}", error.message());
                self.report_problem(&volume.claim, BACKED_UP, "BackupFailed", &message).await;
            }
            Err(_) => {}
        }
        result
    }

    async fn back_up_and_expire(&self, site: Site<'_>, is_scheduled: bool) -> Result<String, Status> {
        let reference = &site.volume.claim;
        let claim = find_claim(self.cache(), &reference.namespace, &reference.name)?.object;
        let namespace = self.cache().get(&NAMESPACE, None, &reference.namespace);
        let policy = Policy { claim: claim.meta(), namespace: namespace.as_ref().map(|found| found.object.meta()) };
        let keep = policy.keep().map_err(Status::failed_precondition)?;
        let max_freeze = policy.max_freeze_seconds().map_err(Status::failed_precondition)?;
        if site.is_lost().await? {
            return Err(Status::failed_precondition(format!(
                "the volume is lost: node {} is gone, or lacks its directory",
                site.node
            )));
        }
        let store = self.backup_store().await?;
        let earlier = store.records(&reference.namespace, &reference.name).await?;
        let mut backup = BackupRecord {
            cluster: self.store.status().cluster_id,
            namespace: reference.namespace.clone(),
            namespace_uid: self.namespace_uid(&reference.namespace),
            claim: reference.name.clone(),
            volume: site.volume.name().to_owned(),
            sequence: earlier.last().map_or(1, |last| last.sequence.saturating_add(1)),
            is_scheduled,
            manifest: manifest(&claim),
            ..BackupRecord::default()
        };
        let parent = earlier.iter().rfind(|other| other.volume == backup.volume && other.cluster == backup.cluster);
        let (frozen, checked) = take(site, &store, &mut backup, parent, max_freeze).await?;
        self.report_success(reference, BACKED_UP, Some(backup.taken)).await;
        site.progress.is_finishing.store(false, Relaxed);
        checked.map_err(|error| {
            Status::failed_precondition(format!(
                "backup {} was saved, but the repository is damaged: try a restore of it with --from, and then delete the \
                 earlier ones with `xebec volume forget`; {}", backup.name(), error.message()))
        })?;
        let expired = expired(&earlier, &backup, keep);
        self.delete_backups(&store, &expired, Some(site)).await.map_err(|error| {
            Status::failed_precondition(format!(
                "backup {} is complete, but old data remains: {}",
                backup.name(),
                error.message()
            ))
        })?;
        let frozen =
            if frozen.is_zero() { String::new() } else { format!(", pods frozen for {:.1} s", frozen.as_secs_f64()) };
        let expired: String = expired.iter().map(|old| format!(", {} deleted", old.name())).collect();
        Ok(format!("backup {} of claim {} saved: {}{frozen}{expired}", backup.name(), backup.claim, size(backup.bytes)))
    }

    pub(super) async fn forget(
        &self,
        operation: &VolumeOperation,
        which: &Forget,
        progress: &Progress,
    ) -> Result<String, Status> {
        let VolumeOperation { namespace, claim, .. } = operation;
        let store = self.backup_store().await?;
        let all = store.records(namespace, claim).await?;
        let (chosen, remaining): (Vec<_>, Vec<_>) = all.iter().partition(|backup| {
            (which.all || backup.name() == which.backup)
                && (!operation.current_namespace_only || self.is_of_current_namespace(backup))
        });
        if chosen.is_empty() && !which.all {
            return Err(Status::not_found(format!(
                "claim {claim} has no backup {:?}; see `xebec volume list --backups`",
                which.backup
            )));
        }
        let volume = LocalVolume::of_claim(self.cache(), namespace, claim).ok();
        let pruning = volume.as_ref().filter(|volume| !remaining.is_empty() && self.has_node(&volume.node));
        self.delete_backups(&store, &chosen, pruning.map(|volume| self.site(volume, progress))).await?;
        if remaining.is_empty() {
            store.repository(namespace, claim).remove().await.map_err(store.failure())?;
        }
        if let Some(volume) = &volume
            && let Some(newest) = all.iter().rfind(|backup| backup.volume == volume.name())
            && chosen.iter().any(|backup| backup.snapshot == newest.snapshot)
        {
            let last = remaining.iter().rfind(|backup| backup.volume == volume.name());
            self.report_success(&volume.claim, BACKED_UP, last.map(|backup| backup.taken)).await;
        }
        Ok(format!("backups of claim {claim} deleted: {}", chosen.len()))
    }

    /// Without a node to run restic, their space is freed by a later call.
    async fn delete_backups(
        &self,
        store: &BackupStore,
        backups: &[&BackupRecord],
        site: Option<Site<'_>>,
    ) -> Result<(), Status> {
        for backup in backups {
            store.forget(backup).await?;
        }
        let Some((site, backup)) = site.zip(backups.first()) else { return Ok(()) };
        maintain(site, &store.repository(&backup.namespace, &backup.claim), Maintenance::Prune).await
    }
}

/// Completes and stores the record. Returns for how long pods were frozen, and whether the repository is sound.
async fn take(
    site: Site<'_>,
    store: &BackupStore,
    backup: &mut BackupRecord,
    parent: Option<&BackupRecord>,
    max_freeze_seconds: u64,
) -> Result<(Duration, Result<(), Status>), Status> {
    let repository = &store.repository(&backup.namespace, &backup.claim);
    if repository.prepare().await.map_err(store.failure())? {
        maintain(site, repository, Maintenance::Init).await?;
    }
    let mut passes = Backup { parent: String::new(), max_freeze_seconds };
    if let Some(parent) = parent
        && repository.has_snapshot(&parent.snapshot).await.map_err(store.failure())?
    {
        passes.parent.clone_from(&parent.snapshot);
    }
    let mut frozen = read(site, repository, backup, passes).await?;
    // The backup builds on files of earlier ones, which the store may have lost.
    let mut checked = maintain(site, repository, Maintenance::Check).await;
    if let Err(error) = &checked {
        tracing::warn!(claim = backup.claim, error = error.message(), "repairing the repository of a volume");
        maintain(site, repository, Maintenance::Repair).await?;
        frozen += read(site, repository, backup, Backup { parent: String::new(), max_freeze_seconds }).await?;
        checked = maintain(site, repository, Maintenance::Check).await;
    }
    site.progress.is_finishing.store(true, Relaxed);
    repository.store_snapshot().await.map_err(store.failure())?;
    store.add(backup).await.map(|()| (frozen, checked))
}

/// Returns for how long pods were frozen.
async fn read(
    site: Site<'_>,
    repository: &Arc<Repository>,
    backup: &mut BackupRecord,
    passes: Backup,
) -> Result<Duration, Status> {
    backup.snapshot = passes.parent;
    for (step, max_freeze_seconds) in
        [("Reading the volume", 0), ("Reading what has changed meanwhile", passes.max_freeze_seconds)]
    {
        site.progress.begin(step);
        backup.taken = site.volumes.registry.now();
        let pass = Backup { parent: backup.snapshot.clone(), max_freeze_seconds };
        let report = site.restic(Step::Backup(pass), repository, Access::Append).await?;
        backup.snapshot = repository.keep_last_snapshot()?;
        backup.bytes = report.used_bytes;
        if !report.needs_second_pass || report.frozen_millis > 0 {
            return Ok(Duration::from_millis(report.frozen_millis));
        }
    }
    Ok(Duration::ZERO)
}

async fn maintain(site: Site<'_>, repository: &Arc<Repository>, what: Maintenance) -> Result<(), Status> {
    let (step, access) = match what {
        Maintenance::Init => ("Creating the repository", Access::Create),
        Maintenance::Check => ("Checking the repository", Access::Read),
        Maintenance::Repair => ("Repairing the repository", Access::Prune),
        Maintenance::Prune => ("Deleting old backups", Access::Prune),
    };
    site.progress.begin(step);
    site.restic(Step::Maintenance(what.into()), repository, access).await.map(drop)
}

/// Manual backups push out no scheduled ones, and those of a new, empty volume none of its predecessor's. Only this
/// cluster's backups count towards `keep`.
fn expired<'a>(earlier: &'a [BackupRecord], new: &BackupRecord, keep: usize) -> Vec<&'a BackupRecord> {
    let alike =
        earlier.iter().rev().filter(|other| other.volume == new.volume && other.is_scheduled == new.is_scheduled);
    let mut kept = 1;
    let mut expired = Vec::new();
    for other in alike {
        if kept >= keep {
            expired.push(other);
        }
        kept += usize::from(other.cluster == new.cluster);
    }
    expired
}

/// Records are not encrypted, so they get only the annotations that helm and backups need.
fn manifest(claim: &Object) -> Value {
    let is_needed = |name: &str| name.starts_with("meta.helm.sh/") || name.starts_with("xebec.dev/backup-");
    let claim = claim.to_value();
    let annotations = claim["metadata"]["annotations"].as_object().into_iter().flatten();
    let annotations: BTreeMap<_, _> = annotations.filter(|(name, _)| is_needed(name)).collect();
    let spec =
        BTreeMap::from(["accessModes", "resources", "storageClassName"].map(|field| (field, &claim["spec"][field])));
    json!({"labels": claim["metadata"]["labels"], "annotations": annotations, "spec": spec})
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retention_counts_each_volume_and_trigger_separately() {
        let backup = |(sequence, volume, is_scheduled): (u64, &str, bool)| BackupRecord {
            sequence,
            volume: volume.into(),
            is_scheduled,
            ..BackupRecord::default()
        };
        let earlier = [(1, "old", true), (2, "new", true), (3, "new", false), (4, "new", true)].map(backup);
        let expired =
            |keep| Vec::from_iter(expired(&earlier, &backup((5, "new", true)), keep).iter().map(|old| old.sequence));
        assert_eq!([1, 2, 3].map(expired), [vec![4, 2], vec![2], vec![]]);
        let of_a_test = BackupRecord { cluster: "test".into(), ..backup((5, "new", true)) };
        assert!(super::expired(&earlier, &of_a_test, 2).is_empty());
    }
}
