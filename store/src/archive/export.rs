//! Exports the state as a byte stream.
//!
//! A thread of the blocking pool writes chunks to a channel, and stops if the receiver is dropped. It works on a cheap
//! clone of the state, so later writes do not affect the export.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::mpsc;

use crate::snapshot::file;
use crate::state::StateImage;

/// The number of buffered chunks at which the writer waits for the reader.
const CHANNEL_CAPACITY: usize = 4;
const CHUNK_BYTES: usize = 256 << 10;

/// Starts the export and returns its chunks.
pub(crate) fn export(image: Arc<StateImage>, cluster_id: &str) -> mpsc::Receiver<io::Result<Bytes>> {
    let (chunks, reader) = mpsc::channel(CHANNEL_CAPACITY);
    let cluster_id = cluster_id.to_owned();
    tokio::task::spawn_blocking(move || {
        if let Err(error) = write(&image, &cluster_id, &chunks) {
            tracing::debug!(%error, "export aborted");
        }
    });
    reader
}

fn write(image: &StateImage, cluster_id: &str, chunks: &mpsc::Sender<io::Result<Bytes>>) -> io::Result<()> {
    let reader_closed = || io::Error::from(io::ErrorKind::BrokenPipe);
    let mut chunk = Vec::with_capacity(CHUNK_BYTES);
    file::write(image, cluster_id, &mut |bytes| {
        chunk.extend_from_slice(bytes);
        if chunk.len() >= CHUNK_BYTES {
            let full = std::mem::replace(&mut chunk, Vec::with_capacity(CHUNK_BYTES));
            chunks.blocking_send(Ok(full.into())).map_err(|_| reader_closed())?;
        }
        Ok(())
    })?;
    chunks.blocking_send(Ok(chunk.into())).map_err(|_| reader_closed())
}
