//! A checkpoint backend with fault injection.

use std::io;
use std::path::{Path, PathBuf};

use super::StateBackend;
use crate::disk::faulty::{Faults, Operation};
use crate::disk::io_error;
use crate::error::StoreError;
use crate::state::StateImage;

/// Wraps another backend. Load, save and clear trigger the faults of [`Operation::Open`], [`Operation::Sync`] and
/// [`Operation::Remove`] respectively. A failed operation has no effect.
pub(super) struct FaultyBackend {
    inner: Box<dyn StateBackend>,
    path: PathBuf,
    faults: Faults,
}

impl FaultyBackend {
    pub(super) fn new(inner: Box<dyn StateBackend>, dir: &Path, faults: Faults) -> FaultyBackend {
        FaultyBackend { inner, path: dir.join("state.sled"), faults }
    }

    fn inject(&self, operation: Operation, name: &'static str) -> Result<(), StoreError> {
        let result: io::Result<()> = self.faults.inject(operation, &self.path);
        result.map_err(io_error(name, &self.path))
    }
}

impl StateBackend for FaultyBackend {
    fn load(&mut self) -> Result<Option<StateImage>, StoreError> {
        self.inject(Operation::Open, "open")?;
        self.inner.load()
    }

    fn save(&mut self, before: &StateImage, now: &StateImage) -> Result<(), StoreError> {
        self.inject(Operation::Sync, "write a checkpoint to")?;
        self.inner.save(before, now)
    }

    fn clear(&mut self) -> Result<(), StoreError> {
        self.inject(Operation::Remove, "remove")?;
        self.inner.clear()
    }

    fn disk_size(&self) -> u64 {
        self.inner.disk_size()
    }
}
