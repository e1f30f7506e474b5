//! A disk with fault injection: delays, short writes, I/O errors and corrupted data.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use super::{DirLock, Disk, DiskFile};
use crate::runtime::Workers;

/// A disk operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Operation {
    /// Creating a directory.
    CreateDir,
    /// Listing a directory.
    List,
    /// Creating a file.
    Create,
    /// Opening a file.
    Open,
    /// Renaming a file.
    Rename,
    /// Removing a file.
    Remove,
    /// Syncing a directory.
    SyncDir,
    /// Writing to a file.
    Write,
    /// Reading from a file.
    Read,
    /// Querying a file's length.
    Length,
    /// Syncing a file.
    Sync,
}

/// The fault to inject.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The operation has no effect and fails with this errno, for example [`Fault::EIO`].
    Fail(i32),
    /// The operation succeeds after this delay.
    Slow(Duration),
    /// A write stores only its first half and then fails with a full disk.
    Short,
    /// One bit in the middle of the written or read data is flipped.
    BitFlip,
    /// The calling thread panics, as it may in sled.
    Panic,
}

impl Fault {
    /// The disk is broken.
    pub const EIO: Fault = Fault::Fail(nix::libc::EIO);
    /// The disk is full.
    pub const ENOSPC: Fault = Fault::Fail(nix::libc::ENOSPC);
}

/// Which occurrences of an operation fail.
#[derive(Clone, Copy, Debug)]
pub enum When {
    /// All of them.
    Always,
    /// Only the n-th from now, counted from 1.
    Nth(u64),
    /// A pseudo-random fraction.
    OneIn {
        /// On average, one in this many fails.
        of: u64,
        /// The same seed gives the same sequence.
        seed: u64,
    },
}

/// The fault injection rules of a disk. Clones share the same rules.
#[derive(Clone, Default)]
pub struct Faults {
    rules: Arc<Mutex<Vec<FaultRule>>>,
}

struct FaultRule {
    operation: Operation,
    /// The rule applies only to paths that contain this string.
    path_part: String,
    when: When,
    fault: Fault,
}

impl Faults {
    /// Injects `fault` into `operation` on paths that contain `path_part`. The first rule that triggers wins.
    pub fn add(&self, operation: Operation, path_part: &str, when: When, fault: Fault) {
        self.rules().push(FaultRule { operation, path_part: path_part.to_owned(), when, fault });
    }

    /// Removes all rules.
    pub fn clear(&self) {
        self.rules().clear();
    }

    fn next_fault(&self, operation: Operation, path: &Path) -> Option<Fault> {
        let path = path.to_string_lossy();
        let mut rules = self.rules();
        let mut matching =
            rules.iter_mut().filter(|rule| rule.operation == operation && path.contains(&rule.path_part));
        let fault = matching.find_map(|rule| rule.when.triggers().then_some(rule.fault));
        assert!(fault != Some(Fault::Panic), "injected panic");
        fault
    }

    /// Injects any fault for an operation that transfers no data.
    #[expect(clippy::disallowed_methods, reason = "simulates a slow disk by blocking the caller")]
    pub(crate) fn inject(&self, operation: Operation, path: &Path) -> io::Result<()> {
        match self.next_fault(operation, path) {
            Some(Fault::Fail(errno)) => Err(io::Error::from_raw_os_error(errno)),
            Some(Fault::Short) => Err(io::ErrorKind::StorageFull.into()),
            Some(Fault::Slow(delay)) => {
                std::thread::sleep(delay);
                Ok(())
            }
            Some(Fault::BitFlip | Fault::Panic) | None => Ok(()),
        }
    }

    fn rules(&self) -> MutexGuard<'_, Vec<FaultRule>> {
        self.rules.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl When {
    /// Counts one occurrence and returns whether it triggers the fault.
    fn triggers(&mut self) -> bool {
        match self {
            When::Always => true,
            When::Nth(remaining) => {
                let is_nth = *remaining == 1;
                *remaining = remaining.saturating_sub(1);
                is_nth
            }
            When::OneIn { of, seed } => {
                *seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
                (*seed >> 33).is_multiple_of((*of).max(1))
            }
        }
    }
}

/// Wraps another disk and injects faults.
pub struct FaultyDisk {
    inner: Arc<dyn Disk>,
    faults: Faults,
}

struct FaultyFile {
    inner: Arc<dyn DiskFile>,
    path: PathBuf,
    faults: Faults,
}

impl FaultyDisk {
    /// Wraps `inner` with the rules in `faults`.
    pub fn new(inner: Arc<dyn Disk>, faults: Faults) -> FaultyDisk {
        FaultyDisk { inner, faults }
    }

    fn wrap(&self, path: &Path, inner: Arc<dyn DiskFile>) -> Arc<dyn DiskFile> {
        Arc::new(FaultyFile { inner, path: path.to_owned(), faults: self.faults.clone() })
    }
}

impl Disk for FaultyDisk {
    fn create_dir(&self, path: &Path) -> io::Result<()> {
        self.faults.inject(Operation::CreateDir, path)?;
        self.inner.create_dir(path)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.faults.inject(Operation::List, dir)?;
        self.inner.list(dir)
    }

