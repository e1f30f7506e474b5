//! The limits of the journal.

use std::time::Duration;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct HistoryConfig {
    /// The size limit of the file. 0 turns the history off.
    pub max_bytes: u64,
    pub retention: Duration,
    /// Recording pauses below this much free disk space, well before the store would refuse writes.
    pub(crate) min_free_bytes: u64,
}

impl HistoryConfig {
    /// Holds a few changes of the largest objects.
    pub const MIN_BYTES: u64 = 32 << 20;

    pub fn is_on(&self) -> bool {
        self.max_bytes > 0
    }
}

impl Default for HistoryConfig {
    fn default() -> Self {
        let min_free_bytes = 4 * xebec_store::Tuning::default().space_reserve;
        HistoryConfig { max_bytes: 1 << 30, retention: Duration::from_hours(30 * 24), min_free_bytes }
    }
}
