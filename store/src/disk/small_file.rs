//! Reads and replaces small files as a whole.

use std::path::Path;

use super::{Disk, io_error};
use crate::error::StoreError;

/// Returns `None` if there is no such file.
pub(crate) fn read(disk: &dyn Disk, dir: &Path, name: &str) -> Result<Option<Vec<u8>>, StoreError> {
    if !disk.list(dir).map_err(io_error("list", dir))?.iter().any(|found| found == name) {
        return Ok(None);
    }
    let path = dir.join(name);
    let read = || {
        let file = disk.open(&path)?;
        let mut bytes = vec![0; file.length()? as usize];
        file.read_at(0, &mut bytes).map(|()| Some(bytes))
    };
    read().map_err(io_error("read", &path))
}

/// Atomic and durable.
pub(crate) fn write(disk: &dyn Disk, dir: &Path, name: &str, bytes: &[u8]) -> Result<(), StoreError> {
    let path = dir.join(name);
    let temporary = path.with_added_extension("new");
    let write = || {
        let file = disk.create(&temporary, 0)?;
        file.write_at(0, bytes)?;
        file.sync()?;
        disk.rename(&temporary, &path)?;
        disk.sync_dir(dir)
    };
    write().map_err(io_error("write", &path))
}
