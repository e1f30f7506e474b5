//! The sled checkpoint backend, hardened against power loss.
//!
//! sled 0.34 does not survive a power cut on its own: its flush starts writes but does not wait for the disk. This
//! backend therefore syncs sled's file after each flush and its directory after creation. Rows are under 4 KiB, because
//! larger ones go to blob files that are never synced. Each row has a checksum ([`super::chunks`]), batches are small,
//! and sled is opened inside `catch_unwind`. The contents are used only if the state hash matches; otherwise they are
//! discarded and recovery uses the snapshots and the log.
//!
//! ```text
//! versions: key versions, in blocks (block.rs)
//! meta:     one value with an empty name (meta.rs)
//! ```
//!
//! A save removes the versions that the *previous* save made obsolete, adds new versions, replaces the metadata in one
//! batch, flushes and syncs. Wherever it is interrupted, all versions of the stored metadata are present, possibly with
//! some extra ones.

use std::fs::File;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use sled::{Batch, Db, Tree};
use xebec_kv::{State, VersionChange, VersionRecord, VersionRef};

use super::StateBackend;
use super::block::{Block, Packer, VersionName, name};
use super::chunks::{chunks, read_value, row_key};
use super::meta::{self, Meta};
use crate::disk::corruption::is_damage;
use crate::disk::{RealDisk, die, disk_is_full, io_error};
use crate::error::StoreError;
use crate::protocol::codec::invalid;
use crate::state::StateImage;

/// Approximate rows per batch. Larger batches stall everything else that uses the disk.
const BATCH_ROWS: usize = 64;
const CACHE_BYTES: u64 = 8 << 20;
const LOCK_TRIES: u32 = 100;
const LOCK_PAUSE: Duration = Duration::from_millis(50);

/// The checkpoint database.
pub(crate) struct SledBackend {
    dir: PathBuf,
    open: Option<Database>,
    /// Versions in the database that are no longer part of the stored state.
    obsolete: Vec<VersionName>,
}

struct Database {
    db: Db,
    versions: Tree,
    meta: Tree,
    /// A second handle to sled's file, for syncing it.
    file: File,
}

/// Versions in the database that are no longer part of the stored state.
#[derive(Default)]
struct ObsoleteVersions {
    obsolete: Vec<VersionName>,
    /// For each key whose remaining versions do not reveal that it has obsolete ones, the newest of those.
    buried: Vec<VersionName>,
}

impl SledBackend {
    pub(crate) fn new(dir: &Path) -> SledBackend {
        SledBackend { dir: dir.to_owned(), open: None, obsolete: Vec::new() }
    }

    fn try_load(&mut self) -> io::Result<Option<StateImage>> {
        let open = Database::open(&self.dir)?;
        let found = open.image();
        self.open = Some(open);
        let Some((image, obsolete)) = found? else { return Ok(None) };
        self.obsolete = obsolete;
        Ok(Some(image))
    }

    /// Opens and reads the database. A panic in sled is treated as corruption.
    fn guarded_load(&mut self) -> io::Result<Option<StateImage>> {
        catch_unwind(AssertUnwindSafe(|| self.try_load())).unwrap_or_else(|_| Err(invalid("sled panicked")))
    }

    fn opened(&mut self) -> io::Result<&Database> {
        let open = match self.open.take() {
            Some(open) => open,
            None => Database::open(&self.dir)?,
        };
        Ok(self.open.insert(open))
    }

    fn discard(&mut self) -> io::Result<()> {
        self.open = None;
        match std::fs::remove_dir_all(&self.dir) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }

    fn try_save(&mut self, before: &StateImage, now: &StateImage) -> io::Result<()> {
        let obsolete = std::mem::take(&mut self.obsolete);
        let open = self.opened()?;
        open.remove(obsolete)?;
        let ObsoleteVersions { obsolete, buried } = open.add_versions(before, now)?;
        open.replace_meta(now, &buried)?;
        open.sync()?;
        self.obsolete = obsolete;
        Ok(())
    }

