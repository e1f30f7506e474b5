//! Reconciles the cluster with the manifest directory. Level-triggered: each pass compares the files with their
//! records.
//!
//! A file is applied as soon as it is no longer being written. Objects that it created and no longer declares are
//! deleted later, once the whole directory is stable. By then a renamed file has claimed its objects under its new
//! name.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use xebec_apiserver::blocking::run_blocking;
use xebec_apiserver::registry::{Registry, Stored};
use xebec_controllers::{EventType, ObjectEvent, ObjectRef, Resource};
use xebec_model::Status;
use xebec_model::encoding::manifest::Manifest;

use super::claims::{self, Claims};
use super::name::{ObjectName, target_of};
use super::record::{FileRecord, MAX_NAMES_BYTES, NAMESPACE, records};
use super::scan::{self, DirListing, ManifestContent, ManifestFile};
use super::write::{ManifestWriter, Removal};
use crate::controller_manager::Recorder;

/// Initial and maximum backoff between attempts to apply a file.
const INITIAL_BACKOFF: Duration = Duration::from_secs(1);
const MAX_BACKOFF: Duration = Duration::from_secs(60);
/// Event reason for a file that cannot be applied.
const REASON_FAILED: &str = "ManifestFailed";
/// Event reason for an object that is not deleted because it holds data.
const REASON_KEPT: &str = "ManifestObjectKept";
/// The reporting component of events.
const COMPONENT: &str = "manifests";

/// Returns the names of the cluster's masters.
pub(crate) type Members = Arc<dyn Fn() -> Vec<String> + Send + Sync>;

/// The input of one reconcile pass.
pub(super) struct ScanState<'a> {
    pub(super) listing: &'a DirListing,
    /// The previous scan. `None` at startup, when files are assumed to be completely written.
    pub(super) previous: Option<&'a DirListing>,
    /// Whether the directory has been unchanged for several scans.
    pub(super) is_stable: bool,
    pub(super) now: Instant,
}

/// Reconciles the manifest directory of one master.
pub(super) struct ManifestReconciler {
    pub(super) writer: ManifestWriter,
    pub(super) recorder: Recorder,
    pub(super) members: Members,
    pub(super) master: String,
    pub(super) root: PathBuf,
    /// Files that still have to be applied or pruned.
    pub(super) pending: BTreeMap<String, PendingFile>,
}

/// A file that is not fully reconciled.
pub(super) struct PendingFile {
    /// The version of the file that was read.
    found: ManifestFile,
    /// The file's objects, or why it cannot be used.
    content: Result<ManifestContent, String>,
    /// Objects already created from this version that delete themselves when they finish. They are not recreated.
    self_deleting_created: BTreeSet<ObjectName>,
    failures: u32,
    /// All objects are applied, so those that the file no longer declares may be deleted.
    is_applied: bool,
    /// Time of the next attempt.
    retry_at: Instant,
}

/// The manifest records stored in the cluster.
struct ClusterRecords {
    /// Records of this master's files.
    local: BTreeMap<String, FileRecord>,
    /// The objects that files of other masters declare.
    others: Vec<(String, BTreeSet<ObjectName>)>,
}

impl ManifestReconciler {
    /// Whether any file is due for another attempt.
    pub(super) fn is_due(&self, now: Instant) -> bool {
        self.pending.values().any(|pending| pending.is_due(now))
    }

    /// Runs one reconcile pass. Returns only cluster errors; problems with a file go into its record.
    pub(super) async fn reconcile(&mut self, state: &ScanState<'_>) -> Result<(), Status> {
        if state.is_stable && self.is_settled(state.listing) {
            return Ok(());
        }
        self.writer.catch_up().await?;
        let mut stored_records = self.load_records();
        self.read_changed_files(state, &stored_records);
        let due = self.pending.iter().filter(|(_, pending)| pending.is_due(state.now));
        let due: Vec<String> = due.map(|(file, _)| file.clone()).collect();
        for file in &due {
            self.record_before_apply(file, state.listing, &mut stored_records).await?;
        }
        let claims = self.claims(state.listing, &stored_records);
        for file in &due {
            self.apply(file, &claims, state.now, &mut stored_records).await?;
        }
        if state.is_stable {
            self.prune(state.listing, &claims, &mut stored_records).await?;
        }
        Ok(())
    }

