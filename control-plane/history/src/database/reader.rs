//! A consistent view of the journal, without the records that are erased.

use std::ops::ControlFlow;

use prost::Message;
use redb::{Database, ReadOnlyTable, ReadableDatabase, ReadableTable};
use xebec_proto::v1::{HistoryGap, JournalChunk, JournalRecord, RevisionRange};

use super::block::Block;
use super::{BLOCKS, HEADER, Header, IndexKey, OBJECTS, TOPICS};
use crate::clock::Disorder;
use crate::coverage::{Coverage, ORIGIN};
use crate::erasure::Erasures;
use crate::error::Result;

pub(crate) struct Reader {
    pub(crate) coverage: Coverage,
    pub(crate) disorder: Disorder,
    clock_ms: Option<i64>,
    /// Includes those that a full disk has kept from being carried out.
    pub(crate) erasures: Erasures,
    blocks: ReadOnlyTable<u64, &'static [u8]>,
    objects: ReadOnlyTable<IndexKey, (bool, bool)>,
    topics: ReadOnlyTable<IndexKey, ()>,
}

/// One side of a record.
#[derive(Clone, Copy)]
pub(crate) struct Version {
    pub(crate) revision: u64,
    pub(crate) exists: bool,
}

/// The records of one object around a revision.
#[derive(Default)]
pub(crate) struct Neighbours {
    /// The result of the last change up to the revision.
    pub(crate) earlier: Option<Version>,
    /// What the first change after the revision replaced.
    pub(crate) later: Option<Version>,
    /// The revision of an erasure, or 0. A restored cluster may not know of it.
    pub(crate) erased: u64,
}

impl Neighbours {
    /// Rows must come in ascending order.
    fn add(&mut self, at: u64, revision: u64, (existed, exists): (bool, bool)) {
        let is_erasure = !existed && !exists;
        if is_erasure {
            self.erased = revision;
        }
        if revision <= at {
            self.earlier = (!is_erasure).then_some(Version { revision, exists });
        } else if self.later.is_none() && !is_erasure {
            self.later = Some(Version { revision, exists: existed });
        }
    }
}

impl Reader {
    /// A response ends once it has this size.
    pub(crate) const PAGE_BYTES: usize = 1 << 20;

    pub(crate) fn new(database: &Database, erasures: Erasures) -> Result<Reader> {
        let transaction = database.begin_read()?;
        let Header { coverage, disorder, clock_ms, .. } = Header::read(&transaction.open_table(HEADER)?)?;
        Ok(Reader {
            coverage,
            disorder,
            clock_ms,
            erasures,
            blocks: transaction.open_table(BLOCKS)?,
            objects: transaction.open_table(OBJECTS)?,
            topics: transaction.open_table(TOPICS)?,
        })
    }

    /// When the journal was last added to.
    pub(crate) fn last_time(&self) -> Result<Option<i64>> {
        Ok(self.clock_ms.or(self.record_at(u64::MAX)?.map(|record| record.time_ms)))
    }

    /// The last revision up to which an object that existed at `known` has certainly not been deleted.
    pub(crate) fn exists_through(&self, key: &[u8], known: u64) -> Result<u64> {
        let mut through = self.coverage.within(known, u64::MAX).next().map_or(known, |part| part.through);
        for row in self.objects.range((key, known + 1)..=(key, u64::MAX))? {
            let (row, sides) = row?;
            match sides.value() {
                (false, false) => return Ok(known),
                (true, true) => {}
                _ => through = through.min(row.value().1 - 1),
            }
        }
        let is_certain = self.coverage.covers_object(key, known, through) && !self.erasures.hides(key, known);
        Ok(if is_certain { through } else { known })
    }

    /// The records of the last block that starts at or before the revision.
    pub(crate) fn block_at(&self, revision: u64) -> Result<Vec<JournalRecord>> {
        let mut records = Block::at(&self.blocks, revision)?.unwrap_or_default().records;
        self.erasures.apply(&mut records);
        Ok(records)
    }

    /// The last record up to the revision.
    pub(crate) fn record_at(&self, revision: u64) -> Result<Option<JournalRecord>> {
        Ok(self.block_at(revision)?.into_iter().rfind(|record| record.revision <= revision))
    }