    /// Simulates a save that is interrupted before it replaces the metadata.
    #[cfg(test)]
    pub(super) fn add_versions_only(&mut self, before: &StateImage, now: &StateImage) -> io::Result<()> {
        let open = self.opened()?;
        open.add_versions(before, now)?;
        open.sync()
    }
}

#[cfg(test)]
impl SledBackend {
    /// Returns the number of stored versions, including obsolete ones.
    pub(super) fn rows(&mut self) -> usize {
        let open = self.opened().expect("the database opens");
        open.records().count()
    }

    /// Returns the number of stored blocks.
    pub(super) fn blocks(&mut self) -> usize {
        let open = self.opened().expect("the database opens");
        let first = |row: &sled::IVec| row.ends_with(&[0, 0]);
        open.versions.iter().keys().filter(|row| first(row.as_ref().expect("the row is readable"))).count()
    }

    /// Returns the size of the metadata.
    pub(super) fn meta_bytes(&mut self) -> usize {
        let open = self.opened().expect("the database opens");
        open.read_meta().expect("the metadata is intact").map_or(0, |meta| meta.len())
    }

    /// Writes metadata as a newer release would.
    pub(super) fn write_newer_meta(&mut self) {
        let meta = meta::from_newer_release();
        let open = self.opened().expect("the database opens");
        chunks(&[], &meta).for_each(|(key, value)| drop(open.meta.insert(key, value).expect("the insert succeeds")));
        open.sync().expect("the sync succeeds");
    }
}

impl StateBackend for SledBackend {
    fn load(&mut self) -> Result<Option<StateImage>, StoreError> {
        match self.guarded_load() {
            Ok(image) => Ok(image),
            Err(error) if !should_discard(&error) => Err(io_error("open", &self.dir)(error)),
            Err(error) => {
                tracing::warn!(%error, dir = %self.dir.display(), "discarding an unusable checkpoint");
                self.discard().map_err(io_error("remove", &self.dir))?;
                Ok(None)
            }
        }
    }

    fn save(&mut self, before: &StateImage, now: &StateImage) -> Result<(), StoreError> {
        let saved = catch_unwind(AssertUnwindSafe(|| self.try_save(before, now)));
        let saved = saved.unwrap_or_else(|_| Err(invalid("sled panicked")));
        saved.map_err(io_error("write a checkpoint to", &self.dir))
    }

    fn clear(&mut self) -> Result<(), StoreError> {
        self.obsolete.clear();
        self.discard().map_err(io_error("remove", &self.dir))
    }

    fn disk_size(&self) -> u64 {
        std::fs::metadata(self.dir.join("db")).map_or(0, |file| file.len())
    }
}

impl Database {
    fn open(dir: &Path) -> io::Result<Database> {
        std::fs::create_dir_all(dir)?;
        remove_unfinished(dir)?;
        let db = open_db(dir)?;
        let (versions, meta) = (db.open_tree("versions")?, db.open_tree("meta")?);
        let file = File::open(dir.join("db"))?;
        sync_created_files(dir)?;
        Ok(Database { db, versions, meta, file })
    }

    /// Returns the stored state, verified by its hash, and the stored versions that are not part of it.
    fn image(&self) -> io::Result<Option<(StateImage, Vec<VersionName>)>> {
        let Some(meta) = self.read_meta()? else { return Ok(None) };
        let Meta { applied, membership, header, buried } = Meta::decode(meta)?;
        let mut found = 0;
        let records = self.records().inspect(|_| found += 1).map(|record| record.map_err(LoadError));
        let is_buried =
            |record: &VersionRecord| buried.get(&record.key).is_some_and(|newest| record.mod_revision <= *newest);
        let records = records.filter(|record| !record.as_ref().is_ok_and(is_buried));
        let state = State::restore(&header, records).map_err(|LoadError(error)| error)?;
        let obsolete = if found > state.versions() { self.versions_not_in(&state)? } else { Vec::new() };
        Ok(Some((StateImage { state: state.into(), applied, membership }, obsolete)))
    }