    /// Whether the local cache shows everything reconciled, in which case no read barrier is needed.
    pub(super) fn is_settled(&self, listing: &DirListing) -> bool {
        let local = self.load_records().local;
        let is_current = |record: &FileRecord| match listing.files.get(&record.file) {
            Some(ManifestFile::Skipped) => true,
            Some(found) => record.dirs == listing.dirs_of(&record.file) && self.is_done(record, found),
            None => false,
        };
        let is_known =
            |(file, found): (&String, &ManifestFile)| *found == ManifestFile::Skipped || local.contains_key(file);
        self.pending.is_empty()
            && listing.files.iter().all(is_known)
            && local.values().all(|record| record.problem.is_empty() && is_current(record))
    }

    fn registry(&self) -> &Registry {
        self.writer.registry()
    }

    /// Returns the name of a file as used in the ownership annotation.
    fn source(&self, file: &str) -> String {
        format!("{}/{file}", self.master)
    }

    /// Loads the records, ignoring those of masters that have left the cluster.
    fn load_records(&self) -> ClusterRecords {
        let members = (self.members)();
        let (mut local, mut others) = (BTreeMap::new(), Vec::new());
        for (master, record) in records(self.registry().cache()) {
            if master == self.master {
                local.insert(record.file.clone(), record);
            } else if members.contains(&master) {
                others.push((format!("{master}/{}", record.file), record.objects));
            }
        }
        ClusterRecords { local, others }
    }

    /// Reads the files that are new or changed, that have a missing object, or that could not be read before.
    fn read_changed_files(&mut self, state: &ScanState<'_>, stored_records: &ClusterRecords) {
        let files = &state.listing.files;
        self.pending.retain(|file, pending| files.get(file) == Some(&pending.found));
        for (file, found) in files {
            let is_being_written = state.previous.is_some_and(|previous| previous.files.get(file) != Some(found));
            let is_done = stored_records.local.get(file).is_some_and(|record| self.is_done(record, found));
            let is_read =
                self.pending.get(file).is_some_and(|pending| pending.content.is_ok() || !pending.is_due(state.now));
            if is_being_written || is_done || is_read {
                continue;
            }
            let size = stored_records.local.get(file).map_or(0, |record| record.terminated_size);
            let content = match found {
                ManifestFile::Skipped => continue,
                ManifestFile::Unreadable(reason) => Err(reason.clone()),
                ManifestFile::File(stamp) => run_blocking(true, || scan::read(&self.root, file, *stamp, size)),
            };
            if let Some(pending) = self.pending.get_mut(file) {
                pending.content = content;
                continue;
            }
            let previous = stored_records.local.get(file).filter(|record| record.is_applied_version(found));
            let self_deleting_created = previous.map(|record| record.self_deleting.clone()).unwrap_or_default();
            let (found, retry_at) = (found.clone(), state.now);
            self.pending.insert(
                file.clone(),
                PendingFile { found, content, self_deleting_created, failures: 0, is_applied: false, retry_at },
            );
        }
    }

    /// Whether this version of the file was applied and still owns all of its objects.
    fn is_done(&self, record: &FileRecord, found: &ManifestFile) -> bool {
        let source = self.source(&record.file);
        let is_current = |name: &ObjectName| match self.live(name) {
            Some(live) => claims::is_owned_by(&source, live.object.meta()),
            None => record.self_deleting.contains(name),
        };
        record.is_applied_version(found) && record.objects.iter().all(is_current)
    }

    fn live(&self, name: &ObjectName) -> Option<Stored> {
        name.target(&self.registry().cache().catalogue()).and_then(|target| self.writer.live(&target))
    }

    /// Returns the objects that a file declares. If the file is unreadable or its directory is unavailable, the
    /// recorded objects still count.
    fn declared_objects(&self, record: &FileRecord, listing: &DirListing) -> BTreeSet<ObjectName> {
        if is_file_removed(record, listing) {
            return BTreeSet::new();
        }
        let read = self.pending.get(&record.file).and_then(|pending| pending.content.as_ref().ok());
        read.and_then(|content| self.names(&content.manifests)).unwrap_or_else(|| record.objects.clone())
    }

    /// Returns `None` if the kind of any object is unknown, since its resource name is then unknown too.
    fn names(&self, manifests: &[Manifest]) -> Option<BTreeSet<ObjectName>> {
        let kinds = self.registry().cache().catalogue();
        manifests.iter().map(|manifest| Some(ObjectName::from(&target_of(manifest, &kinds).ok()?))).collect()
    }

