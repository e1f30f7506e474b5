//! The write-ahead log, which makes acknowledged writes durable.
//!
//! ```text
//!  append, vote, truncate, purge ──► queue (bounded) ──► writer thread ── write, fdatasync ──► done()
//!        │ immediately                                        │ one sync for everything queued meanwhile
//!        ▼                                                    ▼
//!      View (what readers see) ◄────────── locations ─── segments on disk
//! ```
//!
//! All writes go through one queue and one thread, so votes, entries, truncations and purges cannot be reordered. When
//! the queue is full, the consensus core blocks, and so do proposals.
//!
//! A disk error during a write terminates the process (`disk::die`), so a write that failed, or may have failed, is
//! never acknowledged.

mod end_mark;
mod entry;
#[cfg(feature = "fuzzing")]
pub(crate) mod fuzzing;
mod record;
mod recover;
mod segment;
mod segment_pool;
#[cfg(test)]
mod tests;
mod view;
mod writer;

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::{Notify, mpsc, oneshot};

pub(crate) use end_mark::EndMark;
pub(crate) use entry::{EntryId, LogEntry, SavedVote};

use crate::disk::{Disk, DiskFile};
use crate::error::StoreError;
use view::{Lookup, RecordLocation, View};
use writer::{DurableCallback, PendingRecord, Request, Writer};

/// The capacity of the writer's queue. Each request is a batch from the consensus core, which has only a few in flight.
const QUEUE_CAPACITY: usize = 4096;
/// A writer that has not exited by then is waiting for disk space. It has acknowledged nothing that it did not write.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// The task that manages log growth is woken after about this many bytes.
const GROWTH_NOTIFY_BYTES: u64 = 4 << 20;

/// Size limits of a log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WalOptions {
    /// The size of a segment file.
    pub(crate) segment_bytes: u64,
    /// The size of the in-memory cache of the newest entries.
    pub(crate) cache_bytes: usize,
}

/// A handle to the log. Clones refer to the same log.
#[derive(Clone)]
pub(crate) struct Wal {
    shared: Arc<Shared>,
    queue: mpsc::Sender<Request>,
}

/// State shared by readers and the writer.
struct Shared {
    dir: PathBuf,
    view: Mutex<View>,
    segments: Mutex<BTreeMap<u64, Segment>>,
    /// Bytes appended since the log was opened.
    written: AtomicU64,
    /// Notified each time another [`GROWTH_NOTIFY_BYTES`] bytes have been written.
    growth: Notify,
    /// Set while the next segment cannot be created because the disk is full.
    out_of_space: Arc<AtomicBool>,
}

/// A segment on disk.
#[derive(Clone)]
struct Segment {
    file: Arc<dyn DiskFile>,
    /// The highest index of an entry ever written to it.
    highest_index: Option<u64>,
}

/// The last purged entry and the last entry of a log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Extent {
    pub(crate) purged: Option<EntryId>,
    pub(crate) last: Option<EntryId>,
}

impl Wal {
    /// Recovers the log from `dir` and starts the writer.
    pub(crate) fn open(disk: Arc<dyn Disk>, dir: &Path, options: WalOptions) -> Result<Wal, StoreError> {
        Wal::open_marked(disk, dir, options, EndMark::default())
    }

    /// Like `open`, but fails if the log ends before `mark`, and keeps the mark up to date.
    pub(crate) fn open_marked(
        disk: Arc<dyn Disk>,
        dir: &Path,
        options: WalOptions,
        mark: EndMark,
    ) -> Result<Wal, StoreError> {
        let recovered = recover::recover(&*disk, dir, options, mark.read().unwrap_or_default())?;
        let shared = Arc::new(Shared {
            dir: dir.to_owned(),
            view: Mutex::new(recovered.view),
            segments: Mutex::new(recovered.segments),
            written: AtomicU64::new(0),
            growth: Notify::new(),
            out_of_space: Arc::default(),
        });
        let (queue, requests) = mpsc::channel(QUEUE_CAPACITY);
        Writer::start(disk, shared.clone(), options, recovered.tail, mark, requests)?;
        Ok(Wal { shared, queue })
    }