    fn read_meta(&self) -> io::Result<Option<Bytes>> {
        Ok(read_value(&mut self.meta.iter().peekable())?.map(|(_, meta)| meta))
    }

    /// Returns the stored versions, oldest first for each key.
    fn records(&self) -> impl Iterator<Item = io::Result<VersionRecord>> {
        let mut rows = self.versions.iter().peekable();
        let blocks = std::iter::from_fn(move || Block::read(&mut rows).transpose());
        blocks.flat_map(|block| match block {
            Ok(block) => block.into_records().map(Ok).collect(),
            Err(error) => vec![Err(error)],
        })
    }

    /// Returns the stored versions that are not part of `state`. A crash leaves such versions if it happens before they
    /// are removed, or before their metadata is written.
    fn versions_not_in(&self, state: &State) -> io::Result<Vec<VersionName>> {
        let mut extra = Vec::new();
        for record in self.records() {
            let VersionRecord { key, mod_revision, .. } = record?;
            if !state.has_version(&key, mod_revision) {
                extra.push(name(&key, mod_revision));
            }
        }
        Ok(extra)
    }

    /// Adds the new versions and returns the obsolete ones.
    fn add_versions(&self, before: &StateImage, now: &StateImage) -> io::Result<ObsoleteVersions> {
        let (mut added, mut outdated) = (Vec::new(), ObsoleteVersions::default());
        let named = |version: VersionRef<'_>| name(version.key(), version.mod_revision());
        for change in now.state.changes_since(&before.state) {
            match change {
                VersionChange::Added(version) => added.push(version),
                VersionChange::Removed(version) => outdated.obsolete.push(named(version)),
                VersionChange::Buried(newest) => outdated.buried.push(named(newest)),
            }
        }
        added.sort_unstable_by_key(|version| (version.mod_revision(), version.key().len(), version.key()));
        let (mut writer, mut packer) = (BatchWriter::new(&self.versions), Packer::default());
        for version in added {
            writer.change(|batch| packer.add(&version.record(), batch))?;
        }
        writer.change(|batch| packer.finish(batch))?;
        writer.finish()?;
        Ok(outdated)
    }

    /// Removes versions, oldest first for each key, so that an interruption leaves a key's newest versions.
    fn remove(&self, mut obsolete: Vec<VersionName>) -> io::Result<()> {
        obsolete.sort_unstable();
        let mut writer = BatchWriter::new(&self.versions);
        let mut rest = &obsolete[..];
        while let Some(first) = rest.first() {
            let mut block = self.block_of(first)?;
            let consumed = block.as_mut().map_or(0, |block| block.mark_removed(rest));
            if let Some(block) = block.filter(|_| consumed > 0) {
                writer.change(|batch| block.store(batch))?;
            }
            rest = &rest[consumed.max(1)..];
        }
        writer.finish()
    }

    /// Returns the block that would contain a version, if any.
    fn block_of(&self, version: &VersionName) -> io::Result<Option<Block>> {
        let Some(row) = self.versions.range(..=row_key(version, u16::MAX)).next_back() else { return Ok(None) };
        let (key, _) = row?;
        let block = &key[..key.len().saturating_sub(2)];
        Block::read(&mut self.versions.scan_prefix(block).peekable())
    }

    fn replace_meta(&self, image: &StateImage, buried: &[VersionName]) -> io::Result<()> {
        let bytes = meta::encode(image, buried)?;
        let mut batch = Batch::default();
        self.meta.iter().keys().try_for_each(|key| key.map(|key| batch.remove(key)))?;
        chunks(&[], &bytes).for_each(|(key, value)| batch.insert(key, value));
        Ok(self.meta.apply_batch(batch)?)
    }

    fn sync(&self) -> io::Result<()> {
        self.db.flush()?;
        if let Err(error) = self.file.sync_data() {
            die(&RealDisk, "sync the checkpoint", Path::new("db"), &error);
        }
        Ok(())
    }
}

