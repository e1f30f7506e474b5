//! The audit annotations that admission adds to a request.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

/// Maximum annotations per audit event. Further ones are dropped.
const MAX_ANNOTATIONS: usize = 64;

/// Maximum bytes retained of a client-supplied value, so that one request cannot fill the disk.
pub const MAX_AUDIT_VALUE_BYTES: usize = 4_096;

/// Truncates a text to at most [`MAX_AUDIT_VALUE_BYTES`] bytes.
pub(crate) fn truncated(text: &str) -> &str {
    &text[..text.floor_char_boundary(MAX_AUDIT_VALUE_BYTES)]
}

/// The audit annotations of one request. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Annotations(Arc<Mutex<BTreeMap<String, String>>>);

impl Annotations {
    /// Adds an annotation, unless `key` is already set.
    pub fn add(&self, key: impl Into<String>, text: &str) {
        let mut annotations = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if annotations.len() < MAX_ANNOTATIONS {
            annotations.entry(key.into()).or_insert_with(|| truncated(text).to_owned());
        }
    }

    pub fn all(&self) -> BTreeMap<String, String> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}
