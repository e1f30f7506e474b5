//! The log writer thread, which implements group commit.
//!
//! It takes all queued requests, writes them together, syncs once, and then runs their callbacks. The next batch
//! accumulates while the disk is busy. Nothing else writes to the segments.

use std::io;
use std::sync::Arc;

use tokio::sync::{mpsc, oneshot};

use super::end_mark::{EndMark, LogEnd};
use super::entry::{EntryId, LogEntry, SavedVote};
use super::record::{self, RecordKind};
use super::segment_pool::SegmentPool;
use super::view::RecordLocation;
use super::{Segment, Shared, WalOptions};
use crate::disk::{Disk, DiskFile, die, io_error};
use crate::error::StoreError;

/// Format version, stored in each segment header.
pub(super) const FORMAT_VERSION: u8 = 1;
/// Size in bytes of a segment header's payload: the format version and the file size, which is used to detect a
/// truncated file.
pub(super) const HEADER_PAYLOAD_BYTES: usize = 9;
/// A batch accepts no more requests once it reaches this size, which bounds how long a request waits.
const BATCH_BYTES: usize = 4 << 20;

/// A record that has not been written yet.
pub(super) enum PendingRecord {
    Entry(LogEntry),
    Vote(SavedVote),
    Committed(EntryId),
    Truncate(u64),
    Purged(EntryId),
}

/// Callback that runs once the records are durable.
pub(super) type DurableCallback = Box<dyn FnOnce() + Send>;

pub(super) enum Request {
    Write { records: Vec<PendingRecord>, done: DurableCallback },
    Close(oneshot::Sender<()>),
}

/// The active segment and the write position in it.
pub(super) struct Tail {
    pub(super) segment: u64,
    pub(super) file: Arc<dyn DiskFile>,
    pub(super) capacity: u64,
    pub(super) position: u64,
    /// Offset up to which the file is synced.
    pub(super) durable: u64,
}

pub(super) struct Writer {
    disk: Arc<dyn Disk>,
    shared: Arc<Shared>,
    segment_pool: SegmentPool,
    tail: Tail,
    mark: EndMark,
}

impl Writer {
    /// Starts the writer thread. Opens a new segment if there is no tail to continue from.
    pub(super) fn start(
        disk: Arc<dyn Disk>,
        shared: Arc<Shared>,
        options: WalOptions,
        (next, tail): (u64, Option<Tail>),
        mark: EndMark,
        requests: mpsc::Receiver<Request>,
    ) -> Result<(), StoreError> {
        let dir = shared.dir.clone();
        let is_fresh = tail.is_none() && shared.segments().is_empty();
        let segment_pool =
            SegmentPool::open(disk.clone(), &dir, options.segment_bytes, shared.out_of_space.clone(), is_fresh);
        let segment_pool = segment_pool.map_err(io_error("prepare log segments in", &dir))?;
        let tail = match tail {
            Some(tail) => tail,
            None => {
                open_new_segment(&segment_pool, &shared, next, 0).map_err(io_error("create a log segment in", &dir))?
            }
        };
        let writer = Writer { disk, shared, segment_pool, tail, mark };
        writer.mark_end();
        writer.mark.sync();
        let workers = writer.disk.workers();
        workers.start("xebec-wal", writer.run(requests)).map_err(io_error("start the writer of", &dir))
    }

    async fn run(mut self, mut requests: mpsc::Receiver<Request>) {
        while let Some(first) = requests.recv().await {
            let (batch, closing) = collect_batch(first, &mut requests);
            match closing {
                Some(closed) => return self.close(batch, closed).await,
                None => self.write(batch).await,
            }
        }
    }

    async fn close(mut self, batch: Batch, closed: oneshot::Sender<()>) {
        self.write(batch).await;
        self.mark.sync();
        drop(self);
        if closed.send(()).is_err() {
            tracing::debug!("log closed after the caller stopped waiting");
        }
    }

