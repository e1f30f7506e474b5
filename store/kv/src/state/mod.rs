//! The replicated state and its read operations.
//!
//! `apply.rs` dispatches each command to the file for its kind (`txn.rs`, `lease.rs`, `compact.rs`). `history.rs` reads
//! past changes. `restore.rs` and `diff.rs` convert the state for snapshots and checkpoints.

mod advance;
mod apply;
mod commit;
mod compact;
mod diff;
mod hash;
mod history;
mod lease;
mod overlay;
mod restore;
mod session;
mod shared_lease;
mod txn;

use std::sync::Arc;

use bytes::Bytes;
use compact::WrittenKey;
pub use diff::{VersionChange, VersionRef};
use imbl::OrdMap;
pub use lease::Lease;
pub use restore::RestoreError;
use session::Session;
pub use shared_lease::{SHARED_LEASE_WINDOW_MS, SharedLease};

use crate::model::keys::KeyRange;
use crate::model::revision_error::RevisionError;
use crate::model::{KeyValue, Revision};
use crate::mvcc::chain::Chain;
use crate::mvcc::range::Range;

/// The revision of an empty store. Not 0, which clients interpret as "any".
pub(crate) const FIRST_REVISION: Revision = 1;

/// All replicated state. A clone is cheap and is unaffected by later writes.
#[derive(Clone, Debug)]
pub struct State {
    pub(crate) revision: Revision,
    pub(crate) compact_revision: Revision,
    /// The latest leader timestamp. Never decreases.
    pub(crate) time_ms: u64,
    pub(crate) chains: OrdMap<Bytes, Chain>,
    /// The keys written by each revision after the compaction, in key order.
    pub(crate) changes: OrdMap<Revision, Arc<[WrittenKey]>>,
    pub(crate) leases: OrdMap<u64, Lease>,
    pub(crate) sessions: OrdMap<u64, Session>,
    /// The sum of the hashes of all retained versions; see `hash.rs`.
    pub(crate) digest: u64,
    /// The size of the keys and values of all retained versions.
    pub(crate) bytes: u64,
    /// The number of retained versions.
    pub(crate) versions: u64,
    /// The number of existing keys.
    pub(crate) live: u64,
    /// The size of the existing keys and their values.
    pub(crate) live_bytes: u64,
}

impl Default for State {
    fn default() -> State {
        State {
            revision: FIRST_REVISION,
            compact_revision: 0,
            time_ms: 0,
            chains: OrdMap::new(),
            changes: OrdMap::new(),
            leases: OrdMap::new(),
            sessions: OrdMap::new(),
            digest: 0,
            bytes: 0,
            versions: 0,
            live: 0,
            live_bytes: 0,
        }
    }
}

impl State {
    pub fn revision(&self) -> Revision {
        self.revision
    }

    /// Returns the oldest readable revision, or 0 if nothing has been compacted.
    pub fn compact_revision(&self) -> Revision {
        self.compact_revision
    }

    /// Returns the latest leader timestamp, in Unix milliseconds.
    pub fn time_ms(&self) -> u64 {
        self.time_ms
    }

    /// Returns the size of all keys and values, including history.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns the size of the existing keys and their values.
    pub fn live_bytes(&self) -> u64 {
        self.live_bytes
    }

    /// Returns the size of replaced and deleted versions that are still readable.
    pub fn history_bytes(&self) -> u64 {
        self.bytes - self.live_bytes
    }

    /// Reads a key at the current revision.
    pub fn get(&self, key: &[u8]) -> Option<KeyValue> {
        let (key, chain) = self.chains.get_key_value(key)?;
        chain.latest().key_value(key)
    }

    /// Reads a key at `revision`.
    pub fn get_at(&self, key: &[u8], revision: Revision) -> Result<Option<KeyValue>, RevisionError> {
        self.check_readable(revision)?;
        let found = self.chains.get_key_value(key);
        Ok(found.and_then(|(key, chain)| chain.at(revision)?.key_value(key)))
    }

    /// Iterates over the keys in a range, in order.
    pub fn scan(&self, range: &KeyRange) -> Range<'_> {
        Range::new(&self.chains, range.clone(), self.revision)
    }

    /// Like `scan`, at `revision`. For the next page, use [`KeyRange::after`] with the same revision.
    pub fn scan_at(&self, range: &KeyRange, revision: Revision) -> Result<Range<'_>, RevisionError> {
        self.check_readable(revision)?;
        Ok(Range::new(&self.chains, range.clone(), revision))
    }

    /// Iterates over the keys with `prefix` in order, starting after `start_after`.
    pub fn range(&self, prefix: &[u8], start_after: Option<&[u8]>) -> Range<'_> {
        Range::new(&self.chains, prefix_after(prefix, start_after), self.revision)
    }

    /// Like `range`, at `revision`.
    pub fn range_at(
        &self,
        prefix: &[u8],
        start_after: Option<&[u8]>,
        revision: Revision,
    ) -> Result<Range<'_>, RevisionError> {
        self.check_readable(revision)?;
        Ok(Range::new(&self.chains, prefix_after(prefix, start_after), revision))
    }

    /// Counts the keys with `prefix`.
    pub fn count(&self, prefix: &[u8]) -> usize {
        self.range(prefix, None).count()
    }

    /// Whether the version of `key` written at `revision` is retained.
    pub fn has_version(&self, key: &[u8], revision: Revision) -> bool {
        self.chains.get(key).is_some_and(|chain| chain.written_at(revision).is_some())
    }

    /// Returns the number of existing keys.
    pub fn keys(&self) -> u64 {
        self.live
    }

    /// Returns the number of retained versions, including tombstones.
    pub fn versions(&self) -> u64 {
        self.versions
    }

    /// Returns a hash that is equal on all replicas that applied the same commands.
    pub fn hash(&self) -> u64 {
        hash::of_state(self)
    }

    /// Returns a hash of the revision and of all versions of all keys, in constant time. It is the same in every
    /// release, because snapshots are verified with its parts.
    pub fn content_hash(&self) -> u64 {
        crate::digest::fold(&[self.revision, self.digest])
    }

    /// Rejects compacted and future revisions.
    pub(crate) fn check_readable(&self, requested: Revision) -> Result<(), RevisionError> {
        if requested < self.compact_revision {
            return Err(RevisionError::Compacted { requested, oldest: self.compact_revision });
        }
        if requested > self.revision {
            return Err(RevisionError::Future { requested, current: self.revision });
        }
        Ok(())
    }
}

fn prefix_after(prefix: &[u8], start_after: Option<&[u8]>) -> KeyRange {
    let range = KeyRange::prefix(Bytes::copy_from_slice(prefix));
    match start_after {
        Some(key) => range.after(key),
        None => range,
    }
}
