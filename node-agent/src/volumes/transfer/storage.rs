//! Replaces and discards the directories of volumes, each with one rename. All calls block.
//!
//! ```text
//! storage/VOLUME                        the data
//! storage/.work/VOLUME/staged           a copy that is being made; beside it, restic's cache
//! storage/.trash/EXPIRY_ID_VOLUME       replaced data
//! ```

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use rustix::fs::{CWD, RenameFlags, renameat_with, statvfs};
use xebec_node_plan::resources::eviction::policy::EvictionPolicy;
use xebec_node_plan::resources::eviction::thresholds::Signal;
use xebec_node_plan::storage::volumes::is_plain_name;
use xebec_proto::v1::VolumeDirectory;

use super::survey::Survey;
use crate::linux::removal::remove_tree;
use crate::volumes::{LocalVolumes, has_entries, unmount_below};

const WORK: &str = ".work";
const TRASH: &str = ".trash";
const DAY_SECONDS: i64 = 24 * 60 * 60;
/// Longer than the time between daily backups, which reuse the cache.
const MAX_IDLE: Duration = Duration::from_secs(36 * 60 * 60);

/// The directory of a node's local-path volumes. Clones share their locks.
#[derive(Clone)]
pub(crate) struct Storage {
    directory: PathBuf,
    eviction: EvictionPolicy,
    busy: Arc<Mutex<BTreeSet<String>>>,
}

/// The exclusive right to work on a volume.
pub(crate) struct Workspace {
    storage: Storage,
    pub(crate) volume: VolumeDirectory,
}

impl Drop for Workspace {
    fn drop(&mut self) {
        self.storage.busy.lock().unwrap_or_else(PoisonError::into_inner).remove(&self.volume.name);
    }
}

impl Storage {
    pub(crate) fn new(directory: PathBuf, eviction: EvictionPolicy) -> Storage {
        Storage { directory: std::path::absolute(&directory).unwrap_or(directory), eviction, busy: Arc::default() }
    }

    pub(crate) fn try_lock(&self, volume: VolumeDirectory) -> Option<Workspace> {
        let is_free = self.busy.lock().unwrap_or_else(PoisonError::into_inner).insert(volume.name.clone());
        is_free.then(|| Workspace { storage: self.clone(), volume })
    }

    fn try_lock_name(&self, name: &str) -> Option<Workspace> {
        self.try_lock(VolumeDirectory { name: name.to_owned(), ..VolumeDirectory::default() })
    }

    /// Returns `None` if the node does not have the volume, and fails if its disk is not mounted.
    pub(crate) fn find(&self, volume: &VolumeDirectory) -> io::Result<Option<PathBuf>> {
        let own = self.directory.join(&volume.name);
        let named = if volume.path.is_empty() { &own } else { Path::new(&volume.path) };
        if !is_plain_name(&volume.name) || volume.name.starts_with('.') || !named.ends_with(&volume.name) {
            return Err(io::Error::other(format!("{} is not the directory of a local-path volume", volume.path)));
        }
        let volumes = LocalVolumes::new(&self.directory);
        if named.try_exists()? || own.try_exists()? {
            return volumes.open_at(&volume.name, named, true).map(Some);
        }
        volumes.require_disk().map(|()| None)
    }

    /// Returns the bytes that can be written before the disk is short, and whether it is: 2% before pods are evicted.
    pub(crate) fn space(&self) -> io::Result<(u64, bool)> {
        let disk = statvfs(&self.directory)?;
        let reserved = |signal, all: u64| self.eviction.reserved(signal, all.cast_signed()).unsigned_abs();
        let [all, available] = [disk.f_blocks, disk.f_bavail].map(|blocks| blocks.saturating_mul(disk.f_frsize));
        let free = available.saturating_sub(reserved(Signal::Disk, all));
        let free_inodes = disk.f_favail.saturating_sub(reserved(Signal::Inodes, disk.f_files));
        Ok((free.saturating_sub(all / 50), free < all / 50 || free_inodes < disk.f_files / 50))
    }

    /// Whether the disk is short even without leftovers, and without the copies that are about to give up.
    pub(crate) fn stays_short(&self) -> io::Result<bool> {
        let busy = self.busy.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let may_free_space =
            |name: &String| name == TRASH || self.directory.join(WORK).join(name).join("staged").exists();
        if !self.space()?.1 || busy.iter().any(may_free_space) {
            return Ok(false);
        }
        // The periodic clean-up reports a failure.
        self.clean_up().ok();
        Ok(self.space()?.1)
    }