    fn claims(&self, listing: &DirListing, stored_records: &ClusterRecords) -> Claims {
        let local = stored_records
            .local
            .values()
            .map(|record| (self.source(&record.file), self.declared_objects(record, listing)));
        local.chain(stored_records.others.iter().cloned()).collect()
    }

    /// Records the objects of a file before they are created.
    async fn record_before_apply(
        &mut self,
        file: &str,
        listing: &DirListing,
        stored_records: &mut ClusterRecords,
    ) -> Result<(), Status> {
        let mut next = stored_records.local.get(file).cloned().unwrap_or_default();
        let Some(pending) = self.pending.get_mut(file) else { return Ok(()) };
        let kinds = self.writer.registry().cache().catalogue();
        let names = |manifest: &Manifest| target_of(manifest, &kinds).ok().map(|target| ObjectName::from(&target));
        if let Ok(ManifestContent { manifests, terminated_size }) = &pending.content {
            next.objects.extend(manifests.iter().filter_map(names));
            next.terminated_size = *terminated_size;
            next.self_deleting =
                manifests.iter().filter(|manifest| deletes_itself(manifest)).filter_map(names).collect();
        }
        if next.objects.iter().map(|name| name.to_string().len() + 1).sum::<usize>() > MAX_NAMES_BYTES {
            pending.content = Err("the file has too many objects: split it".to_owned());
            next.objects = stored_records.local.get(file).map(|record| record.objects.clone()).unwrap_or_default();
        }
        next.file = file.to_owned();
        next.dirs = listing.dirs_of(file);
        next.applied = String::new();
        self.save_record(next, stored_records).await
    }

    async fn apply(
        &mut self,
        file: &str,
        claims: &Claims,
        now: Instant,
        stored_records: &mut ClusterRecords,
    ) -> Result<(), Status> {
        let (problems, self_deleting_created) = self.apply_objects(file, claims).await;
        let (Some(pending), Some(record)) = (self.pending.get_mut(file), stored_records.local.get(file).cloned())
        else {
            return Ok(());
        };
        pending.self_deleting_created.extend(self_deleting_created);
        pending.record_attempt(problems.is_empty(), now);
        // Do not report a first failure: an object often depends on another that is created shortly after, such as its
        // namespace.
        if pending.failures == 1 && pending.content.is_ok() {
            return Ok(());
        }
        self.save_record(record.with_problems(&problems), stored_records).await
    }

    /// Applies the objects of a file. Returns the errors, and the applied objects that will delete themselves. A
    /// rejected object does not block the others.
    async fn apply_objects(&self, file: &str, claims: &Claims) -> (Vec<String>, BTreeSet<ObjectName>) {
        let (source, mut problems, mut self_deleting) = (self.source(file), Vec::new(), BTreeSet::new());
        let Some(PendingFile { content, self_deleting_created, .. }) = self.pending.get(file) else {
            return (problems, self_deleting);
        };
        let manifests = match content {
            Ok(content) => &content.manifests,
            Err(problem) => return (vec![problem.clone()], self_deleting),
        };
        let kinds = self.registry().cache().catalogue();
        for manifest in manifests {
            let name = target_of(manifest, &kinds).ok().map(|target| ObjectName::from(&target));
            if name.as_ref().is_some_and(|name| self_deleting_created.contains(name) && self.live(name).is_none()) {
                continue;
            }
            match self.writer.apply(manifest, &source, claims).await {
                Ok(()) => self_deleting.extend(name.filter(|_| deletes_itself(manifest))),
                Err(status) => problems.push(format!("{} {}: {}", manifest.kind(), manifest.name(), status.message)),
            }
        }
        (problems, self_deleting)
    }

    /// Deletes the objects that files created and no longer declare.
    async fn prune(
        &mut self,
        listing: &DirListing,
        claims: &Claims,
        stored_records: &mut ClusterRecords,
    ) -> Result<(), Status> {
        for mut record in stored_records.local.values().cloned().collect::<Vec<_>>() {
            let problems = self.delete_undeclared(&mut record, listing, claims).await;
            if record.objects.is_empty() && is_file_removed(&record, listing) {
                self.writer.delete_record(&self.master, &record.file).await?;
                stored_records.local.remove(&record.file);
                continue;
            }
            let next = self.updated_record(record, listing, problems);
            self.save_record(next, stored_records).await?;
        }
        Ok(())
    }