    /// Appends entries. Readers see them when this returns, and `done` is called once they are durable.
    pub(crate) async fn append(&self, entries: Vec<LogEntry>, done: impl FnOnce() + Send + 'static) -> io::Result<()> {
        self.make_visible(&entries)?;
        let drafts = entries.into_iter().map(PendingRecord::Entry).collect();
        self.send(drafts, Box::new(done)).await
    }

    /// Makes entries visible to readers.
    fn make_visible(&self, entries: &[LogEntry]) -> io::Result<()> {
        let mut view = self.view();
        for entry in entries {
            let index = entry.id.index;
            if !view.is_next_index(index) {
                return Err(io::Error::other(format!("entry {index} would leave a gap in the log")));
            }
            view.push(entry.clone(), None);
        }
        Ok(())
    }

    /// Saves the vote durably.
    pub(crate) async fn save_vote(&self, vote: SavedVote) -> io::Result<()> {
        self.view().vote = Some(vote);
        self.write(PendingRecord::Vote(vote)).await
    }

    /// Records the commit index in memory. It is persisted with the next write, or by [`Wal::persist_committed`].
    pub(crate) fn save_committed(&self, id: EntryId) {
        self.view().committed = Some(id);
    }

    /// Queues a record of the commit index unless one is already written. That record lets recovery distinguish
    /// corruption of earlier synced data from a torn batch. Does not wait. If the queue is full, the queued writes
    /// persist the index instead.
    pub(crate) fn persist_committed(&self) {
        if !self.view().is_commit_recorded() {
            drop(self.queue.try_send(Request::Write { records: Vec::new(), done: Box::new(|| {}) }));
        }
    }

    /// Durably removes all entries from `index` on.
    pub(crate) async fn truncate(&self, index: u64) -> io::Result<()> {
        self.view().truncate(index);
        self.write(PendingRecord::Truncate(index)).await
    }

    /// Durably removes all entries up to `id`, and the segments that contain nothing else.
    pub(crate) async fn purge(&self, id: EntryId) -> io::Result<()> {
        self.view().purge(id);
        self.write(PendingRecord::Purged(id)).await
    }

    /// Returns the retained entries in `start..end`, up to `max_bytes` but at least one.
    pub(crate) fn read(&self, start: u64, end: u64, max_bytes: usize) -> io::Result<Vec<LogEntry>> {
        let found = self.view().lookup(start, end, max_bytes);
        found.into_iter().map(|lookup| self.fetch(lookup)).collect()
    }

    /// Returns the ID of the entry at `index` that led to `later`, if the log still has both.
    pub(crate) fn ancestor(&self, later: EntryId, index: u64) -> Option<EntryId> {
        let view = self.view();
        view.id_at(index).filter(|_| index <= later.index && view.id_at(later.index) == Some(later))
    }

    pub(crate) fn vote(&self) -> Option<SavedVote> {
        self.view().vote
    }

    pub(crate) fn committed(&self) -> Option<EntryId> {
        self.view().committed
    }

    pub(crate) fn extent(&self) -> Extent {
        let view = self.view();
        Extent { purged: view.purged, last: view.last() }
    }

    /// Bytes appended since the log was opened.
    pub(crate) fn written(&self) -> u64 {
        self.shared.written.load(Ordering::Relaxed)
    }

    /// Waits until the log has grown by a few MiB since the last call. Meant for a single caller in a loop.
    pub(crate) async fn grown(&self) {
        self.shared.growth.notified().await;
    }

    /// Returns the size of the entries after `index`. Slow if there are many.
    pub(crate) fn bytes_after(&self, index: u64) -> u64 {
        self.view().bytes_after(index)
    }

