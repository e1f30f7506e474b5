//! An in-memory disk that can simulate a power cut, which loses some or all unsynced data.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::{DirLock, Disk, DiskFile};

/// Disks write whole sectors, so a power cut tears writes only at sector boundaries.
const SECTOR: usize = 512;

/// An in-memory disk. Clones share the same contents.
#[derive(Clone, Default)]
pub struct MemoryDisk {
    tree: Arc<Mutex<Tree>>,
}

#[derive(Default)]
struct Tree {
    /// The directory entries that are currently visible.
    current: BTreeMap<PathBuf, MemoryFile>,
    /// The directory entries that survive a power cut.
    durable: BTreeMap<PathBuf, MemoryFile>,
}

#[derive(Clone, Default)]
struct MemoryFile {
    contents: Arc<Mutex<Contents>>,
}

#[derive(Default)]
struct Contents {
    current: Vec<u8>,
    durable: Vec<u8>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn missing() -> io::Error {
    io::Error::from(io::ErrorKind::NotFound)
}

impl MemoryDisk {
    /// Returns the disk as it is after a power cut. Each unsynced sector survives if `keep` returns true, since a real
    /// cache may have written any of them. Files opened on the old disk do not affect the new one.
    pub fn after_power_cut(&self, mut keep: impl FnMut() -> bool) -> MemoryDisk {
        let tree = lock(&self.tree);
        let survivors: BTreeMap<PathBuf, MemoryFile> =
            tree.durable.iter().map(|(path, file)| (path.clone(), file.after_power_cut(&mut keep))).collect();
        let copy = |(path, file): (&PathBuf, &MemoryFile)| (path.clone(), file.clone());
        let durable = survivors.iter().map(copy).collect();
        MemoryDisk { tree: Arc::new(Mutex::new(Tree { current: survivors, durable })) }
    }

    /// Corrupts a byte of a file, bypassing the disk interface.
    pub fn damage(&self, path: &Path, offset: usize, change: impl FnOnce(&mut u8)) {
        let file = lock(&self.tree).current.get(path).cloned().expect("the file to damage exists");
        let mut contents = lock(&file.contents);
        change(&mut contents.current[offset]);
        contents.durable = contents.current.clone();
    }

    /// Truncates a file, bypassing the disk interface.
    pub fn truncate(&self, path: &Path, length: usize) {
        let file = lock(&self.tree).current.get(path).cloned().expect("the file to truncate exists");
        let mut contents = lock(&file.contents);
        contents.current.truncate(length);
        contents.durable = contents.current.clone();
    }

    /// Returns the paths of all files.
    pub fn paths(&self) -> Vec<PathBuf> {
        lock(&self.tree).current.keys().cloned().collect()
    }
}

impl MemoryFile {
    fn after_power_cut(&self, keep: &mut impl FnMut() -> bool) -> MemoryFile {
        let contents = lock(&self.contents);
        let mut surviving = contents.durable.clone();
        surviving.resize(contents.current.len().max(surviving.len()), 0);
        for (start, sector) in contents.current.chunks(SECTOR).enumerate().map(|(n, sector)| (n * SECTOR, sector)) {
            if surviving[start..start + sector.len()] != *sector && keep() {
                surviving[start..start + sector.len()].copy_from_slice(sector);
            }
        }
        let contents = Contents { current: surviving.clone(), durable: surviving };
        MemoryFile { contents: Arc::new(Mutex::new(contents)) }
    }
}

impl Disk for MemoryDisk {
    fn create_dir(&self, _path: &Path) -> io::Result<()> {
        Ok(())
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let tree = lock(&self.tree);
        let inside = tree.current.keys().filter(|path| path.parent() == Some(dir));
        Ok(inside.filter_map(|path| Some(path.file_name()?.to_str()?.to_owned())).collect())
    }

    fn create(&self, path: &Path, zeros: u64) -> io::Result<Arc<dyn DiskFile>> {
        let file = MemoryFile::default();
        lock(&file.contents).current = vec![0; zeros as usize];
        lock(&self.tree).current.insert(path.to_owned(), file.clone());
        Ok(Arc::new(file))
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        let file = lock(&self.tree).current.get(path).cloned().ok_or_else(missing)?;
        Ok(Arc::new(file))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut tree = lock(&self.tree);
        let file = tree.current.remove(from).ok_or_else(missing)?;
        tree.current.insert(to.to_owned(), file);
        Ok(())
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        lock(&self.tree).current.remove(path).map(drop).ok_or_else(missing)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        let mut tree = lock(&self.tree);
        tree.durable.retain(|path, _| path.parent() != Some(dir));
        let inside: Vec<_> = tree.current.iter().filter(|(path, _)| path.parent() == Some(dir)).collect();
        let copied: Vec<_> = inside.into_iter().map(|(path, file)| (path.clone(), file.clone())).collect();
        tree.durable.extend(copied);
        Ok(())
    }

    /// Always succeeds: no other process can access this disk.
    fn lock(&self, _path: &Path) -> io::Result<DirLock> {
        Ok(Box::new(()))
    }

    /// Unlimited.
    fn free(&self, _dir: &Path) -> io::Result<u64> {
        Ok(u64::MAX)
    }
}

impl DiskFile for MemoryFile {
    fn write_at(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        let mut contents = lock(&self.contents);
        let end = offset as usize + data.len();
        if contents.current.len() < end {
            contents.current.resize(end, 0);
        }
        contents.current[offset as usize..end].copy_from_slice(data);
        Ok(())
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        let contents = lock(&self.contents);
        let wanted = offset as usize..offset as usize + buffer.len();
        let found = contents.current.get(wanted).ok_or(io::ErrorKind::UnexpectedEof)?;
        buffer.copy_from_slice(found);
        Ok(())
    }

    fn length(&self) -> io::Result<u64> {
        Ok(lock(&self.contents).current.len() as u64)
    }

    fn sync(&self) -> io::Result<()> {
        let mut contents = lock(&self.contents);
        contents.durable = contents.current.clone();
        Ok(())
    }
}
