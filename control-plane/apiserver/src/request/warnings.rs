//! Warnings that are returned with a response.

use std::sync::{Arc, Mutex, PoisonError};

/// As many as clients display. Further ones are dropped.
const MAX_WARNINGS: usize = 32;

/// The warnings of one request. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Warnings(Arc<Mutex<Vec<String>>>);

impl Warnings {
    /// Adds a warning unless it is a duplicate.
    pub fn add(&self, warning: impl Into<String>) {
        let (mut all, warning) = (self.0.lock().unwrap_or_else(PoisonError::into_inner), warning.into());
        if all.len() < MAX_WARNINGS && !all.contains(&warning) {
            all.push(warning);
        }
    }

    /// Returns all warnings in the order in which they were added.
    pub fn all(&self) -> Vec<String> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}
