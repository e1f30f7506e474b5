//! Keeps the cluster as the folder says. Level, not edge: a turn compares the files with what is remembered of them.
//!
//! A file is applied as soon as nobody writes it any more. What it made and has no more is deleted later, once the whole folder is quiet:
//! by then a file that was only renamed has its objects under its new name.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use xebec_api::Status;
use xebec_api::manifest::Manifest;
use xebec_controllers::{EventType, ObjectEvent, ObjectRef, Resource};

use super::claims::{self, Claims};
use super::folder::{self, Content, FolderListing, ManifestFile};
use super::name::{Name, target_of};
use super::record::{MOST_NAMES, NAMESPACE, Record, records};
use super::write::{Removal, Writer};
use crate::aside::aside;
use crate::registry::{Registry, Stored};
use crate::runtime::Recorder;

/// Between two tries to apply a file, at first and at most.
const SHORTEST_PAUSE: Duration = Duration::from_secs(1);
const LONGEST_PAUSE: Duration = Duration::from_secs(60);
/// The reason of events.
const FAILED: &str = "ManifestFailed";
/// The reason of the event about an object that is not deleted because it holds data.
const KEPT: &str = "ManifestObjectKept";
/// Who tells them.
const COMPONENT: &str = "manifests";

/// The names of the masters that belong to the cluster.
pub(crate) type Members = Arc<dyn Fn() -> Vec<String> + Send + Sync>;

/// The folder at one moment.
pub(super) struct FolderState<'a> {
    pub(super) look: &'a FolderListing,
    /// What it was a moment ago; nothing at the start, when nobody writes there.
    pub(super) before: Option<&'a FolderListing>,
    /// Whether it has not changed for a while.
    pub(super) is_quiet: bool,
    pub(super) now: Instant,
}

/// Keeps what one master's folder says.
pub(super) struct Keeper {
    pub(super) writer: Writer,
    pub(super) recorder: Recorder,
    pub(super) members: Members,
    /// This master's name.
    pub(super) master: String,
    pub(super) root: PathBuf,
    /// The files with which something is to be done.
    pub(super) work: BTreeMap<String, Work>,
}

/// A file that is not done with.
pub(super) struct Work {
    /// The file as it was when it was read.
    found: ManifestFile,
    /// Its objects, or what is wrong with it.
    content: Result<Content, String>,
    /// Objects that were made of it, and that are deleted by themselves once they have ended. They are not made again.
    passed: BTreeSet<Name>,
    failures: u32,
    /// All is applied; what it has no more may be deleted.
    is_applied: bool,
    /// The next try.
    again: Instant,
}

/// What the cluster remembers.
struct ClusterRecords {
    /// Of this master's files.
    own: BTreeMap<String, Record>,
    /// What files of other masters want.
    others: Vec<(String, BTreeSet<Name>)>,
}

impl Keeper {
    /// Whether something can be done that could not be done before.
    pub(super) fn is_due(&self, now: Instant) -> bool {
        self.work.values().any(|work| work.is_due(now))
    }

    /// Does what is to be done. An error is about the cluster, and never about a file.
    pub(super) async fn turn(&mut self, state: &FolderState<'_>) -> Result<(), Status> {
        if state.is_quiet && self.is_settled(state.look) {
            return Ok(());
        }
        self.writer.catch_up().await?;
        let mut known = self.known();
        self.take_up(state, &known);
        let due = self.work.iter().filter(|(_, work)| work.is_due(state.now));
        let due: Vec<String> = due.map(|(file, _)| file.clone()).collect();
        for file in &due {
            self.announce(file, state.look, &mut known).await?;
        }
        let claims = self.claims(state.look, &known);
        for file in &due {
            self.apply(file, &claims, state.now, &mut known).await?;
        }
        if state.is_quiet {
            self.tidy(state.look, &claims, &mut known).await?;
        }
        Ok(())
    }

