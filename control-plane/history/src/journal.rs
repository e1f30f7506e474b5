//! Owns the journal's file: opens it, records the store's changes, and replaces it when it is damaged. All methods
//! block.

use std::fs::{self, DirBuilder, OpenOptions};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use redb::backends::FileBackend;
use redb::{CompactionMode, Database};
use xebec_apiserver::backend::Backend;
use xebec_apiserver::registry::Registry;
use xebec_kv::{Event, State};
use xebec_proto::v1::{JournalChunk, JournalRecord, RevisionRange};

use crate::clock::CautiousClock;
use crate::config::HistoryConfig;
use crate::database::{self, Reader, Writer};
use crate::erasure::Erasures;
use crate::error::{JournalError, Result};
use crate::feed::Feed;
use crate::{change, secrets};

/// A new format gets a new name.
const FILE: &str = "journal.redb";
/// The last journal that was damaged, or belonged to another cluster.
const OLD_FILE: &str = "journal.redb.old";
const CACHE_BYTES: usize = 2 << 20;
/// A write that is dated further ahead than this comes from a master with a wrong clock.
const MAX_LEAD_MS: i64 = 3_600_000;
/// After this many attempts to spare the small writers, the oldest records go.
const FAIR_ROUNDS: usize = 8;

/// Where the journal is, and which cluster it belongs to.
pub struct Location {
    directory: PathBuf,
    cluster_id: String,
    supersedes: Vec<String>,
}

impl Location {
    /// `supersedes` are the clusters from which this one was recovered.
    pub fn new(data_dir: &Path, cluster_id: &str, supersedes: &[String]) -> Location {
        Location {
            directory: data_dir.join("history"),
            cluster_id: cluster_id.to_owned(),
            supersedes: supersedes.to_vec(),
        }
    }
}

type Slot = Option<Arc<Database>>;

pub(crate) struct Journal {
    pub(crate) location: Location,
    pub(crate) config: HistoryConfig,
    pub(crate) feed: Arc<Feed>,
    pub(crate) store: Arc<dyn Backend>,
    pub(crate) registry: Registry,
    /// Locked while writing. Empty until the first use, and after a failure.
    pub(crate) database: Mutex<Slot>,
    /// Empty until the first commit.
    pub(crate) clock: Mutex<Option<CautiousClock>>,
}

impl Journal {
    /// Brings the journal up to the store's revision.
    pub(crate) fn record(&self) -> Result<()> {
        let mut slot = self.lock();
        let queued = self.feed.take();
        let state = self.store.state();
        self.write(&mut slot, |database| {
            self.check_space()?;
            let mut head = Reader::new(database, Erasures::default())?.coverage.head();
            if let Some(queued) = queued.filter(|queued| queued.through > head) {
                self.replay(database, &state, head, queued.after)?;
                let range = RevisionRange { after: head.max(queued.after), through: queued.through };
                self.append(database, &state, range, queued.transactions.into_iter())?;
                head = queued.through;
            }
            self.replay(database, &state, head, state.revision())?;
            self.commit(database, &state, JournalChunk::default()).map(drop)
        })
    }

    /// Adds a chunk from another master. Returns whether it has narrowed a gap.
    pub(crate) fn fill(&self, chunk: JournalChunk) -> Result<bool> {
        self.write(&mut self.lock(), |database| self.commit(database, &self.store.state(), chunk))
    }

    pub(crate) fn read<T>(&self, state: &State, work: impl FnOnce(&Reader) -> Result<T>) -> Result<T> {
        let database = self.opened(&mut self.lock())?;
        let result = unwound(|| work(&Reader::new(&database, Erasures::of(state))?));
        result.inspect_err(|error| {
            let mut slot = self.lock();
            if slot.as_ref().is_some_and(|current| Arc::ptr_eq(current, &database)) {
                drop(database);
                self.recover(&mut slot, error);
            }
        })
    }