    /// Removes expired leftovers and, while the disk is short, the others too.
    pub(crate) fn clean_up(&self) -> io::Result<()> {
        let Some(_cleaning) = self.try_lock_name(TRASH) else { return Ok(()) };
        for workspace in self.names(WORK).iter().filter_map(|name| self.try_lock_name(name)) {
            let idle = fs::metadata(workspace.scratch())?.modified()?.elapsed().unwrap_or_default();
            if idle > MAX_IDLE || self.space()?.1 {
                remove_tree(&workspace.scratch())?;
            }
        }
        for name in self.names(TRASH) {
            let expiry = name.split('_').next().and_then(|time| time.parse::<i64>().ok()).unwrap_or(i64::MAX);
            let is_due = expiry <= jiff::Timestamp::now().as_second() || self.space()?.1;
            // While its volume is locked, the directory may be about to become that volume.
            if is_due && let Some(_volume) = name.rsplit('_').next().and_then(|volume| self.try_lock_name(volume)) {
                remove_tree(&self.directory.join(TRASH).join(&name))?;
                tracing::info!(name, "removed the replaced data of a volume");
            }
        }
        Ok(())
    }

    fn names(&self, directory: &str) -> BTreeSet<String> {
        let entries = fs::read_dir(self.directory.join(directory)).into_iter().flatten().flatten();
        entries.filter_map(|entry| entry.file_name().into_string().ok()).collect()
    }
}

impl Workspace {
    pub(super) fn scratch(&self) -> PathBuf {
        self.storage.directory.join(WORK).join(&self.volume.name)
    }

    pub(crate) fn staged(&self) -> PathBuf {
        self.scratch().join("staged")
    }

    /// Creates a directory that only root can reach, because volumes contain users' set-user-ID files.
    pub(super) fn create(&self, name: &str) -> io::Result<PathBuf> {
        let path = self.scratch().join(name);
        DirBuilder::new().recursive(true).mode(0o700).create(&path)?;
        File::open(self.scratch())?.set_modified(SystemTime::now())?;
        Ok(path)
    }

    pub(crate) fn prepare_staging(&self, needed_bytes: u64, is_resumed: bool) -> io::Result<()> {
        if !is_resumed {
            remove_tree(&self.staged())?;
        }
        let staged = self.create("staged")?;
        let (free, _) = self.storage.space()?;
        if needed_bytes > free && needed_bytes - free > Survey::of(&staged)?.bytes {
            let [needed, free] = [needed_bytes, free].map(|bytes| bytes >> 20);
            return Err(io::Error::other(format!(
                "the data needs {needed} MiB, and {free} MiB are free before the disk runs short"
            )));
        }
        Ok(())
    }

    /// Fails, and discards the copy, unless it has this digest.
    pub(crate) fn verify_staged(&self, digest: &[u8]) -> io::Result<()> {
        if Survey::of(&self.staged())?.digest() == digest {
            return Ok(());
        }
        self.discard_staged()?;
        Err(io::Error::other(
            "the copy differs from its source, and was discarded; is something mounted in the volume?",
        ))
    }

    pub(crate) fn discard_staged(&self) -> io::Result<()> {
        self.move_to_trash(&self.staged(), 0).map(drop)
    }

    /// Makes the staged copy the volume. Returns where the previous data is kept.
    pub(crate) fn publish(&self, overwrite: bool) -> io::Result<Option<PathBuf>> {
        let own = self.storage.directory.join(&self.volume.name);
        let previous = if has_entries(&own)? {
            if !overwrite {
                self.discard_staged()?;
                return Err(io::Error::other("the volume has data by now; --overwrite replaces it"));
            }
            unmount_below(&own).map_err(io::Error::other)?;
            let place = self.move_to_trash(&self.staged(), DAY_SECONDS)?;
            renameat_with(CWD, &place, CWD, &own, RenameFlags::EXCHANGE)?;
            Some(place)
        } else {
            fs::rename(self.staged(), &own)?;
            None
        };
        File::open(&self.storage.directory)?.sync_all()?;
        Ok(previous)
    }

    /// Returns where the data is kept. A directory that a user has moved out of the node's storage stays.
    pub(crate) fn discard_volume(&self, is_kept: bool) -> io::Result<Option<PathBuf>> {
        let own = self.storage.directory.join(&self.volume.name);
        if !own.try_exists()? {
            return Ok(None);
        }
        unmount_below(&own).map_err(io::Error::other)?;
        // Its record stays, so that after a snapshot restore no pod starts here on an empty directory.
        self.move_to_trash(&own, if is_kept { DAY_SECONDS } else { 0 }).map(Some)
    }

    pub(crate) fn discard_leftovers(&self) -> io::Result<()> {
        let suffix = format!("_{}", self.volume.name);
        for name in self.storage.names(TRASH).iter().filter(|name| name.ends_with(&suffix)) {
            remove_tree(&self.storage.directory.join(TRASH).join(name))?;
        }
        remove_tree(&self.scratch())
    }

    fn move_to_trash(&self, path: &Path, kept_seconds: i64) -> io::Result<PathBuf> {
        let trash = self.storage.directory.join(TRASH);
        DirBuilder::new().recursive(true).mode(0o700).create(&trash)?;
        let expiry = jiff::Timestamp::now().as_second() + kept_seconds;
        let place = trash.join(format!("{expiry}_{:08x}_{}", rand::random::<u32>(), self.volume.name));
        fs::rename(path, &place).map(|()| place)
    }
}