    /// Whether all is as the folder says, as far as this master has heard: then it need not ask the others for what is new.
    pub(super) fn is_settled(&self, look: &FolderListing) -> bool {
        let own = self.known().own;
        let is_kept = |record: &Record| match look.files.get(&record.file) {
            Some(ManifestFile::Skipped) => true,
            Some(found) => record.folders == look.folders_of(&record.file) && self.is_done(record, found),
            None => false,
        };
        let is_known =
            |(file, found): (&String, &ManifestFile)| *found == ManifestFile::Skipped || own.contains_key(file);
        self.work.is_empty()
            && look.files.iter().all(is_known)
            && own.values().all(|record| record.problem.is_empty() && is_kept(record))
    }

    fn registry(&self) -> &Registry {
        self.writer.registry()
    }

    /// How a file is named on the objects that it has.
    fn source(&self, file: &str) -> String {
        format!("{}/{file}", self.master)
    }

    /// A master that left the cluster has no files any more.
    fn known(&self) -> ClusterRecords {
        let members = (self.members)();
        let (mut own, mut others) = (BTreeMap::new(), Vec::new());
        for (master, record) in records(self.registry().cache()) {
            if master == self.master {
                own.insert(record.file.clone(), record);
            } else if members.contains(&master) {
                others.push((format!("{master}/{}", record.file), record.objects));
            }
        }
        ClusterRecords { own, others }
    }

    /// Reads the files that are new or changed, of whose objects one is missing, or that could not be read before.
    fn take_up(&mut self, state: &FolderState<'_>, known: &ClusterRecords) {
        let files = &state.look.files;
        self.work.retain(|file, work| files.get(file) == Some(&work.found));
        for (file, found) in files {
            let is_written = state.before.is_some_and(|before| before.files.get(file) != Some(found));
            let is_done = known.own.get(file).is_some_and(|record| self.is_done(record, found));
            let is_read = self.work.get(file).is_some_and(|work| work.content.is_ok() || !work.is_due(state.now));
            if is_written || is_done || is_read {
                continue;
            }
            let size = known.own.get(file).map_or(0, |record| record.terminated_size);
            let content = match found {
                ManifestFile::Skipped => continue,
                ManifestFile::Unreadable(why) => Err(why.clone()),
                ManifestFile::File(stamp) => aside(true, || folder::read(&self.root, file, *stamp, size)),
            };
            if let Some(work) = self.work.get_mut(file) {
                work.content = content;
                continue;
            }
            let before = known.own.get(file).filter(|record| record.is_of(found));
            let passed = before.map(|record| record.passing.clone()).unwrap_or_default();
            let (found, again) = (found.clone(), state.now);
            self.work.insert(file.clone(), Work { found, content, passed, failures: 0, is_applied: false, again });
        }
    }

    /// Whether the file is as it was applied, and has all of its objects.
    fn is_done(&self, record: &Record, found: &ManifestFile) -> bool {
        let source = self.source(&record.file);
        let is_kept = |name: &Name| match self.live(name) {
            Some(live) => claims::has(&source, live.object.meta()),
            None => record.passing.contains(name),
        };
        record.is_of(found) && record.objects.iter().all(is_kept)
    }

    fn live(&self, name: &Name) -> Option<Stored> {
        name.target(&self.registry().cache().catalogue()).and_then(|target| self.writer.live(&target))
    }

    /// What a file wants. One that cannot be read wants what it wanted, and so does one whose folder is not at hand.
    fn wants(&self, record: &Record, look: &FolderListing) -> BTreeSet<Name> {
        if is_gone(record, look) {
            return BTreeSet::new();
        }
        let read = self.work.get(&record.file).and_then(|work| work.content.as_ref().ok());
        read.and_then(|content| self.names(&content.manifests)).unwrap_or_else(|| record.objects.clone())
    }

    /// None while there is an object of a kind that is not there: nobody knows what it is called.
    fn names(&self, manifests: &[Manifest]) -> Option<BTreeSet<Name>> {
        let kinds = self.registry().cache().catalogue();
        manifests.iter().map(|manifest| Some(Name::from(&target_of(manifest, &kinds).ok()?))).collect()
    }

