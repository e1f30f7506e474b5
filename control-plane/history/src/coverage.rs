//! The revisions whose changes are all in the journal.

use serde::{Deserialize, Serialize};
use xebec_proto::v1::RevisionRange;

/// The revision of an empty store.
pub(crate) const ORIGIN: u64 = 1;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Coverage {
    /// The newest expired revision. Gaps before it are not filled.
    pub(crate) floor: u64,
    pub(crate) floor_ms: i64,
    /// Ascending pairs of `after` and `through` that do not touch.
    spans: Vec<(u64, u64)>,
}

impl Default for Coverage {
    fn default() -> Self {
        Coverage { floor: ORIGIN, floor_ms: 0, spans: Vec::new() }
    }
}

impl Coverage {
    pub(crate) fn head(&self) -> u64 {
        self.spans.last().map_or(self.floor, |span| span.1)
    }

    pub(crate) fn covers(&self, after: u64, through: u64) -> bool {
        after >= through || self.spans.iter().any(|span| span.0 <= after && through <= span.1)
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
        let spans = self.within(revision, u64::MAX).map(|part| (part.after, part.through)).collect();
        *self = Coverage { floor: revision, floor_ms: time_ms, spans };
    }
}
