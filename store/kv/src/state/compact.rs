//! Incremental compaction, at a cost proportional to what is discarded.
//!
//! `changes` records which keys each revision wrote and which versions that superseded. Compaction discards them one
//! revision at a time.
//!
//! One command does a bounded amount of work, because all other commands wait for it. The revision reached is the same
//! on all replicas and is returned in the outcome; the caller proposes again to continue.

use bytes::Bytes;

use crate::model::rejection::Rejection;
use crate::model::{Outcome, Revision};
use crate::mvcc::version::Version;
use crate::state::State;

/// Discarding this many bytes costs as much budget as one key.
const BYTES_PER_COST_UNIT: u64 = 16 << 10;

/// A key written by a revision, and what is discarded when that revision is compacted. Computed at write time, so that
/// compaction does not have to search the key's history.
#[derive(Clone, Debug)]
pub(crate) struct WrittenKey {
    pub(crate) key: Bytes,
    /// The replaced value and, for a deletion, the tombstone itself.
    superseded: VersionTotals,
}

/// The contribution of some versions to the state's digest and counters.
#[derive(Clone, Copy, Debug, Default)]
struct VersionTotals {
    versions: u32,
    digest: u64,
    bytes: u64,
}

impl VersionTotals {
    fn with(self, key: &Bytes, version: &Version) -> VersionTotals {
        let VersionTotals { versions, digest, bytes } = self;
        let digest = digest.wrapping_add(version.digest);
        VersionTotals { versions: versions + 1, digest, bytes: bytes + version.bytes(key) }
    }
}

impl WrittenKey {
    pub(crate) fn new(key: Bytes, previous: Option<&Version>, version: &Version) -> WrittenKey {
        let replaced = previous.filter(|previous| previous.value.is_some());
        let tombstone = Some(version).filter(|version| version.value.is_none());
        let superseded = replaced.into_iter().chain(tombstone);
        let superseded = superseded.fold(VersionTotals::default(), |totals, version| totals.with(&key, version));
        WrittenKey { key, superseded }
    }
}

impl State {
    /// Compacts to `requested` or until the budget is spent, but by at least one revision.
    pub(crate) fn compact(&mut self, requested: Revision, budget: u64) -> Outcome {
        if requested <= self.compact_revision || requested > self.revision {
            let (oldest, current) = (self.compact_revision, self.revision);
            return Outcome::Rejected(Rejection::CompactOutOfRange { requested, oldest, current });
        }
        let mut spent = 0;
        while let Some(change) = self.oldest_change().filter(|change| *change <= requested) {
            if spent >= budget {
                return Outcome::Compacted { oldest: self.compact_revision };
            }
            spent += self.compact_change(change);
        }
        self.compact_revision = requested;
        Outcome::Compacted { oldest: requested }
    }

    /// Returns the revision to compact to so that history takes at most `max_bytes` bytes. Scans only the revisions
    /// that would be compacted.
    pub fn compaction_target_for_size(&self, max_bytes: u64) -> Revision {
        let mut excess = self.history_bytes().saturating_sub(max_bytes);
        let mut changes = self.changes.iter();
        let mut reached = self.compact_revision;
        while excess > 0 {
            let Some((revision, written)) = changes.next() else { return self.revision };
            let superseded = written.iter().map(|written| written.superseded.bytes).sum();
            (excess, reached) = (excess.saturating_sub(superseded), *revision);
        }
        reached
    }

    fn oldest_change(&self) -> Option<Revision> {
        self.changes.get_min().map(|(revision, _)| *revision)
    }

    /// Compacts one revision that wrote keys, and returns the cost.
    fn compact_change(&mut self, revision: Revision) -> u64 {
        self.compact_revision = revision;
        let written = self.changes.remove(&revision).unwrap_or_default();
        written.iter().map(|written| 1 + self.discard_superseded(revision, written) / BYTES_PER_COST_UNIT).sum()
    }

    /// Discards the versions that a write superseded, and returns the bytes freed.
    fn discard_superseded(&mut self, revision: Revision, written: &WrittenKey) -> u64 {
        if written.superseded.versions == 0 {
            return 0;
        }
        let Some(chain) = self.chains.get_mut(&written.key) else { return 0 };
        if chain.latest().mod_revision == revision && chain.latest().value.is_none() {
            self.chains.remove(&written.key);
        } else {
            chain.discard_oldest(written.superseded.versions);
        }
        self.subtract_totals(written.superseded)
    }

    fn subtract_totals(&mut self, VersionTotals { versions, digest, bytes }: VersionTotals) -> u64 {
        self.digest = self.digest.wrapping_sub(digest);
        self.bytes -= bytes;
        self.versions -= u64::from(versions);
        bytes
    }

    /// Discards all versions of a key that are no longer readable, whichever revision wrote them.
    pub(crate) fn trim(&mut self, key: &Bytes) {
        let Some(mut chain) = self.chains.get(key).cloned() else { return };
        let oldest = self.compact_revision;
        let on_discard = |version: &Version| {
            self.subtract_totals(VersionTotals::default().with(key, version));
        };
        if chain.compact(oldest, on_discard) {
            self.chains.insert(key.clone(), chain);
        } else {
            self.chains.remove(key);
        }
    }
}