    fn claims(&self, look: &FolderListing, known: &ClusterRecords) -> Claims {
        let own = known.own.values().map(|record| (self.source(&record.file), self.wants(record, look)));
        own.chain(known.others.iter().cloned()).collect()
    }

    /// Remembers what is about to be made.
    async fn announce(&mut self, file: &str, look: &FolderListing, known: &mut ClusterRecords) -> Result<(), Status> {
        let mut next = known.own.get(file).cloned().unwrap_or_default();
        let Some(work) = self.work.get_mut(file) else { return Ok(()) };
        let kinds = self.writer.registry().cache().catalogue();
        let names = |manifest: &Manifest| target_of(manifest, &kinds).ok().map(|target| Name::from(&target));
        if let Ok(Content { manifests, terminated_size }) = &work.content {
            next.objects.extend(manifests.iter().filter_map(names));
            next.terminated_size = *terminated_size;
            next.passing = manifests.iter().filter(|manifest| passes(manifest)).filter_map(names).collect();
        }
        if next.objects.iter().map(|name| name.to_string().len() + 1).sum::<usize>() > MOST_NAMES {
            work.content = Err("it holds too many objects for one file: split it".to_owned());
            next.objects = known.own.get(file).map(|record| record.objects.clone()).unwrap_or_default();
        }
        next.file = file.to_owned();
        next.folders = look.folders_of(file);
        next.applied = String::new();
        self.remember(next, known).await
    }

    /// Applies a file.
    async fn apply(
        &mut self,
        file: &str,
        claims: &Claims,
        now: Instant,
        known: &mut ClusterRecords,
    ) -> Result<(), Status> {
        let (problems, passed) = self.write(file, claims).await;
        let (Some(work), Some(record)) = (self.work.get_mut(file), known.own.get(file).cloned()) else {
            return Ok(());
        };
        work.passed.extend(passed);
        work.note(problems.is_empty(), now);
        // An object often waits for another one, as for its namespace, which comes a moment later.
        if work.failures == 1 && work.content.is_ok() {
            return Ok(());
        }
        self.remember(record.with_problems(&problems), known).await
    }

    /// Applies the objects of a file. Gives what is wrong with it, and those of the objects that will pass. An object that is refused keeps
    /// no other from being applied.
    async fn write(&self, file: &str, claims: &Claims) -> (Vec<String>, BTreeSet<Name>) {
        let (source, mut problems, mut passing) = (self.source(file), Vec::new(), BTreeSet::new());
        let Some(Work { content, passed, .. }) = self.work.get(file) else { return (problems, passing) };
        let manifests = match content {
            Ok(content) => &content.manifests,
            Err(problem) => return (vec![problem.clone()], passing),
        };
        let kinds = self.registry().cache().catalogue();
        for manifest in manifests {
            let name = target_of(manifest, &kinds).ok().map(|target| Name::from(&target));
            if name.as_ref().is_some_and(|name| passed.contains(name) && self.live(name).is_none()) {
                continue;
            }
            match self.writer.apply(manifest, &source, claims).await {
                Ok(()) => passing.extend(name.filter(|_| passes(manifest))),
                Err(status) => problems.push(format!("{} {}: {}", manifest.kind(), manifest.name(), status.message)),
            }
        }
        (problems, passing)
    }

    /// Deletes what files have made and do not want any more.
    async fn tidy(&mut self, look: &FolderListing, claims: &Claims, known: &mut ClusterRecords) -> Result<(), Status> {
        for mut record in known.own.values().cloned().collect::<Vec<_>>() {
            let problems = self.delete(&mut record, look, claims).await;
            if record.objects.is_empty() && is_gone(&record, look) {
                self.writer.forget(&self.master, &record.file).await?;
                known.own.remove(&record.file);
                continue;
            }
            let next = self.judged(record, look, problems);
            self.remember(next, known).await?;
        }
        Ok(())
    }

