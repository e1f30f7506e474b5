//! In-memory index of the log: which entries exist, and where each can be read.
//!
//! The newest entries are cached up to a byte limit; older ones are read from their segment. Appended entries are
//! visible immediately, before they are durable, so that replication can proceed in parallel with the disk write.

use std::collections::VecDeque;

use bytes::Bytes;

use super::entry::{EntryId, LogEntry, SavedVote};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RecordLocation {
    pub(super) segment: u64,
    pub(super) offset: u64,
    /// Length of the record's payload.
    pub(super) length: u32,
}

/// There is one slot per retained entry, cached or not, so keep this struct small.
#[derive(Debug)]
struct Slot {
    id: EntryId,
    /// The entry's body.
    cached: Option<Bytes>,
    location: Option<RecordLocation>,
}

/// A cached entry, or its location on disk.
#[derive(Debug)]
pub(super) enum Lookup {
    Cached(LogEntry),
    OnDisk(RecordLocation),
}

#[derive(Debug, Default)]
pub(super) struct View {
    pub(super) vote: Option<SavedVote>,
    pub(super) committed: Option<EntryId>,
    /// The value of `committed` that was last handed to the writer to be recorded.
    recorded_commit: Option<EntryId>,
    pub(super) purged: Option<EntryId>,
    slots: VecDeque<Slot>,
    cached_bytes: usize,
    /// Slots before this one are not cached.
    cached_from: usize,
    cache_limit: usize,
}

impl View {
    pub(super) fn new(cache_limit: usize) -> View {
        View { cache_limit, ..View::default() }
    }

    /// Returns the index of the first retained entry, or of the next entry if there are none.
    pub(super) fn first_index(&self) -> u64 {
        match (self.slots.front(), self.purged) {
            (Some(slot), _) => slot.id.index,
            (None, Some(purged)) => purged.index + 1,
            (None, None) => 0,
        }
    }

    /// Returns the ID of the newest entry, or of the last purged entry if there are none.
    pub(super) fn last(&self) -> Option<EntryId> {
        self.slots.back().map(|slot| slot.id).or(self.purged)
    }

    pub(super) fn id_at(&self, index: u64) -> Option<EntryId> {
        self.position(index).map(|at| self.slots[at].id).or(self.purged.filter(|purged| purged.index == index))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.slots.is_empty()
    }

    /// Whether appending an entry with this index would leave no gap.
    pub(super) fn is_next_index(&self, index: u64) -> bool {
        self.slots.is_empty() && self.purged.is_none() || self.last().is_some_and(|last| last.index + 1 == index)
    }

    /// Whether the current commit index has been recorded in the log.
    pub(super) fn is_commit_recorded(&self) -> bool {
        self.recorded_commit == self.committed
    }

    /// Returns the commit index for the caller to record, or `None` if it is already recorded.
    pub(super) fn take_unrecorded_commit(&mut self) -> Option<EntryId> {
        let unrecorded = self.committed.filter(|_| !self.is_commit_recorded());
        self.recorded_commit = self.committed;
        unrecorded
    }

    pub(super) fn push(&mut self, entry: LogEntry, location: Option<RecordLocation>) {
        self.cached_bytes += entry.body.len();
        self.slots.push_back(Slot { id: entry.id, cached: Some(entry.body), location });
        self.evict();
    }

    /// Records where an entry was written, unless another entry has since replaced it at that index.
    pub(super) fn set_location(&mut self, id: EntryId, location: RecordLocation) {
        let Some(slot) = self.position(id.index).and_then(|at| self.slots.get_mut(at)) else { return };
        if slot.id == id {
            slot.location = Some(location);
        }
    }

    /// Drops the entries at `index` and after.
    pub(super) fn truncate(&mut self, index: u64) {
        while self.slots.back().is_some_and(|slot| slot.id.index >= index) {
            let dropped = self.slots.pop_back();
            self.uncache(dropped.as_ref());
        }
        self.cached_from = self.cached_from.min(self.slots.len());
    }

    /// Drops the entries up to and including `id`.
    pub(super) fn purge(&mut self, id: EntryId) {
        self.purged = self.purged.max(Some(id));
        while self.slots.front().is_some_and(|slot| slot.id.index <= id.index) {
            let dropped = self.slots.pop_front();
            self.uncache(dropped.as_ref());
            self.cached_from = self.cached_from.saturating_sub(1);
        }
    }

    /// Returns the existing entries in `start..end`, stopping after the entry that reaches `max_bytes`.
    pub(super) fn lookup(&self, start: u64, end: u64, max_bytes: usize) -> Vec<Lookup> {
        let from = self.position(start.max(self.first_index())).unwrap_or(self.slots.len());
        let mut bytes = 0;
        let wanted = self.slots.iter().skip(from).take_while(|slot| slot.id.index < end);
        let fits = wanted.take_while(|slot| {
            let fits = bytes < max_bytes;
            bytes += slot.size();
            fits
        });
        fits.filter_map(Slot::lookup).collect()
    }

    /// Returns the total size in bytes of the entries after `index`.
    pub(super) fn bytes_after(&self, index: u64) -> u64 {
        let newer = self.slots.iter().rev().take_while(|slot| slot.id.index > index);
        newer.map(|slot| slot.size() as u64).sum()
    }

    fn position(&self, index: u64) -> Option<usize> {
        let first = self.slots.front()?.id.index;
        let at = usize::try_from(index.checked_sub(first)?).ok()?;
        (at < self.slots.len()).then_some(at)
    }

    fn uncache(&mut self, slot: Option<&Slot>) {
        let cached = slot.and_then(|slot| slot.cached.as_ref()).map_or(0, Bytes::len);
        self.cached_bytes -= cached;
    }

    /// Evicts the oldest cached entries until the cache is within its limit. Entries that are not yet on disk stay
    /// cached.
    fn evict(&mut self) {
        while self.cached_bytes > self.cache_limit {
            let Some(slot) = self.slots.get_mut(self.cached_from) else { return };
            if slot.location.is_none() {
                return;
            }
            self.cached_bytes -= slot.cached.take().map_or(0, |body| body.len());
            self.cached_from += 1;
        }
    }
}

impl Slot {
    fn size(&self) -> usize {
        match (&self.cached, self.location) {
            (Some(body), _) => body.len(),
            (None, Some(location)) => location.length as usize,
            (None, None) => 0,
        }
    }

    fn lookup(&self) -> Option<Lookup> {
        match (&self.cached, self.location) {
            (Some(body), _) => Some(Lookup::Cached(LogEntry { id: self.id, body: body.clone() })),
            (None, location) => location.map(Lookup::OnDisk),
        }
    }
}