    pub(crate) fn close(&self) {
        self.lock().take();
    }

    fn lock(&self) -> MutexGuard<'_, Slot> {
        self.database.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records what the store still has of a range.
    fn replay(&self, database: &Database, state: &State, after: u64, through: u64) -> Result<()> {
        let after = after.max(state.compact_revision());
        match state.events_after(after) {
            Ok(transactions) if after < through => self.append(
                database,
                state,
                RevisionRange { after, through },
                transactions.take((through - after) as usize),
            ),
            _ => Ok(()),
        }
    }

    /// Commits in parts, because the space of expired records can be reused only after a commit.
    fn append(
        &self,
        database: &Database,
        state: &State,
        mut range: RevisionRange,
        transactions: impl Iterator<Item = Vec<Event>>,
    ) -> Result<()> {
        let now_ms = self.registry.now().as_millisecond();
        let mut records = Vec::new();
        let mut bytes = 0;
        for events in transactions {
            let record = change::record(&events, self.registry.cache().keys(), now_ms);
            let Some(record) = record.filter(|record| record.revision > range.after) else { continue };
            let through = record.revision;
            bytes += (size_of::<JournalRecord>() + record.before.len() + record.after.len()) as u64;
            records.push(record);
            if bytes > self.config.max_bytes / 32 {
                let part = Some(RevisionRange { through, ..range });
                self.commit(database, state, JournalChunk { range: part, records: std::mem::take(&mut records) })?;
                range.after = through;
                bytes = 0;
            }
        }
        self.commit(database, state, JournalChunk { range: Some(range), records }).map(drop)
    }

    fn commit(&self, database: &Database, state: &State, mut chunk: JournalChunk) -> Result<bool> {
        self.check_space()?;
        let wall_ms = self.registry.now().as_millisecond();
        let cautious_ms = self.cautious_time(database, wall_ms)?;
        // A master whose clock has gone back corrects no other.
        for record in
            chunk.records.iter_mut().filter(|record| cautious_ms <= wall_ms && record.time_ms > wall_ms + MAX_LEAD_MS)
        {
            record.time_ms = wall_ms;
        }
        change::order_times(&mut chunk.records);
        let erasures = Erasures::of(state);
        erasures.apply(&mut chunk.records);
        secrets::seal(self.registry.cache().keys(), state, &mut chunk.records)
            .ok_or_else(|| JournalError::Unavailable("this master has no key to encrypt Secrets with".to_owned()))?;
        let retention_ms = i64::try_from(self.config.retention.as_millis()).unwrap_or(i64::MAX);
        let oldest_ms = cautious_ms.min(wall_ms).saturating_sub(retention_ms);
        let (is_added, is_full) = database::write(database, |writer| {
            let is_added = writer.add(chunk)?;
            if is_added {
                writer.header.clock_ms = Some(cautious_ms);
            }
            writer.erase(&erasures)?;
            writer.expire(u64::MAX, oldest_ms)?;
            Ok((is_added, writer.exceeds(self.budget())))
        })?;
        if is_full {
            self.make_room(database)?;
        }
        Ok(is_added)
    }

    fn cautious_time(&self, database: &Database, wall_ms: i64) -> Result<i64> {
        let mut slot = self.clock.lock().unwrap_or_else(PoisonError::into_inner);
        let clock = match &mut *slot {
            Some(clock) => clock,
            None => {
                let last_ms = Reader::new(database, Erasures::default())?.last_time()?;
                slot.insert(CautiousClock::starting_at(last_ms.unwrap_or(wall_ms), Instant::now()))
            }
        };
        Ok(clock.read(wall_ms, Instant::now()))
    }

    fn make_room(&self, database: &Database) -> Result<()> {
        let budget = self.budget();
        for _ in 0..FAIR_ROUNDS {
            if !database::write(database, |writer| writer.make_room(budget).map(|()| writer.exceeds(budget)))? {
                return Ok(());
            }
        }
        database::write(database, |writer| writer.expire(budget, i64::MIN))
    }

