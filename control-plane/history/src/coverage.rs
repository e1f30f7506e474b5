//! The revisions whose changes are all in the journal.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use xebec_proto::v1::RevisionRange;

/// The revision of an empty store.
pub(crate) const ORIGIN: u64 = 1;
/// A restore leaves at least this many revisions unused: one for each microsecond since the previous one.
const RESTORE_GAP: u64 = 1_000_000;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Coverage {
    /// The newest expired revision. Gaps before it are not filled.
    pub(crate) floor: u64,
    pub(crate) floor_ms: i64,
    /// Ascending pairs of `after` and `through` that do not touch.
    spans: Vec<(u64, u64)>,
    /// A revision that the snapshot of the last restore contains. What followed it may have been discarded.
    #[serde(default)]
    pub(crate) restored_from: Option<u64>,
    /// By the key prefix of a kind in a namespace.
    #[serde(default)]
    pub(crate) dropped: BTreeMap<String, Dropped>,
}

/// The newest revisions whose records were dropped for lack of space.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Dropped {
    pub(crate) any: u64,
    pub(crate) notable: u64,
}

/// Returns the key without the object's name.
pub(crate) fn prefix_of(key: &[u8]) -> &str {
    str::from_utf8(key).unwrap_or_default().trim_end_matches(|letter| letter != '/')
}

impl Default for Coverage {
    fn default() -> Self {
        Coverage { floor: ORIGIN, floor_ms: 0, spans: Vec::new(), restored_from: None, dropped: BTreeMap::new() }
    }
}

impl Coverage {
    pub(crate) fn head(&self) -> u64 {
        self.spans.last().map_or(self.floor, |span| span.1)
    }

    pub(crate) fn covers(&self, after: u64, through: u64) -> bool {
        after >= through || self.spans.iter().any(|span| span.0 <= after && through <= span.1)
    }

    /// Like `covers`, and no record of this object can have been dropped.
    pub(crate) fn covers_object(&self, key: &[u8], after: u64, through: u64) -> bool {
        let is_whole = self.dropped.get(prefix_of(key)).is_none_or(|dropped| dropped.any <= after);
        after >= through || (is_whole && self.covers(after, through))
    }

    /// The end of the last gap in a range that may be a restore.
    pub(crate) fn last_restore(&self, after: u64, through: u64) -> Option<u64> {
        self.gaps(after, through).iter().find(|gap| gap.through - gap.after >= RESTORE_GAP).map(|gap| gap.through)
    }

    /// Whether a version that was `written`, and still there at `until`, was also there `at` a revision in between. A
    /// restore brings back versions that had been replaced.
    pub(crate) fn proves_unchanged(&self, key: &[u8], written: u64, at: u64, until: u64) -> bool {
        let is_near_snapshot = |kept: u64| {
            self.last_restore(until, self.head()).is_none()
                && self.last_restore(at, kept).is_none()
                && self.covers_object(key, kept, at)
        };
        self.last_restore(at, until).is_none()
            || self.covers_object(key, written, at)
            || self.restored_from.is_some_and(is_near_snapshot)
    }

    /// The covered parts of a range, oldest first.
    pub(crate) fn within(&self, after: u64, through: u64) -> impl DoubleEndedIterator<Item = RevisionRange> {
        let parts =
            self.spans.iter().map(move |span| RevisionRange { after: span.0.max(after), through: span.1.min(through) });
        parts.filter(|part| part.after < part.through)
    }

    /// The uncovered parts of a range, newest first.
    pub(crate) fn gaps(&self, after: u64, mut through: u64) -> Vec<RevisionRange> {
        let mut gaps = Vec::new();
        for part in self.within(after, through).rev() {
            gaps.push(RevisionRange { after: part.through, through });
            through = part.after;
        }
        gaps.push(RevisionRange { after, through });
        gaps.retain(|gap| gap.after < gap.through);
        gaps
    }

    /// Returns false, and changes nothing, unless the range lies within a gap that may be filled.
    pub(crate) fn add(&mut self, range: RevisionRange) -> bool {
        if range.after < self.floor || self.gaps(range.after, range.through) != [range] {
            return false;
        }
        self.spans.push((range.after, range.through));
        self.spans.sort_unstable();
        self.spans.dedup_by(|next, kept| {
            let touches = kept.1 == next.0;
            if touches {
                kept.1 = next.1;
            }
            touches
        });
        true
    }

    pub(crate) fn expire(&mut self, revision: u64, time_ms: i64) {
        self.spans = self.within(revision, u64::MAX).map(|part| (part.after, part.through)).collect();
        self.dropped.retain(|_, dropped| dropped.any > revision);
        self.floor = revision;
        self.floor_ms = time_ms;
    }
}