    /// The revision and time of the first record after the revision.
    pub(crate) fn next_after(&self, revision: u64) -> Result<Option<(u64, i64)>> {
        let mut records = self.block_at(revision)?;
        records.extend(Block::after(&self.blocks, revision)?.unwrap_or_default().records);
        Ok(records.iter().find(|record| record.revision > revision).map(|record| (record.revision, record.time_ms)))
    }

    /// The revision of the last record up to the time, or a revision before all records.
    pub(crate) fn last_until(&self, time_ms: i64) -> Result<u64> {
        let mut found = if time_ms < self.coverage.floor_ms { ORIGIN } else { self.coverage.floor };
        let mut low = self.coverage.floor;
        let mut high = self.coverage.head();
        while low < high {
            let middle = high - (high - low) / 2;
            match self.record_at(middle)? {
                Some(record) if record.time_ms > time_ms => high = record.revision - 1,
                record => {
                    found = record.map_or(found, |record| record.revision);
                    low = middle;
                }
            }
        }
        Ok(found)
    }

    /// The last block with this topic that starts at or before the revision.
    pub(crate) fn last_with_topic(&self, topic: &str, revision: u64) -> Result<Option<u64>> {
        let mut rows = self.topics.range((topic.as_bytes(), 0)..=(topic.as_bytes(), revision))?;
        Ok(rows.next_back().transpose()?.map(|(row, _)| row.value().1))
    }

    /// The object's last record up to the revision.
    pub(crate) fn last_of_object(&self, key: &[u8], revision: u64) -> Result<Option<u64>> {
        Ok(self.objects.range((key, 0)..=(key, revision))?.next_back().transpose()?.map(|(row, _)| row.value().1))
    }

    pub(crate) fn neighbours(&self, key: &[u8], at: u64) -> Result<Neighbours> {
        let mut neighbours = Neighbours::default();
        let from = self.last_of_object(key, at)?.unwrap_or_default();
        for row in self.objects.range((key, from)..=(key, u64::MAX))?.take(2) {
            let (row, sides) = row?;
            neighbours.add(at, row.value().1, sides.value());
        }
        Ok(neighbours)
    }

    /// Visits the objects under the prefix whose keys follow `after`.
    pub(crate) fn each_object(
        &self,
        prefix: &[u8],
        after: &[u8],
        at: u64,
        mut visit: impl FnMut(&[u8], Neighbours) -> Result<ControlFlow<()>>,
    ) -> Result<ControlFlow<()>> {
        let mut current = Vec::new();
        let mut neighbours = Neighbours::default();
        for row in self.objects.range((after, u64::MAX)..)? {
            let (row, sides) = row?;
            let (key, revision) = row.value();
            if !key.starts_with(prefix) {
                break;
            }
            let is_next = key != current;
            if is_next && !current.is_empty() && visit(&current, std::mem::take(&mut neighbours))?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
            if is_next {
                key.clone_into(&mut current);
            }
            neighbours.add(at, revision, sides.value());
        }
        if current.is_empty() { Ok(ControlFlow::Continue(())) } else { visit(&current, neighbours) }
    }

    /// Newest first.
    pub(crate) fn gaps(&self, after: u64, through: u64) -> Result<Vec<HistoryGap>> {
        let dated = |range: RevisionRange| {
            let from_ms = self.record_at(range.after)?.map_or(0, |record| record.time_ms);
            let until_ms = self.next_after(range.through)?.map_or(0, |(_, time_ms)| time_ms);
            Ok(HistoryGap { range: Some(range), from_ms, until_ms })
        };
        self.coverage.gaps(after, through).into_iter().map(dated).collect()
    }

    /// The newest covered part of the range that fits into a response.
    pub(crate) fn chunk(&self, wanted: RevisionRange) -> Result<JournalChunk> {
        let Some(covered) = self.coverage.within(wanted.after, wanted.through).next_back() else {
            return Ok(JournalChunk::default());
        };
        let mut records = Vec::new();
        let mut bytes = 0;
        let mut after = covered.through;
        while after > covered.after && bytes < Self::PAGE_BYTES {
            let mut block = self.block_at(after)?;
            block.retain(|record| covered.after < record.revision && record.revision <= after);
            after = block.first().map_or(covered.after, |first| first.revision - 1);
            bytes += block.iter().map(Message::encoded_len).sum::<usize>();
            records.extend(block.into_iter().rev());
        }
        records.reverse();
        Ok(JournalChunk { range: Some(RevisionRange { after, ..covered }), records })
    }
}