    fn check_space(&self) -> Result<()> {
        let disk = nix::sys::statvfs::statvfs(&self.location.directory).map_err(std::io::Error::from)?;
        if disk.blocks_available() * disk.fragment_size() < self.config.min_free_bytes {
            return Err(JournalError::LowSpace(self.config.min_free_bytes));
        }
        Ok(())
    }

    fn write<T>(&self, slot: &mut Slot, work: impl FnOnce(&Database) -> Result<T>) -> Result<T> {
        let database = self.opened(slot)?;
        unwound(move || work(&database)).inspect_err(|error| self.recover(slot, error))
    }

    fn opened(&self, slot: &mut Slot) -> Result<Arc<Database>> {
        if let Some(database) = slot {
            return Ok(database.clone());
        }
        let database = unwound(|| self.open()).inspect_err(|error| self.recover(slot, error))?;
        Ok(slot.insert(Arc::new(database)).clone())
    }

    fn open(&self) -> Result<Database> {
        let directory = &self.location.directory;
        DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
        if !directory.join(FILE).exists() {
            self.check_space()?;
        }
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .mode(0o600)
            .open(directory.join(FILE))?;
        let is_too_large = file.metadata()?.blocks() * 512 > self.config.max_bytes;
        let mut database = Database::builder()
            .set_cache_size(CACHE_BYTES)
            .set_check_integrity_on_open(true)
            .create_with_backend(FileBackend::new(file))?;
        if !database::write(&database, |writer| Ok(self.adopt(writer)))? {
            tracing::warn!("setting aside the history journal of another cluster");
            self.set_aside()?;
            return self.open();
        }
        // The limit was lowered, perhaps because the disk is full.
        if is_too_large {
            if database::write(&database, |writer| Ok(writer.exceeds(self.budget())))? {
                self.make_room(&database)?;
            }
            database.compact(CompactionMode::Balanced)?;
        }
        Ok(database)
    }

    /// The bytes for records. redb doubles its file when it is full, and needs room for copies on write.
    fn budget(&self) -> u64 {
        self.config.max_bytes / 5 * 2
    }

    /// A recovered cluster keeps the journal if it cannot issue any of its revisions again.
    fn adopt(&self, Writer { header, .. }: &mut Writer<'_>) -> bool {
        let is_inherited = self.location.supersedes.contains(&header.cluster_id)
            && header.coverage.head() < self.store.state().compact_revision();
        if is_inherited {
            let state = self.store.state();
            let revisions = state.range(b"/", None).map(|pair| pair.mod_revision);
            header.coverage.restored_from = revisions.filter(|revision| *revision <= header.coverage.head()).max();
        }
        if header.cluster_id.is_empty() || is_inherited {
            header.cluster_id.clone_from(&self.location.cluster_id);
        }
        header.cluster_id == self.location.cluster_id
    }

    /// Closes the file, as redb requires after a failure.
    fn recover(&self, slot: &mut Slot, error: &JournalError) {
        if matches!(error, JournalError::LowSpace(_)) {
            return;
        }
        drop(unwound(|| Ok(slot.take().map(drop))));
        if matches!(error, JournalError::Damaged(_)) {
            let result = self.set_aside();
            tracing::error!(%error, ?result, "setting aside the damaged history journal");
        }
    }

    fn set_aside(&self) -> std::io::Result<()> {
        fs::rename(self.location.directory.join(FILE), self.location.directory.join(OLD_FILE))
    }
}

/// redb may panic on a page that was damaged after the file was opened.
fn unwound<T>(work: impl FnOnce() -> Result<T>) -> Result<T> {
    catch_unwind(AssertUnwindSafe(work))
        .unwrap_or_else(|_| Err(JournalError::Damaged("a page cannot be decoded".to_owned())))
}
