//! Entry points for the targets in `fuzz/` to the private decoders of this crate. Not a stable interface.
//!
//! Each function panics if its input violates a property of the decoder.

use std::io;
use std::sync::LazyLock;

use bytes::Bytes;
use openraft::raft::{TransferLeaderRequest, VoteRequest, VoteResponse};

pub use crate::checkpoint::fuzzing::{checkpoint_block, checkpoint_meta};
use crate::disk::DiskFile;
use crate::protocol::codec;
use crate::protocol::types::{SnapshotMeta, TypeConfig, Vote};
use crate::snapshot::file;
use crate::state::StateImage;
use crate::wal;

/// Bytes before a snapshot's first frame.
const MAGIC_BYTES: usize = 8;
/// Bytes before the contents of each frame: length and checksum.
const FRAME_HEADER_BYTES: usize = 8;

/// The snapshot of an empty state, up to the end of its first frame, which holds the metadata.
static SNAPSHOT_PREFIX: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let mut written = Vec::new();
    let mut sink = |bytes: &[u8]| -> io::Result<()> {
        written.extend_from_slice(bytes);
        Ok(())
    };
    file::write(&StateImage::default(), "c", &mut sink).expect("writing to memory cannot fail");
    let length = written[MAGIC_BYTES..].first_chunk().copied().map(u32::from_le_bytes).expect("a first frame");
    written.truncate(MAGIC_BYTES + FRAME_HEADER_BYTES + length as usize);
    written
});

/// Writes the input's lines as log records and reads them back, then reads the input as a corrupt segment.
pub fn wal_segment(bytes: &[u8]) {
    wal::fuzzing::segment(bytes, |entry| drop(codec::decode_entry(entry)));
}

/// Decodes the input as every Raft message type, and checks that decoded log entries survive a round trip.
pub fn raft_message(bytes: &Bytes) {
    if let Ok(append) = codec::decode_append(bytes.clone()) {
        let written = codec::encode_append(&append).expect("a decoded request encodes");
        let again = codec::decode_append(written).expect("an encoded request decodes");
        assert_eq!(again.entries, append.entries);
    }
    drop(codec::decode_append_response(bytes.clone()));
    drop(codec::decode_json::<VoteRequest<TypeConfig>>(bytes));
    drop(codec::decode_json::<VoteResponse<TypeConfig>>(bytes));
    drop(codec::decode_json::<TransferLeaderRequest<TypeConfig>>(bytes));
    drop(codec::decode_json::<(Vote, SnapshotMeta)>(bytes));
}

/// Reads the input as a snapshot file: first unchanged, then split into frames with valid checksums, where each frame's
/// length is given by the byte before it.
pub fn snapshot(bytes: &[u8]) {
    drop(file::read_any(&ReadOnlyFile(bytes)));
    let (mut contents, mut rest) = (SNAPSHOT_PREFIX.to_vec(), bytes);
    while let Some((length, after)) = rest.split_first() {
        let (frame, after) = after.split_at(after.len().min(usize::from(*length)));
        append_frame(&mut contents, frame);
        rest = after;
    }
    append_frame(&mut contents, &[]);
    drop(file::read_any(&ReadOnlyFile(&contents)));
}

fn append_frame(contents: &mut Vec<u8>, frame: &[u8]) {
    contents.extend_from_slice(&(frame.len() as u32).to_le_bytes());
    contents.extend_from_slice(&crc32c::crc32c(frame).to_le_bytes());
    contents.extend_from_slice(frame);
}

struct ReadOnlyFile<'a>(&'a [u8]);

impl DiskFile for ReadOnlyFile<'_> {
    fn write_at(&self, _offset: u64, _data: &[u8]) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        let start = offset as usize;
        let found = self.0.get(start..start + buffer.len()).ok_or(io::ErrorKind::UnexpectedEof)?;
        buffer.copy_from_slice(found);
        Ok(())
    }

    fn length(&self) -> io::Result<u64> {
        Ok(self.0.len() as u64)
    }

    fn sync(&self) -> io::Result<()> {
        Ok(())
    }
}
