//! Erasures are replicated, as one small store key for each object. They so reach masters that are down, and no copy
//! from another journal brings the entries back. The key's revision is the moment of the erasure.

use bytes::Bytes;
use xebec_kv::{Op, State};
use xebec_proto::v1::{HistoryAction, JournalRecord};

const PREFIX: &[u8] = b"/history/erased";

pub(crate) fn put(key: &[u8]) -> Op {
    Op::Put { key: [PREFIX, key].concat().into(), value: Bytes::new(), lease: 0 }
}

/// The object that a store key marks as erased.
pub(crate) fn object_of(marker: &Bytes) -> Option<Bytes> {
    marker.starts_with(PREFIX).then(|| marker.slice(PREFIX.len()..))
}

/// The revision of the last erasure of each object.
#[derive(Default)]
pub(crate) struct Erasures(pub(crate) std::collections::BTreeMap<Bytes, u64>);

impl Erasures {
    pub(crate) fn of(state: &State) -> Erasures {
        let markers = state.range(PREFIX, None);
        Erasures(markers.filter_map(|marker| Some((object_of(&marker.key)?, marker.mod_revision))).collect())
    }

    pub(crate) fn hides(&self, key: &[u8], revision: u64) -> bool {
        self.0.get(key).is_some_and(|erased| revision < *erased)
    }

    /// Reduces erased records to their revision and time. The records of erasures stay.
    pub(crate) fn apply(&self, records: &mut [JournalRecord]) {
        for record in records {
            if self.hides(&record.key, record.revision) && record.action() != HistoryAction::Erased {
                *record =
                    JournalRecord { revision: record.revision, time_ms: record.time_ms, ..JournalRecord::default() };
            }
        }
    }
}
