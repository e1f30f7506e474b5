//! The snapshot file format: a sequence of frames, each with a length and a checksum.
//!
//! ```text
//! "XBSNAP01"
//! frame: JSON { format, cluster_id, applied, membership }
//! frame: the state's header (`xebec_kv::wire`), with the number of versions and the state hash
//! frame*: length-prefixed versions, as many as fit into 256 KiB
//! frame of length 0: the end
//!
//! frame = length u32 | crc32c u32 | bytes
//! ```
//!
//! The state hash in the header is compared with the hash of the rebuilt state, so a file that loads without error is
//! correct.

use std::io;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use xebec_kv::{Header, RestoreError, State, VersionRecord, wire};

use crate::disk::DiskFile;
use crate::disk::corruption::too_new;
use crate::protocol::codec::{decode_json, encode_json, invalid};
use crate::protocol::types::{LogId, StoredMembership};
use crate::state::StateImage;

const MAGIC: &[u8; 8] = b"XBSNAP01";
const FORMAT: u32 = 1;
const FRAME_BYTES: usize = 256 << 10;

/// The part of the first frame that all format versions share. It is covered by the checksum, so a file from a newer
/// version can be distinguished from a corrupt one.
#[derive(Deserialize)]
struct Format {
    #[serde(default)]
    format: u32,
}

#[derive(Serialize, Deserialize)]
struct FileMeta {
    #[serde(default)]
    format: u32,
    cluster_id: String,
    applied: Option<LogId>,
    membership: StoredMembership,
}

/// Writes an image through `sink`.
pub(crate) fn write(
    image: &StateImage,
    cluster_id: &str,
    sink: &mut dyn FnMut(&[u8]) -> io::Result<()>,
) -> io::Result<()> {
    let meta = FileMeta {
        format: FORMAT,
        cluster_id: cluster_id.to_owned(),
        applied: image.applied,
        membership: image.membership.clone(),
    };
    sink(MAGIC)?;
    write_frame(sink, &encode_json(&meta)?)?;
    write_frame(sink, &wire::encode_header(&image.state.header()))?;
    let mut frame = Vec::with_capacity(FRAME_BYTES);
    for record in image.state.records() {
        let bytes = wire::encode_record(&record);
        frame.extend_from_slice(&(bytes.len() as u32).to_le_bytes());
        frame.extend_from_slice(&bytes);
        if frame.len() >= FRAME_BYTES {
            write_frame(sink, &frame)?;
            frame.clear();
        }
    }
    if !frame.is_empty() {
        write_frame(sink, &frame)?;
    }
    write_frame(sink, &[])
}

fn write_frame(sink: &mut dyn FnMut(&[u8]) -> io::Result<()>, bytes: &[u8]) -> io::Result<()> {
    let mut header = [0; 8];
    header[..4].copy_from_slice(&(bytes.len() as u32).to_le_bytes());
    header[4..].copy_from_slice(&crc32c::crc32c(bytes).to_le_bytes());
    sink(&header)?;
    sink(bytes)
}

/// Reads and validates an image, which must belong to the cluster `cluster_id`.
pub(crate) fn read(file: &dyn DiskFile, cluster_id: &str) -> io::Result<StateImage> {
    let (found, image) = read_any(file)?;
    if found != cluster_id {
        return Err(invalid(format!("the snapshot belongs to cluster {found}")));
    }
    Ok(image)
}

/// Reads and validates an image of any cluster, and returns it with its cluster ID.
pub(crate) fn read_any(file: &dyn DiskFile) -> io::Result<(String, StateImage)> {
    let mut frames = Frames::open(file)?;
    let meta = decode_meta(&frames.required()?)?;
    let header = wire::decode_header(&frames.required()?).map_err(invalid)?;
    let state = restore(&header, frames)?;
    let image = StateImage { state: state.into(), applied: meta.applied, membership: meta.membership };
    Ok((meta.cluster_id, image))
}

/// Verifies the checksum of every frame and that the file is not truncated. Does not rebuild the state, which would
/// need memory for all of it.
pub fn verify(file: &dyn DiskFile) -> io::Result<()> {
    let mut frames = Frames::open(file)?;
    while frames.next()?.is_some() {}
    Ok(())
}

fn decode_meta(frame: &[u8]) -> io::Result<FileMeta> {
    let Format { format } = decode_json(frame)?;
    if format > FORMAT {
        return Err(too_new("a snapshot", format, FORMAT));
    }
    decode_json(frame)
}

fn restore(header: &Header, mut frames: Frames<'_>) -> io::Result<State> {
    let mut frame = Bytes::new();
    let records = std::iter::from_fn(|| {
        if frame.is_empty() {
            frame = match frames.next().transpose()? {
                Ok(next) => next,
                Err(error) => return Some(Err(LoadError::Io(error))),
            };
        }
        Some(next_record(&mut frame))
    });
    State::restore(header, records).map_err(|failure: LoadError| match failure {
        LoadError::Io(error) => error,
        LoadError::Restore(error) => invalid(error),
    })
}

/// Removes and decodes the first record of a frame.
fn next_record(frame: &mut Bytes) -> Result<VersionRecord, LoadError> {
    let truncated = || LoadError::Io(invalid("truncated record"));
    let length =
        frame.get(..4).and_then(|prefix| prefix.try_into().ok()).map(u32::from_le_bytes).ok_or_else(truncated)?;
    let end = 4 + length as usize;
    if end > frame.len() {
        return Err(truncated());
    }
    let record = frame.split_to(end).slice(4..);
    wire::decode_record(&record).map_err(|error| LoadError::Io(invalid(error)))
}

enum LoadError {
    Io(io::Error),
    Restore(RestoreError),
}

impl From<RestoreError> for LoadError {
    fn from(error: RestoreError) -> LoadError {
        LoadError::Restore(error)
    }
}

/// The frames of a file, in order.
struct Frames<'a> {
    file: &'a dyn DiskFile,
    position: u64,
    length: u64,
    ended: bool,
}

impl<'a> Frames<'a> {
    fn open(file: &'a dyn DiskFile) -> io::Result<Frames<'a>> {
        let mut magic = [0; MAGIC.len()];
        file.read_at(0, &mut magic)?;
        if &magic != MAGIC {
            return Err(invalid("not a snapshot file, or an unknown version"));
        }
        Ok(Frames { file, position: MAGIC.len() as u64, length: file.length()?, ended: false })
    }

    /// Returns the next frame, or `None` after the last one.
    fn next(&mut self) -> io::Result<Option<Bytes>> {
        if self.ended {
            return Ok(None);
        }
        let mut header = [0; 8];
        self.file.read_at(self.position, &mut header)?;
        let [a, b, c, d, e, f, g, h] = header;
        let length = u32::from_le_bytes([a, b, c, d]) as usize;
        if self.position + 8 + length as u64 > self.length {
            return Err(invalid("truncated frame"));
        }
        let mut bytes = vec![0; length];
        self.file.read_at(self.position + 8, &mut bytes)?;
        if crc32c::crc32c(&bytes) != u32::from_le_bytes([e, f, g, h]) {
            return Err(invalid(format!("checksum mismatch at offset {}", self.position)));
        }
        self.position += 8 + length as u64;
        self.ended = length == 0;
        Ok((length > 0).then(|| bytes.into()))
    }

    fn required(&mut self) -> io::Result<Bytes> {
        self.next()?.ok_or_else(|| invalid("unexpected end of snapshot"))
    }
}
