//! An in-memory checkpoint, for members with an in-memory disk.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::StateBackend;
use crate::error::StoreError;
use crate::state::StateImage;

/// Number of images retained: the newest and the one before it.
const RETAINED_IMAGES: usize = 2;

/// Outlives its member, like a database on disk. Clones share the same contents.
#[derive(Clone, Default)]
pub struct MemoryCheckpoint(Arc<Mutex<VecDeque<StateImage>>>);

impl MemoryCheckpoint {
    /// Simulates a power cut that loses the newest `lost` checkpoints. Losing two leaves none.
    pub fn power_cut(&self, lost: usize) {
        let mut images = self.images();
        let remaining = images.len().saturating_sub(lost);
        images.truncate(remaining);
    }

    fn images(&self) -> MutexGuard<'_, VecDeque<StateImage>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl StateBackend for MemoryCheckpoint {
    fn load(&mut self) -> Result<Option<StateImage>, StoreError> {
        Ok(self.images().back().cloned())
    }

    fn save(&mut self, _before: &StateImage, now: &StateImage) -> Result<(), StoreError> {
        let mut images = self.images();
        images.push_back(now.clone());
        while images.len() > RETAINED_IMAGES {
            images.pop_front();
        }
        Ok(())
    }

    fn clear(&mut self) -> Result<(), StoreError> {
        self.images().clear();
        Ok(())
    }

    fn disk_size(&self) -> u64 {
        0
    }
}
