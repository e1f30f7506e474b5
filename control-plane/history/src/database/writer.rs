//! One transaction on the journal: adds, erases and expires records, together with their index rows.

use redb::{Database, ReadableTable, Table};
use xebec_proto::v1::{JournalChunk, JournalRecord};

use super::block::Block;
use super::shares::{Group, Shares};
use super::{BLOCKS, HEADER, Header, IndexKey, OBJECTS, TOPICS, Topic};
use crate::erasure::Erasures;
use crate::error::Result;

/// The bytes of an index row besides its name.
const ROW_OVERHEAD: usize = 16;
/// At most this many blocks are decoded to learn who fills the journal.
const SAMPLES: u64 = 1024;

pub(crate) struct Writer<'a> {
    pub(crate) header: Header,
    blocks: Table<'a, u64, &'static [u8]>,
    objects: Table<'a, IndexKey, (bool, bool)>,
    topics: Table<'a, IndexKey, ()>,
}

/// Commits the changes of `work`. Every change shows in the header, so an idle journal does not touch the disk.
pub(crate) fn write<T>(database: &Database, work: impl FnOnce(&mut Writer<'_>) -> Result<T>) -> Result<T> {
    let transaction = database.begin_write()?;
    let unchanged = Header::read(&transaction.open_table(HEADER)?)?;
    let mut writer = Writer {
        header: unchanged.clone(),
        blocks: transaction.open_table(BLOCKS)?,
        objects: transaction.open_table(OBJECTS)?,
        topics: transaction.open_table(TOPICS)?,
    };
    let result = work(&mut writer)?;
    let header = writer.header.clone();
    drop(writer);
    if header != unchanged {
        let header = serde_json::to_vec(&header).expect("a header serializes to JSON");
        transaction.open_table(HEADER)?.insert((), header.as_slice())?;
        transaction.commit()?;
    }
    Ok(result)
}

impl Writer<'_> {
    /// Returns false, and adds nothing, unless the chunk lies within a gap or after the newest revision.
    pub(crate) fn add(&mut self, chunk: JournalChunk) -> Result<bool> {
        let range = chunk.range.unwrap_or_default();
        let revisions = chunk.records.iter().map(|record| record.revision);
        let bounded = [range.after].into_iter().chain(revisions).chain([range.through.saturating_add(1)]);
        if !bounded.is_sorted_by(|earlier, later| earlier < later) || !self.header.coverage.add(range) {
            return Ok(false);
        }
        let last = Block::at(&self.blocks, range.after)?;
        self.check_order(last.as_ref(), &chunk)?;
        self.append(last, range.after, chunk.records).map(|()| true)
    }

    /// `last` is the block before the records, which follow the revision `after`.
    fn append(&mut self, last: Option<Block>, after: u64, records: Vec<JournalRecord>) -> Result<()> {
        // A block never spans a gap, so that the gap can be filled with blocks of its own.
        let mut last = last.filter(|block| self.header.coverage.covers(block.id, after));
        let mut records = records.into_iter().peekable();
        while let Some(first) = records.next() {
            let continued = last.take().filter(|block| block.has_room_for(&first));
            let mut block = continued.unwrap_or(Block { id: first.revision, ..Block::default() });
            let indexed = block.records.len();
            self.release(&block);
            block.records.push(first);
            while let Some(record) = records.next_if(|record| block.has_room_for(record)) {
                block.records.push(record);
            }
            self.insert(block, indexed)?;
        }
        Ok(())
    }

    fn check_order(&mut self, previous: Option<&Block>, chunk: &JournalChunk) -> Result<()> {
        let next = Block::after(&self.blocks, chunk.range.unwrap_or_default().through)?.unwrap_or_default();
        let records = previous.and_then(|block| block.records.last()).into_iter().chain(&chunk.records);
        let times = records.chain(next.records.first()).map(|record| record.time_ms);
        times.clone().zip(times.skip(1)).for_each(|(earlier, later)| self.header.disorder.observe(earlier, later));
        Ok(())
    }

    pub(crate) fn exceeds(&self, max_bytes: u64) -> bool {
        self.header.bytes > max_bytes
    }

    /// Drops the oldest records of the largest group, or else of all. It frees a tenth more than needed, because it reads
    /// the whole file, but stops before the copies on write take much room.
    pub(crate) fn make_room(&mut self, max_bytes: u64) -> Result<()> {
        let goal = max_bytes - max_bytes / 10;
        let Some(group) = self.largest_group()? else { return self.expire(goal, i64::MIN) };
        let mut after = 0;
        let mut copied = 0;
        while self.exceeds(goal)
            && copied < max_bytes / 4
            && let Some(mut block) = Block::after(&self.blocks, after)?
        {
            after = block.id;
            if block.records.iter().any(|record| group.contains(record)) {
                self.remove(&block)?;
                group.drop_from(&mut block.records);
                let without = self.header.bytes;
                // On its own, a small rest would keep a whole page.
                self.append(Block::at(&self.blocks, after)?, after, block.records)?;
                copied += self.header.bytes.saturating_sub(without);
            }
        }
        Ok(())
    }

    fn largest_group(&self) -> Result<Option<Group>> {
        let mut shares = Shares::default();
        let mut unsampled = 0;
        for row in self.blocks.iter()? {
            let (id, row) = row?;
            let bytes = row.value().len() as u64;
            unsampled += bytes;
            if unsampled >= self.header.bytes / SAMPLES {
                let block = Block::decode(id.value(), row.value())?;
                shares.add(&block.records, size(&block) * std::mem::take(&mut unsampled) / bytes);
            }
        }
        Ok(shares.first_to_go())
    }

    /// Carries out the erasures that are new to this journal.
    pub(crate) fn erase(&mut self, erasures: &Erasures) -> Result<()> {
        let done = self.header.erased_through;
        for (key, revision) in erasures.0.iter().filter(|(_, revision)| **revision > done) {
            let mut before = *revision;
            while let Some(mut block) = self.last_block_of(key, before)? {
                before = block.id;
                self.remove(&block)?;
                erasures.apply(&mut block.records);
                self.insert(block, 0)?;
            }
            self.header.erased_through = self.header.erased_through.max(*revision);
        }
        Ok(())
    }

    /// Removes the oldest blocks until the rest are within both limits.
    pub(crate) fn expire(&mut self, max_bytes: u64, oldest_ms: i64) -> Result<()> {
        while let Some(block) = Block::after(&self.blocks, 0)?
            && let Some(last) = block.records.last()
            && (self.header.bytes > max_bytes || last.time_ms < oldest_ms)
        {
            self.header.coverage.expire(last.revision, last.time_ms);
            self.remove(&block)?;
        }
        Ok(())
    }

    fn last_block_of(&self, key: &[u8], before: u64) -> Result<Option<Block>> {
        let row = self.objects.range((key, 0)..(key, before))?.next_back().transpose()?;
        row.map_or(Ok(None), |(row, _)| Block::at(&self.blocks, row.value().1))
    }

    /// The first `indexed` records already have their index rows.
    fn insert(&mut self, mut block: Block, indexed: usize) -> Result<()> {
        self.blocks.insert(block.id, block.encode().as_slice())?;
        let new = &block.records[indexed..];
        for record in entries(new) {
            self.objects
                .insert((&*record.key, record.revision), (!record.before.is_empty(), !record.after.is_empty()))?;
        }
        for mark in new.iter().filter(|record| record.key.is_empty() && !record.message.is_empty()) {
            let dropped = self.header.coverage.dropped.entry(mark.message.clone()).or_default();
            dropped.any = dropped.any.max(mark.revision);
            dropped.notable = dropped.notable.max(if mark.routine { 0 } else { mark.revision });
        }
        for topic in Topic::of(new) {
            self.topics.insert((topic.key().as_bytes(), block.id), ())?;
        }
        self.header.bytes += size(&block);
        Ok(())
    }

    fn remove(&mut self, block: &Block) -> Result<()> {
        self.blocks.remove(block.id)?;
        for record in entries(&block.records) {
            self.objects.remove((&*record.key, record.revision))?;
        }
        for topic in Topic::of(&block.records) {
            self.topics.remove((topic.key().as_bytes(), block.id))?;
        }
        self.release(block);
        Ok(())
    }

    fn release(&mut self, block: &Block) {
        if block.stored_bytes > 0 {
            self.header.bytes = self.header.bytes.saturating_sub(size(block));
        }
    }
}

fn entries(records: &[JournalRecord]) -> impl Iterator<Item = &JournalRecord> {
    records.iter().filter(|record| !record.key.is_empty())
}

/// redb allocates in powers of two. Index pages can be half empty, and topics take about as much again as a key.
fn size(block: &Block) -> u64 {
    let index: usize = entries(&block.records).map(|record| record.key.len() + ROW_OVERHEAD).sum();
    ((block.stored_bytes + ROW_OVERHEAD).next_power_of_two() + 3 * index) as u64
}
