//! Records outside the log how far it was synced. A log cannot show by itself that its end is missing.
//!
//! The mark is written after each sync of the log, and left to the kernel to flush, so it costs no second sync. It may be
//! behind the log after a power cut or a downgrade, but it is never ahead of a log that is whole.

use std::io;
use std::path::Path;
use std::sync::Arc;

use crate::disk::{Disk, DiskFile};

/// Segment u64, offset u64, CRC32C u32.
const MARK_BYTES: usize = 20;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LogEnd {
    pub(super) segment: u64,
    pub(super) offset: u64,
}

/// The default records nothing.
#[derive(Clone, Default)]
pub(crate) struct EndMark(Option<Arc<dyn DiskFile>>);

impl EndMark {
    /// Opens the mark in `dir`, or starts a new one. A member must also start without one, as on a full disk.
    pub(crate) fn open(disk: &dyn Disk, dir: &Path, is_new_log: bool) -> EndMark {
        let path = dir.join("log-end");
        let create = || disk.create(&path, MARK_BYTES as u64).and_then(|file| disk.sync_dir(dir).map(|()| file));
        let opened = match disk.open(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => create(),
            Ok(_) if is_new_log => create(),
            opened => opened,
        };
        EndMark(opened.inspect_err(|error| tracing::warn!(%error, "cannot record where the log ends")).ok())
    }

    pub(crate) fn is_valid(&self) -> bool {
        self.read().is_some()
    }

    /// Returns `None` if the mark is new or damaged.
    pub(super) fn read(&self) -> Option<LogEnd> {
        let mut bytes = [0; MARK_BYTES];
        self.0.as_ref()?.read_at(0, &mut bytes).ok()?;
        let [segment, offset] = bytes.as_chunks().0.first_chunk()?.map(u64::from_le_bytes);
        Some(LogEnd { segment, offset }).filter(|end| encode(*end) == bytes)
    }

    /// A failure leaves the mark behind, which is safe.
    pub(super) fn write(&self, end: LogEnd) {
        if let Some(Err(error)) = self.0.as_ref().map(|file| file.write_at(0, &encode(end))) {
            tracing::debug!(%error, "cannot record where the log ends");
        }
    }

    /// Returns whether the mark is durable.
    pub(crate) fn sync(&self) -> bool {
        let Some(file) = &self.0 else { return false };
        file.sync().inspect_err(|error| tracing::warn!(%error, "cannot record where the log ends")).is_ok()
    }
}

fn encode(end: LogEnd) -> [u8; MARK_BYTES] {
    let mut bytes = [0; MARK_BYTES];
    bytes[..8].copy_from_slice(&end.segment.to_le_bytes());
    bytes[8..16].copy_from_slice(&end.offset.to_le_bytes());
    let checksum = crc32c::crc32c(&bytes[..16]);
    bytes[16..].copy_from_slice(&checksum.to_le_bytes());
    bytes
}
