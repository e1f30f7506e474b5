//! The events since a revision, from which watches resume.

use std::ops::Bound;

use bytes::Bytes;

use crate::model::keys::KeyRange;
use crate::model::revision_error::RevisionError;
use crate::model::{Event, Revision};
use crate::state::State;

impl State {
    /// Returns all events after `revision`, oldest first, in one batch per revision and without gaps. `revision` must
    /// not be compacted.
    pub fn events_after(&self, revision: Revision) -> Result<impl Iterator<Item = Vec<Event>>, RevisionError> {
        Ok(self.changes_after(revision, KeyRange::all())?.map(|(_, events)| events))
    }

    /// Returns each revision after `revision`, oldest first, with its events in `range`, which may be none.
    pub fn changes_after(
        &self,
        revision: Revision,
        range: KeyRange,
    ) -> Result<impl Iterator<Item = (Revision, Vec<Event>)>, RevisionError> {
        self.check_readable(revision)?;
        let changes = self.changes.range((Bound::Excluded(revision), Bound::Unbounded));
        Ok(changes.map(move |(revision, written)| {
            let keys = written.iter().map(|written| &written.key).filter(|key| range.contains(key));
            (*revision, keys.filter_map(|key| self.event(key, *revision)).collect())
        }))
    }

    fn event(&self, key: &Bytes, revision: Revision) -> Option<Event> {
        let chain = self.chains.get(key)?;
        let current = chain.written_at(revision)?.key_value(key);
        let previous = chain.at(revision - 1).and_then(|version| version.key_value(key));
        Some(Event { key: key.clone(), current, previous, revision })
    }
}
