//! Commits a transaction's changes as the next revision.

use bytes::Bytes;

use crate::model::{Event, KeyValue};
use crate::mvcc::chain::Chain;
use crate::mvcc::version::Version;
use crate::state::State;
use crate::state::compact::WrittenKey;

impl State {
    /// Applies `events`, which must all have the next revision. With no events, the revision is unchanged.
    pub(crate) fn commit(&mut self, events: &[Event]) {
        let Some(Event { revision, .. }) = events.first() else { return };
        self.revision = *revision;
        let written = events.iter().map(|event| self.write(event)).collect();
        self.changes.insert(*revision, written);
    }

    fn write(&mut self, event: &Event) -> WrittenKey {
        let lease_of = |kv: &Option<KeyValue>| kv.as_ref().map_or(0, |kv| kv.lease);
        self.move_key(&event.key, lease_of(&event.previous), lease_of(&event.current));
        let version = match &event.current {
            Some(kv) => Version::from_key_value(kv),
            None => Version::tombstone(&event.key, event.revision),
        };
        self.push_version(&event.key, version)
    }

    /// Appends the newest version of a key and updates the digest and the counters.
    pub(crate) fn push_version(&mut self, key: &Bytes, version: Version) -> WrittenKey {
        self.digest = self.digest.wrapping_add(version.digest);
        self.bytes += version.bytes(key);
        self.versions += 1;
        let (added_keys, bytes) = version.live_totals(key);
        (self.live, self.live_bytes) = (self.live + added_keys, self.live_bytes + bytes);
        let Some((key, chain)) = self.chains.get_key_value_mut(key) else {
            let written = WrittenKey::new(key.clone(), None, &version);
            self.chains.insert(key.clone(), Chain::new(version));
            return written;
        };
        let previous = chain.latest();
        let (removed_keys, freed) = previous.live_totals(key);
        (self.live, self.live_bytes) = (self.live - removed_keys, self.live_bytes - freed);
        let written = WrittenKey::new(key.clone(), Some(previous), &version);
        chain.push(version);
        written
    }
}