    async fn write(&mut self, batch: Batch) {
        if let Err(error) = self.try_write(batch).await {
            die(&*self.disk, "write the log", &self.shared.dir, &error);
        }
    }

    async fn try_write(&mut self, mut batch: Batch) -> io::Result<()> {
        let committed = self.shared.view().take_unrecorded_commit();
        batch.add(committed.map(PendingRecord::Committed));
        let needed_bytes = (batch.bytes + record::size_on_disk(0)) as u64;
        if self.tail.position + needed_bytes > self.tail.capacity {
            self.roll(needed_bytes)?;
        }
        let (buffer, locations) = self.encode(&batch);
        self.tail.file.write_at(self.tail.position, &buffer)?;
        self.tail.position += buffer.len() as u64;
        self.shared.add_written(buffer.len() as u64);
        self.simulate_sync_latency().await;
        self.tail.file.sync()?;
        self.tail.durable = self.tail.position;
        self.mark_end();
        self.publish(&locations);
        if let Some(purged) = batch.purged() {
            self.retire_purged(purged);
        }
        batch.done.into_iter().for_each(|done| done());
        Ok(())
    }

    /// Simulates sync latency. A real disk has none here, because it blocks in the sync call.
    async fn simulate_sync_latency(&self) {
        let latency = self.disk.sync_takes();
        if !latency.is_zero() {
            tokio::time::sleep(latency).await;
        }
    }

    fn encode(&self, batch: &Batch) -> (Vec<u8>, Vec<(EntryId, RecordLocation)>) {
        let mut buffer = Vec::with_capacity(batch.bytes);
        let mut locations = Vec::with_capacity(batch.records.len());
        let (segment, durable) = (self.tail.segment, self.tail.durable as u32);
        for pending in &batch.records {
            let offset = self.tail.position + buffer.len() as u64;
            pending.write(&mut buffer, segment, durable);
            if let PendingRecord::Entry(entry) = pending {
                locations.push((entry.id, RecordLocation { segment, offset, length: entry.length() as u32 }));
            }
        }
        (buffer, locations)
    }

    fn publish(&self, locations: &[(EntryId, RecordLocation)]) {
        let highest = locations.iter().map(|(id, _)| id.index).max();
        if let Some(segment) = self.shared.segments().get_mut(&self.tail.segment) {
            segment.highest_index = segment.highest_index.max(highest);
        }
        let mut view = self.shared.view();
        locations.iter().for_each(|(id, location)| view.set_location(*id, *location));
    }

    /// Closes the segment and opens the next.
    fn roll(&mut self, needed_bytes: u64) -> io::Result<()> {
        let mut end = Vec::new();
        record::write(&mut end, self.tail.segment, self.tail.durable as u32, RecordKind::End, 0, &[]);
        self.tail.file.write_at(self.tail.position, &end)?;
        self.tail.file.sync()?;
        self.tail = open_new_segment(&self.segment_pool, &self.shared, self.tail.segment + 1, needed_bytes)?;
        self.mark_end();
        self.mark.sync();
        Ok(())
    }

    fn mark_end(&self) {
        self.mark.write(LogEnd { segment: self.tail.segment, offset: self.tail.durable });
    }

    /// Retires the oldest segments that contain only entries whose purge is durable.
    fn retire_purged(&self, purged: EntryId) {
        let mut segments = self.shared.segments();
        while let Some(oldest) = segments.first_entry() {
            let needed = oldest.get().highest_index.is_some_and(|highest| highest > purged.index);
            if needed || *oldest.key() == self.tail.segment {
                return;
            }
            let (number, _) = oldest.remove_entry();
            self.segment_pool.retire(number);
        }
    }
}

/// Collects queued requests until the batch is full or a close request is found.
fn collect_batch(first: Request, requests: &mut mpsc::Receiver<Request>) -> (Batch, Option<oneshot::Sender<()>>) {
    let mut batch = Batch::default();
    let mut closing = batch.add_request(first);
    while closing.is_none() && batch.bytes < BATCH_BYTES {
        let Ok(next) = requests.try_recv() else { break };
        closing = batch.add_request(next);
    }
    (batch, closing)
}