    /// Leaves in the record what the file wants, and what could not be deleted; says why not.
    async fn delete(&self, record: &mut Record, look: &FolderListing, claims: &Claims) -> Vec<String> {
        let (source, wants, mut problems) = (self.source(&record.file), self.wants(record, look), Vec::new());
        for name in std::mem::take(&mut record.objects) {
            if wants.contains(&name) || claims.is_wanted_besides(&name, &source) {
                continue;
            }
            match self.writer.remove(&name, &source).await {
                Ok(Removal::Done) => {}
                Ok(Removal::Protected) => self.report_kept(&name, &record.file),
                Err(status) => {
                    problems.push(format!("{name} cannot be deleted: {}", status.message));
                    record.objects.insert(name);
                }
            }
        }
        record.objects.extend(wants);
        problems
    }

    fn report_kept(&self, name: &Name, file: &str) {
        tracing::warn!(file, object = %name, "an object that holds data is not deleted with its manifest");
        let Some(stored) = self.writer.live(&Record::target(&self.master, file)) else { return };
        let message = format!(
            "{file}: {name} is no longer in the file, and stays because it holds data; delete it with `xebec delete`. \
             Objects with the annotation {}=true are deleted with their manifests",
            claims::PRUNE
        );
        self.recorder.record(event(&stored, KEPT, message));
    }

    /// A record with what the folder says of its file.
    fn judged(&mut self, mut record: Record, look: &FolderListing, mut problems: Vec<String>) -> Record {
        match look.files.get(&record.file) {
            Some(ManifestFile::File(stamp)) => {
                record.folders = look.folders_of(&record.file);
                match self.work.get(&record.file).map(|work| work.is_applied) {
                    Some(false) => return record,
                    Some(true) if problems.is_empty() => {
                        self.work.remove(&record.file);
                        record.applied = stamp.to_string();
                    }
                    _ => {}
                }
            }
            Some(ManifestFile::Unreadable(_)) => return record,
            Some(ManifestFile::Skipped) => {}
            None if is_gone(&record, look) => {}
            None => problems.push(
                "its folder is not the one in which it was; is a disk not mounted? All that it made stays".to_owned(),
            ),
        }
        record.with_problems(&problems)
    }

    /// Keeps a record, and tells what is newly wrong.
    async fn remember(&self, next: Record, known: &mut ClusterRecords) -> Result<(), Status> {
        let before = known.own.get(&next.file);
        if before == Some(&next) {
            return Ok(());
        }
        let stored = self.writer.save(&self.master, &next).await?;
        if !next.problem.is_empty() && before.is_none_or(|before| before.problem != next.problem) {
            tracing::warn!(file = next.file, problem = next.problem, "a manifest is not applied as it is");
            self.recorder.record(event(&stored, FAILED, format!("{}: {}", next.file, next.problem)));
        }
        known.own.insert(next.file.clone(), next);
        Ok(())
    }
}

impl Work {
    fn is_due(&self, now: Instant) -> bool {
        !self.is_applied && self.again <= now
    }

    fn note(&mut self, is_applied: bool, now: Instant) {
        self.is_applied = is_applied;
        self.failures = if is_applied { 0 } else { self.failures.saturating_add(1) };
        let doubled = SHORTEST_PAUSE.saturating_mul(1 << self.failures.saturating_sub(1).min(10));
        self.again = now + doubled.min(LONGEST_PAUSE);
    }
}

/// Whether an object is deleted by itself once it has ended. Made again, it would do its work again.
fn passes(manifest: &Manifest) -> bool {
    let is_job = manifest.kind() == "Job" && manifest.api_version().starts_with("batch/");
    is_job && manifest.object["spec"]["ttlSecondsAfterFinished"].is_number()
}

/// Whether somebody has removed the file.
fn is_gone(record: &Record, look: &FolderListing) -> bool {
    !look.files.contains_key(&record.file) && look.is_removed(&record.file, &record.folders)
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