    /// Deletes the objects that the file no longer declares. Afterwards the record lists the declared objects and those
    /// that could not be deleted. Returns the errors.
    async fn delete_undeclared(&self, record: &mut FileRecord, listing: &DirListing, claims: &Claims) -> Vec<String> {
        let (source, declared, mut problems) =
            (self.source(&record.file), self.declared_objects(record, listing), Vec::new());
        for name in std::mem::take(&mut record.objects) {
            if declared.contains(&name) || claims.is_declared_elsewhere(&name, &source) {
                continue;
            }
            match self.writer.remove(&name, &source).await {
                Ok(Removal::Done) => {}
                Ok(Removal::Protected) => self.report_protected(&name, &record.file),
                Err(status) => {
                    problems.push(format!("cannot delete {name}: {}", status.message));
                    record.objects.insert(name);
                }
            }
        }
        record.objects.extend(declared);
        problems
    }

    fn report_protected(&self, name: &ObjectName, file: &str) {
        tracing::warn!(file, object = %name, "object holds data; not deleting it with its manifest");
        let Some(stored) = self.writer.live(&FileRecord::target(&self.master, file)) else { return };
        let message = format!(
            "{file}: {name} is no longer in the file, but was not deleted because it holds data; delete it \
             with `xebec delete`. Objects with the annotation {}=true are deleted with their manifests",
            claims::PRUNE_ANNOTATION
        );
        self.recorder.record(event(&stored, REASON_KEPT, message));
    }

    /// Updates a record from the latest scan of its file.
    fn updated_record(
        &mut self,
        mut record: FileRecord,
        listing: &DirListing,
        mut problems: Vec<String>,
    ) -> FileRecord {
        match listing.files.get(&record.file) {
            Some(ManifestFile::File(stamp)) => {
                record.dirs = listing.dirs_of(&record.file);
                match self.pending.get(&record.file).map(|pending| pending.is_applied) {
                    Some(false) => return record,
                    Some(true) if problems.is_empty() => {
                        self.pending.remove(&record.file);
                        record.applied = stamp.to_string();
                    }
                    _ => {}
                }
            }
            Some(ManifestFile::Unreadable(_)) => return record,
            Some(ManifestFile::Skipped) => {}
            None if is_file_removed(&record, listing) => {}
            None => problems.push(
                "the file's directory is missing or was replaced; is a disk not mounted? Its objects are left \
                 in place"
                    .to_owned(),
            ),
        }
        record.with_problems(&problems)
    }

    /// Saves a record, and reports any new problem.
    async fn save_record(&self, next: FileRecord, stored_records: &mut ClusterRecords) -> Result<(), Status> {
        let previous = stored_records.local.get(&next.file);
        if previous == Some(&next) {
            return Ok(());
        }
        let stored = self.writer.save(&self.master, &next).await?;
        if !next.problem.is_empty() && previous.is_none_or(|previous| previous.problem != next.problem) {
            tracing::warn!(file = next.file, problem = next.problem, "failed to reconcile manifest");
            self.recorder.record(event(&stored, REASON_FAILED, format!("{}: {}", next.file, next.problem)));
        }
        stored_records.local.insert(next.file.clone(), next);
        Ok(())
    }
}

impl PendingFile {
    fn is_due(&self, now: Instant) -> bool {
        !self.is_applied && self.retry_at <= now
    }

    fn record_attempt(&mut self, is_applied: bool, now: Instant) {
        self.is_applied = is_applied;
        self.failures = if is_applied { 0 } else { self.failures.saturating_add(1) };
        self.retry_at = now + xebec_backoff::delay(INITIAL_BACKOFF, MAX_BACKOFF, self.failures.saturating_sub(1));
    }
}

/// Whether an object deletes itself when it finishes. Recreating it would repeat its work.
fn deletes_itself(manifest: &Manifest) -> bool {
    let is_job = manifest.kind() == "Job" && manifest.api_version().starts_with("batch/");
    is_job && manifest.object["spec"]["ttlSecondsAfterFinished"].is_number()
}

/// Whether the file was removed, as opposed to being on an unmounted disk.
fn is_file_removed(record: &FileRecord, listing: &DirListing) -> bool {
    !listing.files.contains_key(&record.file) && listing.is_removed(&record.file, &record.dirs)
}

fn event(stored: &Stored, reason: &'static str, message: String) -> ObjectEvent {
    let meta = stored.object.meta();
    ObjectEvent {
        regarding: ObjectRef::new(Resource::CONFIG_MAPS, NAMESPACE, &meta.name),
        uid: meta.uid.clone(),
        kind: EventType::Warning,
        reason,
        message,
        component: COMPONENT,
    }
}
