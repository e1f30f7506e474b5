//! Where backups are stored. Only masters have access; a node reaches one repository at a time through `rest`.
//!
//! ```text
//! volumes/ID/NAMESPACE/CLAIM/                        a restic repository with a password of its own
//! volumes/ID/_records/NAMESPACE/CLAIM/SNAPSHOT.json  one for each complete backup, so that listing needs no restic
//! ```

mod files;
mod key;
mod rest;

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use futures::{StreamExt, TryStreamExt};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tonic::Status;
use xebec_apiserver::registry::Registry;
use xebec_model::workloads::cron::Schedule;
use xebec_proto::causes::chain;

use self::files::{Files, unless_missing};
use self::key::BackupKey;
pub(super) use self::rest::{Access, Repository};
use crate::cluster::snapshots::{Bucket, BucketConfig};
use crate::pki::Pki;

const CONCURRENT_READS: usize = 16;

/// Where and when volumes are backed up.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct VolumeBackupConfig {
    /// Shared by all masters. Without it, backups go to the bucket of the snapshots.
    pub dir: Option<PathBuf>,
    /// For claims that have no schedule of their own, nor of their namespace.
    pub schedule: Option<Schedule>,
}

#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct BackupRecord {
    /// A cluster that was restored for a test has the same volumes, under another ID.
    #[serde(default)]
    pub(super) cluster: String,
    pub(super) namespace: String,
    pub(super) namespace_uid: String,
    pub(super) claim: String,
    pub(super) volume: String,
    pub(super) snapshot: String,
    /// Orders the backups of a claim, whatever the clock says.
    pub(super) sequence: u64,
    pub(super) taken: Timestamp,
    pub(super) bytes: u64,
    pub(super) is_scheduled: bool,
    /// What is needed to create the claim again.
    pub(super) manifest: Value,
}

impl BackupRecord {
    pub(super) fn name(&self) -> &str {
        self.snapshot.get(..8).unwrap_or_default()
    }
}

pub(super) struct BackupStore {
    files: Files,
    key: BackupKey,
    location: String,
}

impl BackupStore {
    pub(super) async fn open(
        config: &VolumeBackupConfig,
        bucket: Option<&BucketConfig>,
        registry: &Registry,
        pki: &Pki,
    ) -> Result<BackupStore, Status> {
        let (files, location) = match (&config.dir, bucket) {
            (Some(dir), _) => (Files::Directory(dir.clone()), dir.components().as_path().display().to_string()),
            (None, Some(bucket)) => {
                let opened = Bucket::open(bucket).map_err(|error| Status::failed_precondition(chain(&error)))?;
                (Files::Bucket(Arc::new(opened)), bucket.address.to_string())
            }
            (None, None) => {
                let message = "there is no place for backups: set snapshot-store or volume-backup-dir on all masters";
                return Err(Status::failed_precondition(message));
            }
        };
        let key = BackupKey::establish(&files, &location, registry, pki).await.map_err(failure(&location))?;
        Ok(BackupStore { files, key, location })
    }

    pub(super) fn repository(&self, namespace: &str, claim: &str) -> Arc<Repository> {
        Repository::new(self.files.clone(), self.path(namespace, claim), self.key.password(namespace, claim))
    }

    pub(super) fn address(&self, backup: &BackupRecord) -> String {
        format!("{}/{}", self.location, self.path(&backup.namespace, &backup.claim))
    }

    /// Lists backups by claim, oldest first. Empty arguments match all.
    pub(super) async fn records(&self, namespace: &str, claim: &str) -> Result<Vec<BackupRecord>, Status> {
        let scope = if namespace.is_empty() { String::new() } else { format!("{namespace}/{claim}") };
        let directory = format!("{}/_records/{scope}", self.key.directory());
        let listed = self.files.list(directory.trim_end_matches('/')).await.map_err(self.failure())?;
        let reads = futures::stream::iter(listed).map(|(name, _)| self.read_record(name));
        let found: Vec<_> = reads.buffer_unordered(CONCURRENT_READS).try_collect().await.map_err(self.failure())?;
        let mut records: Vec<_> =
            found.into_iter().flatten().filter(|found| claim.is_empty() || found.claim == claim).collect();
        records.sort_by_cached_key(|record| (record.namespace.clone(), record.claim.clone(), record.sequence));
        Ok(records)
    }

