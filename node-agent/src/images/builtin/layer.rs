//! The built-in image's layer. It is generated on every read, and is byte-identical each time.

use std::fs::File;
use std::io::{self, BufWriter, Read, Write};
use std::path::Path;
use std::sync::Arc;

use futures::StreamExt;
use sha2::{Digest, Sha256};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use xebec_proto::task;

use super::BuiltinImageError;
use super::contents::{Contents, LayerEntry};
use crate::image_format::archive::{BlobSource, ChunkStream, hex};

/// Size in bytes of the chunks that are sent to the content store.
const CHUNK_SIZE: usize = 256 << 10;
/// Maximum number of buffered chunks.
const MAX_BUFFERED_CHUNKS: usize = 2;

pub(super) struct Layer(pub(super) Arc<Contents>);

impl Layer {
    /// Returns the layer's digest and size.
    pub(super) fn digest_and_size(&self) -> Result<(String, u64), BuiltinImageError> {
        let mut writer = DigestWriter { hash: Sha256::new(), size: 0 };
        write(&self.0, &mut writer)?;
        Ok((hex(writer.hash), writer.size))
    }
}

impl BlobSource for Layer {
    fn fetch(&self, _: &str, _: u64) -> ChunkStream {
        let (sender, chunks) = mpsc::channel(MAX_BUFFERED_CHUNKS);
        let contents = self.0.clone();
        task::spawn_blocking(move || {
            let out = BufWriter::with_capacity(CHUNK_SIZE, ChannelWriter(sender.clone()));
            if let Err(error) = write(&contents, out) {
                // If the receiver was dropped, it has an error of its own.
                sender.blocking_send(Err(error.into())).ok();
            }
        });
        ReceiverStream::new(chunks).boxed()
    }
}

/// Writes the layer as a tar file.
pub(super) fn write(contents: &Contents, out: impl Write) -> Result<(), BuiltinImageError> {
    let mut tar = tar::Builder::new(out);
    for (path, content) in contents {
        append(&mut tar, path, content)?;
    }
    tar.into_inner().and_then(|mut out| out.flush()).map_err(BuiltinImageError::Write)
}

/// Appends an entry. Owner and modification time are fixed, so that the digest does not depend on the machine.
fn append(tar: &mut tar::Builder<impl Write>, path: &Path, content: &LayerEntry) -> Result<(), BuiltinImageError> {
    let mut header = tar::Header::new_gnu();
    header.set_uid(0);
    header.set_gid(0);
    let appended = match content {
        LayerEntry::File(source) => {
            let unreadable = |error| BuiltinImageError::Read { path: source.clone(), source: error };
            let file = File::open(source).map_err(unreadable)?;
            let size = file.metadata().map_err(unreadable)?.len();
            header.set_size(size);
            header.set_mode(0o755);
            tar.append_data(&mut header, path, file.take(size))
        }
        LayerEntry::Text(text) => {
            header.set_size(text.len() as u64);
            header.set_mode(0o644);
            tar.append_data(&mut header, path, text.as_bytes())
        }
        LayerEntry::Link(target) => {
            header.set_entry_type(tar::EntryType::Symlink);
            header.set_size(0);
            header.set_mode(0o777);
            tar.append_link(&mut header, path, target)
        }
    };
    appended.map_err(BuiltinImageError::Write)
}

/// Computes the digest and size of the written bytes.
struct DigestWriter {
    hash: Sha256,
    size: u64,
}

impl Write for DigestWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.hash.update(bytes);
        self.size += bytes.len() as u64;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Sends the written bytes to the content store.
struct ChannelWriter(mpsc::Sender<Result<Vec<u8>, Box<dyn std::error::Error + Send + Sync>>>);

impl Write for ChannelWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let sent = self.0.blocking_send(Ok(bytes.to_vec()));
        sent.map(|()| bytes.len()).map_err(|_| io::ErrorKind::BrokenPipe.into())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