/// Opens a new segment. Its header repeats the state that must outlive earlier segments, and is synced before any of
/// them can be removed.
fn open_new_segment(segment_pool: &SegmentPool, shared: &Shared, number: u64, needed_bytes: u64) -> io::Result<Tail> {
    let repeated = {
        let view = shared.view();
        [
            view.vote.map(PendingRecord::Vote),
            view.purged.map(PendingRecord::Purged),
            view.committed.map(PendingRecord::Committed),
        ]
    };
    let header_bytes: usize = record::size_on_disk(HEADER_PAYLOAD_BYTES)
        + repeated.iter().flatten().map(PendingRecord::size_on_disk).sum::<usize>();
    let file = segment_pool.take(number, needed_bytes + header_bytes as u64)?;
    let capacity = file.length()?;
    let mut head = Vec::with_capacity(header_bytes);
    record::write(&mut head, number, 0, RecordKind::Head, 0, &[&header_payload(capacity)]);
    repeated.iter().flatten().for_each(|pending| pending.write(&mut head, number, 0));
    file.write_at(0, &head)?;
    file.sync()?;
    shared.segments().insert(number, Segment { file: file.clone(), highest_index: None });
    let position = head.len() as u64;
    Ok(Tail { segment: number, capacity, file, position, durable: position })
}

fn header_payload(capacity: u64) -> [u8; HEADER_PAYLOAD_BYTES] {
    let mut payload = [FORMAT_VERSION; HEADER_PAYLOAD_BYTES];
    payload[1..].copy_from_slice(&capacity.to_le_bytes());
    payload
}

/// Requests that are written and synced together.
#[derive(Default)]
struct Batch {
    records: Vec<PendingRecord>,
    done: Vec<DurableCallback>,
    bytes: usize,
}

impl Batch {
    /// Adds a write request to the batch. For a close request, returns its reply channel instead.
    fn add_request(&mut self, request: Request) -> Option<oneshot::Sender<()>> {
        match request {
            Request::Write { records, done } => {
                self.add(records);
                self.done.push(done);
                None
            }
            Request::Close(closed) => Some(closed),
        }
    }

    /// Returns the highest purged entry ID in the batch.
    fn purged(&self) -> Option<EntryId> {
        let purges = self
            .records
            .iter()
            .filter_map(|pending| if let PendingRecord::Purged(id) = pending { Some(*id) } else { None });
        purges.max()
    }

    fn add(&mut self, records: impl IntoIterator<Item = PendingRecord>) {
        let first = self.records.len();
        self.records.extend(records);
        self.bytes += self.records[first..].iter().map(PendingRecord::size_on_disk).sum::<usize>();
    }
}

impl PendingRecord {
    /// Appends the encoded record to `buffer`.
    fn write(&self, buffer: &mut Vec<u8>, segment: u64, durable: u32) {
        let mut write = |kind, index, payload: &[&[u8]]| record::write(buffer, segment, durable, kind, index, payload);
        match self {
            PendingRecord::Entry(entry) => write(RecordKind::Entry, entry.id.index, &[&entry.prefix(), &entry.body]),
            PendingRecord::Vote(vote) => write(RecordKind::Vote, 0, &[&vote.encode()]),
            PendingRecord::Committed(id) => write(RecordKind::Committed, id.index, &[&id.encode()]),
            PendingRecord::Truncate(index) => write(RecordKind::Truncate, *index, &[]),
            PendingRecord::Purged(id) => write(RecordKind::Purged, id.index, &[&id.encode()]),
        }
    }

    fn size_on_disk(&self) -> usize {
        match self {
            PendingRecord::Entry(entry) => record::size_on_disk(entry.length()),
            PendingRecord::Vote(_) | PendingRecord::Committed(_) | PendingRecord::Purged(_) => record::size_on_disk(24),
            PendingRecord::Truncate(_) => record::size_on_disk(0),
        }
    }
}