    pub(super) async fn add(&self, backup: &BackupRecord) -> Result<(), Status> {
        let content = serde_json::to_vec(backup).map_err(|error| Status::internal(error.to_string()))?;
        self.files.write(&self.record_path(backup), content.into()).await.map_err(self.failure())
    }

    /// The record goes first, so that no listed backup lacks its snapshot.
    pub(super) async fn forget(&self, backup: &BackupRecord) -> Result<(), Status> {
        self.files.remove(&self.record_path(backup)).await.map_err(self.failure())?;
        let snapshot = format!("{}/snapshots/{}", self.path(&backup.namespace, &backup.claim), backup.snapshot);
        self.files.remove(&snapshot).await.map_err(self.failure())
    }

    pub(super) fn failure(&self) -> impl Fn(io::Error) -> Status {
        failure(&self.location)
    }

    /// A stray file is skipped. A damaged record is an error, lest an older backup pass for the newest.
    async fn read_record(&self, name: String) -> io::Result<Option<BackupRecord>> {
        let stem = name.rsplit('/').next().and_then(|file| file.strip_suffix(".json"));
        if !stem.is_some_and(rest::is_id) {
            return Ok(None);
        }
        let Some(content) = unless_missing(self.files.read(&name, None).await)? else { return Ok(None) };
        let record = serde_json::from_slice(&content).ok().filter(|record| self.record_path(record) == name);
        record
            .map(Some)
            .ok_or_else(|| io::Error::other(format!("{name} is damaged: remove it; restic can still read its backup")))
    }

    fn path(&self, namespace: &str, claim: &str) -> String {
        format!("{}/{namespace}/{claim}", self.key.directory())
    }

    fn record_path(&self, BackupRecord { namespace, claim, snapshot, .. }: &BackupRecord) -> String {
        format!("{}/_records/{namespace}/{claim}/{snapshot}.json", self.key.directory())
    }
}

fn failure(location: &str) -> impl Fn(io::Error) -> Status {
    move |error| Status::failed_precondition(format!("cannot use the backups in {location}: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// These names, passwords and fields are in users' stores.
    #[tokio::test]
    async fn first_format_is_found_and_a_damaged_record_is_no_missing_one() {
        let root = tempfile::tempdir().unwrap();
        let key = BackupKey::from_secrets_key(&xebec_apiserver::encryption::Key::new([0; 32]));
        let store = BackupStore { files: Files::Directory(root.path().into()), key, location: String::new() };
        assert_eq!(
            store.repository("shop", "data").password,
            "3cca7869e03032768aa084d7a9bc03e69cc4e87603dcac58c3f9e96fa02fc939"
        );
        let id = "5c".repeat(32);
        let record = r#"{"namespace":"shop","namespaceUid":"u","claim":"data","volume":"pvc-1","snapshot":"ID","sequence":1,
            "taken":"2027-01-01T14:50:30.5Z","bytes":7,"isScheduled":true,"manifest":{}}"#;
        let name = format!("volumes/049ec7c63c5483f2/_records/shop/data/{id}.json");
        store.files.write(&name, record.replace("ID", &id).into()).await.unwrap();
        store.files.write(&format!("{name}~"), "stray".into()).await.unwrap();
        for (namespace, claim, count) in [("", "", 1), ("shop", "", 1), ("", "data", 1), ("sho", "", 0), ("", "dat", 0)]
        {
            assert_eq!(store.records(namespace, claim).await.unwrap().len(), count, "{namespace}/{claim}");
        }
        store.files.write(&name, "{".into()).await.unwrap();
        assert!(store.records("shop", "data").await.unwrap_err().message().contains(&name));
    }
}