/// An I/O error or invalid contents.
struct LoadError(io::Error);

impl From<io::Error> for LoadError {
    fn from(error: io::Error) -> LoadError {
        LoadError(error)
    }
}

impl From<xebec_kv::RestoreError> for LoadError {
    fn from(error: xebec_kv::RestoreError) -> LoadError {
        LoadError(invalid(error))
    }
}

/// Collects changes and applies them in batches of bounded size.
struct BatchWriter<'a> {
    tree: &'a Tree,
    batch: Batch,
    /// Number of blocks in the current batch.
    count: usize,
}

impl<'a> BatchWriter<'a> {
    fn new(tree: &'a Tree) -> BatchWriter<'a> {
        BatchWriter { tree, batch: Batch::default(), count: 0 }
    }

    /// Adds a change that returns how many blocks it touched. Each change is applied atomically.
    fn change(&mut self, change: impl FnOnce(&mut Batch) -> usize) -> io::Result<()> {
        self.count += change(&mut self.batch);
        if self.count < BATCH_ROWS {
            return Ok(());
        }
        self.count = 0;
        Ok(self.tree.apply_batch(std::mem::take(&mut self.batch))?)
    }

    fn finish(self) -> io::Result<()> {
        Ok(self.tree.apply_batch(self.batch)?)
    }
}

/// Whether the database should be discarded: it is damaged, sled itself reports an error, or the disk is full. Other OS
/// errors, a held lock and a newer format version do not indicate bad contents.
fn should_discard(error: &io::Error) -> bool {
    let is_harmless = matches!(error.kind(), io::ErrorKind::ResourceBusy | io::ErrorKind::Unsupported);
    is_damage(error) || disk_is_full(error) || (error.raw_os_error().is_none() && !is_harmless)
}

/// Opens sled, retrying briefly while it is locked: threads of a just-closed instance may still hold the lock. The data
/// directory lock already rules out other processes.
#[expect(clippy::disallowed_methods, reason = "sled is opened on a thread of its own")]
fn open_db(dir: &Path) -> io::Result<Db> {
    let mut tries = 0;
    loop {
        let opened = sled::Config::new().path(dir).flush_every_ms(None).cache_capacity(CACHE_BYTES).open();
        match opened {
            Ok(db) => return Ok(db),
            Err(error) if !error.to_string().contains("could not acquire lock") => return Err(error.into()),
            Err(error) if tries == LOCK_TRIES => return Err(io::Error::new(io::ErrorKind::ResourceBusy, error)),
            Err(_) => std::thread::sleep(LOCK_PAUSE),
        }
        tries += 1;
    }
}

/// Removes unfinished sled snapshots, which would prevent it from opening.
fn remove_unfinished(dir: &Path) -> io::Result<()> {
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "generating") {
            std::fs::remove_file(&path)?;
        }
    }
    Ok(())
}

/// Syncs the files that sled has created, and their directory entries.
fn sync_created_files(dir: &Path) -> io::Result<()> {
    for name in ["conf", "db", "blobs", "."] {
        match File::open(dir.join(name)) {
            Ok(file) => file.sync_all()?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
    }
    match dir.parent() {
        Some(parent) => File::open(parent)?.sync_all(),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use nix::errno::Errno;

    use super::*;
    use crate::disk::corruption::too_new;

    #[test]
    fn database_is_discarded_for_damage_but_not_resource_errors() {
        let discards = |errno: Errno| should_discard(&io::Error::from_raw_os_error(errno as i32));
        assert!(discards(Errno::EIO) && discards(Errno::ENOSPC));
        assert!(!discards(Errno::EMFILE) && !discards(Errno::ENOMEM) && !discards(Errno::EACCES));
        assert!(should_discard(&invalid("a bad checksum")) && should_discard(&io::Error::other("a bug of sled")));
        assert!(!should_discard(&io::Error::new(io::ErrorKind::ResourceBusy, "locked")));
        assert!(!should_discard(&too_new("a checkpoint", 2, 1)));
    }
}