    fn create(&self, path: &Path, zeros: u64) -> io::Result<Arc<dyn DiskFile>> {
        self.faults.inject(Operation::Create, path)?;
        Ok(self.wrap(path, self.inner.create(path, zeros)?))
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        self.faults.inject(Operation::Open, path)?;
        Ok(self.wrap(path, self.inner.open(path)?))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.faults.inject(Operation::Rename, from)?;
        self.inner.rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.faults.inject(Operation::Remove, path)?;
        self.inner.remove(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.faults.inject(Operation::SyncDir, dir)?;
        self.inner.sync_dir(dir)
    }

    fn lock(&self, path: &Path) -> io::Result<DirLock> {
        self.inner.lock(path)
    }

    fn free(&self, dir: &Path) -> io::Result<u64> {
        self.inner.free(dir)
    }

    fn workers(&self) -> Workers {
        self.inner.workers()
    }

    fn sync_takes(&self) -> Duration {
        self.inner.sync_takes()
    }

    fn give_up(&self) -> ! {
        self.inner.give_up()
    }
}

#[expect(clippy::disallowed_methods, reason = "simulates a slow disk by blocking the caller")]
impl DiskFile for FaultyFile {
    fn write_at(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        match self.faults.next_fault(Operation::Write, &self.path) {
            Some(Fault::Short) => {
                self.inner.write_at(offset, &data[..data.len() / 2])?;
                return Err(io::ErrorKind::StorageFull.into());
            }
            Some(Fault::BitFlip) => return self.inner.write_at(offset, &flipped(data)),
            Some(Fault::Fail(errno)) => return Err(io::Error::from_raw_os_error(errno)),
            Some(Fault::Slow(delay)) => std::thread::sleep(delay),
            Some(Fault::Panic) | None => {}
        }
        self.inner.write_at(offset, data)
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        let fault = self.faults.next_fault(Operation::Read, &self.path);
        match fault {
            Some(Fault::Fail(errno)) => return Err(io::Error::from_raw_os_error(errno)),
            Some(Fault::Short) => return Err(io::ErrorKind::UnexpectedEof.into()),
            Some(Fault::Slow(delay)) => std::thread::sleep(delay),
            Some(Fault::BitFlip | Fault::Panic) | None => {}
        }
        self.inner.read_at(offset, buffer)?;
        if fault == Some(Fault::BitFlip) {
            buffer.copy_from_slice(&flipped(buffer));
        }
        Ok(())
    }

    fn length(&self) -> io::Result<u64> {
        self.faults.inject(Operation::Length, &self.path)?;
        self.inner.length()
    }

    fn sync(&self) -> io::Result<()> {
        self.faults.inject(Operation::Sync, &self.path)?;
        self.inner.sync()
    }
}

fn flipped(data: &[u8]) -> Vec<u8> {
    let mut data = data.to_vec();
    let middle = data.len() / 2;
    if let Some(byte) = data.get_mut(middle) {
        *byte ^= 0x10;
    }
    data
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::memory::MemoryDisk;

    #[test]
    fn faults_trigger_as_configured() {
        let faults = Faults::default();
        let disk = FaultyDisk::new(Arc::new(MemoryDisk::default()), faults.clone());
        let file = disk.create(Path::new("wal/a"), 8).unwrap();
        faults.add(Operation::Sync, "wal", When::Nth(2), Fault::EIO);
        faults.add(Operation::Write, "elsewhere", When::Always, Fault::ENOSPC);
        assert!(file.sync().is_ok());
        assert_eq!(file.sync().unwrap_err().raw_os_error(), Some(nix::libc::EIO));
        assert!(file.sync().is_ok());
        assert!(file.write_at(0, b"12345678").is_ok());

        faults.add(Operation::Write, "", When::Nth(1), Fault::Short);
        assert!(crate::disk::disk_is_full(&file.write_at(0, b"abcdefgh").unwrap_err()));
        let mut bytes = [0; 8];
        file.read_at(0, &mut bytes).unwrap();
        assert_eq!(&bytes, b"abcd5678");

        faults.add(Operation::Read, "", When::Nth(1), Fault::BitFlip);
        file.read_at(0, &mut bytes).unwrap();
        assert_eq!(&bytes, b"abcd%678");
    }

    #[test]
    fn same_seed_gives_same_sequence() {
        let draw = |seed| {
            let mut when = When::OneIn { of: 5, seed };
            (0..100).map(|_| when.triggers()).collect::<Vec<bool>>()
        };
        assert_eq!(draw(7), draw(7));
        assert_ne!(draw(7), draw(8));
        assert!((5..40).contains(&draw(7).iter().filter(|triggers| **triggers).count()));
    }
}