    /// Whether the next segment cannot be created because the disk is full.
    pub(crate) fn waits_for_space(&self) -> bool {
        self.shared.out_of_space.load(Ordering::Relaxed)
    }

    #[cfg(test)]
    fn segment_count(&self) -> usize {
        self.shared.segments().len()
    }

    /// Writes and syncs everything queued, then stops the writer. Later writes fail.
    pub(crate) async fn close(&self) {
        let (closed, wait) = oneshot::channel();
        let closing = async { self.queue.send(Request::Close(closed)).await.is_ok() && wait.await.is_err() };
        match tokio::time::timeout(CLOSE_TIMEOUT, closing).await {
            Ok(false) => {}
            Ok(true) => tracing::warn!("WAL writer exited before it was closed"),
            Err(_) => tracing::warn!("timed out closing the WAL writer, which is waiting for the disk"),
        }
    }

    /// Waits until all earlier writes are durable. A state must not reach the disk before the entries that produced it,
    /// or a power cut would leave it next to a log that ends too early or diverges.
    pub(crate) async fn wait_until_durable(&self) -> io::Result<()> {
        self.write_all(Vec::new()).await
    }

    async fn write(&self, draft: PendingRecord) -> io::Result<()> {
        self.write_all(vec![draft]).await
    }

    async fn write_all(&self, drafts: Vec<PendingRecord>) -> io::Result<()> {
        let (done, wait) = oneshot::channel();
        let notify = move || {
            if done.send(()).is_err() {
                tracing::debug!("caller stopped waiting for a WAL write");
            }
        };
        self.send(drafts, Box::new(notify)).await?;
        wait.await.map_err(|_| closed())
    }

    async fn send(&self, drafts: Vec<PendingRecord>, done: DurableCallback) -> io::Result<()> {
        self.queue.send(Request::Write { records: drafts, done }).await.map_err(|_| closed())
    }

    fn fetch(&self, lookup: Lookup) -> io::Result<LogEntry> {
        match lookup {
            Lookup::Cached(entry) => Ok(entry),
            Lookup::OnDisk(location) => self.shared.read_record(location),
        }
    }

    fn view(&self) -> MutexGuard<'_, View> {
        self.shared.view()
    }
}

impl Shared {
    fn add_written(&self, bytes: u64) {
        let before = self.written.fetch_add(bytes, Ordering::Relaxed);
        if (before + bytes) / GROWTH_NOTIFY_BYTES > before / GROWTH_NOTIFY_BYTES {
            self.growth.notify_one();
        }
    }

    fn view(&self) -> MutexGuard<'_, View> {
        self.view.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn segments(&self) -> MutexGuard<'_, BTreeMap<u64, Segment>> {
        self.segments.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reads an entry from disk and verifies its checksum again, because the data may have been corrupted since it was
    /// written.
    fn read_record(&self, location: RecordLocation) -> io::Result<LogEntry> {
        let file = self.segments().get(&location.segment).map(|segment| segment.file.clone());
        let file = file.ok_or_else(purged_during_read)?;
        let mut bytes = vec![0; record::HEADER_BYTES + location.length as usize];
        file.read_at(location.offset, &mut bytes)?;
        let found = record::read(location.segment, &bytes, 0);
        let entry = found.and_then(|found| LogEntry::decode(found.index, found.payload));
        entry.ok_or_else(|| {
            // The file may have been recycled as another segment in the meantime.
            if !self.segments().contains_key(&location.segment) {
                return purged_during_read();
            }
            let path = segment::path(&self.dir, location.segment);
            let reason = format!("{} is damaged at offset {}", path.display(), location.offset);
            io::Error::new(io::ErrorKind::InvalidData, reason)
        })
    }
}

fn purged_during_read() -> io::Error {
    io::Error::other("the entry was purged while it was read")
}

fn closed() -> io::Error {
    io::Error::new(io::ErrorKind::BrokenPipe, "the log is closed")
}
