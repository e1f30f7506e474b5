//! Deprecated aliases that keep renamed and moved exports working.

#[deprecated(note = "use `MAX_CACHED_RESPONSE_BYTES`")]
pub use crate::MAX_CACHED_RESPONSE_BYTES as KEPT_ANSWER_BYTES;
#[deprecated(note = "use `MAX_RESPONSE_BYTES`")]
pub use crate::MAX_RESPONSE_BYTES as MAX_ANSWER_BYTES;
#[deprecated(note = "use `RevisionError`")]
pub use crate::RevisionError as PastError;
#[deprecated(note = "use `SHARED_LEASE_WINDOW_MS`")]
pub use crate::SHARED_LEASE_WINDOW_MS as SPREAD_MS;

impl crate::State {
    #[deprecated(note = "use `has_version`")]
    pub fn holds(&self, key: &[u8], revision: crate::Revision) -> bool {
        self.has_version(key, revision)
    }
}

impl crate::state::State {
    #[deprecated(note = "use `compaction_target_for_size`")]
    pub fn revision_that_fits(&self, max_bytes: u64) -> crate::Revision {
        self.compaction_target_for_size(max_bytes)
    }
}
