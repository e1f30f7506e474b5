//! The file system abstraction used by the log and snapshots.
//!
//! Everything that must survive a power cut goes through these two traits, so that tests can simulate failures:
//! `memory.rs` loses unsynced data and `faulty.rs` injects faults. `real.rs` is the production implementation. The
//! checkpoint is not covered, because sled opens its own files; it has its own trait and fakes in `checkpoint/`.
//!
//! `space.rs` raises an alarm before the disk is full, and `corruption.rs` distinguishes damaged data from
//! other read errors.

pub(crate) mod corruption;
#[cfg(any(test, feature = "testing"))]
pub(crate) mod faulty;
#[cfg(any(test, feature = "testing"))]
pub(crate) mod memory;
mod metered;
mod real;
pub(crate) mod small_file;
mod space;

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

pub(crate) use metered::MeteredDisk;
pub use real::RealDisk;
pub(crate) use space::Space;

use crate::error::StoreError;
use crate::runtime::Workers;

/// An exclusive directory lock, released on drop.
pub type DirLock = Box<dyn Send + Sync>;

/// The file system operations that the store needs. Directory entries become durable with [`Disk::sync_dir`].
pub trait Disk: Send + Sync {
    /// Durably creates a directory and its parents, accessible only to the owner.
    fn create_dir(&self, path: &Path) -> io::Result<()>;
    /// Lists the file names in a directory.
    fn list(&self, dir: &Path) -> io::Result<Vec<String>>;
    /// Creates or truncates a file and fills it with zeros, so that later writes do not change its metadata.
    fn create(&self, path: &Path, zeros: u64) -> io::Result<Arc<dyn DiskFile>>;
    /// Opens an existing file.
    fn open(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>>;
    /// Renames a file, replacing the destination.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Removes a file.
    fn remove(&self, path: &Path) -> io::Result<()>;
    /// Makes the entries of a directory durable.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;
    /// Takes an exclusive lock on this file. Fails if it is already held.
    fn lock(&self, path: &Path) -> io::Result<DirLock>;
    /// Returns the available bytes on the file system of `dir`.
    fn free(&self, dir: &Path) -> io::Result<u64>;

    /// Returns where blocking disk work runs.
    fn workers(&self) -> Workers {
        Workers::Threads
    }

    /// Returns the simulated duration of the next sync, which a task sleeps before syncing. Zero for real disks, which
    /// block in the sync itself.
    fn sync_takes(&self) -> Duration {
        Duration::ZERO
    }

    /// Aborts the process after a disk failure. A simulated member unwinds with [`crate::environment::DiskFailed`]
    /// instead, and must not continue.
    fn give_up(&self) -> ! {
        std::process::abort()
    }
}

/// An open file. Contents become durable with [`DiskFile::sync`].
pub trait DiskFile: Send + Sync {
    /// Writes all of `data` at `offset`.
    fn write_at(&self, offset: u64, data: &[u8]) -> io::Result<()>;
    /// Fills `buffer` from `offset`. Fails if the file is too short.
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()>;
    /// The file's length.
    fn length(&self) -> io::Result<u64>;
    /// Makes everything written durable.
    fn sync(&self) -> io::Result<()>;
}

/// Whether an error means that the disk is full or the quota is exceeded.
pub(crate) fn disk_is_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// Returns a function that adds the operation and path to an I/O error.
pub(crate) fn io_error(operation: &'static str, path: &Path) -> impl FnOnce(io::Error) -> StoreError {
    let path = path.to_owned();
    move |source| StoreError::Io { operation, path, source }
}

/// Aborts the process. After a failed sync the on-disk state is unknown, and the kernel may have dropped the dirty
/// pages, so a retry could succeed without writing them. A restart reads what is really on disk.
pub(crate) fn die(disk: &dyn Disk, operation: &str, path: &Path, error: &io::Error) -> ! {
    tracing::error!(%error, path = %path.display(), "cannot {operation}: aborting because durability cannot be guaranteed");
    disk.give_up()
}
